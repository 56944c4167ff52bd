//! The numbers of buckets, and the creation of system buckets.
//!
//! Only a write creates a system bucket. Until then reads find it empty, so a service that nobody
//! uses adds no shard to the cluster.

use crate::{Link, failed, unexpected};
use api::leaderless::Ask;
use api::{Call, Reply};
use base::Bytes;
use handle::db::{Bucket, Error};
use state::keyspace::sharded::{is_sharded, is_system};
use state::kv::{self, Answer, BUCKETS, Outcome};
use state::meta::{Command, DEFAULT_REPLICAS, SPLIT_BYTES};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The numbers of the buckets that were found before. A number is never used for another bucket.
#[derive(Default)]
pub struct Numbers(Mutex<BTreeMap<Bucket, kv::Bucket>>);

impl Numbers {
    pub fn forget_user_buckets(&self) {
        self.locked().retain(|bucket, _| bucket.is_system());
    }

    pub fn forget_all(&self) {
        self.locked().clear();
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<Bucket, kv::Bucket>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The number of a bucket, or `None` for a system bucket that nobody has written yet.
pub async fn find(
    link: &Link,
    bucket: &Bucket,
    timeout: Duration,
) -> Result<Option<kv::Bucket>, Error> {
    if let Some(database) = bucket.name().parse().ok().filter(|number| *number < BUCKETS) {
        return Ok(Some(kv::Bucket(database)));
    }
    if let Some(number) = link.numbers.locked().get(bucket) {
        return Ok(Some(*number));
    }
    match look_up(link, bucket, timeout).await? {
        // A node denies a system bucket only after the leader of `meta` has confirmed its map.
        None if bucket.is_system() => Ok(None),
        Some(number) if is_sharded(number) && is_system(number) == bucket.is_system() => {
            link.numbers.locked().insert(bucket.clone(), number);
            Ok(Some(number))
        }
        _ => Err(Error::Refused(format!("there is no bucket `{}` with a leader", bucket.name()))),
    }
}

/// The number of a bucket that is about to be written.
pub async fn find_or_create(
    link: &Link,
    bucket: &Bucket,
    timeout: Duration,
) -> Result<kv::Bucket, Error> {
    if let Some(number) = find(link, bucket, timeout).await? {
        return Ok(number);
    }
    let command = Command::CreateSharded {
        name: bucket.name().to_owned(),
        ordered: true,
        copies: DEFAULT_REPLICAS,
        split_bytes: SPLIT_BYTES,
        // One shard, on nodes that the leader of `meta` chooses.
        nodes: vec![Vec::new()],
    };
    // Creating it twice is harmless, and the write that needs it has not been sent.
    match link.call(Call::Members(Box::new(command)), timeout).await.map_err(not_sent)? {
        Reply::Kv(Outcome::Answers(answers)) if !matches!(answers[..], [Answer::Integer(_)]) => {
            return Err(not_sent(failed(answers.first())));
        }
        _ => {}
    }
    let created = find(link, bucket, timeout).await?;
    created.ok_or_else(|| Error::NotDone(format!("`{}` is being created", bucket.name())))
}

/// The number of a bucket of any kind but a database.
pub async fn look_up(
    link: &Link,
    bucket: &Bucket,
    timeout: Duration,
) -> Result<Option<kv::Bucket>, Error> {
    let ask = Ask::Find(Bytes::copy_from_slice(bucket.name().as_bytes()));
    match link.call(Call::Leaderless(Box::new(ask)), timeout).await.map_err(not_sent)? {
        Reply::Kv(Outcome::Answers(answers)) => Ok(match answers.first().map(Answer::items) {
            Some([Answer::Integer(number), _]) => u16::try_from(*number).ok().map(kv::Bucket),
            _ => None,
        }),
        other => Err(not_sent(unexpected(&other))),
    }
}

/// An error of a step that precedes the caller's request, which therefore was not done.
fn not_sent(error: Error) -> Error {
    match error {
        Error::Unknown(why) => Error::NotDone(why),
        other => other,
    }
}
