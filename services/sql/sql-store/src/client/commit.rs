//! Has a commit written, and finds out what became of it if no answer comes.

use crate::client::holder::Holder;
use crate::client::holder_state::Phase;
use crate::client::node::Client;
use crate::layout::HolderId;
use crate::message::{Reply, Request, Submission};
use crate::{Committed, Error, Result};
use std::sync::Arc;

/// How often a commit without an answer is sent again.
const RESENDS: u64 = 2;

pub async fn send(client: &Arc<Client>, holder: &Holder, request: Submission) -> Result<Committed> {
    let pin = client.pin_outcomes();
    let since = pin.snapshot.timestamp;
    holder.enter(Phase::Committing { since });
    match deliver(client, &request).await? {
        Reply::Committed(committed) => return Ok(committed),
        Reply::Interrupted => {}
        other => return Err(other.into_error()),
    }
    // A holder that still exists has not committed, and a manager takes only one of its commits.
    for _ in 0..RESENDS {
        if Box::pin(holder.check()).await.is_err() {
            break;
        }
        if let Ok(Reply::Committed(committed)) = Box::pin(deliver(client, &request)).await {
            return Ok(committed);
        }
    }
    // Asking for the outcome releases the holder's locks, so a new manager must not restore them.
    holder.enter(Phase::Unreclaimable);
    Box::pin(resolve(client, holder.id, since)).await
}

/// An error means that this call has not made the commit happen.
async fn deliver(client: &Arc<Client>, request: &Submission) -> Result<Reply> {
    let mut has_arrived = false;
    loop {
        match client.call(Request::Submit(request.clone().into())).await {
            Ok(Reply::Waiting) => has_arrived = true,
            // The earlier call may have had an effect.
            Err(_) | Ok(Reply::Conflict) if has_arrived => return Ok(Reply::Interrupted),
            reply => return reply,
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
