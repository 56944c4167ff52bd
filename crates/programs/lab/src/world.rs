//! Runs a scene under a seed and a list of faults, and records what happens.
//!
//! A fault takes effect after everything else of its millisecond. Adding a fault therefore never
//! changes what happened before it, which is what lets the page rewind and take another turn.

use crate::agenda::Ticket;
use crate::fault::{self, Action, Fault};
use crate::net::{Due, Net};
use crate::trace::{
    Chart, Check, Ms, Node, Place, State, Status, Step, Tone, Trace, Verdict, Weight,
};
use std::collections::BTreeSet;

/// A run ends early after this many events. The longest scene has about 3,000.
const EVENTS_MAX: usize = 20_000;

/// A protocol at work on a few nodes.
pub trait Scene {
    /// The messages and timers of the scene.
    type Event;
    const DURATION: Ms;
    /// The times at which [`Scene::story`] is asked for faults.
    const STORY: &[Ms] = &[];
    /// What the colors of the nodes' cells mean.
    const LEGEND: &[(&str, Tone)] = &[];

    fn places(&self) -> Vec<Place>;

    /// The links to draw: by default all but those between clients.
    fn links(&self) -> Vec<(Node, Node)> {
        let places = self.places();
        let pairs = (0..places.len()).flat_map(|b| (0..b).map(move |a| (a, b)));
        pairs.filter(|(a, b)| !(places[*a].is_client && places[*b].is_client)).collect()
    }

    /// The shortest and the longest delay of a message.
    fn delay(&self, _from: Node, _to: Node) -> (Ms, Ms) {
        (35, 60)
    }

    /// Schedules the script and introduces the scene.
    fn start(&mut self, net: &mut Net<Self::Event>);

    /// The faults of a run for which the user gave none. They may depend on the state.
    fn story(&self, _at: Ms) -> Option<Action> {
        None
    }

    /// The node `net.me` handles a message, or one of its timers if `from` is itself.
    fn handle(&mut self, from: Node, event: Self::Event, net: &mut Net<Self::Event>);

    /// When the core of the node `net.me` wants [`Scene::tick`].
    fn deadline(&self, _net: &Net<Self::Event>) -> Option<Ms> {
        None
    }

    fn tick(&mut self, _net: &mut Net<Self::Event>) {}

    /// The node `net.me` starts after a crash, and must forget what it had not stored.
    fn restart(&mut self, _net: &mut Net<Self::Event>) {}

    /// Says what the fault that has just happened means for the protocol.
    fn explain_fault(&mut self, _net: &mut Net<Self::Event>) {}

    fn state(&self, node: Node) -> State;

    fn checks(&self, net: &Net<Self::Event>) -> Vec<Check>;

    fn charts(&self) -> Vec<Chart> {
        Vec::new()
    }
}

/// Runs a scene with the faults in `faults`, or with those of its own story.
pub fn run<S: Scene>(scene: S, seed: u64, faults: Option<&str>) -> Result<Trace, String> {
    let places = scene.places();
    let names: Vec<&str> = places.iter().map(|place| place.name).collect();
    let given = faults.map(|text| fault::parse(text, &names, S::DURATION)).transpose()?;
    let mut world = World {
        net: Net::new(&names, seed, |from, to| scene.delay(from, to)),
        scene,
        held: names.iter().map(|_| Vec::new()).collect(),
        deadlines: vec![None; names.len()],
        events: 0,
        shown: Shown { states: vec![None; names.len()], ..Shown::default() },
        steps: Vec::new(),
    };
    world.start();
    let mut faults = Vec::new();
    let planned: Vec<(Ms, Option<Action>)> = match given {
        Some(given) => given.into_iter().map(|fault| (fault.at, Some(fault.action))).collect(),
        None => S::STORY.iter().map(|at| (*at, None)).collect(),
    };
    for (at, action) in planned {
        world.run_until(at);
        if let Some(action) = action.or_else(|| world.scene.story(at)) {
            world.inflict(&action);
            faults.push(Fault { at, action });
        }
    }
    world.run_until(S::DURATION);
    let cut_short = world.events >= EVENTS_MAX;
    world.net.note(if cut_short { "The run has too many events." } else { "The scene ends." });
    world.record(None, None);
    let (links, messages, steps) = (world.scene.links(), world.net.flights, world.steps);
    Ok(Trace { duration: S::DURATION, places, links, legend: S::LEGEND, faults, messages, steps })
}

