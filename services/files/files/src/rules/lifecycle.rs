//! Expires objects, old versions, delete markers and abandoned uploads.
//!
//! The live node with the lowest number applies the rules. The transaction that deletes a batch of
//! versions judges each again, so a key that was just rewritten stays, and two nodes do no harm.

use super::{from_xml, grantees};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::listing::Query;
use crate::namespace::lock::{Bypass, DAY_MS};
use crate::namespace::multipart::UploadName;
use crate::namespace::quota::Tally;
use crate::namespace::rows::Pairs;
use crate::namespace::{Bucket, FILES, Namespace, Object, Upload, VersionId, Versions, head_key};
use crate::s3::time;
use handle::db::Transaction;
use kit::Context;
use kit::resources::tasks::supervise;
use s3s::dto::{BucketLifecycleConfiguration, LifecycleRule, Tag};

const PAGE: usize = 500;
/// How many versions share a transaction. Delete markers move rows of up to 16 KiB.
const EXPIRED_AT_ONCE: usize = 100;

/// A listed version that a rule expires.
struct Due<'a> {
    key: &'a str,
    listed: &'a Object,
    /// See [`Rule::expires`].
    noncurrent_rank: Option<i32>,
}

/// An enabled rule.
#[derive(Debug, Default)]
pub struct Rule {
    prefix: String,
    tags: Vec<Tag>,
    larger_than: Option<i64>,
    smaller_than: Option<i64>,
    days: Option<i32>,
    date_ms: Option<u64>,
    removes_markers: bool,
    noncurrent_days: Option<i32>,
    /// How many noncurrent versions stay whatever their age.
    noncurrent_kept: i32,
    upload_days: Option<i32>,
}

/// Checks a configuration, and returns its enabled rules.
pub fn parse(configuration: BucketLifecycleConfiguration) -> Result<Vec<Rule>> {
    let why = "A lifecycle configuration needs a rule.";
    ensure(!configuration.rules.is_empty(), Code::MalformedXML, why)?;
    let mut enabled = Vec::new();
    for rule in configuration.rules {
        let status = rule.status.as_str().to_owned();
        let why = "A rule's Status must be Enabled or Disabled.";
        ensure(status == "Enabled" || status == "Disabled", Code::MalformedXML, why)?;
        enabled.extend((status == "Enabled").then_some(Rule::parse(rule)?));
    }
    Ok(enabled)
}

/// Refuses a new rule of which a part would be ignored. A stored one stays in force as it is.
pub fn check_new(rule: &LifecycleRule) -> Result<()> {
    if let Some(filter) = &rule.filter
        && let Some(and) = &filter.and
    {
        let is_repeated =
            filter.object_size_greater_than.and(and.object_size_greater_than).is_some()
                || filter.object_size_less_than.and(and.object_size_less_than).is_some();
        ensure(!is_repeated, Code::MalformedXML, "A filter may have each size bound only once.")?;
    }
    let has_both =
        rule.expiration.as_ref().is_some_and(|it| it.days.is_some() && it.date.is_some());
    ensure(!has_both, Code::MalformedXML, "An Expiration may have Days or a Date, not both.")?;
    let noncurrent = rule.noncurrent_version_expiration.as_ref();
    let kept = noncurrent.and_then(|it| it.newer_noncurrent_versions).unwrap_or(0);
    ensure(kept >= 0, Code::InvalidArgument, "NewerNoncurrentVersions cannot be negative.")
}

/// Stores a rule that keeps some versions and names no days with 0 days. Earlier versions stored
/// such a part beside other actions and ignored it, and it must not begin to delete by an upgrade.
pub fn as_stored(rule: &mut LifecycleRule) {
    if let Some(noncurrent) = &mut rule.noncurrent_version_expiration
        && noncurrent.newer_noncurrent_versions > Some(0)
        && noncurrent.noncurrent_days.is_none_or(|days| days == 0)
    {
        noncurrent.noncurrent_days = Some(0);
    }
}

/// Undoes [`as_stored`].
pub fn as_shown(rule: &mut LifecycleRule) {
    if let Some(noncurrent) = &mut rule.noncurrent_version_expiration {
        noncurrent.noncurrent_days.take_if(|days| *days == 0);
    }
}

/// Starts the task that applies all buckets' rules.
pub fn spawn(context: &Context, namespace: &Namespace) {
    let (db, context, namespace) = (&namespace.db, context.clone(), namespace.clone());
    db.spawn(supervise("files-lifecycle", move || run(context.clone(), namespace.clone())));
}

