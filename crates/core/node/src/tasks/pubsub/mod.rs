//! Publish and subscribe: who of this node's connections hears what.
//!
//! ```text
//! SUBSCRIBE news          the node of that client notes it, and nobody else
//! PUBLISH news x          goes to every node, over the links between them and through no log;
//!                         each tells its own clients, and answers how many they are
//! MULTI, SET, PUBLISH     the message is a change that no replica stores: who proposed the
//!                         transaction publishes it once that is applied
//! ```
//!
//! A message is said once. Whoever is not connected then, or whose node can't be reached, never hears
//! it, as with Redis. Channels can be configured to travel over a multicast tree instead, which spares
//! the publisher's node and repairs short outages (`multicast`).

mod announce;
mod multicast;
mod subscriptions;

pub use subscriptions::Channels;

use super::{Context, disaster_recovery};
use crate::core::effect::{Effect, Link};
use crate::core::peer::Message;
use crate::core::{Core, Origin, TRY_AGAIN};
use algorithms::multicast::Input;
use announce::Announcer;
use api::channel::{Ask, Call, Heard, Reply as Answered};
use api::{Push, Reply, Told};
use base::time::MILLISECOND;
use base::{ConnId, Failure, Mono, NodeId, NotDone, Refusal};
use multicast::Multicast;
use state::kv::Outcome;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The largest message to another node, which is the largest frame of the peer protocol.
const BODY_MAX: usize = 18 << 20;
/// How long other nodes may take to answer. Who has not answered by then counts as nobody.
const PATIENCE: Duration = Duration::from_millis(300);

/// The multicast tree adds at most this much to a message.
const TREE_HEADER_BYTES: usize = 64;

/// The number of what needs no answer.
const NOBODYS: u64 = 0;

/// Subscriptions, and the questions to all nodes that wait for answers.
#[derive(Debug)]
pub(crate) struct PubSub {
    channels: Channels,
    multicast: Multicast,
    announcer: Announcer,
    /// Numbers go on from the number of this start of the process, so that no answer to a former life
    /// is taken for one to this.
    next: u64,
    open: BTreeMap<u64, Open>,
    /// Those who have asked for the replicas of all nodes to learn whether a node may stop.
    stop_checks: Vec<(Origin, NodeId)>,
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

impl PubSub {
    pub fn new(core: &Core) -> PubSub {
        PubSub {
            channels: Channels::default(),
            multicast: Multicast::new(core.now.wall),
            announcer: Announcer::default(),
            next: core.boot.life,
            open: BTreeMap::new(),
            stop_checks: Vec::new(),
            events_at_ms: 0,
        }
    }

    /// When the multicast tree needs a tick.
    pub fn deadline(&self) -> Option<Mono> {
        self.multicast.deadline()
    }

    /// A connection is gone.
    pub fn close(&mut self, core: &mut Core, conn: ConnId) {
        self.channels.leave(conn);
        core.cached.set(conn, None);
        let changes = self.channels.take_changes();
        if !changes.is_empty() {
            self.announcer.announce(core, &changes);
        }
    }

    /// Tells the other nodes what they do not know about this one's subscribers.
    pub fn announce(&mut self, core: &mut Core) {
        self.announcer.announce(core, &self.channels.take_changes());
    }

    /// A peer asks for all numbers of subscribers.
    pub fn announce_all(&mut self, to: NodeId) {
        self.announcer.announce_all(to);
    }

    fn number(&mut self) -> u64 {
        self.next = self.next.wrapping_add(1).max(NOBODYS + 1);
        self.next
    }

    /// Takes out what waits for nobody any more.
    fn take_done(&mut self, done: impl Fn(&Open) -> bool) -> Vec<Open> {
        self.open.extract_if(.., |_, open| done(open)).map(|(_, open)| open).collect()
    }

