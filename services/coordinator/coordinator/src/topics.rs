//! DTM's topics: named lists of addresses. A message step `topic://name` calls each of them.

use crate::error::{Error, Result};
use crate::store::BUCKET;
use crate::transaction::plan::{self, BRANCHES_MAX, Request, Subscribers};
use handle::db::{self, Database, Range};
use serde::{Deserialize, Serialize};

/// Topics share the bucket of transactions. No slot begins with this letter.
const PREFIX: &str = "topic/";
/// The longest remark on a subscription.
const REMARK_BYTES_MAX: usize = 256;

/// One subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriber {
    pub url: String,
    pub remark: String,
}

/// Adds an address to a topic, which is created if needed. A repeat changes only the remark.
pub async fn subscribe(db: &Database, topic: &str, new: &Subscriber) -> Result<()> {
    if new.remark.len() > REMARK_BYTES_MAX {
        return Err(Error::invalid("remark", format!("the limit is {REMARK_BYTES_MAX} bytes")));
    }
    change(db, topic, |subscribers| {
        if let Some(old) = subscribers.iter_mut().find(|old| old.url == new.url) {
            *old = new.clone();
        } else if subscribers.len() < BRANCHES_MAX {
            subscribers.push(new.clone());
        } else {
            let problem = format!("has reached its limit of {BRANCHES_MAX} subscribers");
            return Err(Error::invalid("topic", problem));
        }
        Ok(())
    })
    .await
}

/// Removes an address from a topic, or all of them if `url` is `None`.
pub async fn unsubscribe(db: &Database, topic: &str, url: Option<&str>) -> Result<()> {
    change(db, topic, |subscribers| {
        let before = subscribers.len();
        subscribers.retain(|subscriber| url.is_some_and(|url| url != subscriber.url));
        match (before - subscribers.len(), url) {
            (0, Some(url)) => Err(Error::NotFound(format!("{url} is not subscribed to {topic:?}"))),
            (0, None) => Err(Error::NotFound(format!("there is no topic {topic:?}"))),
            _ => Ok(()),
        }
    })
    .await
}

/// The subscribers of one topic.
pub async fn get(db: &Database, topic: &str) -> Result<Vec<Subscriber>> {
    decode(db.get(&BUCKET, key(topic)?).await?.map(|found| found.value).as_deref())
}

/// The first topics whose names come after `after`.
pub async fn list(
    db: &Database,
    after: &str,
    limit: usize,
) -> Result<Vec<(String, Vec<Subscriber>)>> {
    let range = Range::prefix(PREFIX).after(format!("{PREFIX}{after}")).limit(limit);
    let entries = db.range(&BUCKET, &range).await?.into_iter();
    let name = |key: &[u8]| String::from_utf8_lossy(&key[PREFIX.len()..]).into_owned();
    entries.map(|(key, value)| Ok((name(&key), decode(Some(&value))?))).collect()
}

/// The current subscribers of the topics that a request names.
pub async fn resolve(db: &Database, request: &Request) -> Result<Subscribers> {
    let mut found = Subscribers::new();
    for topic in request.topics().take(BRANCHES_MAX) {
        let urls = get(db, topic).await?.into_iter().map(|subscriber| subscriber.url);
        found.insert(topic.to_owned(), urls.collect());
    }
    Ok(found)
}

async fn change(
    db: &Database,
    topic: &str,
    edit: impl Fn(&mut Vec<Subscriber>) -> Result<()>,
) -> Result<()> {
    let (key, edit) = (&key(topic)?, &edit);
    db.transact(|to: db::Transaction| async move {
        let mut subscribers = decode(to.get(&BUCKET, key.as_str()).await?.as_deref())?;
        edit(&mut subscribers)?;
        if subscribers.is_empty() {
            to.delete(&BUCKET, key.as_str());
        } else {
            to.set(&BUCKET, key.as_str(), serde_json::json!(subscribers).to_string());
        }
        Ok(())
    })
    .await
}

fn key(topic: &str) -> Result<String> {
    plan::check_id("topic", topic)?;
    Ok(format!("{PREFIX}{topic}"))
}

fn decode(value: Option<&[u8]>) -> Result<Vec<Subscriber>> {
    serde_json::from_slice(value.unwrap_or(b"[]"))
        .map_err(|error| Error::Unavailable(format!("a topic cannot be read: {error}")))
}
