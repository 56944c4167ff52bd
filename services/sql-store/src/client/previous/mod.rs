//! All that only serves a cluster in which some node still runs 0.2.
//!
//! A manager of 0.2 keeps no tail, and expects the nodes to write their own [batches](batcher). It
//! does not understand this release's requests, so a node then sends the ones that it does. Each
//! commit voids that node's caches.
//!
//! A manager of this release answers the nodes of 0.2 in the same way, and writes their commits for
//! them. It defers no rows until the upgrade is finalized, and then refuses their requests.

mod batcher;

pub use batcher::commit;

use crate::client::Client;
use crate::client::snapshots::Question;
use crate::layout::positions::Positions;
use crate::message::{Reply, Request, Update};
use crate::{Result, locked};
use std::sync::Mutex;
use std::time::Duration;

/// What a node needs while the manager is of 0.2.
#[derive(Default)]
pub struct Previous {
    /// Until then, the manager is taken to be of 0.2.
    until: Mutex<Duration>,
    batcher: batcher::Batcher,
}

impl Previous {
    pub fn is_manager(&self, client: &Client) -> bool {
        let until = *locked(&self.until);
        !until.is_zero() && client.db.now() < until
    }

    /// Takes the answer to a request of this release, and returns whether it is that of 0.2.
    pub fn note_answer(&self, client: &Client, reply: &Reply) -> bool {
        if reply.is_not_understood() {
            *locked(&self.until) = client.db.now() + client.options.tick();
        }
        reply.is_not_understood()
    }
}

/// Asks as a node of 0.2 does, and returns what a manager of this release would answer.
pub async fn ask(client: &Client, question: Option<Question>) -> Result<Reply> {
    let request = match question {
        Some((_, Some(_))) => return Ok(Reply::Conflict),
        Some((request, None)) => request,
        None => Request::SnapshotWithKeys { since: u64::MAX },
    };
    let reply = client.call(request).await?;
    let snapshot = match reply {
        Reply::WrongVersion => {
            *locked(&client.previous.until) = Duration::ZERO;
            return Ok(reply);
        }
        Reply::Lock { applied, .. } | Reply::ChangesWithKeys { applied, .. } => applied,
        _ => match Box::pin(ask(client, None)).await? {
            Reply::Updated { update, .. } => update.snapshot,
            // The request has had its effect, and must not be sent again.
            _ => return Ok(Reply::Lost),
        },
    };
    let (until, applied) = (snapshot.timestamp, Positions::everywhere(snapshot.timestamp));
    let update =
        Update { snapshot, after: 0, until, complete_after: until, batches: Vec::new(), applied };
    Ok(Reply::Updated { update, reply: Some(reply.into()) })
}
