//! Other clients' work in a bucket with shards of its own, so that most of what they ask for is about several
//! shards.

use super::bank::Bank;
use super::mover::Mover;
use super::register::Register;
use super::serial::Serial;
use super::{Histories, Outcome, Work, command};
use crate::marks::Mark;
use base::{Bytes, Random};
use wire::resp::Value;

/// Registers have numbers from here on, so that they are nobody else's.
const FIRST: u64 = 2_000;
/// The same of eras of transactions.
const ERAS: u64 = 1_000_000;
/// Clients of a world that is about shards.
pub const CROWD: u64 = 15;

/// A client there.
pub struct Spread {
    shards: u64,
    work: Box<dyn Work + Send>,
    stage: Stage,
    answered: u64,
    /// Its world is about shards: it hardly pauses, so that faults meet transactions half way.
    crowded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// There may be no such bucket yet.
    Creates,
    /// This connection is still in another one.
    Selects,
    Works,
}

impl Spread {
    /// One of so many, over so many shards, or over ordered keys if that is an even number: a banker, one
    /// whose transactions must fit into one order, one with registers, or one who moves shards.
    pub fn new(number: u64, clients: u64, shards: u64) -> Spread {
        let work: Box<dyn Work + Send> = match number % 4 {
            _ if number == 4 => Box::new(Mover::default()),
            // In threes, each with keys of their own, or they would mostly wait for each other.
            _ if clients >= CROWD && number >= 6 => {
                let serial = Serial::from_era(number % 3, 3, ERAS * (number / 3));
                Box::new(if number >= 12 { serial.narrow() } else { serial })
            }
            0 => Box::new(Bank::default()),
            1 => Box::new(Register::among(FIRST + number, FIRST, 2)),
            _ => Box::new(Serial::from_era(number, clients, ERAS)),
        };
        Spread { shards, work, stage: Stage::Creates, answered: 0, crowded: clients >= CROWD }
    }
}

impl Work for Spread {
    fn connected(&mut self) {
        if self.stage == Stage::Works {
            self.stage = Stage::Selects;
        }
        self.work.connected();
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        match self.stage {
            Stage::Creates if peace => None,
            // One that is split again and again, in the middle of it all.
            Stage::Creates if self.shards.is_multiple_of(2) => {
                Some(command(&["UNDERPIN.BUCKET", "CREATE", "spread", "ORDERED", "SPLIT", "400"]))
            }
            Stage::Creates => {
                let shards = self.shards.to_string();
                Some(command(&[
                    "UNDERPIN.BUCKET",
                    "CREATE",
                    "spread",
                    "SHARDS",
                    &shards,
                    "SPLIT",
                    "600",
                ]))
            }
            Stage::Selects => Some(command(&["SELECT", "spread"])),
            Stage::Works => self.work.next(now, peace, random),
        }
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        match (self.stage, &outcome) {
            (Stage::Works, _) => {
                self.answered += u64::from(matches!(outcome, Outcome::Reply(_)));
                self.work.outcome(now, outcome);
            }
            (Stage::Creates, Outcome::Reply(Value::Integer(_))) => self.stage = Stage::Selects,
            (Stage::Selects, Outcome::Reply(Value::Simple(_))) => self.stage = Stage::Works,
            _ => {}
        }
    }

    fn pause(&self, random: &mut Random, longest: u64) -> u64 {
        random.below(if self.crowded { longest / 3 } else { longest }) + 1
    }

    fn finished(&self) -> bool {
        self.stage == Stage::Creates || self.stage == Stage::Works && self.work.finished()
    }

    fn lost(&mut self) -> Option<String> {
        self.work.lost()
    }

    fn wrong(&mut self) -> Option<String> {
        self.work.wrong()
    }

    fn report(&mut self, histories: &mut Histories) {
        histories.marks.hits(Mark::Spread, self.answered);
        self.work.report(histories);
    }
}
