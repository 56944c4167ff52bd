//! Request ids in buckets without sessions: claim the id, write, record the result.

use super::{BUCKET, RETENTION, bookkeeping_failed, id_reused, result_lost};
use crate::call::Call;
use crate::error::{Error, Outcome, Result};
use crate::{proto, reply};
use bytes::Bytes;
use handle::db::{self, Database, Version, Write};
use prost::Message;
use resp_client::{Command, Value};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// How long a repeat waits for the result of an attempt that is still running.
const POLLS: u32 = 50;
const POLL_PAUSE: Duration = Duration::from_millis(100);
const RESULT_BYTES_MAX: usize = 1 << 20;

/// The stored record of one request.
#[derive(Clone, PartialEq, Message)]
struct Claim {
    /// A hash of the bucket and the command.
    #[prost(fixed64, tag = "1")]
    request: u64,
    /// A random number by which an attempt recognizes its own claim.
    #[prost(fixed64, tag = "2")]
    attempt: u64,
    #[prost(bool, tag = "3")]
    finished: bool,
    /// The reply, once the write has finished, unless it is too large.
    #[prost(message, optional, tag = "4")]
    result: Option<proto::Value>,
}

enum Claimed {
    /// This attempt owns the claim, which has this version.
    Now(Version),
    /// An earlier attempt has finished with this reply.
    Before(Value),
}

pub async fn write(call: &Call, bucket: &str, key: Bytes, write: Command) -> Result<Value> {
    // If a cancelled call stopped halfway, its claim would never get a result.
    let (call, bucket) = (call.clone(), bucket.to_owned());
    let task = tokio::spawn(async move { claim_and_write(&call, &bucket, &key, write).await });
    task.await.map_err(|_| Error::outcome_unknown())?
}

async fn claim_and_write(call: &Call, bucket: &str, key: &Bytes, write: Command) -> Result<Value> {
    let database = call.server.context.database();
    let mut request = Vec::new();
    write.encode(&[Bytes::copy_from_slice(bucket.as_bytes())], &mut request);
    let claim =
        Claim { request: xxh3_64(&request), attempt: database.random(), ..Claim::default() };
    let version = match take(database, key, &claim).await? {
        Claimed::Now(version) => version,
        Claimed::Before(reply) => return Ok(reply),
    };
    let result = call.run_unchecked(bucket, write).await;
    let record = match &result {
        Ok(reply) => {
            let kept =
                Some(reply::to_proto(reply)).filter(|it| it.encoded_len() <= RESULT_BYTES_MAX);
            stored(&Claim { finished: true, result: kept, ..claim })
        }
        Err(error) if error.outcome == Outcome::NotDone => Write::Delete,
        Err(_) => return result,
    };
    // If this fails too, the claim stays, and a repeat reports an unknown outcome. That is safe.
    for _ in 0..3 {
        let recorded = database.compare_and_set(&BUCKET, key, version, record.clone()).await;
        if !matches!(recorded, Err(db::Error::Unknown(_))) {
            break;
        }
    }
    result
}

async fn take(database: &Database, key: &Bytes, claim: &Claim) -> Result<Claimed> {
    for _ in 0..POLLS {
        match database.compare_and_set(&BUCKET, key, Version::ABSENT, stored(claim)).await {
            Ok(version) => return Ok(Claimed::Now(version)),
            Err(db::Error::Conflict | db::Error::Unknown(_)) => {}
            Err(error) => return Err(bookkeeping_failed(error)),
        }
        let Some(found) = database.get(&BUCKET, key).await.map_err(bookkeeping_failed)? else {
            continue;
        };
        let other = Claim::decode(found.value).map_err(|_| Error::unexpected_reply())?;
        if other.attempt == claim.attempt {
            return Ok(Claimed::Now(found.version));
        }
        if other.request != claim.request {
            return Err(id_reused());
        }
        if other.finished {
            return other
                .result
                .map(reply::from_proto)
                .map(Claimed::Before)
                .ok_or_else(result_lost);
        }
        database.sleep(POLL_PAUSE).await;
    }
    Err(Error::outcome_unknown())
}

fn stored(claim: &Claim) -> Write {
    Write::set_with_ttl(claim.encode_to_vec(), RETENTION)
}