    /// Tells the connections here what they want to hear, and answers the rest for them.
    fn ask_here(&mut self, cx: &mut Context, ask: &Ask) -> Heard {
        match ask {
            Ask::Trace(trace) => Heard::Spans(cx.core.traces.find(*trace)),
            Ask::Leaderless => Heard::Leaderless(disaster_recovery::replicas_here(cx)),
            Ask::TakeOver(order) => Heard::By(disaster_recovery::take_over(cx, order)),
            _ => self.channels.ask(ask, |conn, position, told| {
                let told = Told::Channel(Box::new(told));
                cx.core.effects.push(Effect::Push(Push { conn, position, told }));
            }),
        }
    }

    /// A connection wants something of channels.
    pub fn request(&mut self, cx: &mut Context, conn: ConnId, seq: u64, call: Call) {
        let origin = Origin::Client(conn, seq);
        let subscribed = match call {
            Call::Subscribe(kind, names) => self.channels.subscribe(conn, seq, kind, names),
            Call::Unsubscribe(kind, names) => self.channels.unsubscribe(conn, kind, names),
            Call::Leave => {
                self.close(cx.core, conn);
                Default::default()
            }
            Call::Cache(wants) => {
                cx.core.cached.set(conn, wants);
                Default::default()
            }
            Call::CacheNext(kept) => {
                cx.core.cached.next(conn, kept);
                Default::default()
            }
            Call::Events(None) => Default::default(),
            Call::Events(Some(events)) => {
                let ask = Ask::Events(events, cx.core.now.wall.0 / MILLISECOND);
                return self.ask_all(cx, origin, &ask);
            }
            Call::Ask(ask) => return self.ask_all(cx, origin, &ask),
            // A node that has just started knows neither its replicas nor the other nodes.
            Call::RisksOfStopping(_) if cx.cluster.map.nodes.is_empty() => {
                return cx.core.reply(origin, Err(TRY_AGAIN));
            }
            Call::RisksOfStopping(node) if !cx.cluster.map.nodes.contains_key(&node) => {
                let refusal = Refusal::Invalid("node: there is no node with that number");
                return cx.core.reply(origin, Err(Failure::Refused(refusal)));
            }
            Call::RisksOfStopping(node) => {
                self.stop_checks.push((origin, node));
                return self.ask_all(cx, origin, &Ask::Leaderless);
            }
        };
        self.announce(cx.core);
        cx.core.reply(origin, Ok(Reply::Channel(Box::new(Answered::Now(subscribed)))));
    }

