//! Ends what a connection is still doing when its user loses the right to it.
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

use super::Resp;
use super::access;
use super::conn::Conn;
use super::table::{self, BLOCKING, Spec, WRITE};
use api::channel::Kind;
use api::{Answer, FromConn, Reply};
use base::{Bytes, ConnId, Time};
use state::kv::{self, Outcome};
use state::users::{Denied, User};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a connection has asked for that lasts.
#[derive(Debug, Default)]
pub(super) struct Running {
    /// Requests that wait for something to happen, by their numbers.
    waiting: BTreeMap<u64, Waiting>,
    subscriptions: BTreeSet<(Kind, Bytes)>,
}

#[derive(Debug)]
struct Waiting {
    spec: &'static Spec,
    args: Vec<Bytes>,
    /// The bucket that was selected, as rules name it.
    bucket: Bytes,
}

/// Connections whose user has changed since they were last reviewed, each with the user as it was.
pub(super) type Unreviewed = BTreeMap<ConnId, Arc<User>>;

impl Running {
    /// Remembers a request if it is of a kind that waits. `args` may wrap it, as UNDERPIN.ONCE
    /// does.
    pub(super) fn sent(&mut self, seq: u64, spec: &'static Spec, args: &[Bytes], bucket: &[u8]) {
        if !spec.has(BLOCKING) && spec.name != "underpin.watch" {
            return;
        }
        let is_wrapped = !args[0].eq_ignore_ascii_case(spec.name.as_bytes());
        let args = args[if is_wrapped { 3 } else { 0 }..].to_vec();
        self.waiting.insert(seq, Waiting { spec, args, bucket: Bytes::copy_from_slice(bucket) });
    }

    /// A request has its answer.
    pub(super) fn answered(&mut self, seq: u64) {
        self.waiting.remove(&seq);
    }

    pub(super) fn subscribe(&mut self, kind: Kind, names: &[Bytes]) {
        // Copies, so that a short name does not keep its request's buffer alive.
        self.subscriptions.extend(names.iter().map(|name| (kind, Bytes::copy_from_slice(name))));
    }

    /// Without names, all subscriptions of this kind end.
    pub(super) fn unsubscribe(&mut self, kind: Kind, names: &[Bytes]) {
        if names.is_empty() {
            self.subscriptions.retain(|(of, _)| *of != kind);
        }
        for name in names {
            self.subscriptions.remove(&(kind, name.clone()));
        }
    }

    pub(super) fn unsubscribe_all(&mut self) {
        self.subscriptions.clear();
    }
}

/// Reviews the connections whose users have changed. `answered` names a request whose answer has
/// just arrived: if that took an element, it is delivered, because it would be lost otherwise.
pub(super) fn review(
    resp: &mut Resp,
    now: Time,
    answered: Option<(ConnId, u64)>,
    out: &mut Vec<FromConn>,
) {
    resp.look_up();
    if resp.unreviewed.is_empty() {
        return;
    }
    for (id, before) in std::mem::take(&mut resp.unreviewed) {
        let answered = answered.filter(|(of, _)| *of == id).map(|(_, seq)| seq);
        let reviewed = resp.with(id, |resp, conn| {
            if must_close(conn, resp, &before) {
                return conn.kill();
            }
            if !conn.watch.is_empty() && has_lost_keys(conn, resp, &before) {
                conn.watch.fail();
            }
            cancel_denied(conn, resp, now, answered, out);
        });
        // A connection that is being worked on right now is reviewed after that.
        if reviewed.is_none() && resp.conns.contains_key(&id) {
            resp.unreviewed.insert(id, before);
        }
    }
}

/// Whether the connection receives something unasked that its user, who was `before`, may no longer
/// see.
pub(super) fn must_close(conn: &Conn, resp: &Resp, before: &User) -> bool {
    let is_denied = |args: &[Bytes]| {
        table::find(args).is_ok_and(|spec| access::may(conn, resp, spec, args).is_err())
    };
    let lost_channel = conn.running.subscriptions.iter().any(|(kind, name)| {
        let command = match kind {
            Kind::Channel => "subscribe",
            Kind::Pattern => "psubscribe",
            Kind::Sharded => "ssubscribe",
        };
        is_denied(&[command.into(), name.clone()])
    });
    access::is_deleted(conn, resp)
        || lost_channel
        || resp.monitors.contains(&conn.id) && is_denied(&["monitor".into()])
        || conn.tracking.is_some()
            && (has_lost_keys(conn, resp, before)
                || is_denied(&["client".into(), "tracking".into(), "on".into()]))
}

fn has_lost_keys(conn: &Conn, resp: &Resp, before: &User) -> bool {
    resp.guard.user(&conn.state.user).is_none_or(|user| !user.reads_all_that(before))
}

fn cancel_denied(
    conn: &mut Conn,
    resp: &mut Resp,
    now: Time,
    answered: Option<u64>,
    out: &mut Vec<FromConn>,
) {
    let Some(user) = resp.user(&conn.state) else { return };
    let waiting = conn.running.waiting.iter();
    let denied: Vec<(u64, Denied)> = waiting
        .filter(|(seq, it)| !(answered == Some(**seq) && it.spec.has(WRITE)))
        .filter_map(|(seq, it)| Some((*seq, user.may(it.spec, &it.args, &it.bucket).err()?)))
        .collect();
    for (seq, denied) in denied {
        resp.denied(conn, now, &denied);
        out.push(FromConn::Cancel(conn.id, seq));
        let error = kv::Answer::Error(access::refusal(&denied).into_bytes());
        let result = Ok(Reply::Kv(Outcome::Answers(vec![error])));
        conn.answer(resp, now, Answer { conn: conn.id, seq, more: false, result }, out);
    }
}
