//! Request ids in the databases, through `UNDERPIN.ONCE`.
//!
//! The store names its sessions itself, so a record maps each client's id to a session. The record
//! must outlive the session: otherwise a repeat would open a second session and run again. A node
//! therefore rewrites the record with a fresh TTL before it caches it.

use super::{BUCKET, RETENTION, bookkeeping_failed, id_reused, result_lost};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::reply;
use bytes::Bytes;
use handle::db::{self, Version, Write};
use resp_client::{Command, ErrorReason, Value};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;

const CACHED_FOR: Duration = Duration::from_secs(300);
/// Longer than a session lives after the last use of a cache entry, with as much to spare.
const RECORD_TTL: Duration = RETENTION.saturating_add(CACHED_FOR).saturating_add(CACHED_FOR);
const CACHED_MAX: usize = 10_000;

/// The sessions that this node has used lately, each with the time at which its record was fresh.
#[derive(Default)]
pub struct Sessions {
    recent: Mutex<Generations>,
}

/// When `new` is full, it replaces `old`. Ids in steady use survive a flood of single-use ones.
#[derive(Default)]
struct Generations {
    new: BTreeMap<Bytes, (Bytes, Instant)>,
    old: BTreeMap<Bytes, (Bytes, Instant)>,
}

impl Sessions {
    fn get(&self, key: &Bytes) -> Option<Bytes> {
        let mut recent = self.locked();
        if let Some(entry) = recent.old.remove(key) {
            recent.insert(key.clone(), entry);
        }
        let (session, since) = recent.new.get(key)?;
        (since.elapsed() < CACHED_FOR).then(|| session.clone())
    }

    fn locked(&self) -> MutexGuard<'_, Generations> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Generations {
    fn insert(&mut self, key: Bytes, entry: (Bytes, Instant)) {
        if self.new.len() >= CACHED_MAX {
            self.old = std::mem::take(&mut self.new);
        }
        self.old.remove(&key);
        self.new.insert(key, entry);
    }
}

pub async fn write(
    call: &Call,
    bucket: &str,
    key: Bytes,
    sequence: u64,
    write: Command,
) -> Result<Value> {
    let mut session = match call.server.sessions.get(&key) {
        Some(session) => session,
        None => find_or_open(call, &key, None).await?,
    };
    for _ in 0..2 {
        let once = Command::repeatable(["UNDERPIN.ONCE"]).word(&session).word(sequence.to_string());
        let once = write.words().iter().cloned().fold(once, Command::word);
        let reply = call.run_unchecked(bucket, once).await?;
        let Value::Error(text) = &reply else { return Ok(reply) };
        match ErrorReason::of(text) {
            // The session has expired, so its requests are older than the retention.
            Some(ErrorReason::NoSuchSession) => {
                session = find_or_open(call, &key, Some(&session)).await?;
            }
            Some(ErrorReason::AnswerForgotten) => return Err(result_lost()),
            Some(ErrorReason::NumberReused) => return Err(id_reused()),
            Some(ErrorReason::NumberForgotten) => {
                let message = "request_id.sequence is more than 255 below the highest one of this \
                               id, so it is no longer known whether the write took effect";
                return Err(Error::unknown(Code::Unknown, message));
            }
            _ => return Ok(reply),
        }
    }
    Err(Error::unavailable("the session of this request id ended at once; try again"))
}

/// Returns the session that all nodes use for an id. It replaces the session `expired`.
async fn find_or_open(call: &Call, key: &Bytes, expired: Option<&Bytes>) -> Result<Bytes> {
    let (database, started) = (call.server.context.database(), Instant::now());
    let record = database.get(&BUCKET, key).await.map_err(bookkeeping_failed)?;
    let version = record.as_ref().map_or(Version::ABSENT, |record| record.version);
    let mut session = match record.map(|record| record.value) {
        Some(session) if Some(&session) != expired => session,
        _ => open(call).await?,
    };
    let fresh = Write::set_with_ttl(&session, RECORD_TTL);
    match database.compare_and_set(&BUCKET, key, version, fresh).await {
        Ok(_) => {}
        // Another call has just written the record. A session that lost the race expires unused.
        Err(db::Error::Conflict) => {
            let winner = database.get(&BUCKET, key).await.map_err(bookkeeping_failed)?;
            session = winner.ok_or_else(|| bookkeeping_failed(db::Error::Conflict))?.value;
        }
        Err(error) => return Err(bookkeeping_failed(error)),
    }
    call.server.sessions.locked().insert(key.clone(), (session.clone(), started));
    Ok(session)
}

async fn open(call: &Call) -> Result<Bytes> {
    // It counts as a read: if its outcome is unknown, the client's write has still not happened.
    let open = Command::read(["UNDERPIN.SESSION", "OPEN"]).word(RETENTION.as_millis().to_string());
    let session = call.run("", open).await?;
    Ok(reply::integer(&session)?.to_string().into())
}
