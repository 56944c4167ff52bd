//! A participant's answer to a step of a transaction across shards.
//!
//! Between nodes it travels as a list of answers, which every version can read.

use crate::keyspace::{Answer, Outcome};
use base::{Bytes, Stamp};

/// The answer to a [`Step`](crate::two_phase::Step).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// The step was refused and the transaction must be retried. As the answer to a question about
    /// the outcome: the transaction will never commit.
    No,
    /// The step was taken. As the answer to a question about the outcome: it has committed.
    Yes,
    /// The keys are locked.
    Locked {
        /// The shard's time.
        at: Stamp,
        /// The rows that were asked for, in their order.
        rows: Vec<Option<Bytes>>,
    },
    /// The range is locked.
    Guarded {
        /// The shard's time.
        at: Stamp,
        /// Whether a key in the range may have changed since the transaction read it.
        has_changed: bool,
        /// The row of the shard's bounds.
        bounds: Option<Bytes>,
    },
}

impl Vote {
    /// The vote that an outcome encodes, if it is one.
    pub fn of(outcome: &Outcome) -> Option<Vote> {
        let Outcome::Answers(answers) = outcome else { return None };
        let row = |it: &Answer| if let Answer::Bytes(row) = it { Some(row.clone()) } else { None };
        Some(match &answers[..] {
            [Answer::Integer(0)] => Vote::No,
            [Answer::Integer(1)] => Vote::Yes,
            [Answer::Integer(at), Answer::Integer(changed), bounds] => Vote::Guarded {
                at: Stamp(*at as u64),
                has_changed: *changed != 0,
                bounds: row(bounds),
            },
            [Answer::Integer(at), rows @ ..] => {
                Vote::Locked { at: Stamp(*at as u64), rows: rows.iter().map(row).collect() }
            }
            _ => return None,
        })
    }
}

impl From<Vote> for Outcome {
    fn from(vote: Vote) -> Outcome {
        let row = |row: Option<Bytes>| row.map_or(Answer::Nil, Answer::Bytes);
        let stamp = |at: Stamp| Answer::Integer(at.0 as i64);
        Outcome::Answers(match vote {
            Vote::No => vec![Answer::Integer(0)],
            Vote::Yes => vec![Answer::Integer(1)],
            Vote::Locked { at, rows } => {
                [stamp(at)].into_iter().chain(rows.into_iter().map(row)).collect()
            }
            Vote::Guarded { at, has_changed, bounds } => {
                vec![stamp(at), Answer::Integer(has_changed.into()), row(bounds)]
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_vote_is_read_back() {
        let (at, row) = (Stamp(1_798_000_000), Some(Bytes::from_static(b"row")));
        for vote in [
            Vote::No,
            Vote::Yes,
            Vote::Locked { at, rows: Vec::new() },
            Vote::Locked { at, rows: vec![None, row.clone()] },
            Vote::Guarded { at, has_changed: true, bounds: row },
            Vote::Guarded { at, has_changed: false, bounds: None },
        ] {
            assert_eq!(Vote::of(&vote.clone().into()), Some(vote));
        }
        assert_eq!(Vote::of(&Outcome::Aborted), None);
    }
}
