//! Bucket notifications: a change of a version sends its event in the same transaction.

use super::{Bucket, Object, Versioning};
use crate::error::{Code, Error, Result};
use crate::s3::{OWNER, REGION, time};
use axum::http::StatusCode;
use handle::db::{Database, Transaction};
use kit::metrics::{Counter, Registry};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use topics::outbox::Outbox;
use topics::{Record, Topics};

/// The names of all events, without `s3:`.
pub const NAMES: [&str; 11] = [
    "ObjectCreated:Put",
    "ObjectCreated:Post",
    "ObjectCreated:Copy",
    "ObjectCreated:CompleteMultipartUpload",
    "ObjectRemoved:Delete",
    "ObjectRemoved:DeleteMarkerCreated",
    "LifecycleExpiration:Delete",
    "LifecycleExpiration:DeleteMarkerCreated",
    "ObjectTagging:Put",
    "ObjectTagging:Delete",
    "ObjectAcl:Put",
];

/// Which events of a bucket go to a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subscription {
    pub id: String,
    pub topic: String,
    /// How the user has named the topic.
    pub arn: String,
    /// Whether it was a `QueueConfiguration`, and not a `TopicConfiguration`.
    pub is_queue: bool,
    /// Such as `s3:ObjectCreated:*`.
    pub events: Vec<String>,
    pub prefix: Option<String>,
    pub suffix: Option<String>,
}

/// What has happened to a version.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// It is new, and may be a delete marker.
    Added,
    Removed,
    /// Its attributes have changed, with this one of [`NAMES`].
    Amended(&'static str),
}

/// How an object comes to be.
#[derive(Clone, Copy, Debug, Default)]
pub enum Creation {
    #[default]
    Put,
    Post,
    Copy,
    CompleteMultipartUpload,
}

/// The request that changes something.
#[derive(Debug)]
pub struct Origin {
    pub user: String,
    pub address: std::net::IpAddr,
    pub request_id: u64,
    pub creation: Creation,
}

/// Sends events. It is cheap to clone.
#[derive(Clone)]
pub struct Events {
    outbox: Outbox,
    /// `None` for lifecycle rules.
    pub origin: Option<Arc<Origin>>,
    pub committed: Counter,
    refused: Counter,
}

/// One change of one version.
pub struct Event<'a> {
    pub change: Change,
    pub bucket: &'a Bucket,
    pub key: &'a str,
    pub object: &'a Object,
    pub now_ms: u64,
    pub sequencer: u64,
}

impl Events {
    pub fn new(db: &Database, metrics: &Registry) -> Events {
        let help = "Events of bucket notifications. One that its topic refuses fails its write.";
        let [committed, refused] = ["committed", "refused"].map(|outcome| {
            metrics.counter("underpin_files_events_total", help, &[("outcome", outcome)])
        });
        let outbox = Outbox::new(&Topics::new(db));
        Events { outbox, origin: None, committed, refused }
    }

    /// Checks that a topic exists and would take an event.
    pub async fn check(&self, event: &Event<'_>, to: &Subscription) -> Result<()> {
        let checked = self.outbox.check(&to.topic, &self.record(event, to)).await;
        checked.map_err(|error| match error {
            topics::Error::Failed(error) => error.into(),
            other => {
                let why = format!("Notifications cannot be sent to {}: {other}.", to.arn);
                Error::new(Code::InvalidArgument, why)
            }
        })
    }

    /// Adds a message to the transaction for each subscription that selects the event, and returns
    /// how many there are.
    pub async fn send(&self, txn: &Transaction, event: &Event<'_>) -> Result<u64> {
        let (name, mut count) = (self.name(event), 0);
        for to in &event.bucket.options.subscriptions {
            if to.selects(name, event.key) {
                let sent = self.outbox.send(txn, &to.topic, &self.record(event, to)).await;
                sent.map_err(|error| self.refusal(error))?;
                count += 1;
            }
        }
        Ok(count)
    }

