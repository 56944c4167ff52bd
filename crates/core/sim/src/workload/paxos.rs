//! The register workload in a leaderless bucket that uses Paxos. Each register must behave as one
//! value, whatever happens to nodes and disks.

use super::register::Register;
use super::{Histories, Outcome, Work, command};
use crate::marks::Mark;
use base::{Bytes, Random};
use wire::resp::Value;

/// Its registers have numbers from here on, so that they are nobody else's.
pub const FIRST: u64 = 1_000;

/// A client of these registers.
pub struct PaxosRegisters {
    work: Register,
    stage: Stage,
    answered: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// There may be no such bucket yet.
    Creates,
    /// This connection is still in another one.
    Selects,
    Works,
}

impl PaxosRegisters {
    /// One of the clients of so many registers.
    pub fn new(number: u64, keys: u64) -> PaxosRegisters {
        PaxosRegisters {
            work: Register::among(FIRST + number, FIRST, keys),
            stage: Stage::Creates,
            answered: 0,
        }
    }
}

impl Work for PaxosRegisters {
    fn connected(&mut self) {
        if self.stage == Stage::Works {
            self.stage = Stage::Selects;
        }
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        match self.stage {
            _ if peace => None,
            Stage::Creates => Some(command(&["UNDERPIN.BUCKET", "CREATE", "agreed", "PAXOS"])),
            Stage::Selects => Some(command(&["SELECT", "agreed"])),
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

    fn finished(&self) -> bool {
        self.stage != Stage::Works || self.work.finished()
    }

    fn wrong(&mut self) -> Option<String> {
        self.work.wrong()
    }

    fn report(&mut self, histories: &mut Histories) {
        histories.marks.hits(Mark::Agreed, self.answered);
        self.work.report(histories);
    }
}