async fn run(context: Context, namespace: Namespace) {
    let interval = crate::settings::duration(context.settings(), "lifecycle_interval_ms");
    loop {
        namespace.db.sleep_live(&interval).await;
        let abandoned_ms = context.settings().number("abandoned_upload_ms");
        let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
        if first != Some(context.node()) {
            continue;
        }
        if let Err(Error(error)) = namespace.clear_deleted_buckets().await {
            tracing::debug!(%error, "the clearing of deleted buckets was interrupted");
        }
        for bucket in namespace.buckets().await.unwrap_or_default() {
            if let Err(Error(error)) = grantees::bind_new(&context, &namespace, &bucket).await {
                tracing::debug!(bucket = bucket.name, %error, "a policy's users were not bound");
            }
            let applied =
                async { apply(&namespace, &bucket, namespace.now_ms().await?, abandoned_ms).await };
            if let Err(Error(error)) = applied.await {
                tracing::debug!(bucket = bucket.name, %error, "expiry was interrupted");
            }
        }
    }
}

/// Applies a bucket's rules as of `now_ms`.
pub async fn apply(
    namespace: &Namespace,
    bucket: &Bucket,
    now_ms: u64,
    abandoned_ms: u64,
) -> Result<()> {
    let rules = bucket.lifecycle.as_deref().map(|xml| parse(from_xml(xml)?)).transpose()?;
    let rules = rules.unwrap_or_default();
    let is_abandoned = |key: &str, upload: &Upload| {
        let applies = |rule: &Rule| {
            key.starts_with(&rule.prefix)
                && rule.selects(&upload.attributes.tags)
                && is_due(upload.started_ms, rule.upload_days, now_ms)
        };
        now_ms.saturating_sub(upload.started_ms) >= abandoned_ms || rules.iter().any(applies)
    };
    abort_uploads(namespace, bucket, &is_abandoned).await?;
    for rule in rules.iter().filter(|rule| rule.expires_versions()) {
        expire_versions(namespace, bucket, rule, now_ms).await?;
    }
    Ok(())
}

async fn abort_uploads(
    namespace: &Namespace,
    bucket: &Bucket,
    is_abandoned: &(dyn Fn(&str, &Upload) -> bool + Sync),
) -> Result<()> {
    let (mut marker, mut after) = (String::new(), None);
    loop {
        let query =
            Query { bucket: &bucket.name, marker: &marker, limit: PAGE, ..Query::default() };
        let page = namespace.list_uploads(query, after.as_deref()).await?;
        for (key, upload) in &page.entries {
            if is_abandoned(key, upload) {
                match namespace.abort_upload(UploadName { bucket, key, id: &upload.id }).await {
                    // Its client has completed or aborted it since the listing.
                    Err(Error(error)) if *error.code() == Code::NoSuchUpload => {}
                    result => result?,
                }
            }
        }
        let Some((key, last)) = page.next() else { return Ok(()) };
        (marker, after) = (key.to_owned(), last.map(|upload| upload.id.clone()));
    }
}

async fn expire_versions(
    namespace: &Namespace,
    bucket: &Bucket,
    rule: &Rule,
    now_ms: u64,
) -> Result<()> {
    let (mut marker, mut after, mut newer_noncurrent) = (String::new(), None, 0);
    loop {
        let (prefix, limit) = (&rule.prefix, PAGE);
        let query = Query { bucket: &bucket.name, prefix, marker: &marker, limit, delimiter: "" };
        let page = namespace.list_versions(query, after).await?;
        let mut due = Vec::new();
        for (key, (object, is_latest)) in &page.entries {
            let rank = (!*is_latest).then_some(newer_noncurrent);
            newer_noncurrent = rank.map_or(0, |rank| rank + 1);
            // A locked version can get a delete marker, and stays until its lock has ended.
            let stays = rank.is_some() && object.attributes.lock.protects(now_ms);
            if !stays && rule.expires(object, rank, now_ms) {
                due.push(Due { key, listed: object, noncurrent_rank: rank });
            }
        }
        for batch in due.chunks(EXPIRED_AT_ONCE) {
            expire_batch(namespace, bucket, batch, rule, now_ms).await?;
        }
        // A long run must not go on with rules that have been changed.
        let is_current = namespace.bucket(&bucket.name).await?.as_ref() == Some(bucket);
        let Some((key, last)) = page.next().filter(|_| is_current) else { return Ok(()) };
        (marker, after) = (key.to_owned(), last.map(|it| VersionId::Sequence(it.0.sequence)));
    }
}

