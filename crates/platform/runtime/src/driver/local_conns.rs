//! Client connections from within this process, which reach a gateway without a socket.
//!
//! HTTP uses them for one *exchange*: it sends all its commands at once, the last of which closes
//! the connection, and receives all replies together. A request over HTTP therefore has the same
//! meaning, order, limits and permission checks as one from any other client. The in-process handle
//! keeps its connection open instead. It receives each reply as it arrives, and may then send more.

use super::{Core, Shared, gateway_of};
use crate::BEYOND_BUDGET;
use api::trace::Context;
use base::{ConnId, Failure, Refusal, Time};
use bytes::{Buf, Bytes, BytesMut};
use resources::memory::Charge;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use wire::visitor::Visitor;

/// Bytes of answers that are fetched from a gateway before others have their turn.
const HEARD_AT_ONCE: usize = 256 << 10;
/// Bytes that one conversation may be answered.
const REPLY_BYTES_MAX: usize = 32 << 20;

/// Conversations under way.
#[derive(Default)]
pub(super) struct LocalConns {
    all: BTreeMap<ConnId, LocalConn>,
    /// These have more to hear than they had time for.
    left: Vec<ConnId>,
}

struct LocalConn {
    /// What the gateway has not taken yet.
    input: Bytes,
    replies: Vec<BytesMut>,
    sink: ReplySink,
}

/// Who hears a conversation.
enum ReplySink {
    /// All of it, at its end.
    Whole(Answered),
    /// Each piece as it comes.
    Pieces(mpsc::UnboundedSender<Bytes>),
}

impl ReplySink {
    fn is_gone(&self) -> bool {
        match self {
            ReplySink::Whole(whole) => whole.reply.is_closed(),
            ReplySink::Pieces(receiver) => receiver.is_closed(),
        }
    }
}

/// Who waits for a conversation's end.
pub(crate) struct Answered {
    pub reply: oneshot::Sender<Result<Vec<BytesMut>, Failure>>,
    /// Its request pays for the replies from their arrival.
    pub charge: Charge,
}

impl Answered {
    /// Whether the replies may grow to so many bytes.
    fn admits(&mut self, bytes: usize) -> bool {
        bytes <= REPLY_BYTES_MAX && self.charge.grow(bytes - self.charge.bytes()).is_ok()
    }
}

impl LocalConn {
    fn reply_bytes(&self) -> usize {
        self.replies.iter().map(BytesMut::len).sum()
    }
}

/// Whether a conversation goes on.
enum Stage {
    /// It waits for answers of the node.
    Waits,
    /// There is more to do at once.
    Goes,
    /// The gateway has closed it: all is said.
    Over,
    /// Nobody waits for it, or its answer is too long.
    GivenUp,
}

impl LocalConns {
    /// Whether this connection is one of them.
    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.all.contains_key(&conn)
    }
}

impl Shared {
    /// Begins a conversation with a gateway. If there is none of that number, nobody is answered.
    pub(super) fn exchange(
        &self,
        gateway: usize,
        (visitor, trace): (Visitor, Option<Context>),
        input: Bytes,
        reply: Answered,
    ) {
        let core = &mut *self.core.borrow_mut();
        if gateway >= core.gateways.len() {
            return;
        }
        let (now, conn) = (self.now(), core.conn_id(gateway));
        core.gateways[gateway].open(now, conn, visitor.address.to_string());
        core.gateways[gateway].introduce(now, conn, visitor);
        if let Some(context) = trace {
            core.gateways[gateway].trace(conn, context);
        }
        core.local_conns
            .all
            .insert(conn, LocalConn { input, replies: Vec::new(), sink: ReplySink::Whole(reply) });
        self.serve_local(core, now, conn);
        self.wake.notify_one();
    }

    /// Begins one in which nothing is said yet.
    pub(super) fn open_local(
        &self,
        gateway: usize,
        visitor: Option<Visitor>,
        receiver: mpsc::UnboundedSender<Bytes>,
        opened: oneshot::Sender<ConnId>,
    ) {
        let core = &mut *self.core.borrow_mut();
        if gateway >= core.gateways.len() {
            return;
        }
        let conn = core.conn_id(gateway);
        core.gateways[gateway].open(self.now(), conn, "layer:0".into());
        if let Some(visitor) = visitor {
            core.gateways[gateway].introduce(self.now(), conn, visitor);
        }
        let local = LocalConn {
            input: Bytes::new(),
            replies: Vec::new(),
            sink: ReplySink::Pieces(receiver),
        };
        core.local_conns.all.insert(conn, local);
        // If nobody waits any more, the next sweep ends it.
        let _ = opened.send(conn);
    }

