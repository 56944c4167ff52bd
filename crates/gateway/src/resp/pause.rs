//! Connections that are made to wait, or to wait no more: CLIENT PAUSE, CLIENT UNBLOCK, DEBUG SLEEP.
//!
//! The gateway has no timers. Who must wait asks the node what becomes of a key where none can be, with
//! a time after which the answer comes in any case.

use super::Resp;
use super::conn::{Conn, Replies};
use super::errors::{SYNTAX, Wrong};
use super::local::answer;
use super::slot::Want;
use super::table::{Context, Spec, WRITE};
use crate::guard::sleep;
use api::FromConn;
use base::{Bytes, ConnId, Mono, Time};
use bytes::BytesMut;
use state::redis::args::{integer, is};
use state::redis::table::{CONNECTION, PUBSUB};
use std::time::Duration;
use wire::resp::Out;

/// How long a paused connection waits before it looks whether the pause goes on.
const LOOK_MS: u64 = 50;
/// A day, in milliseconds.
const SLEEP_MS_MAX: u64 = 86_400_000;

/// Rules hold from the answer to ACL SETUSER on, so requests wait until this node has read them; but no longer
/// than this, since it may have been cut off just then.
pub(super) const FOR_USERS: Duration = Duration::from_secs(1);

/// A pause of this node's clients.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pause {
    until: Mono,
    /// Only of those who write.
    writes: bool,
}

impl Pause {
    /// Whether a command has to wait. Commands about connections never do, so that somebody can end it.
    pub(super) fn holds(&self, now: Time, spec: &Spec) -> bool {
        now.mono < self.until
            && !spec.has(CONNECTION)
            && (!self.writes || spec.has(WRITE | PUBSUB) || spec.name == "exec")
    }
}

/// Whether the users are known as they were last changed from here.
pub(super) fn has_users(resp: &mut Resp) -> bool {
    let read =
        resp.options.policy.book.as_ref().is_none_or(|book| book.has_read(resp.users_ticket));
    if read {
        resp.look_up();
        resp.users_due = Mono(0);
    }
    read
}

/// Keeps a request until the pause may be over.
pub(super) fn wait(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    wait_ms(conn, resp, context, args, cost, LOOK_MS, out);
}

/// Keeps a request for so many milliseconds, then looks at it again.
#[allow(clippy::too_many_arguments)]
pub(super) fn wait_ms(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    ms: u64,
    out: &mut Vec<FromConn>,
) {
    let replies = std::mem::replace(&mut conn.replies, Replies::None);
    let seq = conn.send(resp, context.now, context.spec, sleep(ms), Want::Done, 0, out);
    conn.replies = replies;
    conn.wait_for(seq);
    conn.stall(args, cost);
}

/// CLIENT PAUSE milliseconds [WRITE|ALL]
pub(super) fn pause(
    conn: &mut Conn,
    resp: &mut Resp,
    now: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let result = plan(now, &args[2..]).map(|pause| {
        resp.pause = pause;
        "OK"
    });
    answer(conn, buffer, result);
}

fn plan(now: Time, args: &[Bytes]) -> Result<Pause, Wrong> {
    let writes = match args {
        [_] => false,
        [_, word] if is(word, "all") => false,
        [_, word] if is(word, "write") => true,
        [_, _] => return Err("ERR CLIENT PAUSE mode must be WRITE or ALL".into()),
        _ => return Err(SYNTAX),
    };
    let ms = match integer(&args[0]) {
        Ok(ms @ 0..) => (ms as u64).min(SLEEP_MS_MAX),
        Ok(_) => return Err("ERR timeout is negative".into()),
        Err(_) => return Err("ERR timeout is not an integer or out of range".into()),
    };
    Ok(Pause { until: now.mono + Duration::from_millis(ms), writes })
}

/// CLIENT UNPAUSE
pub(super) fn unpause(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    resp.pause = Pause::default();
    answer(conn, buffer, Ok("OK"));
}

/// CLIENT UNBLOCK id [TIMEOUT|ERROR]
pub(super) fn unblock(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    _: usize,
    out: &mut Vec<FromConn>,
) {
    let error = match &args[3..] {
        [] => false,
        [word] if is(word, "timeout") => false,
        [word] if is(word, "error") => true,
        _ => return conn.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
    };
    let id = match integer(&args[2]) {
        Ok(id) => ConnId(id as u64),
        Err(wrong) => return conn.error(wrong),
    };
    let now = context.now;
    let unblocked = resp.with(id, |resp, other| other.unblock(resp, now, error, out));
    conn.reply(resp, context.spec, |conn, _, buffer| {
        Out::new(buffer, conn.state.three).integer(i64::from(unblocked == Some(true)));
    });
}

/// DEBUG SLEEP seconds: of this connection alone.
pub(super) fn debug_sleep(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let seconds = std::str::from_utf8(&args[2]).ok().and_then(|text| text.parse::<f64>().ok());
    // As Redis reads it: what is no number is none.
    let ms = (seconds.unwrap_or(0.0).max(0.0) * 1e3).min(SLEEP_MS_MAX as f64) as u64;
    let call = sleep(ms);
    let seq = conn.send(resp, context.now, context.spec, call, Want::Done, cost, out);
    conn.wait_for(seq);
}