struct World<S: Scene> {
    scene: S,
    net: Net<S::Event>,
    /// What came due for each node while it was paused.
    held: Vec<Vec<Due<S::Event>>>,
    deadlines: Vec<Option<Ticket>>,
    events: usize,
    shown: Shown,
    steps: Vec<Step>,
}

/// The latest of everything that steps record only when it changes.
#[derive(Default)]
struct Shown {
    states: Vec<Option<(Status, State)>>,
    cuts: BTreeSet<(Node, Node)>,
    checks: Vec<Check>,
    charts: Vec<Chart>,
}

impl<S: Scene> World<S> {
    fn start(&mut self) {
        self.scene.start(&mut self.net);
        self.record(None, None);
        for node in 0..self.held.len() {
            self.net.me = node;
            self.set_deadline();
        }
    }

    fn run_until(&mut self, end: Ms) {
        while self.events < EVENTS_MAX
            && let Some((at, due)) = self.net.agenda.next_until(end)
        {
            self.net.now = at;
            self.events += 1;
            self.happen(due);
        }
        self.net.now = end;
    }

    fn happen(&mut self, due: Due<S::Event>) {
        let node = match due {
            Due::Message { id, .. } if !self.arrives(id) => return,
            Due::Message { id, .. } => self.net.flights[id].to,
            Due::Timer { node, .. } | Due::Deadline(node) => node,
        };
        match self.net.hosts[node].status {
            Status::Up => self.deliver(node, due),
            Status::Paused => self.held[node].push(due),
            Status::Down => {}
        }
    }

    /// Whether a message reaches its node. If it does not, that is recorded.
    fn arrives(&mut self, id: usize) -> bool {
        let flight = &self.net.flights[id];
        let (from, to) = (self.net.name(flight.from), self.net.name(flight.to));
        let reason = match flight.lost {
            Some(_) => return false,
            None if self.net.cuts.contains(&link(flight.from, flight.to)) => "the link is cut",
            None if self.net.hosts[flight.to].status == Status::Down => "the receiver is down",
            None => return true,
        };
        if flight.tone != Tone::Background {
            self.net.note(format!("\"{}\" from {from} to {to} is lost: {reason}.", flight.label));
            self.record(None, None);
        }
        self.net.flights[id].lost = Some(self.net.now);
        false
    }

    fn deliver(&mut self, node: Node, due: Due<S::Event>) {
        self.net.me = node;
        let mut message = None;
        match due {
            Due::Message { id, event } => {
                message = Some(id);
                self.scene.handle(self.net.flights[id].from, event, &mut self.net);
            }
            Due::Timer { life: Some(life), .. } if life != self.net.hosts[node].life => return,
            Due::Timer { event, .. } => self.scene.handle(node, event, &mut self.net),
            Due::Deadline(_) => self.scene.tick(&mut self.net),
        }
        self.set_deadline();
        self.record(Some(node), message);
    }

    fn set_deadline(&mut self) {
        let (node, earliest) = (self.net.me, self.net.now + 1);
        if let Some(ticket) = self.deadlines[node].take() {
            self.net.agenda.cancel(ticket);
        }
        let deadline = self.scene.deadline(&self.net);
        self.deadlines[node] =
            deadline.map(|at| self.net.agenda.schedule(at.max(earliest), Due::Deadline(node)));
    }

    fn inflict(&mut self, action: &Action) {
        let (node, sentence) = self.apply(action);
        let sentence = sentence.unwrap_or_else(|| "A fault has no effect at this time.".into());
        self.net.said.insert(0, (Weight::Fault, sentence));
        self.scene.explain_fault(&mut self.net);
        self.record(node, None);
        if let Some(node) = node.filter(|node| self.net.is_up(*node)) {
            for due in std::mem::take(&mut self.held[node]) {
                self.deliver(node, due);
            }
        }
    }

