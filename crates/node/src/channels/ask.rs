//! Questions to all nodes, and what has been answered so far.

use super::Multicast;
use crate::control::{COMPUTED_LEVEL, MULTICAST_LEVEL, TRACES_LEVEL};
use crate::core::{Core, Origin};
use crate::effect::Effect;
use crate::node::Node;
use crate::peer::Message;
use api::channel::{Ask, Call, Heard, Reply as Answered};
use api::{Push, Reply, Told};
use base::time::MILLISECOND;
use base::{ConnId, Failure, Mono, NodeId, NotDone, Refusal};
use protocols::multicast::Input;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wire::peer::frame::BODY_MAX;

/// How long other nodes may take to answer. Who has not answered by then counts as nobody.
const PATIENCE: Duration = Duration::from_millis(300);

/// The multicast tree adds at most this much to a message.
const TREE_HEADER_BYTES: usize = 64;

/// The number of what needs no answer.
const NOBODYS: u64 = 0;

/// Questions that wait for answers of other nodes.
#[derive(Debug)]
pub(crate) struct Asking {
    /// Numbers go on from the number of this start of the process, so that no answer to a former life
    /// is taken for one to this.
    next: u64,
    open: BTreeMap<u64, Open>,
    /// When it was last said which events are told, by the wall clock of whoever said so.
    events_at_ms: u64,
}

#[derive(Debug)]
struct Open {
    origin: Origin,
    heard: Heard,
    missing: BTreeSet<NodeId>,
    until: Mono,
}

impl Asking {
    /// Of a process that was started under this number.
    pub fn new(boot: u64) -> Asking {
        Asking { next: boot, open: BTreeMap::new(), events_at_ms: 0 }
    }

    fn number(&mut self) -> u64 {
        self.next = self.next.wrapping_add(1).max(NOBODYS + 1);
        self.next
    }

    /// Takes out what waits for nobody any more.
    fn take_done(&mut self, done: impl Fn(&Open) -> bool) -> Vec<Open> {
        self.open.extract_if(.., |_, open| done(open)).map(|(_, open)| open).collect()
    }
}

fn reply(core: &mut Core, origin: Origin, heard: Heard) {
    core.reply(origin, Ok(Reply::Channel(Box::new(Answered::Heard(heard)))));
}

impl Node {
    /// Tells the connections here what they want to hear, and answers the rest for them.
    fn ask_here(&mut self, ask: &Ask) -> Heard {
        let Node { channels, core, .. } = self;
        match ask {
            Ask::Trace(trace) => Heard::Spans(core.traces.find(*trace)),
            Ask::Copies => Heard::Copies(self.copies_here()),
            Ask::TakeOver(order) => Heard::By(self.take_over(order)),
            _ => channels.ask(ask, |conn, position, told| {
                let told = Told::Channel(Box::new(told));
                core.effects.push(Effect::Push(Push { conn, position, told }));
            }),
        }
    }

    /// A connection wants something of channels.
    pub(crate) fn channel_call(&mut self, conn: ConnId, seq: u64, call: Call) {
        let origin = Origin::Client(conn, seq);
        let subscribed = match call {
            Call::Subscribe(kind, names) => self.channels.subscribe(conn, seq, kind, names),
            Call::Unsubscribe(kind, names) => self.channels.unsubscribe(conn, kind, names),
            Call::Leave => {
                self.channels.leave(conn);
                self.core.cached.set(conn, None);
                Default::default()
            }
            Call::Cache(wants) => {
                self.core.cached.set(conn, wants);
                Default::default()
            }
            Call::CacheNext(kept) => {
                self.core.cached.next(conn, kept);
                Default::default()
            }
            Call::Events(None) => Default::default(),
            Call::Events(Some(events)) => {
                let ask = Ask::Events(events, self.core.now.wall.0 / MILLISECOND);
                return self.ask_all(origin, &ask);
            }
            Call::Ask(ask) => return self.ask_all(origin, &ask),
        };
        self.core.reply(origin, Ok(Reply::Channel(Box::new(Answered::Now(subscribed)))));
    }

