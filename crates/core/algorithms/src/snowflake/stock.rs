//! What ids are made of, wherever that is: in a node for its clients, or in a program for itself.
//!
//! A *stock* is a worker's window of time, or numbers of a range. Whoever gives them out
//! (`state::id`, in a log) never gives anything out twice, so two stocks never make the same id. A
//! stock says what it needs next ([`Stock::refill`]) before it runs out, and is told what came of it
//! ([`Stock::add`]); who asks whom in between is its owner's matter.
//!
//! ```text
//! add   worker 7, until 4000    take -> ids of worker 7      refill -> worker 7 again, from half on
//! add   numbers 1 to 1000       take -> 1, 2, 3 ..           refill -> more numbers, at once
//! ```

use super::{Generator, Recipe, Refused, Window};
use base::Mono;
use std::ops::Range;
use std::time::Duration;

/// Numbers in the first range of a namespace; later ones are larger where they are used up quickly.
pub const RANGE_MIN: u64 = 1_000;
/// A range should last so long.
const RANGE_LASTS_NS: u64 = Duration::from_secs(2).as_nanos() as u64;
/// So much may lie between what the log says of the time and what was made of it here before.
const JITTER_MS: u64 = 500;

/// Ids that are equally far apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The first.
    pub first: u64,
    /// How many.
    pub count: u64,
    /// From one to the next.
    pub step: u64,
    /// Ids laid out like these can pass 2^53, from where on many languages round: clients get all of
    /// them as texts, from the first one on.
    pub wide: bool,
}

impl Run {
    /// Numbers that follow each other.
    pub fn of_numbers(first: u64, count: u64) -> Run {
        Run { first, count, step: 1, wide: false }
    }

    /// Each of them.
    pub fn ids(self) -> impl Iterator<Item = u64> {
        (0..self.count).map(move |at| self.first + at * self.step)
    }
}

/// What was given out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Supply {
    /// A worker may use this time.
    Worker {
        /// Its number and its fence, by which it is known.
        held: (u32, u64),
        /// The cluster's epoch.
        epoch: u32,
        /// The log's time, in milliseconds since the Unix epoch.
        now_ms: u64,
        /// The first millisecond that it may not use.
        until_ms: u64,
        /// How ids are made.
        recipe: Recipe,
    },
    /// Numbers.
    Range {
        /// The first.
        first: u64,
        /// How many.
        count: u64,
    },
}

/// What a stock needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refill {
    /// The worker that is to go on, with its fence.
    pub held: Option<(u32, u64)>,
    /// How many numbers, where there are ranges.
    pub count: u64,
}

impl Refill {
    /// Of somebody who has nothing yet, and does not know what there is.
    pub const FIRST: Refill = Refill { held: None, count: RANGE_MIN };
}

/// Why a stock gives nothing now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Short {
    /// More must come first.
    Stock,
    /// The time must go on by so many milliseconds.
    Clock {
        /// Milliseconds.
        ms: u64,
    },
    /// The time is behind by more than the namespace allows.
    Refused {
        /// By how many milliseconds.
        ms: u64,
    },
}

/// See the [module](self).
#[derive(Clone, Debug)]
pub enum Stock {
    /// A worker's window.
    Worker(Box<Worker>),
    /// Numbers.
    Ranges(Ranges),
}

/// A worker with its window.
#[derive(Clone, Debug)]
pub struct Worker {
    generator: Generator,
    held: (u32, u64),
    /// How far ahead of the log's time its window went when it was given out.
    ahead_ms: u64,
    /// The cluster's time at some moment of this machine's, by which the time is known without
    /// trusting any clock that can be set.
    time: (Mono, u64),
}

/// Numbers of one range, and those that come after them.
#[derive(Clone, Debug)]
pub struct Ranges {
    now: Range<u64>,
    next: Option<Range<u64>>,
    /// Numbers to ask for, and since when the present range is used.
    count: u64,
    count_max: u64,
    since: Mono,
}

impl Stock {
    /// A stock that begins with this. Of ranges it never asks for more than `count_max` numbers.
    pub fn new(now: Mono, supply: Supply, count_max: u64) -> Stock {
        match supply {
            Supply::Worker { held, epoch, now_ms, until_ms, recipe } => {
                let window = window(&recipe, (held.0, epoch), now_ms, until_ms);
                Stock::Worker(Box::new(Worker {
                    generator: Generator::new(recipe.layout, recipe.policy, window),
                    held,
                    ahead_ms: until_ms.saturating_sub(now_ms),
                    time: (now, now_ms),
                }))
            }
            Supply::Range { first, count } => Stock::Ranges(Ranges {
                now: first..first + count,
                next: None,
                count: count.max(RANGE_MIN).min(count_max),
                count_max,
                since: now,
            }),
        }
    }