    /// Returns the node that the action concerns, and a sentence if it had an effect.
    fn apply(&mut self, action: &Action) -> (Option<Node>, Option<String>) {
        use Status::{Down, Paused, Up};
        let net = &mut self.net;
        match *action {
            Action::Kill(node) => self.change(node, &[Up, Paused], Down, "crashes"),
            Action::Restart(node) => self.change(node, &[Down], Up, "starts"),
            Action::Pause(node) => self.change(node, &[Up], Paused, "pauses and does not notice"),
            Action::Resume(node) => self.change(node, &[Paused], Up, "resumes"),
            Action::Cut(a, b) => {
                let text = format!("The link between {} and {} is cut.", net.name(a), net.name(b));
                (None, net.cuts.insert(link(a, b)).then_some(text))
            }
            Action::Heal(a, b) => {
                let text = format!("{} and {} are connected again.", net.name(a), net.name(b));
                (None, net.cuts.remove(&link(a, b)).then_some(text))
            }
            Action::Partition(ref side) => {
                for other in (0..net.hosts.len()).filter(|node| !side.contains(node)) {
                    net.cuts.extend(side.iter().map(|node| link(*node, other)));
                }
                let names: Vec<&str> = side.iter().map(|node| net.name(*node)).collect();
                let names = names.join(" and ");
                (None, Some(format!("A network partition separates {names} from the rest.")))
            }
            Action::HealAll => {
                net.cuts.clear();
                (None, Some("The network heals.".into()))
            }
            Action::Drop(id) => {
                let flight = net.flights.get_mut(id);
                let flight = flight.filter(|it| it.lost.is_none() && net.now < it.arrives);
                let text = flight.map(|flight| {
                    flight.lost = Some(net.now);
                    let (from, to) = (net.hosts[flight.from].name, net.hosts[flight.to].name);
                    format!("\"{}\" from {from} to {to} is dropped.", flight.label)
                });
                (None, text)
            }
            Action::ClockBack(node, ms) => {
                net.hosts[node].clock_back += ms;
                (Some(node), Some(format!("The clock of {} goes back {ms} ms.", net.name(node))))
            }
        }
    }

    fn change(
        &mut self,
        node: Node,
        from: &[Status],
        to: Status,
        verb: &str,
    ) -> (Option<Node>, Option<String>) {
        let host = &mut self.net.hosts[node];
        if !from.contains(&host.status) {
            return (Some(node), None);
        }
        let former = std::mem::replace(&mut host.status, to);
        if to == Status::Down {
            host.life += 1;
            self.held[node].clear();
        } else if former == Status::Down {
            self.net.me = node;
            self.scene.restart(&mut self.net);
            self.set_deadline();
        }
        (Some(node), Some(format!("{} {verb}.", self.net.name(node))))
    }

    /// Makes a step of the current event, unless there is nothing to say or to show.
    fn record(&mut self, node: Option<Node>, message: Option<usize>) {
        let mut states = Vec::new();
        for node in node.map_or(0..self.held.len(), |node| node..node + 1) {
            let state = Some((self.net.hosts[node].status, self.scene.state(node)));
            if let Some(Some((status, state))) = changed(&mut self.shown.states[node], state) {
                states.push((node, status, state));
            }
        }
        let flight = message.map(|id| &self.net.flights[id]);
        let received = flight.map(|it| {
            let (from, to) = (self.net.name(it.from), self.net.name(it.to));
            format!("{to} receives \"{}\" from {from}.", it.label)
        });
        let is_routine = flight.is_none_or(|flight| flight.tone == Tone::Background);
        if is_routine && states.is_empty() && self.net.said.is_empty() {
            return;
        }
        if self.net.said.is_empty() {
            let name = node.map_or("A node", |node| self.net.name(node));
            self.net.note(received.unwrap_or_else(|| format!("A timer fires on {name}.")));
        }
        let checks = self.scene.checks(&self.net);
        self.tell_violations(&checks);
        let said = std::mem::take(&mut self.net.said);
        self.steps.push(Step {
            at: self.net.now,
            node,
            weight: said.iter().map(|(weight, _)| *weight).max().unwrap_or_default(),
            text: said.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(" "),
            states,
            cuts: changed(&mut self.shown.cuts, self.net.cuts.clone()),
            checks: changed(&mut self.shown.checks, checks),
            charts: changed(&mut self.shown.charts, self.scene.charts()),
        });
    }

    fn tell_violations(&mut self, checks: &[Check]) {
        for (check, before) in checks.iter().zip(&self.shown.checks) {
            if let (Verdict::Violated(how), Verdict::Holds) = (&check.verdict, &before.verdict) {
                self.net.said.push((Weight::Violation, format!("Violation: {how}.")));
            }
        }
    }
}

fn link(a: Node, b: Node) -> (Node, Node) {
    (a.min(b), a.max(b))
}

/// Remembers `new`, and returns it if it differs from what was remembered.
fn changed<T: Clone + PartialEq>(remembered: &mut T, new: T) -> Option<T> {
    (*remembered != new).then(|| {
        remembered.clone_from(&new);
        new
    })
}
