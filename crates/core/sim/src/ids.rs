//! Ids under a seed: workers whose clocks do what they like, and the log that gives out their windows.
//!
//! The service and the generator are the very ones that ship; what lies between them is made up:
//! clocks, lost answers, restarts, leaders whose time lags, a cluster that comes back from an old backup.
//! There are no nodes here, so a schedule takes less than a millisecond, and a billion ids can be looked
//! at. Every id that was ever made is remembered as a place of its worker, so one that comes twice is
//! found, whoever makes it and whenever.

use algorithms::snowflake::{Generator, Layout, Policy, Recipe, Refused, Window};
use base::time::MILLISECOND;
use base::{Bytes, Random, Stamp};
use state::id::{AHEAD_MS, Answer, Command, Kind};
use state::{Change, Machine, Reply, RowKey, Rows, ShardKind};
use std::collections::BTreeMap;

/// 2026-12-01T00:00:00Z in milliseconds, when every world begins.
const BEGIN_MS: u64 = 1_796_083_200_000;
const DAY_MS: u64 = 24 * 3600 * 1000;
const NAME: &[u8] = b"orders";

/// Mistakes that whoever uses the parts could make; each makes ids come twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A worker goes on beyond its ceiling.
    NoCeiling,
    /// An extension counts as granted when it was asked for.
    GrantedUnheard,
    /// A clock that goes back begins a new row of sequence numbers.
    SequenceRestarts,
    /// A restored cluster keeps its epoch.
    SameEpoch,
}

/// What a world came to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Ids made.
    pub ids: u64,
    /// Windows given out, and extensions.
    pub windows: u64,
    /// Refusals since the clock was too far behind.
    pub refused: u64,
    /// Numbers of workers that had another owner before.
    pub inherited: u64,
}

/// Rows as a shard has them.
#[derive(Clone, Debug, Default)]
struct Table(BTreeMap<RowKey, Bytes>);

impl Rows for Table {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.0.get(key).cloned()
    }
}

/// A clock that can be set, slowed down and stopped.
#[derive(Clone, Copy, Debug)]
struct Clock {
    /// It showed this at that true time.
    shown: (u64, u64),
    /// Millionths by which it is fast.
    fast_ppm: i64,
    frozen: bool,
}

impl Clock {
    fn at(&self, now_ms: u64) -> u64 {
        let (shown, at) = self.shown;
        let passed = if self.frozen { 0 } else { (now_ms - at) as i64 };
        shown.saturating_add_signed(passed + passed * self.fast_ppm / 1_000_000)
    }

    fn change(&mut self, now_ms: u64, change: impl FnOnce(&mut Clock)) {
        self.shown = (self.at(now_ms), now_ms);
        change(self);
    }
}

/// Whoever makes ids: a node, or a program with the SDK.
struct Maker {
    clock: Clock,
    generator: Option<Generator>,
    held: Option<(u32, u64)>,
    last: u64,
    /// Nothing gets through to the log until then.
    cut_until: u64,
    /// Its clock was never meddled with.
    sane: bool,
}

struct World {
    random: Random,
    bug: Option<Bug>,
    now_ms: u64,
    recipe: Recipe,
    machine: Machine,
    rows: Table,
    backup: Option<Table>,
    /// The log's last stamp, and how far its time is behind.
    stamp: Stamp,
    lag_ms: u64,
    epoch: u32,
    makers: Vec<Maker>,
    /// Places that were handed out: from the first of a row of them to the one behind the last.
    made: BTreeMap<(u32, u64), u64>,
    tally: Tally,
}

/// Runs a world; the error says what is wrong with it.
pub fn run(seed: u64, bug: Option<Bug>) -> Result<Tally, String> {
    let mut random = Random::new(seed);
    let (_, layout) = Layout::NAMED[random.below(4) as usize];
    let policy = match random.below(3) {
        0 => Policy::Wait { max_ms: random.below(50) },
        1 => Policy::Borrow { max_ms: random.below(10_000) },
        _ => Policy::Fail,
    };
    let mut world = World {
        bug,
        now_ms: BEGIN_MS,
        recipe: Recipe { layout, policy },
        machine: Machine::new(ShardKind::Kv),
        rows: Table::default(),
        backup: None,
        stamp: Stamp(0),
        lag_ms: 0,
        epoch: 0,
        makers: Vec::new(),
        made: BTreeMap::new(),
        tally: Tally::default(),
        random,
    };
    let limit = world.random.between(2, 6) as u32;
    let kind = Kind::Workers { limit: limit.min(layout.workers()) };
    let (name, about) = (NAME.into(), world.recipe.encode());
    let create = Command::Create { name, kind, about, former: None };
    assert_eq!(world.log(create), Answer::Done);
    for _ in 0..world.random.between(2, 5) {
        world.makers.push(Maker::new(BEGIN_MS));
    }
    for _ in 0..world.random.between(50, 400) {
        world.step()?;
    }
    Ok(world.tally)
}

