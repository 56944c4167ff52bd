//! A lock holder that pauses past its lease, with and without a fence.

use super::{Listing, Setting};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;

pub const LISTING: Listing = Listing {
    id: "fence",
    group: "Locks and ids",
    title: "A paused lock holder",
    summary: "A and B each add one to a counter while they hold a lock. A pauses until its lease \
        has expired, and then writes as if nothing had happened. Each grant has a higher number, \
        the fence, so the storage can refuse that write.",
    hint: "Turn the fence off, and one of the two additions is lost.",
    shipped: None,
    model: Some("the lock service, its clients and the storage"),
    settings: &[Setting { name: "fence", label: "Fence", choices: &["on", "off"], default: "on" }],
    run: |request| {
        request.play(Fence { fenced: request.choice("fence") == "on", ..Fence::default() })
    },
};

const LOCK: Node = 2;
const STORAGE: Node = 3;
const LEASE: Ms = 600;
const WORK: Ms = 120;

/// The first number in an event is a fence.
enum Event {
    Start,
    Acquire,
    Busy,
    Granted(u64),
    Release(u64),
    Expire(u64),
    Read(u64),
    Value(u64, u64),
    Worked(u64, u64),
    Write(u64, u64),
    Written(u64),
    Refused(u64),
    GiveUp(u64),
}

#[derive(Default)]
struct Fence {
    fenced: bool,
    clients: [Client; 2],
    granted: u64,
    holder: Option<Node>,
    counter: u64,
    highest_fence: u64,
    writes: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Client {
    #[default]
    Waiting,
    Holding(u64),
    Done,
}

impl Fence {
    fn handle_client(&mut self, event: Event, net: &mut Net<Event>) {
        let (client, me) = (&mut self.clients[net.me], net.name(net.me));
        match event {
            Event::Start if *client == Client::Waiting => {
                net.send(LOCK, "acquire", Tone::Control, Event::Acquire);
            }
            Event::Granted(fence) if *client == Client::Waiting => {
                *client = Client::Holding(fence);
                net.send(STORAGE, format!("read #{fence}"), Tone::Plain, Event::Read(fence));
                net.after(2 * LEASE, Event::GiveUp(fence));
            }
            Event::Value(fence, value) if *client == Client::Holding(fence) => {
                net.tell(format!("{me} reads {value} and starts to work."));
                net.after(WORK, Event::Worked(fence, value + 1));
            }
            Event::Worked(fence, value) => {
                net.tell(format!("{me} believes that it holds the lock, and writes {value}."));
                let label = format!("write {value} #{fence}");
                net.send(STORAGE, label, Tone::Accent, Event::Write(fence, value));
            }
            Event::Written(fence) => {
                *client = Client::Done;
                net.send(LOCK, "release", Tone::Control, Event::Release(fence));
            }
            Event::Refused(fence) | Event::GiveUp(fence) if *client == Client::Holding(fence) => {
                net.tell(format!("{me} concludes that it has lost the lock, and starts over."));
                *client = Client::Waiting;
            }
            _ => {}
        }
    }

    fn handle_lock(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            Event::Acquire if self.holder.is_some() => {
                net.send(from, "busy", Tone::Warn, Event::Busy)
            }
            Event::Acquire => {
                (self.holder, self.granted) = (Some(from), self.granted + 1);
                let fence = self.granted;
                net.tell(format!(
                    "{} gets the lock for {LEASE} ms, with fence {fence}.",
                    net.name(from)
                ));
                net.send(from, format!("granted #{fence}"), Tone::Good, Event::Granted(fence));
                net.after(LEASE, Event::Expire(fence));
            }
            Event::Release(fence) if fence == self.granted => self.holder = None,
            Event::Expire(fence) if fence == self.granted => {
                if let Some(holder) = self.holder.take() {
                    net.tell(format!("The lease of {} expires.", net.name(holder)));
                }
            }
            _ => {}
        }
    }

    fn handle_storage(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        let (Event::Read(fence) | Event::Write(fence, _)) = event else { return };
        let highest = self.highest_fence.max(fence);
        self.highest_fence = highest;
        if self.fenced && fence < highest {
            net.tell(format!("The storage refuses fence {fence}, because it has seen {highest}."));
            net.send(from, "refused", Tone::Bad, Event::Refused(fence));
        } else if let Event::Write(_, value) = event {
            net.tell(format!("The storage accepts {value} from {}.", net.name(from)));
            (self.counter, self.writes) = (value, self.writes + 1);
            net.send(from, "OK", Tone::Good, Event::Written(fence));
        } else {
            net.send(
                from,
                self.counter.to_string(),
                Tone::Plain,
                Event::Value(fence, self.counter),
            );
        }
    }
}

impl Scene for Fence {
    type Event = Event;
    const DURATION: Ms = 2_300;
    const STORY: &[Ms] = &[280, 1_350];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::client("A", 14, 46),
            Place::client("B", 86, 46),
            Place::server("lock", 50, 12),
            Place::server("storage", 50, 78),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        vec![(0, LOCK), (1, LOCK), (0, STORAGE), (1, STORAGE)]
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (45, 55)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("The counter is 0, and the lock is free.");
        for (at, client) in (20..Self::DURATION).step_by(130).zip([0, 1].into_iter().cycle()) {
            net.at(at, client, Event::Start);
        }
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(if at == 280 { Action::Pause(0) } else { Action::Resume(0) })
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match net.me {
            LOCK => self.handle_lock(from, event, net),
            STORAGE => self.handle_storage(from, event, net),
            _ => self.handle_client(event, net),
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        match self.clients.get_mut(net.me) {
            Some(client @ Client::Holding(_)) => *client = Client::Waiting,
            None if net.me == LOCK => net.after(LEASE, Event::Expire(self.granted)),
            _ => {}
        }
    }

    fn state(&self, node: Node) -> State {
        match (node, self.holder) {
            (LOCK, None) => State::new("free", Tone::Plain).field("last fence", self.granted),
            (LOCK, Some(holder)) => {
                State::new(format!("held by {}", ["A", "B"][holder]), Tone::Control)
                    .field("last fence", self.granted)
            }
            (STORAGE, _) => State::new(format!("counter = {}", self.counter), Tone::Plain)
                .field("highest fence", self.highest_fence),
            _ => match self.clients[node] {
                Client::Waiting => State::new("waiting", Tone::Plain),
                Client::Holding(fence) => State::new(format!("has fence {fence}"), Tone::Accent),
                Client::Done => State::new("done", Tone::Good),
            },
        }
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let Fence { counter, writes, .. } = self;
        let lost = (counter != writes)
            .then(|| format!("the counter is {counter} after {writes} additions"));
        vec![
            Check::invariant("No accepted addition is lost", lost),
            Check::goal("Both clients are done", self.clients == [Client::Done; 2]),
        ]
    }
}
