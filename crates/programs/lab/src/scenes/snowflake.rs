//! Snowflake ids while the clock goes back.

use super::{Listing, Request, Setting};
use crate::fault::Action;
use crate::net::{Net, WALL_START_MS};
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::snowflake::{Generator, Layout, Policy, Refused, Window};

pub const LISTING: Listing = Listing {
    id: "snowflake",
    group: "Locks and ids",
    title: "Snowflake ids",
    summary: "An id consists of a time, a worker and a sequence number, shown here as \
        time.worker.sequence. Both workers' clocks go back. The naive worker repeats its ids. The \
        safe one never uses a tick twice: it borrows, waits or fails.",
    hint: "Compare the policies. Then kill and restart the safe worker: it continues after the \
        window of ticks that it had reserved.",
    shipped: Some("the safe worker's generator, here with ticks of 100 ms"),
    model: Some("the naive worker, and the reservation of windows"),
    settings: &[Setting {
        name: "policy",
        label: "Policy",
        choices: &["borrow", "wait", "fail"],
        default: "borrow",
    }],
    run: |request| request.play(Snowflake::new(request)),
};

const CLIENT: Node = 0;
const NAIVE: Node = 1;
const SAFE: Node = 2;
const TICK_MS: Ms = 100;
const LAYOUT: Layout = Layout { tick_ms: TICK_MS, start_ms: 0, ..Layout::JAVASCRIPT };
const WINDOW_TICKS: u64 = 4;
/// Ticks are shown from here on, so that they are short.
const FIRST_TICK: u64 = WALL_START_MS / TICK_MS - 10;

enum Event {
    Ask,
    Next,
    Id(u64),
    Failed,
}

struct Snowflake {
    policy: Policy,
    generator: Generator,
    /// The naive worker's last tick and sequence number.
    naive: (u64, u64),
    /// The ids that each worker has made, and the tick that its clock showed last.
    made: [Vec<u64>; 2],
    clocks: [u64; 2],
    received: usize,
}

fn tick_label(tick: u64) -> i64 {
    tick as i64 - FIRST_TICK as i64
}

fn label(id: u64) -> String {
    let parts = LAYOUT.parts(id);
    format!("{}.{}.{}", tick_label(parts.unix_ms / TICK_MS), parts.worker, parts.sequence)
}

fn repeated(ids: &[u64]) -> impl Iterator<Item = (u64, bool)> {
    ids.iter().enumerate().map(|(at, id)| (*id, ids[..at].contains(id)))
}

fn generator(policy: Policy, from: u64) -> Generator {
    Generator::new(LAYOUT, policy, Window { worker: SAFE as u32, from, until: from + WINDOW_TICKS })
}

impl Snowflake {
    fn new(request: &Request) -> Snowflake {
        let policy = match request.choice("policy") {
            "borrow" => Policy::Borrow { max_ms: 1_000 },
            "wait" => Policy::Wait { max_ms: 1_000 },
            _ => Policy::Fail,
        };
        let now = LAYOUT.tick(WALL_START_MS);
        let (generator, made) = (generator(policy, now), Default::default());
        Snowflake { policy, generator, naive: (0, 0), made, clocks: [now; 2], received: 0 }
    }

    fn next_safe(&mut self, net: &mut Net<Event>) {
        let wall_ms = net.wall_ms();
        if self.generator.is_over(wall_ms) {
            self.generator.extend(LAYOUT.tick(wall_ms) + WINDOW_TICKS);
        }
        match self.generator.take(wall_ms, 1) {
            Ok(places) => {
                let id = LAYOUT.id(SAFE as u32, places.first);
                match self.generator.borrowed_ms(wall_ms) {
                    0 => net.note(format!("The safe worker makes {}.", label(id))),
                    ms => net.tell(format!(
                        "The safe worker stays {ms} ms ahead of its clock and makes {}.",
                        label(id)
                    )),
                }
                self.hand_out(id, net);
            }
            Err(Refused::Wait { ms }) => {
                net.tell(format!("The safe worker waits {ms} ms for its clock to catch up."));
                net.after(ms, Event::Next);
            }
            Err(Refused::ClockBack { .. } | Refused::Window) => {
                net.tell("The safe worker refuses, because its clock is behind its last id.");
                net.send(CLIENT, "error", Tone::Warn, Event::Failed);
            }
        }
    }

    fn hand_out(&mut self, id: u64, net: &mut Net<Event>) {
        let made = &mut self.made[net.me - 1];
        let tone = if made.contains(&id) { Tone::Bad } else { Tone::Good };
        made.push(id);
        net.send(CLIENT, label(id), tone, Event::Id(id));
    }
}

impl Scene for Snowflake {
    type Event = Event;
    const DURATION: Ms = 1_200;
    const STORY: &[Ms] = &[400, 401];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::client("client", 14, 46),
            Place::server("naive", 70, 14),
            Place::server("safe", 70, 74),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        vec![(CLIENT, NAIVE), (CLIENT, SAFE)]
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("The client asks both workers for an id every 100 ms.");
        (10..1_000).step_by(100).for_each(|at| net.at(at, CLIENT, Event::Ask));
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(Action::ClockBack(if at == 400 { NAIVE } else { SAFE }, 300))
    }

    fn handle(&mut self, _: Node, event: Event, net: &mut Net<Event>) {
        let tick = LAYOUT.tick(net.wall_ms());
        match event {
            Event::Ask => {
                [NAIVE, SAFE]
                    .into_iter()
                    .for_each(|to| net.send(to, "id?", Tone::Plain, Event::Next));
            }
            Event::Next if net.me == SAFE => {
                self.clocks[1] = tick;
                self.next_safe(net);
            }
            Event::Next => {
                self.clocks[0] = tick;
                self.naive = (tick, if self.naive.0 == tick { self.naive.1 + 1 } else { 0 });
                let id = LAYOUT.id(NAIVE as u32, (tick << LAYOUT.sequence_bits) + self.naive.1);
                net.note(format!("The naive worker trusts its clock and makes {}.", label(id)));
                self.hand_out(id, net);
            }
            Event::Id(id) => {
                net.note(format!("The client receives {}.", label(id)));
                self.received += 1;
            }
            Event::Failed => {}
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        match net.me {
            NAIVE => self.naive = (0, 0),
            SAFE => self.generator = generator(self.policy, self.generator.window().until),
            _ => {}
        }
    }

    fn state(&self, node: Node) -> State {
        if node == CLIENT {
            return State::new(format!("{} ids", self.received), Tone::Plain);
        }
        let cell = |(id, again)| (label(id), if again { Tone::Bad } else { Tone::Good });
        let role = format!("clock at {}", tick_label(self.clocks[node - 1]));
        let tone = if node == SAFE { Tone::Accent } else { Tone::Plain };
        State::new(role, tone).cells(repeated(&self.made[node - 1]).map(cell))
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let duplicate = |ids: &[u64]| {
            repeated(ids).find(|it| it.1).map(|(id, _)| format!("{} was made twice", label(id)))
        };
        let falls = (!self.made[1].is_sorted()).then(|| "an id is lower than the last".to_owned());
        vec![
            Check::invariant("The safe worker's ids are unique", duplicate(&self.made[1])),
            Check::invariant("The safe worker's ids increase", falls),
            Check::invariant("The naive worker's ids are unique", duplicate(&self.made[0])),
        ]
    }
}
