//! Try, confirm, cancel: a try that arrives after its own cancel.

use super::{Listing, Setting};
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;

pub const LISTING: Listing = Listing {
    id: "tcc",
    group: "Transactions",
    title: "TCC with a late try",
    summary: "An order first tries to reserve stock and money, and then confirms or cancels both. \
        One try is delayed until after its own cancel. A barrier remembers the cancel and \
        refuses the try.",
    hint: "Turn the barrier off: the late try reserves money that nobody will ever release.",
    shipped: None,
    model: Some("the coordinator and both services"),
    settings: &[
        Setting { name: "barrier", label: "Barrier", choices: &["on", "off"], default: "on" },
        Setting { name: "try", label: "Second try", choices: &["late", "prompt"], default: "late" },
    ],
    run: |request| {
        let (barrier, late) = (request.choice("barrier") == "on", request.choice("try") == "late");
        request.play(Tcc { barrier, late, ..Tcc::default() })
    },
};

const COORDINATOR: Node = 0;
const SERVICES: [Node; 2] = [1, 2];
const GOODS: [&str; 2] = ["one item", "the money"];
const TIMEOUT: Ms = 300;

enum Event {
    Begin,
    Try,
    Reserved,
    Refused,
    /// Cancels if nothing is decided yet, and repeats the decision until it is acknowledged.
    Timeout,
    Finish(Phase),
    Finished,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    Trying,
    Confirmed,
    Cancelled,
}

#[derive(Default)]
struct Tcc {
    barrier: bool,
    late: bool,
    phase: Phase,
    reserved: usize,
    acknowledged: [bool; 2],
    services: [Phase; 2],
    /// Whether each service has ever handled a cancel, for the check.
    saw_cancel: [bool; 2],
}

impl Tcc {
    fn finish(&mut self, net: &mut Net<Event>) {
        let (label, tone) = match self.phase {
            Phase::Confirmed => ("confirm", Tone::Good),
            _ => ("cancel", Tone::Warn),
        };
        for service in SERVICES.into_iter().filter(|it| !self.acknowledged[it - 1]) {
            net.send(service, label, tone, Event::Finish(self.phase));
        }
    }

    fn handle_service(&mut self, event: Event, net: &mut Net<Event>) {
        let (at, me) = (net.me - 1, net.name(net.me));
        let (phase, goods) = (&mut self.services[at], GOODS[at]);
        match (event, *phase) {
            (Event::Try, Phase::Cancelled) if self.barrier => {
                net.tell(format!("The try reaches {me} at last, and the barrier refuses it."));
                net.send(COORDINATOR, "refused", Tone::Warn, Event::Refused);
            }
            (Event::Try, _) => {
                net.tell(format!("{me} handles the try and reserves {goods}."));
                *phase = Phase::Trying;
                net.send(COORDINATOR, "reserved", Tone::Good, Event::Reserved);
            }
            (Event::Finish(outcome), before) => {
                match (before, outcome) {
                    (Phase::Trying, Phase::Confirmed) => net.tell(format!("{me} takes {goods}.")),
                    (Phase::Trying, _) => net.tell(format!("{me} releases {goods}.")),
                    (Phase::Idle, _) => net.tell(format!(
                        "{me} gets a cancel without a try, so it has nothing to release."
                    )),
                    _ => net.note(format!("{me} has done this before and changes nothing.")),
                }
                *phase = outcome;
                self.saw_cancel[at] |= outcome == Phase::Cancelled;
                net.send(COORDINATOR, "done", Tone::Plain, Event::Finished);
            }
            _ => {}
        }
    }
}

impl Scene for Tcc {
    type Event = Event;
    const DURATION: Ms = 1_100;

    fn places(&self) -> Vec<Place> {
        vec![
            Place::client("coordinator", 16, 46),
            Place::server("stock", 80, 15),
            Place::server("payment", 80, 76),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        SERVICES.map(|service| (COORDINATOR, service)).into()
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (65, 90)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("An order needs one item from stock and money from payment.");
        net.at(30, COORDINATOR, Event::Begin);
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            _ if net.me != COORDINATOR => self.handle_service(event, net),
            Event::Begin => {
                net.tell("The coordinator sends a try to both services.");
                self.phase = Phase::Trying;
                net.send(SERVICES[0], "try", Tone::Accent, Event::Try);
                let delay = if self.late { 720 } else { 80 };
                net.send_with_delay(SERVICES[1], "try", Tone::Accent, delay, Event::Try);
                net.after(TIMEOUT, Event::Timeout);
            }
            Event::Reserved if self.phase == Phase::Trying => {
                self.reserved += 1;
                if self.reserved == SERVICES.len() {
                    net.tell("Both tries succeeded, so the coordinator confirms.");
                    self.phase = Phase::Confirmed;
                    self.finish(net);
                }
            }
            Event::Timeout if self.phase != Phase::Idle && self.acknowledged.contains(&false) => {
                if self.phase == Phase::Trying {
                    net.tell("A try is unanswered, so the coordinator cancels in both services.");
                    self.phase = Phase::Cancelled;
                }
                self.finish(net);
                net.after(TIMEOUT, Event::Timeout);
            }
            Event::Finished if !self.acknowledged[from - 1] => {
                self.acknowledged[from - 1] = true;
                if self.acknowledged == [true; 2] {
                    net.tell("Both services are done, so the coordinator closes the transaction.");
                }
            }
            _ => {}
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        if net.me == COORDINATOR {
            self.handle(COORDINATOR, Event::Timeout, net);
        }
    }

    fn state(&self, node: Node) -> State {
        let phase = if node == COORDINATOR { self.phase } else { self.services[node - 1] };
        match phase {
            Phase::Idle => State::new("idle", Tone::Plain),
            Phase::Trying if node == COORDINATOR => State::new("trying", Tone::Accent),
            Phase::Trying if self.saw_cancel[node - 1] => {
                State::new("reserved for ever", Tone::Bad)
            }
            Phase::Trying => State::new("reserved", Tone::Accent),
            Phase::Confirmed => State::new("confirmed", Tone::Good),
            Phase::Cancelled => State::new("cancelled", Tone::Warn),
        }
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let leaked = (0..2).find(|at| self.saw_cancel[*at] && self.services[*at] == Phase::Trying);
        let mixed =
            [Phase::Confirmed, Phase::Cancelled].iter().all(|it| self.services.contains(it));
        vec![
            Check::invariant(
                "Nothing is reserved after its cancel",
                leaked.map(|at| format!("{} stays reserved, and no cancel will follow", GOODS[at])),
            ),
            Check::invariant(
                "Both services reach the same outcome",
                mixed.then(|| "one service confirmed and the other cancelled".to_owned()),
            ),
            Check::goal("The transaction is closed", self.acknowledged == [true; 2]),
        ]
    }
}