    /// More came. Something of another kind, or for another worker, takes its place.
    pub fn add(&mut self, now: Mono, supply: Supply) {
        let count_max = match self {
            Stock::Worker(_) => RANGE_MIN,
            Stock::Ranges(ranges) => ranges.count_max,
        };
        match (self, supply) {
            (Stock::Ranges(ranges), Supply::Range { first, count }) => {
                ranges.next = Some(first..first + count);
            }
            (Stock::Worker(known), Supply::Worker { held, epoch, now_ms, until_ms, recipe })
                if known.held == held =>
            {
                known.extend(now, now_ms, window(&recipe, (held.0, epoch), now_ms, until_ms));
            }
            (stock, supply) => *stock = Stock::new(now, supply, count_max),
        }
    }

    /// Up to `count` ids, at least one.
    pub fn take(&mut self, now: Mono, count: u64) -> Result<Run, Short> {
        match self {
            Stock::Worker(worker) => worker.take(now, count),
            Stock::Ranges(ranges) => ranges.take(now, count),
        }
    }

    /// What to ask for, if the stock runs low.
    pub fn refill(&self, now: Mono) -> Option<Refill> {
        match self {
            Stock::Worker(worker) => {
                let low = worker.generator.wants_more(worker.unix_ms(now), worker.ahead_ms);
                low.then_some(Refill { held: Some(worker.held), count: 0 })
            }
            Stock::Ranges(ranges) => {
                let none = ranges.next.is_none();
                none.then_some(Refill { held: None, count: ranges.count })
            }
        }
    }

    /// How far the last id is ahead of the cluster's time, in milliseconds.
    pub fn borrowed_ms(&self, now: Mono) -> u64 {
        match self {
            Stock::Worker(worker) => worker.generator.borrowed_ms(worker.unix_ms(now)),
            Stock::Ranges(_) => 0,
        }
    }
}

/// The ticks that lie within a worker's time as a whole.
fn window(recipe: &Recipe, (worker, epoch): (u32, u32), now_ms: u64, until_ms: u64) -> Window {
    let layout = recipe.layout;
    let from = layout.tick(now_ms + layout.tick_ms - 1);
    let until = layout.tick(until_ms).min(layout.ticks());
    Window { worker: layout.worker(epoch, worker), from, until }
}

impl Worker {
    fn unix_ms(&self, now: Mono) -> u64 {
        self.time.1 + now.since(self.time.0) / 1_000_000
    }

    fn extend(&mut self, now: Mono, now_ms: u64, window: Window) {
        // Answers take a while, which is no reason to go back a little.
        let told = self.unix_ms(now);
        let near = (now_ms..now_ms + JITTER_MS).contains(&told);
        self.time = (now, if near { told } else { now_ms });
        match self.generator.window().worker == window.worker {
            true => self.generator.extend(window.until),
            false => self.generator.replace(window),
        }
    }

    fn take(&mut self, now: Mono, count: u64) -> Result<Run, Short> {
        let (layout, unix_ms) = (*self.generator.layout(), self.unix_ms(now));
        if self.generator.is_over(unix_ms) {
            return Err(Short::Stock);
        }
        match self.generator.take(unix_ms, count) {
            Ok(places) => Ok(Run {
                first: layout.id(self.generator.window().worker, places.first),
                count: places.count,
                step: layout.step(),
                wide: layout.bits() > 53,
            }),
            Err(Refused::Wait { ms }) => Err(Short::Clock { ms }),
            Err(Refused::ClockBack { ms }) => Err(Short::Refused { ms }),
            Err(Refused::Window) => Err(Short::Stock),
        }
    }
}

impl Ranges {
    fn take(&mut self, now: Mono, count: u64) -> Result<Run, Short> {
        if self.now.is_empty() {
            let next = self.next.take().ok_or(Short::Stock)?;
            // What was used up in less time than it should last was too little.
            let lasted = now.since(self.since);
            self.count = match lasted {
                _ if lasted < RANGE_LASTS_NS => (self.count * 2).min(self.count_max),
                _ if lasted > 8 * RANGE_LASTS_NS => (self.count / 2).max(RANGE_MIN),
                _ => self.count,
            };
            (self.now, self.since) = (next, now);
        }
        let count = count.min(self.now.end - self.now.start);
        let first = self.now.start;
        self.now.start += count;
        Ok(Run::of_numbers(first, count))
    }
}
