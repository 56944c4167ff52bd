//! Decides what a connection must stop doing when its user loses a permission.
//!
//! Rules are checked when a request arrives, but some requests last. So whenever a user's rules
//! change, each of its connections is reviewed:
//!
//! | what lasts | if it is no longer allowed |
//! | --- | --- |
//! | a blocked command, `UNDERPIN.WATCH` | it is cancelled and answered with `NOPERM` |
//! | a subscription, `MONITOR` | the connection is closed, as Redis closes a subscriber's |
//! | client-side caching | the connection is closed, which makes the client drop its cache |
//! | `WATCH` | the transaction is aborted |

use super::access;
use super::shared::Server;
use crate::guard::is_locked;
use crate::resp::conn::Conn;
use crate::resp::table::{self, WRITE};
use api::channel::Kind;
use base::Bytes;
use state::users::{Denied, User};

/// Whether the connection receives something unasked that its user, who was `before`, may no longer
/// see.
pub fn must_close(conn: &Conn, server: &Server, before: &User) -> bool {
    let is_denied = |args: &[Bytes]| {
        table::find(args).is_ok_and(|spec| access::may(conn, server, spec, args).is_err())
    };
    let lost_channel = conn.ongoing.subscriptions.iter().any(|(kind, name)| {
        let command = match kind {
            Kind::Channel => "subscribe",
            Kind::Pattern => "psubscribe",
            Kind::Sharded => "ssubscribe",
        };
        is_denied(&[command.into(), name.clone()])
    });
    let is_now_locked = server.user(&conn.state).is_some_and(|user| is_locked(user));
    access::is_deleted(conn, server)
        || conn.state.admitted && is_now_locked && !is_locked(before)
        || lost_channel
        || server.monitors.contains(&conn.id) && is_denied(&["monitor".into()])
        || conn.tracking.is_some()
            && (has_lost_keys(conn, server, before)
                || is_denied(&["client".into(), "tracking".into(), "on".into()]))
}

pub fn has_lost_keys(conn: &Conn, server: &Server, before: &User) -> bool {
    server.guard.user(&conn.state.user).is_none_or(|user| !user.reads_all_that(before))
}

/// The waiting requests that the user may no longer make. A write whose answer has just arrived
/// (`answered`) is left out.
pub fn denied_requests(conn: &Conn, server: &Server, answered: Option<u64>) -> Vec<(u64, Denied)> {
    let Some(user) = server.user(&conn.state) else { return Vec::new() };
    let waiting = conn.ongoing.waiting.iter();
    waiting
        .filter(|(seq, it)| !(answered == Some(**seq) && it.spec.has(WRITE)))
        .filter_map(|(seq, it)| Some((*seq, user.may(it.spec, &it.args, &it.bucket).err()?)))
        .collect()
}
