//! Has a commit written, and finds out what became of it if no answer comes.

use crate::batcher::{self, Attempt};
use crate::client::Client;
use crate::feed::CHUNK_BYTES;
use crate::holder::Holder;
use crate::holding::Phase;
use crate::layout::{self, BUCKET, Field, HolderId, KeyWrite, Reserved, Staged};
use crate::message::{Body, CommitRequest, Reply, Request};
use crate::{Committed, Error, Options, Result, buffer};
use bytes::{Bytes, BytesMut};
use handle::db::Database;
use std::sync::Arc;

/// How often a commit without an answer is sent again.
const RESENDS: u64 = 2;

pub async fn send(
    client: &Arc<Client>,
    holder: &Holder,
    request: CommitRequest,
) -> Result<Committed> {
    let (pin, request) = (client.pin_outcomes(), Arc::new(request));
    let since = pin.snapshot.timestamp;
    holder.enter(Phase::Committing { since });
    match deliver(client, &request, 0).await? {
        Reply::Committed(committed) => return Ok(committed),
        Reply::Interrupted => {}
        other => return Err(other.into_error()),
    }
    // A holder that still exists has not committed, and a manager takes only one of its commits.
    for failures in 1..=RESENDS {
        if Box::pin(holder.check()).await.is_err() {
            break;
        }
        if let Ok(Reply::Committed(committed)) = Box::pin(deliver(client, &request, failures)).await
        {
            return Ok(committed);
        }
    }
    // The question releases its locks.
    holder.enter(Phase::Unreclaimable);
    Box::pin(resolve(client, holder.id, since)).await
}

/// An error means that this call has not made the commit happen.
async fn deliver(
    client: &Arc<Client>,
    request: &Arc<CommitRequest>,
    mut failures: u64,
) -> Result<Reply> {
    if let Body::Staged(_) = request.body {
        return Box::pin(deliver_large(client, request)).await;
    }
    let db = &client.db;
    let deadline = db.now() + client.options.call_timeout;
    loop {
        match batcher::attempt(client, Arc::clone(request), failures).await? {
            Attempt::Answered(reply) => return Ok(reply),
            Attempt::Postponed => db.sleep(client.options.tick() / 100).await,
            Attempt::Fenced(why) if db.now() >= deadline || db.is_cut_off() => {
                return Err(Error::Unavailable(why));
            }
            Attempt::Fenced(_) => failures += 1,
            Attempt::Declined => return client.call(Request::Commit((**request).clone())).await,
        }
    }
}

async fn deliver_large(client: &Client, request: &CommitRequest) -> Result<Reply> {
    match client.call(Request::Reserve(request.clone())).await? {
        Reply::Reserved(reserved) => Ok(write_reserved(client, reserved).await),
        reply if reply.is_not_understood() => client.call(Request::Commit(request.clone())).await,
        reply => Ok(reply),
    }
}

async fn write_reserved(client: &Client, reserved: Reserved) -> Reply {
    // The manager writes whatever an error leaves.
    client.route.stop.or(client.steps.write(&client.db, &client.options, reserved)).await;
    loop {
        match client.call(Request::Publish(reserved.timestamp)).await {
            Ok(Reply::Waiting) => {}
            Ok(committed @ Reply::Committed(_)) => return committed,
            _ => return Reply::Interrupted,
        }
    }
}

async fn resolve(client: &Client, holder: HolderId, since: u64) -> Result<Committed> {
    let mut reply: Result<Reply> = Ok(Reply::Interrupted);
    let mut heard_at = client.db.now();
    loop {
        match reply {
            Ok(Reply::Committed(committed)) => return Ok(committed),
            Ok(Reply::Interrupted | Reply::Waiting) => heard_at = client.db.now(),
            Ok(Reply::Forgotten) => {
                return Err(Error::Unknown("its record has been collected".into()));
            }
            Ok(other) => return Err(other.into_error()),
            Err(error) => {
                let silence = client.db.now() - heard_at;
                if silence >= client.options.resolve_timeout || client.route.stop.is_set() {
                    return Err(Error::Unknown(error.to_string()));
                }
                client.db.sleep(client.options.tick() / 4).await;
            }
        }
        reply = match client.call(Request::Resolve { holder, since }).await {
            // This tells that the question failed, not that the commit did.
            Ok(failed @ Reply::Failed(_)) => Err(failed.into_error()),
            other => other,
        };
    }
}

/// Writes a large transaction into the bucket in chunks. They have no effect until it commits.
pub async fn stage(
    db: &Database,
    options: &Options,
    holder: HolderId,
    mut writes: &[KeyWrite],
    events: &[Bytes],
) -> Result<Staged> {
    let mut staged = Staged::default();
    while !writes.is_empty() {
        let mut bytes = 0;
        let fitting = writes.iter().take_while(|write| {
            bytes += buffer::size(write);
            bytes <= options.step_bytes / 4
        });
        let (chunk, rest) = writes.split_at(fitting.count().max(1));
        put(db, layout::staged_key(holder, staged.write_chunks), chunk.to_vec().encode()).await?;
        staged.write_chunks += 1;
        writes = rest;
    }
    let pieces: Vec<&[u8]> = events.iter().flat_map(|event| event.chunks(CHUNK_BYTES)).collect();
    let (mut filling, mut pieces) = (BytesMut::new(), pieces.into_iter());
    loop {
        while filling.len() < CHUNK_BYTES
            && let Some(piece) = pieces.next()
        {
            filling.extend_from_slice(piece);
        }
        if filling.is_empty() {
            return Ok(staged);
        }
        let chunk = filling.split_to(filling.len().min(CHUNK_BYTES)).freeze();
        let key = layout::staged_key(holder, staged.write_chunks + staged.event_chunks);
        put(db, key, chunk.encode()).await?;
        staged.event_chunks += 1;
        staged.event_bytes += chunk.len() as u64;
    }
}

async fn put(db: &Database, key: Bytes, value: Bytes) -> Result<()> {
    // Writing a chunk twice does no harm.
    for _ in 0..3 {
        match db.set(&BUCKET, &key, &value).await {
            Err(handle::db::Error::Unknown(_)) => {}
            result => return Ok(result?),
        }
    }
    Ok(db.set(&BUCKET, key, value).await?)
}