impl Maker {
    fn new(now_ms: u64) -> Maker {
        let clock = Clock { shown: (now_ms, now_ms), fast_ppm: 0, frozen: false };
        Maker { clock, generator: None, held: None, last: 0, cut_until: 0, sane: true }
    }
}

impl World {
    /// A command at its place in the log.
    fn log(&mut self, command: Command) -> Answer {
        let wall = (self.now_ms - self.lag_ms.min(self.now_ms)) * MILLISECOND;
        self.stamp = Stamp(wall.max(self.stamp.0 + 1));
        let mut changes = Vec::new();
        let command = state::Command::Id(command);
        let reply = self.machine.apply(self.stamp, &command, &self.rows, &mut changes);
        for change in changes {
            match change {
                Change::Put(key, row) => drop(self.rows.0.insert(key, row)),
                Change::Delete(key) => drop(self.rows.0.remove(&key)),
                Change::Reset(space) => self.rows.0.retain(|key, _| key.space != space),
            }
        }
        match reply {
            Reply::Id(answer) => *answer,
            reply => panic!("{reply:?}"),
        }
    }

    fn step(&mut self) -> Result<(), String> {
        // Mostly a moment, sometimes long enough for leases to end.
        self.now_ms += match self.random.below(20) {
            0 => self.random.below(20_000),
            _ => self.random.below(300),
        };
        let maker = self.random.below(self.makers.len() as u64) as usize;
        match self.random.below(40) {
            0..=3 => self.meddle(maker),
            4 => self.makers[maker] = Maker::new(self.now_ms),
            5 => self.makers[maker].cut_until = self.now_ms + self.random.below(30_000),
            // Another leader: its time may be behind, as long as nobody told it better.
            6 => self.lag_ms = [0, 0, 500, 5_000][self.random.below(4) as usize],
            7 => self.backup = Some(self.rows.clone()),
            8 => self.restore(),
            9..=18 => self.ask(maker),
            _ => return self.make(maker),
        }
        Ok(())
    }

    /// Something happens to a clock.
    fn meddle(&mut self, maker: usize) {
        let (now, random) = (self.now_ms, &mut self.random);
        let maker = &mut self.makers[maker];
        maker.sane = false;
        let back = [1, 5, 1_000, 60_000, 3_600_000, DAY_MS][random.below(6) as usize];
        let (what, rate) = (random.below(6), random.below(200_001) as i64 - 100_000);
        maker.clock.change(now, |clock| match what {
            0 | 1 => clock.shown.0 -= back,
            2 => clock.shown.0 += DAY_MS,
            3 => clock.frozen = !clock.frozen,
            // A leap second, smeared over a day.
            4 => clock.fast_ppm = -12,
            _ => clock.fast_ppm = rate,
        });
    }

    /// The cluster comes back from an old backup, and an operator raises its epoch.
    fn restore(&mut self) {
        let Some(backup) = self.backup.clone().filter(|_| self.epoch + 1 < state::id::EPOCHS)
        else {
            return;
        };
        self.rows = backup;
        if self.bug != Some(Bug::SameEpoch) {
            self.epoch += 1;
            assert_eq!(self.log(Command::Epoch(self.epoch)), Answer::Done);
        }
    }

