//! Keeps a late request of an old connection out of the next transaction.
//!
//! A client whose EndTxn is stuck in the network gives up that connection, repeats the request on
//! another, and begins its next transaction. When the first request arrives after all, nothing in
//! it says which transaction it meant. The same goes for TxnOffsetCommit, whose old offsets would
//! replace newer ones.
//!
//! Requests on one connection are in order, so a producer has one accepted connection to its
//! transaction coordinator, and one to each group's. A request on any other connection is a
//! *challenge*: we raise a counter, note its value, and close that connection. Every connection
//! reads the counter before it answers its first request. One that has read at least the noted
//! value was opened after the challenge, so it carries no old request, and it becomes the accepted
//! one. A live client thus loses one reconnect when it changes nodes, and a late request is
//! dropped.
//!
//! A client may also give a TxnOffsetCommit up without repeating it, and abort. The request would then
//! be on the accepted connection, so ending such a transaction challenges the group's channel.

use crate::stored::KAFKA;
use crate::wire::codec::message;
use handle::db::{Database, Error};
use std::time::Duration;

const COUNTER: &str = "challenges";
/// How many channels of a producer are remembered.
const CHANNELS_MAX: usize = 64;

/// The connection on which a request came.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    id: u64,
    /// The counter when the connection was accepted, or less.
    challenges: i64,
}

message! {
    /// A producer's way to one coordinator.
    Channel {
        // The group, or null for the transaction coordinator.
        group: Option<String>,
        connection: u64,
        // A connection that has read at least this value may take over.
        challenge: i64 = i64::MAX,
    }
}

impl Origin {
    pub async fn new(db: &Database) -> Origin {
        let row = db.with_timeout(Duration::from_secs(2)).get(&KAFKA, COUNTER).await.ok().flatten();
        let challenges = row.and_then(|row| str::from_utf8(&row.value).ok()?.parse().ok());
        Origin { id: db.random(), challenges: challenges.unwrap_or(0) }
    }

    /// Whether the connection may have been opened before [`next_fence`] returned this value.
    pub fn precedes(self, fence: i64) -> bool {
        self.challenges < fence
    }

    /// Whether a request of this connection is certainly not late. If so, the connection becomes
    /// the accepted one.
    pub fn enter(self, channels: &mut Vec<Channel>, group: Option<&str>) -> bool {
        let entered =
            Channel { group: group.map(Into::into), connection: self.id, ..Channel::default() };
        let Some(channel) = channels.iter_mut().find(|one| one.group == entered.group) else {
            add(channels, entered);
            return true;
        };
        let is_accepted = channel.connection == self.id || self.challenges >= channel.challenge;
        if is_accepted {
            *channel = entered;
        }
        is_accepted
    }

    /// Leaves a group's channel to this connection and to those that are opened from now on.
    pub async fn take_over(
        self,
        db: &Database,
        channels: &mut Vec<Channel>,
        group: String,
    ) -> Result<(), Error> {
        let (group, challenge) = (Some(group), next_fence(db).await?);
        channels.retain(|channel| channel.group != group);
        add(channels, Channel { group, connection: self.id, challenge });
        Ok(())
    }
}

/// A value that all connections which are open now [precede](Origin::precedes), and no later one.
pub async fn next_fence(db: &Database) -> Result<i64, Error> {
    db.add(&KAFKA, COUNTER, 1).await
}

/// Makes sure that connections which are opened from now on do not precede a fence. One that was
/// restored from a backup can be ahead of the counter.
pub async fn pass_fence(db: &Database, fence: i64) -> Result<(), Error> {
    let value = next_fence(db).await?;
    if value < fence {
        db.add(&KAFKA, COUNTER, fence - value).await?;
    }
    Ok(())
}

/// Lets connections that are opened from now on take a channel over. Call it inside the database
/// transaction that read the channel: a repeated run only raises the counter once more.
pub async fn challenge(
    db: &Database,
    channels: &mut [Channel],
    group: Option<&str>,
) -> Result<(), Error> {
    let value = next_fence(db).await?;
    for channel in channels.iter_mut().filter(|channel| channel.group.as_deref() == group) {
        channel.challenge = channel.challenge.min(value);
    }
    Ok(())
}

fn add(channels: &mut Vec<Channel>, channel: Channel) {
    if channels.len() == CHANNELS_MAX {
        let oldest_group = channels.iter().position(|one| one.group.is_some());
        channels.remove(oldest_group.unwrap_or(0));
    }
    channels.push(channel);
}
