//! Has a commit written, and finds out what became of it if no answer comes.

use crate::batcher::{self, Attempt};
use crate::client::Client;
use crate::holder::Holder;
use crate::holding::Phase;
use crate::layout::{HolderId, Reserved};
use crate::message::{Body, CommitRequest, Reply, Request};
use crate::{Committed, Error, Result};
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