    /// Asks every node that can be reached; whoever asked is answered once all of them did, or are late.
    pub fn ask_all(&mut self, cx: &mut Context, origin: Origin, ask: &Ask) {
        // A recovery must not wait for nodes that are lost.
        let is_recovery = matches!(ask, Ask::Leaderless | Ask::TakeOver(_));
        if !is_recovery && !cx.view().is_alone() && !cx.cluster.map.is_formed() {
            // Some node was not heard of yet.
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return cx.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        let number = if origin == Origin::Own { NOBODYS } else { self.number() };
        let body = Message::Ask { number, ask: ask.clone() }.encode();
        if body.len() > BODY_MAX && !cx.view().is_alone() {
            let (seen, allowed) = (body.len() as u64, BODY_MAX as u64);
            let refusal = Refusal::TooLarge { what: "request", seen, allowed };
            return cx.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        if let Ask::Publish(message) = ask
            && body.len() + TREE_HEADER_BYTES <= BODY_MAX
            && Multicast::carries(cx.core, &message.channel)
        {
            self.tend_multicast(cx);
            let is_ready = self.multicast.is_started() && self.multicast.has_room(cx.core);
            if !is_ready && origin != Origin::Own {
                let busy = NotDone::Busy { retry_after_ms: 100 };
                return cx.core.reply(origin, Err(Failure::NotDone(busy)));
            }
            if self.multicast.is_started() {
                let delivered = self.multicast.publish(cx.core, message);
                let heard = self.deliver(cx, delivered);
                return self.reply(cx, origin, heard);
            }
        }
        self.hear_of_events(cx, ask);
        let heard = self.ask_here(cx, ask);
        let now = cx.core.now.mono;
        let mut missing = BTreeSet::new();
        for node in cx.core.roster.linked().collect::<Vec<_>>() {
            // What has no room on its way would cost the link, and Raft with it.
            if !cx.core.outbox.has_room(node, Link::Normal) {
                continue;
            }
            cx.core.send_body(node, Link::Normal, body.clone());
            // Who was not heard of lately is told, and not waited for.
            if cx.core.hears(node) {
                missing.insert(node);
            }
        }
        if missing.is_empty() || origin == Origin::Own {
            return self.reply(cx, origin, heard);
        }
        self.open.insert(number, Open { origin, heard, missing, until: now + PATIENCE });
    }

    /// Passes an input to the multicast tree.
    pub fn step_multicast(&mut self, cx: &mut Context, input: Input) {
        let delivered = self.multicast.step(cx.core, input);
        self.deliver(cx, delivered);
    }

    /// Starts the multicast tree once it is needed, and keeps its overlay to the nodes that live.
    pub fn tend_multicast(&mut self, cx: &mut Context) {
        if self.multicast.needs_epoch(cx.core)
            && let Some(index) = cx.start_index()
        {
            self.multicast.start(cx.core.me, index.0);
        }
        if self.multicast.is_started() {
            let lives = |node: &NodeId| {
                *node == cx.core.me || cx.core.roster.is_linked(*node) && cx.core.hears(*node)
            };
            let members = cx.cluster.map.nodes.keys().copied().filter(lives).collect();
            self.multicast.set_members(cx.core, members);
        }
    }

    /// Hands messages to the subscribers of this node, and counts those.
    fn deliver(&mut self, cx: &mut Context, messages: Vec<api::channel::Message>) -> Heard {
        let mut heard = Heard::By(0);
        messages
            .into_iter()
            .for_each(|message| heard.add(self.ask_here(cx, &Ask::Publish(message))));
        heard
    }

    /// Another node asks.
    pub fn asked(&mut self, cx: &mut Context, from: NodeId, number: u64, ask: &Ask) {
        self.hear_of_events(cx, ask);
        let heard = self.ask_here(cx, ask);
        if number != NOBODYS {
            cx.core.send(from, &Message::Heard { number, heard });
        }
    }

    fn hear_of_events(&mut self, cx: &mut Context, ask: &Ask) {
        if let Ask::Events(events, at_ms) = ask
            && *at_ms >= self.events_at_ms
        {
            (cx.core.events, self.events_at_ms) = (*events, *at_ms);
        }
    }

    /// A node that was away hears which events are told.
    pub fn tell_events(&mut self, cx: &mut Context, to: NodeId) {
        let at_ms = self.events_at_ms;
        if at_ms > 0 {
            let ask = Ask::Events(cx.core.events, at_ms);
            cx.core.send(to, &Message::Ask { number: NOBODYS, ask });
        }
    }

    /// Another node answers.
    pub fn heard(&mut self, cx: &mut Context, from: NodeId, number: u64, heard: Heard) {
        let Some(open) = self.open.get_mut(&number) else { return };
        if open.missing.remove(&from) {
            open.heard.add(heard);
        }
        if open.missing.is_empty()
            && let Some(open) = self.open.remove(&number)
        {
            self.reply(cx, open.origin, open.heard);
        }
    }

    /// Nobody waits for a node that can't be reached.
    pub fn link_down(&mut self, cx: &mut Context, gone: NodeId) {
        for open in self.open.values_mut() {
            open.missing.remove(&gone);
        }
        self.announcer.link_down(cx.core, gone);
        self.answer_overdue(cx);
    }

    /// Answers those who waited for long enough.
    pub fn answer_overdue(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        for open in self.take_done(|open| open.missing.is_empty() || open.until <= now) {
            self.reply(cx, open.origin, open.heard);
        }
    }

    fn reply(&mut self, cx: &mut Context, origin: Origin, heard: Heard) {
        let check = self.stop_checks.extract_if(.., |(of, _)| *of == origin).next();
        let reply = match (check, heard) {
            (Some((_, node)), Heard::Leaderless(copies)) => {
                Reply::Kv(Outcome::Answers(vec![cx.view().risks_of_stopping(node, &copies)]))
            }
            (_, heard) => Reply::Channel(Box::new(Answered::Heard(heard))),
        };
        cx.core.reply(origin, Ok(reply));
    }
}
