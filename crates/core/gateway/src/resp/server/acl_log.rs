//! The entries of ACL LOG: the latest requests that this node has denied since it started.

use super::stats::Stats;
use crate::resp::conn::{Conn, describe};
use base::{Bytes, Mono, Time};
use std::collections::VecDeque;
use std::time::Duration;

/// Entries that are kept, as in Redis (`acllog-max-len`).
const KEPT: usize = 128;
/// The same within this time is counted, not written again.
const SAME: Duration = Duration::from_secs(60);

/// What was refused, and why.
#[derive(Clone, Copy)]
pub struct Refused<'a> {
    /// `auth`, `command`, `key` or `channel`.
    pub reason: &'static str,
    /// `toplevel`, `multi` or `lua`.
    pub context: &'static str,
    pub user: &'a [u8],
    pub object: &'a [u8],
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub count: u64,
    pub reason: &'static str,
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

/// The context of a command that a client has sent itself.
pub fn context(conn: &Conn) -> &'static str {
    if conn.multi.is_some() { "multi" } else { "toplevel" }
}

/// Notes that something was refused.
pub fn note(log: &mut AclLog, stats: &mut Stats, conn: &Conn, now: Time, refused: Refused) {
    let Refused { reason, context, user, object } = refused;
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