    /// More is said in a conversation, unless it is over.
    pub(super) fn send_local(&self, conn: ConnId, input: Bytes) {
        let core = &mut *self.core.borrow_mut();
        let Some(local) = core.local_conns.all.get_mut(&conn) else { return };
        local.input = match local.input.is_empty() {
            true => input,
            false => [&local.input[..], &input[..]].concat().into(),
        };
        self.serve_local(core, self.now(), conn);
        self.wake.notify_one();
    }

    /// Goes on with a conversation, if this is one.
    pub(super) fn serve_local(&self, core: &mut Core, now: Time, conn: ConnId) {
        let Some(mut local) = core.local_conns.all.remove(&conn) else { return };
        let stage = self.go_on(core, now, conn, &mut local);
        if let ReplySink::Pieces(receiver) = &local.sink {
            // That nobody hears is noticed the next time.
            local.replies.drain(..).for_each(|piece| drop(receiver.send(piece.freeze())));
        }
        match stage {
            Stage::Waits => drop(core.local_conns.all.insert(conn, local)),
            Stage::Goes => {
                core.local_conns.all.insert(conn, local);
                core.local_conns.left.push(conn);
                self.wake.notify_one();
            }
            Stage::Over | Stage::GivenUp => {
                core.gateways[gateway_of(conn)].close(conn, &mut core.inputs.clients);
                let seen = local.reply_bytes();
                let ReplySink::Whole(Answered { reply, charge }) = local.sink else { return };
                let what = if seen > REPLY_BYTES_MAX { "answer" } else { BEYOND_BUDGET };
                let too_large =
                    Refusal::TooLarge { what, seen: seen as u64, allowed: REPLY_BYTES_MAX as u64 };
                charge.keep_for_answer();
                // Nobody waiting any more is fine.
                let _ = reply.send(match stage {
                    Stage::Over => Ok(local.replies),
                    _ => Err(Failure::Refused(too_large)),
                });
            }
        }
    }

    fn go_on(&self, core: &mut Core, now: Time, conn: ConnId, local: &mut LocalConn) -> Stage {
        let bytes_before = local.reply_bytes();
        loop {
            let from = core.inputs.clients.len();
            let gateway = &mut core.gateways[gateway_of(conn)];
            let taken = match local.input.is_empty() {
                true => 0,
                false => gateway.receive(now, conn, &local.input, &mut core.inputs.clients),
            };
            local.input.advance(taken);
            let output = gateway.output(conn).map(BytesMut::split).unwrap_or_default();
            let closing = gateway.closing(conn);
            self.note_requests(core, now, from);
            let replies = output.len();
            if replies > 0 {
                self.world.metrics.client_bytes_sent.add(replies as u64);
                local.replies.push(output);
            }
            let all = local.reply_bytes();
            let too_long = match &mut local.sink {
                ReplySink::Whole(whole) => !whole.admits(all),
                ReplySink::Pieces(_) => false,
            };
            match () {
                () if local.sink.is_gone() || too_long => return Stage::GivenUp,
                () if replies == 0 && closing => return Stage::Over,
                () if replies == 0 && taken == 0 => return Stage::Waits,
                () if all - bytes_before >= HEARD_AT_ONCE => return Stage::Goes,
                () => {}
            }
        }
    }

    /// Goes on with those that had no time.
    pub(super) fn serve_ready_local(&self, core: &mut Core, now: Time) {
        for conn in std::mem::take(&mut core.local_conns.left) {
            self.serve_local(core, now, conn);
        }
    }

    /// Ends those for which nobody waits any more.
    pub(super) fn sweep_local(&self, now: Time) {
        let core = &mut *self.core.borrow_mut();
        let forsaken = core.local_conns.all.iter().filter(|(_, local)| local.sink.is_gone());
        for conn in forsaken.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.serve_local(core, now, conn);
        }
    }
}