    /// A maker asks for a worker, or for more time of the one that it has.
    fn ask(&mut self, number: usize) {
        let (now, lost) = (self.now_ms, self.random.chance(1, 5));
        let maker = &self.makers[number];
        if now < maker.cut_until {
            if self.bug == Some(Bug::GrantedUnheard) {
                self.extend_unheard(number);
            }
            return;
        }
        let held = maker.held;
        let answer = self.log(Command::Supply { name: NAME.into(), held, count: 0 });
        if lost {
            return;
        }
        let maker = &mut self.makers[number];
        match answer {
            Answer::Worker { worker, epoch, fence, now_ms, until_ms, .. } => {
                self.tally.windows += 1;
                let layout = self.recipe.layout;
                let from = layout.tick(now_ms + layout.tick_ms - 1);
                let until = match self.bug {
                    Some(Bug::NoCeiling) => layout.ticks(),
                    _ => layout.tick(until_ms),
                };
                let window = Window { worker: layout.worker(epoch, worker), from, until };
                let same = maker.held == Some((worker, fence));
                match &mut maker.generator {
                    Some(generator) if same && generator.window().worker == window.worker => {
                        generator.extend(until);
                    }
                    Some(generator) => generator.replace(window),
                    none => *none = Some(Generator::new(layout, self.recipe.policy, window)),
                }
                let first = (window.worker, 0);
                let known = self.made.range(first..(window.worker + 1, 0)).next().is_some();
                self.tally.inherited += u64::from(known && !same);
                maker.held = Some((worker, fence));
            }
            Answer::LeaseLost => maker.held = None,
            Answer::Exhausted => {}
            answer => panic!("{answer:?}"),
        }
    }

    fn extend_unheard(&mut self, number: usize) {
        let layout = self.recipe.layout;
        let until = layout.tick(self.now_ms + AHEAD_MS);
        if let Some(generator) = &mut self.makers[number].generator {
            generator.extend(until);
        }
    }

    /// A maker makes ids, as many as it is let.
    fn make(&mut self, number: usize) -> Result<(), String> {
        let layout = self.recipe.layout;
        for _ in 0..self.random.between(1, 60) {
            let count = if self.random.chance(1, 2) { 1 << 13 } else { self.random.between(1, 50) };
            let maker = &mut self.makers[number];
            let shown = maker.clock.at(self.now_ms);
            let Some(generator) = &mut maker.generator else { return Ok(()) };
            if maker.sane && generator.is_over(shown) {
                return Ok(()); // As a node does: more time first.
            }
            if self.bug == Some(Bug::SequenceRestarts) && shown + 10 < self.now_ms {
                *generator = Generator::new(layout, self.recipe.policy, generator.window());
            }
            match generator.take(shown, count) {
                Ok(places) => {
                    let worker = generator.window().worker;
                    let first = layout.id(worker, places.first);
                    if first <= maker.last {
                        return Err(format!("maker {number}: {first} comes after {}", maker.last));
                    }
                    maker.last = layout.id(worker, places.first + places.count - 1);
                    let (sane, ahead) = (maker.sane, layout.parts(first).unix_ms);
                    self.note(worker, places.first, places.count)?;
                    self.tally.ids += places.count;
                    let most = self.now_ms + AHEAD_MS + 10_000 + layout.tick_ms;
                    let least = self.now_ms - layout.tick_ms - 1;
                    if sane && !(least..=most).contains(&ahead) {
                        return Err(format!(
                            "an id of {ahead} at {}, by a clock that is right",
                            self.now_ms
                        ));
                    }
                }
                Err(Refused::Wait { ms }) => self.now_ms += ms.min(20),
                Err(Refused::ClockBack { .. }) => {
                    self.tally.refused += 1;
                    return Ok(());
                }
                Err(Refused::Window) => return Ok(()),
            }
        }
        Ok(())
    }

    /// These places are used now; whether they were before.
    fn note(&mut self, worker: u32, first: u64, count: u64) -> Result<(), String> {
        let end = first + count;
        let before = self.made.range(..=(worker, first)).next_back();
        let before = before.filter(|((of, _), _)| *of == worker).map(|((_, at), end)| (*at, *end));
        let behind = self.made.range((worker, first + 1)..).next();
        let behind = behind.filter(|((of, _), _)| *of == worker).map(|((_, at), _)| *at);
        if before.is_some_and(|(_, known)| known > first) || behind.is_some_and(|at| at < end) {
            let id = self.recipe.layout.id(worker, first);
            return Err(format!("worker {worker} makes {id} and the {count} from there on twice"));
        }
        match before.filter(|(_, known)| *known == first) {
            Some((at, _)) => self.made.insert((worker, at), end),
            None => self.made.insert((worker, first), end),
        };
        Ok(())
    }
}