    fn name(&self, event: &Event) -> &'static str {
        let is_marker = event.object.is_delete_marker();
        match (event.change, self.origin.as_deref()) {
            (Change::Amended(name), _) => name,
            (Change::Removed, Some(_)) => "ObjectRemoved:Delete",
            (Change::Removed, None) => "LifecycleExpiration:Delete",
            (Change::Added, Some(_)) if is_marker => "ObjectRemoved:DeleteMarkerCreated",
            (Change::Added, None) if is_marker => "LifecycleExpiration:DeleteMarkerCreated",
            (Change::Added, origin) => match origin.map(|it| it.creation).unwrap_or_default() {
                Creation::Put => "ObjectCreated:Put",
                Creation::Post => "ObjectCreated:Post",
                Creation::Copy => "ObjectCreated:Copy",
                Creation::CompleteMultipartUpload => "ObjectCreated:CompleteMultipartUpload",
            },
        }
    }

    fn record(&self, event: &Event, to: &Subscription) -> Record {
        let Event { bucket, key, object, now_ms, sequencer, .. } = *event;
        let (name, origin) = (self.name(event), self.origin.as_deref());
        let encoded = String::from_iter(form_urlencoded::byte_serialize(key.as_bytes()));
        let mut about =
            json!({"key": encoded.replace("%2F", "/"), "sequencer": format!("{sequencer:016X}")});
        if !object.is_delete_marker() && !matches!(event.change, Change::Removed) {
            (about["size"], about["eTag"]) = (object.size().into(), object.etag.clone().into());
        }
        if bucket.versioning != Versioning::NeverEnabled {
            about["versionId"] = object.version().to_string().into();
        }
        let is_classic = name.starts_with("ObjectCreated") || name.starts_with("ObjectRemoved");
        let request_id = origin.map(|it| it.request_id.to_string()).unwrap_or_default();
        let address = origin.map_or("s3.amazonaws.com".into(), |it| it.address.to_string());
        let message = json!({"Records": [{
            "eventVersion": if is_classic { "2.1" } else { "2.3" },
            "eventSource": "aws:s3",
            "awsRegion": REGION,
            "eventTime": time::iso_date(now_ms),
            "eventName": name,
            "userIdentity": {"principalId": origin.map_or("s3.amazonaws.com", |it| &it.user)},
            "requestParameters": {"sourceIPAddress": address},
            "responseElements": {"x-amz-request-id": request_id, "x-amz-id-2": ""},
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": to.id,
                "bucket": {
                    "name": bucket.name,
                    "ownerIdentity": {"principalId": OWNER},
                    "arn": format!("arn:aws:s3:::{}", bucket.name),
                },
                "object": about,
            },
        }]});
        Record {
            timestamp_ms: now_ms as i64,
            key: Some(format!("{}/{key}", bucket.name).into()),
            value: Some(message.to_string().into()),
            ..Record::default()
        }
    }

    fn refusal(&self, error: topics::Error) -> Error {
        let why = format!(
            "Nothing was changed, because its notification cannot be sent: {error}. Repair the \
             topic, or remove it from the bucket's notifications."
        );
        let refusal = match error {
            topics::Error::Failed(error) => return error.into(),
            topics::Error::QuotaExceeded { .. } => {
                Error::custom(StatusCode::FORBIDDEN, "QuotaExceeded", why)
            }
            _ => Error::new(Code::InvalidBucketState, why),
        };
        self.refused.add(1);
        refusal
    }
}

impl Subscription {
    fn selects(&self, name: &str, key: &str) -> bool {
        self.events.iter().any(|pattern| is_named(pattern, name))
            && key.starts_with(self.prefix.as_deref().unwrap_or_default())
            && key.ends_with(self.suffix.as_deref().unwrap_or_default())
    }
}

/// Whether `s3:KIND:*` or `s3:KIND:EVENT` covers one of [`NAMES`].
pub fn is_named(pattern: &str, name: &str) -> bool {
    let Some(pattern) = pattern.strip_prefix("s3:") else { return false };
    match pattern.strip_suffix(":*") {
        Some(kind) => name.split(':').next() == Some(kind),
        None => pattern == name,
    }
}
