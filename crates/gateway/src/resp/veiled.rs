//! SCAN and LOCK.SCAN for a user from whom some keys are hidden.
//!
//! A page ends after so many keys were looked at, and its cursor is a hash of the next one: both tell of keys
//! that did not match. So pages are gathered here until more keys match than were asked for, and the answer
//! is cut at one of those. It is then the same whatever else is stored.
//!
//! Ordered buckets need none of this: there a walk stays among the keys that begin as its pattern does.

use super::Resp;
use super::conn::{Conn, Replies};
use super::slot::Want;
use super::table::Context;
use super::{access, walk};
use api::copies::Ask;
use api::{Call, FromConn};
use base::Bytes;
use state::copies::is_leaderless;
use state::kv::scan::{Cursor, Found, Walk, WalkReply, slot};
use state::kv::sharded::is_ordered;
use wire::resp::Out;

/// Keys in one answer at most.
const KEYS_MAX: u64 = 1_000;

/// What was found so far for the request at hand.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    found: Vec<Found>,
    pages: u32,
    next: Cursor,
}

impl Gathered {
    /// One more page has come.
    pub(super) fn add(&mut self, next: Cursor, found: &[Found]) {
        self.found.extend_from_slice(found);
        (self.pages, self.next) = (self.pages.saturating_add(1), next);
    }

    /// The answer with so many keys, once it is known. Keys of one step stay together.
    fn page(&mut self, count: usize) -> Option<WalkReply> {
        let step = |at: usize| Cursor::at(slot(&self.found[at].key));
        let (end, next) = match (count..self.found.len()).find(|at| step(*at) != step(at - 1)) {
            Some(end) => (end, step(end)),
            None if self.pages > 0 && self.next == Cursor(0) => (self.found.len(), Cursor(0)),
            None => return None,
        };
        Some(WalkReply::Page { next, found: self.found.drain(..end).collect() })
    }
}

/// Whether a walk of this connection passes by what it may not see.
pub(super) fn is_needed(conn: &Conn, resp: &Resp, context: &Context, args: &[Bytes]) -> bool {
    let by_hash = match context.spec.name {
        "scan" => !is_ordered(context.db),
        name => name == "lock.scan",
    };
    // Could it walk without a pattern?
    by_hash && access::may(conn, resp, context.spec, &args[..2]).is_err()
}

/// Answers, or asks for one more page and has the request looked at again after that.
pub(super) fn scan(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let plan = if context.spec.name == "scan" { walk::scan } else { walk::locks };
    let (mut request, keys) = match plan(conn, resp, context, args) {
        Ok((Call::Walk(request), Want::Scan { keys })) => (request, keys),
        Ok(_) => unreachable!("{} is a walk", context.spec.name),
        Err(wrong) => return conn.error(wrong),
    };
    let Walk::Page { cursor, count, .. } = &mut request.walk else {
        unreachable!("{} asks for pages", context.spec.name)
    };
    let (mut gathered, wanted) = (conn.gathered.take().unwrap_or_default(), (*count).min(KEYS_MAX));
    if let Some(page) = gathered.page(wanted as usize) {
        return conn.reply(resp, context.spec, |conn, _, buffer| {
            walk::write_page(page, keys, &mut Out::new(buffer, conn.state.three));
        });
    }
    if gathered.pages > 0 {
        *cursor = gathered.next;
    }
    // The fewer match, the longer the pages.
    *count = (wanted + 1) << gathered.pages.min(12);
    conn.gathered = Some(gathered);
    let call = match is_leaderless(request.bucket) {
        true => Call::Copies(Box::new(Ask::Walk(request))),
        false => Call::Walk(request),
    };
    let replies = std::mem::replace(&mut conn.replies, Replies::None);
    let seq = conn.send(resp, context.now, context.spec, call, Want::Done, 0, out);
    conn.replies = replies;
    conn.wait_for(seq);
    conn.stall(args, cost);
}
