//! What was refused to whom, for ACL LOG: on this node, since it started.

use super::Resp;
use super::conn::Conn;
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
pub(super) enum Reason {
    Auth,
    Command,
    Key,
    Channel,
}

impl Reason {
    pub(super) fn name(self) -> &'static str {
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
pub(super) struct Refusal {
    pub(super) count: u64,
    pub(super) reason: Reason,
    pub(super) context: &'static str,
    pub(super) object: Bytes,
    pub(super) user: Bytes,
    pub(super) at: Mono,
    /// Its number, and when it was first and last seen in milliseconds since the Unix epoch.
    pub(super) id: u64,
    pub(super) created_ms: u64,
    pub(super) updated_ms: u64,
    pub(super) client: String,
}

/// The latest first.
pub(super) type Refusals = VecDeque<Refusal>;

impl Resp {
    /// Notes that a rule forbids something.
    pub(super) fn denied(&mut self, conn: &Conn, now: Time, denied: &Denied) {
        let (reason, object) = match denied {
            Denied::Command(name) => (Reason::Command, name.as_bytes()),
            Denied::Key(key) => (Reason::Key, &key[..]),
            Denied::Channel(channel) => (Reason::Channel, &channel[..]),
            Denied::Sort(option) => (Reason::Key, option.as_bytes()),
        };
        let user = conn.state.user.clone();
        self.refused(conn, now, reason, &user, object);
    }

    /// Notes that something was refused.
    pub(super) fn refused(
        &mut self,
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
        let known = self.refusals.iter().position(same).and_then(|at| self.refusals.remove(at));
        let (count, id, created_ms) = match known {
            Some(known) => (known.count, known.id, known.created_ms),
            None => {
                self.stats.refusals += 1;
                (0, self.stats.refusals - 1, updated_ms)
            }
        };
        let mut client = String::new();
        super::client::describe(conn, now, &mut client);
        self.refusals.push_front(Refusal {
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
        self.refusals.truncate(KEPT);
    }
}