    /// Asks every node that can be reached; whoever asked is answered once all of them did, or are late.
    pub(crate) fn ask_all(&mut self, origin: Origin, ask: &Ask) {
        let level = match ask {
            Ask::Trace(_) => TRACES_LEVEL,
            // Without most of its nodes a cluster comes to no higher level.
            Ask::Copies | Ask::TakeOver(_) => 0,
            _ => COMPUTED_LEVEL,
        };
        if !self.is_alone() && self.map.apply_level < level {
            // Some node was not heard of yet, or is of a version that would not understand.
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return self.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        let number = if origin == Origin::Own { NOBODYS } else { self.asking.number() };
        let body = Message::Ask { number, ask: ask.clone() }.encode();
        if body.len() > BODY_MAX && !self.is_alone() {
            let (seen, allowed) = (body.len() as u64, BODY_MAX as u64);
            let refusal = Refusal::TooLarge { what: "request", seen, allowed };
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        if let Ask::Publish(message) = ask
            && self.map.apply_level >= MULTICAST_LEVEL
            && body.len() + TREE_HEADER_BYTES <= BODY_MAX
            && Multicast::carries(&self.core, &message.channel)
        {
            self.tend_multicast();
            let is_ready = self.multicast.is_started() && self.multicast.has_room(&self.core);
            if !is_ready && origin != Origin::Own {
                let busy = NotDone::Busy { retry_after_ms: 100 };
                return self.core.reply(origin, Err(Failure::NotDone(busy)));
            }
            if self.multicast.is_started() {
                let delivered = self.multicast.publish(&mut self.core, message);
                let heard = self.deliver(delivered);
                return reply(&mut self.core, origin, heard);
            }
        }
        self.hear_of_events(ask);
        let heard = self.ask_here(ask);
        let now = self.core.now.mono;
        let mut missing = BTreeSet::new();
        for node in self.roster.linked() {
            // What has no room on its way would cost the link, and Raft with it.
            if !self.core.outbox.has_room(node, false) {
                continue;
            }
            self.core.send_body(node, false, body.clone());
            // Who was not heard of lately is told, and not waited for.
            if self.core.hears(node) {
                missing.insert(node);
            }
        }
        if missing.is_empty() || origin == Origin::Own {
            return reply(&mut self.core, origin, heard);
        }
        self.asking.open.insert(number, Open { origin, heard, missing, until: now + PATIENCE });
    }

    /// Passes an input to the multicast tree.
    pub(crate) fn step_multicast(&mut self, input: Input) {
        let delivered = self.multicast.step(&mut self.core, input);
        self.deliver(delivered);
    }

    /// Starts the multicast tree once it is needed, and keeps its overlay to the nodes that live.
    pub(crate) fn tend_multicast(&mut self) {
        if self.multicast.needs_epoch(&self.core)
            && let Some(index) = self.first_meta_index()
        {
            self.multicast.start(self.core.me, index.0);
        }
        if self.multicast.is_started() {
            let lives = |node: &NodeId| {
                *node == self.core.me || self.roster.is_linked(*node) && self.core.hears(*node)
            };
            let members = self.map.nodes.keys().copied().filter(lives).collect();
            self.multicast.set_members(&mut self.core, members);
        }
    }

    /// Hands messages to the subscribers of this node, and counts those.
    fn deliver(&mut self, messages: Vec<api::channel::Message>) -> Heard {
        let mut heard = Heard::By(0);
        messages.into_iter().for_each(|message| heard.add(self.ask_here(&Ask::Publish(message))));
        heard
    }

    /// Another node asks.
    pub(crate) fn asked(&mut self, from: NodeId, number: u64, ask: &Ask) {
        self.hear_of_events(ask);
        let heard = self.ask_here(ask);
        if number != NOBODYS {
            self.core.send(from, &Message::Heard { number, heard });
        }
    }

    fn hear_of_events(&mut self, ask: &Ask) {
        if let Ask::Events(events, at_ms) = ask
            && *at_ms >= self.asking.events_at_ms
        {
            (self.core.events, self.asking.events_at_ms) = (*events, *at_ms);
        }
    }

    /// A node that was away hears which events are told.
    pub(crate) fn tell_events(&mut self, to: NodeId) {
        let at_ms = self.asking.events_at_ms;
        if at_ms > 0 && self.map.apply_level >= COMPUTED_LEVEL {
            let ask = Ask::Events(self.core.events, at_ms);
            self.core.send(to, &Message::Ask { number: NOBODYS, ask });
        }
    }

    /// Another node answers.
    pub(crate) fn heard(&mut self, from: NodeId, number: u64, heard: Heard) {
        let Some(open) = self.asking.open.get_mut(&number) else { return };
        if open.missing.remove(&from) {
            open.heard.add(heard);
        }
        if open.missing.is_empty()
            && let Some(open) = self.asking.open.remove(&number)
        {
            reply(&mut self.core, open.origin, open.heard);
        }
    }

    /// Nobody waits for a node that can't be reached.
    pub(crate) fn unheard(&mut self, gone: NodeId) {
        for open in self.asking.open.values_mut() {
            open.missing.remove(&gone);
        }
        self.end_asking();
    }

    /// Answers those who waited for long enough.
    pub(crate) fn end_asking(&mut self) {
        let now = self.core.now.mono;
        for open in self.asking.take_done(|open| open.missing.is_empty() || open.until <= now) {
            reply(&mut self.core, open.origin, open.heard);
        }
    }
}