async fn expire_batch(
    namespace: &Namespace,
    bucket: &Bucket,
    batch: &[Due<'_>],
    rule: &Rule,
    now_ms: u64,
) -> Result<()> {
    let expire_all = |txn: Transaction, tally: Tally| async move {
        let heads = Vec::from_iter(batch.iter().map(|due| head_key(&bucket.name, due.key)));
        txn.get_many(&FILES, heads).await?;
        for due in batch {
            let versions = Versions::load(namespace, &txn, bucket, due.key).await?;
            expire(versions.counted_by(&tally), due, rule, now_ms).await?;
        }
        Ok(())
    };
    namespace.essential().transact_in(bucket, expire_all).await
}

async fn expire(mut versions: Versions<'_>, due: &Due<'_>, rule: &Rule, now_ms: u64) -> Result<()> {
    let Due { listed, noncurrent_rank, .. } = *due;
    let kept = rule.noncurrent_kept.max(0) as usize;
    let now = versions.get(Some(listed.version())).await?;
    let is_latest = versions.latest().is_some_and(|it| it.sequence == listed.sequence);
    let now = now.filter(|now| {
        now.sequence == listed.sequence && rule.expires(now, noncurrent_rank, now_ms)
    });
    let Some(now) = now.filter(|_| is_latest == noncurrent_rank.is_none()) else { return Ok(()) };
    match (is_latest, listed.is_delete_marker()) {
        (true, false) => versions.delete().await.map(drop),
        (true, true) if versions.has_history() => Ok(()),
        // Newer versions may have been deleted since the listing.
        (false, _) if !versions.has_newer_noncurrent(&now, kept).await? => Ok(()),
        _ if versions.is_locked(&now).await? => Ok(()),
        _ => versions.remove(listed.version(), Bypass::Nothing).await.map(drop),
    }
}

impl Rule {
    fn parse(rule: LifecycleRule) -> Result<Rule> {
        if rule.transitions.is_some() || rule.noncurrent_version_transitions.is_some() {
            return Err(Error::not_implemented("transitions to other storage classes"));
        }
        let mut filter = rule.filter.unwrap_or_default();
        let and = filter.and.take().unwrap_or_default();
        let expiration = rule.expiration.unwrap_or_default();
        let noncurrent = rule.noncurrent_version_expiration.unwrap_or_default();
        let prefixes =
            Vec::from_iter([rule.prefix, filter.prefix, and.prefix].into_iter().flatten());
        ensure(prefixes.len() <= 1, Code::MalformedXML, "A rule may have only one Prefix.")?;
        let rule = Rule {
            prefix: prefixes.concat(),
            tags: and.tags.into_iter().flatten().chain(filter.tag).collect(),
            larger_than: filter.object_size_greater_than.or(and.object_size_greater_than),
            smaller_than: filter.object_size_less_than.or(and.object_size_less_than),
            days: expiration.days,
            date_ms: expiration.date.as_ref().map(time::unix_ms),
            removes_markers: expiration.expired_object_delete_marker == Some(true),
            noncurrent_days: noncurrent.noncurrent_days,
            noncurrent_kept: noncurrent.newer_noncurrent_versions.unwrap_or(0),
            upload_days: rule
                .abort_incomplete_multipart_upload
                .and_then(|it| it.days_after_initiation),
        };
        let noncurrent_days =
            rule.noncurrent_days.filter(|days| *days != 0 || rule.noncurrent_kept <= 0);
        let mut days = [rule.days, noncurrent_days, rule.upload_days].into_iter().flatten();
        ensure(days.all(|days| days > 0), Code::InvalidArgument, "Days must be positive.")?;
        let has_action = rule.expires_versions()
            || rule.upload_days.is_some()
            || expiration.expired_object_delete_marker.is_some();
        ensure(has_action, Code::InvalidRequest, "A rule needs an action with days or a date.")?;
        Ok(rule)
    }

    fn expires_versions(&self) -> bool {
        self.days.or(self.noncurrent_days).is_some()
            || self.date_ms.is_some()
            || self.removes_markers
    }

    fn selects(&self, tags: &Pairs) -> bool {
        self.tags.iter().all(|tag| {
            let (key, value) = (tag.key.clone(), tag.value.clone());
            tags.contains(&(key.unwrap_or_default(), value.unwrap_or_default()))
        })
    }

    /// `noncurrent_rank` counts the newer noncurrent versions, and is `None` for the latest one.
    fn expires(&self, object: &Object, noncurrent_rank: Option<i32>, now_ms: u64) -> bool {
        let size = object.size() as i64;
        let is_selected = self.selects(&object.attributes.tags)
            && self.larger_than.is_none_or(|bound| size > bound)
            && self.smaller_than.is_none_or(|bound| size < bound);
        let is_old = is_due(object.modified_ms, self.days, now_ms)
            || self.date_ms.is_some_and(|date_ms| date_ms <= now_ms);
        is_selected
            && match noncurrent_rank {
                None => is_old || self.removes_markers && object.is_delete_marker(),
                Some(rank) => {
                    rank >= self.noncurrent_kept
                        && (self.noncurrent_days == Some(0)
                            || is_due(object.superseded_ms, self.noncurrent_days, now_ms))
                }
            }
    }
}

/// S3 rounds the end of a period up to the next midnight in UTC.
fn is_due(since_ms: u64, days: Option<i32>, now_ms: u64) -> bool {
    days.is_some_and(|days| (since_ms + days as u64 * DAY_MS).next_multiple_of(DAY_MS) <= now_ms)
}
