//! Conversations that come from this process: a client protocol's bytes that no socket brought.
//!
//! HTTP speaks to the gateways this way. It says all that it has to say at once, a word that ends the
//! connection last, and gets all that was answered until then. So what is asked over HTTP means what it
//! means from any other client, in the same order, under the same bounds, and is allowed or refused in
//! the same place. A layer does so too, but hears each answer as it comes and may then say more.

use super::{Core, Shared, gateway_of};
use api::trace::Context;
use base::{ConnId, Failure, Refusal, Time};
use bytes::{Buf, Bytes, BytesMut};
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use wire::visitor::Visitor;

/// Bytes of answers that are fetched from a gateway before others have their turn.
const HEARD_AT_ONCE: usize = 256 << 10;
/// Bytes that one conversation may be answered.
const HEARD_MAX: usize = 32 << 20;

/// Conversations under way.
#[derive(Default)]
pub(super) struct Talks {
    all: BTreeMap<ConnId, Talk>,
    /// These have more to hear than they had time for.
    left: Vec<ConnId>,
}

struct Talk {
    /// What the gateway has not taken yet.
    said: Bytes,
    heard: Vec<BytesMut>,
    hearer: Hearer,
}

/// Who hears a conversation.
enum Hearer {
    /// All of it, at its end.
    Whole(Answered),
    /// Each piece as it comes.
    Pieces(mpsc::UnboundedSender<Bytes>),
}

impl Hearer {
    fn is_gone(&self) -> bool {
        match self {
            Hearer::Whole(reply) => reply.is_closed(),
            Hearer::Pieces(hears) => hears.is_closed(),
        }
    }
}

/// Who waits for a conversation's end.
pub(crate) type Answered = oneshot::Sender<Result<Vec<BytesMut>, Failure>>;

impl Talk {
    fn heard_bytes(&self) -> usize {
        self.heard.iter().map(BytesMut::len).sum()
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

impl Talks {
    /// Whether this connection is one of them.
    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.all.contains_key(&conn)
    }
}

impl Shared {
    /// Begins a conversation with a gateway. If there is none of that number, nobody is answered.
    pub(super) fn talk(
        &self,
        gateway: usize,
        (visitor, trace): (Visitor, Option<Context>),
        said: Bytes,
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
        core.talks.all.insert(conn, Talk { said, heard: Vec::new(), hearer: Hearer::Whole(reply) });
        self.serve_talk(core, now, conn);
        self.wake.notify_one();
    }

    /// Begins one in which nothing is said yet.
    pub(super) fn open_talk(
        &self,
        gateway: usize,
        visitor: Option<Visitor>,
        hears: mpsc::UnboundedSender<Bytes>,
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
        let talk = Talk { said: Bytes::new(), heard: Vec::new(), hearer: Hearer::Pieces(hears) };
        core.talks.all.insert(conn, talk);
        // If nobody waits any more, the next sweep ends it.
        let _ = opened.send(conn);
    }

    /// More is said in a conversation, unless it is over.
    pub(super) fn say_more(&self, conn: ConnId, said: Bytes) {
        let core = &mut *self.core.borrow_mut();
        let Some(talk) = core.talks.all.get_mut(&conn) else { return };
        talk.said = match talk.said.is_empty() {
            true => said,
            false => [&talk.said[..], &said[..]].concat().into(),
        };
        self.serve_talk(core, self.now(), conn);
        self.wake.notify_one();
    }

    /// Goes on with a conversation, if this is one.
    pub(super) fn serve_talk(&self, core: &mut Core, now: Time, conn: ConnId) {
        let Some(mut talk) = core.talks.all.remove(&conn) else { return };
        let stage = self.go_on(core, now, conn, &mut talk);
        if let Hearer::Pieces(hears) = &talk.hearer {
            // That nobody hears is noticed the next time.
            talk.heard.drain(..).for_each(|piece| drop(hears.send(piece.freeze())));
        }
        match stage {
            Stage::Waits => drop(core.talks.all.insert(conn, talk)),
            Stage::Goes => {
                core.talks.all.insert(conn, talk);
                core.talks.left.push(conn);
                self.wake.notify_one();
            }
            Stage::Over | Stage::GivenUp => {
                core.gateways[gateway_of(conn)].close(conn, &mut core.inputs.clients);
                let (seen, allowed) = (talk.heard_bytes() as u64, HEARD_MAX as u64);
                let too_large = Refusal::TooLarge { what: "answer", seen, allowed };
                let Hearer::Whole(reply) = talk.hearer else { return };
                // Nobody waiting any more is fine.
                let _ = reply.send(match stage {
                    Stage::Over => Ok(talk.heard),
                    _ => Err(Failure::Refused(too_large)),
                });
            }
        }
    }

    fn go_on(&self, core: &mut Core, now: Time, conn: ConnId, talk: &mut Talk) -> Stage {
        let heard_before = talk.heard_bytes();
        loop {
            let from = core.inputs.clients.len();
            let gateway = &mut core.gateways[gateway_of(conn)];
            let taken = match talk.said.is_empty() {
                true => 0,
                false => gateway.receive(now, conn, &talk.said, &mut core.inputs.clients),
            };
            talk.said.advance(taken);
            let output = gateway.output(conn).map(BytesMut::split).unwrap_or_default();
            let closing = gateway.closing(conn);
            self.note_requests(core, now, from);
            let heard = output.len();
            if heard > 0 {
                self.world.metrics.client_bytes_sent.add(heard as u64);
                talk.heard.push(output);
            }
            let all = talk.heard_bytes();
            let too_long = all > HEARD_MAX && matches!(talk.hearer, Hearer::Whole(_));
            match () {
                () if talk.hearer.is_gone() || too_long => return Stage::GivenUp,
                () if heard == 0 && closing => return Stage::Over,
                () if heard == 0 && taken == 0 => return Stage::Waits,
                () if all - heard_before >= HEARD_AT_ONCE => return Stage::Goes,
                () => {}
            }
        }
    }

    /// Goes on with those that had no time.
    pub(super) fn serve_talks(&self, core: &mut Core, now: Time) {
        for conn in std::mem::take(&mut core.talks.left) {
            self.serve_talk(core, now, conn);
        }
    }

    /// Ends those for which nobody waits any more.
    pub(super) fn sweep_talks(&self, now: Time) {
        let core = &mut *self.core.borrow_mut();
        let forsaken = core.talks.all.iter().filter(|(_, talk)| talk.hearer.is_gone());
        for conn in forsaken.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.serve_talk(core, now, conn);
        }
    }
}
