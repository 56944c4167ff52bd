//! The entries of ACL LOG: the latest requests that this node has denied since it started.

use super::stats::Stats;
use crate::resp::conn::{Conn, describe};
use base::{Bytes, Mono, Time};
use state::users::Denied;
use std::collections::VecDeque;
use std::time::Duration;

/// Entries that are kept, as in Redis (`acllog-max-len`).
const KEPT: usize = 128;
/// The same within this time is counted, not written again.
const SAME: Duration = Duration::from_secs(60);

/// Why something was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Auth,
    Command,
    Key,
    Channel,
}

impl Reason {
    pub fn name(self) -> &'static str {
        match self {
            Reason::Auth => "auth",
            Reason::Command => "command",
            Reason::Key => "key",
            Reason::Channel => "channel",
        }
    }
}

/// One of them.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub count: u64,
    pub reason: Reason,
    pub context: &'static str,
    pub object: Bytes,
    pub user: Bytes,
    pub at: Mono,
    /// Its number, and when it was first and last seen in milliseconds since the Unix epoch.
    pub id: u64,
    pub created_ms: u64,
    pub updated_ms: u64,
    pub client: String,
}

/// The latest first.
pub type AclLog = VecDeque<Refusal>;

/// Notes that a rule forbids something.
pub fn denied(log: &mut AclLog, stats: &mut Stats, conn: &Conn, now: Time, denied: &Denied) {
    let (reason, object) = match denied {
        Denied::Command(name) => (Reason::Command, name.as_bytes()),
        Denied::Key(key) => (Reason::Key, &key[..]),
        Denied::Channel(channel) => (Reason::Channel, &channel[..]),
        Denied::Sort(option) => (Reason::Key, option.as_bytes()),
    };
    let user = conn.state.user.clone();
    refused(log, stats, conn, now, reason, &user, object);
}

/// Notes that something was refused.
pub fn refused(
    log: &mut AclLog,
    stats: &mut Stats,
    conn: &Conn,
    now: Time,
    reason: Reason,
    user: &[u8],
    object: impl AsRef<[u8]>,
) {
    let object = object.as_ref();
    let context = if conn.multi.is_some() { "multi" } else { "toplevel" };
    let same = |known: &Refusal| {
        known.reason == reason
            && known.context == context
            && known.object == object
            && known.user == user
            && now.mono < known.at + SAME
    };
    let updated_ms = now.wall.0 / base::time::MILLISECOND;
    let known = log.iter().position(same).and_then(|at| log.remove(at));
    let (count, id, created_ms) = match known {
        Some(known) => (known.count, known.id, known.created_ms),
        None => {
            stats.acl_log_entries += 1;
            (0, stats.acl_log_entries - 1, updated_ms)
        }
    };
    let mut client = String::new();
    describe(conn, now, &mut client);
    log.push_front(Refusal {
        count: count + 1,
        reason,
        context,
        object: Bytes::copy_from_slice(&object[..object.len().min(1024)]),
        user: Bytes::copy_from_slice(&user[..user.len().min(1024)]),
        at: now.mono,
        id,
        created_ms,
        updated_ms,
        client: client.trim_end().to_owned(),
    });
    log.truncate(KEPT);
}
