//! A batch that names many keys, in small batches that are carried out one after the other.
//!
//! A thousand keys cost about a millisecond, and a batch may name hundreds of thousands. Nobody else
//! would be served meanwhile. So whoever carries it out takes a piece, does it as any other batch, says
//! what it came to, and turns to other work before the next:
//!
//! ```text
//! while let Some(piece) = pieces.next() { pieces.take(do(piece, pieces.budget())) }
//! pieces.finish()
//! ```
//!
//! The outcome, and what changes, are those of the whole batch, if nothing else changes its rows
//! meanwhile, each piece sees what those before it did, and all have one stamp and one [`Budget`].

use crate::executor::Budget;
use crate::keyspace::{Answer, Batch, Bucket, Condition, Op, Outcome};
use base::{Bytes, Key};
use std::collections::VecDeque;

/// What a piece costs at most, if its operations can be parted so (see [`Batch::cost`]).
pub const PIECE_COST: u64 = 1_000;
/// Bytes of values after which a piece ends.
pub const PIECE_BYTES: usize = 256 << 10;

/// See the [module](self).
#[derive(Clone, Debug)]
pub struct Pieces {
    conditions: VecDeque<Condition>,
    ops: VecDeque<(Bucket, Op)>,
    /// Keys that are stored only if none of them exists, while that is being looked at.
    absent: Option<Absent>,
    answers: Vec<Answer>,
    /// The first answer of the piece under way goes on with the last one that is there.
    joins: bool,
    /// The last operation of the piece under way was parted: the rest of it is the first that is left.
    parted: bool,
    aborted: bool,
    budget: Budget,
    /// What a piece costs at most.
    cost_max: u64,
}

#[derive(Clone, Debug)]
struct Absent {
    bucket: Bucket,
    pairs: Vec<(Key, Bytes)>,
    /// So many of them do not exist.
    seen: usize,
}

impl Pieces {
    /// The pieces of a [large](Batch::is_large) batch.
    pub fn of(batch: Batch) -> Pieces {
        Pieces::within(batch, PIECE_COST)
    }

    /// The pieces of any batch, each of which costs no more than this, as far as that can be.
    pub fn within(batch: Batch, cost_max: u64) -> Pieces {
        let budget = if batch.writes() { Budget::of_writes() } else { Budget::of_reads() };
        Pieces {
            answers: Vec::with_capacity(batch.ops.len()),
            conditions: batch.conditions.into(),
            ops: batch.ops.into(),
            absent: None,
            joins: false,
            parted: false,
            aborted: false,
            budget,
            cost_max,
        }
    }

    /// The next piece; what it came to must be told before this is called again. `None` after the last.
    #[allow(clippy::should_implement_trait)] // It is no iterator: it has to learn what each came to.
    pub fn next(&mut self) -> Option<Batch> {
        let most = self.cost_max.max(1) as usize;
        if self.aborted {
            return None;
        }
        if !self.conditions.is_empty() {
            let some = self.conditions.len().min(most);
            let conditions = self.conditions.drain(..some).collect();
            return Some(Batch { conditions, ops: Vec::new() });
        }
        if let Some(Absent { bucket, pairs, seen }) = &self.absent {
            let keys = pairs[*seen..].iter().take(most).map(|(key, _)| key.clone());
            return Some(Batch::one(*bucket, Op::Exists(keys.collect())));
        }
        self.joins = std::mem::take(&mut self.parted);
        let (mut ops, mut left, mut bytes) = (Vec::new(), self.cost_max, 0);
        while let Some((bucket, op)) = self.ops.pop_front() {
            let (cost, (fits, more)) = (op.cost(), fitting(&op, most));
            bytes += more;
            if cost <= left && fits == most && (ops.is_empty() || bytes <= PIECE_BYTES) {
                left -= cost;
                ops.push((bucket, op));
            } else if !ops.is_empty() {
                self.ops.push_front((bucket, op));
                break;
            } else if let Op::SetMany { pairs, absent: true } = op {
                self.absent = Some(Absent { bucket, pairs, seen: 0 });
                return self.next();
            } else {
                let (head, rest) = part(op, fits);
                ops.push((bucket, head));
                if let Some(rest) = rest {
                    self.parted = true;
                    self.ops.push_front((bucket, rest));
                }
                break;
            }
        }
        (!ops.is_empty()).then_some(Batch { conditions: Vec::new(), ops })
    }

    /// What all pieces together may copy and answer.
    pub fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    /// What the piece under way came to.
    pub fn take(&mut self, outcome: Outcome) {
        let Outcome::Answers(answers) = outcome else { return self.aborted = true };
        if let Some(absent) = self.absent.take() {
            return self.looked(absent, &answers);
        }
        for answer in answers {
            match (std::mem::take(&mut self.joins), self.answers.last_mut()) {
                (true, Some(last)) => join(last, answer),
                _ => self.answers.push(answer),
            }
        }
        if self.parted && matches!(self.answers.last(), Some(Answer::Refused(_))) {
            // As a whole it would have ended there.
            self.parted = false;
            self.ops.pop_front();
        }
    }

    /// Some more keys were looked at that must all be absent.
    fn looked(&mut self, mut absent: Absent, answers: &[Answer]) {
        absent.seen += self.cost_max.max(1) as usize;
        match answers {
            [Answer::Integer(0)] if absent.seen < absent.pairs.len() => self.absent = Some(absent),
            [Answer::Integer(0)] => {
                let Absent { bucket, pairs, .. } = absent;
                self.answers.push(Answer::Integer(1));
                self.ops.push_front((bucket, Op::SetMany { pairs, absent: false }));
                self.parted = true;
            }
            _ => self.answers.push(Answer::Integer(0)),
        }
    }

    /// What the whole batch came to, after the last piece.
    pub fn finish(&mut self) -> Outcome {
        match self.aborted {
            true => Outcome::Aborted,
            false => Outcome::Answers(std::mem::take(&mut self.answers)),
        }
    }
}

impl Batch {
    /// Whether it should be carried out in pieces. Commands that can't name their rows are done whole, and
    /// so is what depends on ranges of keys.
    pub fn is_large(&self) -> bool {
        self.cost() > PIECE_COST && self.has_pieces()
    }

    /// Whether it can be.
    pub fn has_pieces(&self) -> bool {
        let command = |(_, op): &(Bucket, Op)| matches!(op, Op::Command(_));
        !self.has_ranges() && !self.ops.iter().any(command)
    }
}

/// How many of an operation's first keys fit a piece, `most` or fewer, and the bytes of their values.
fn fitting(op: &Op, most: usize) -> (usize, usize) {
    let pairs = match op {
        Op::Set { value, .. } => return (most, value.len()),
        Op::SetMany { pairs, .. } => pairs,
        _ => return (most, 0),
    };
    let mut bytes = 0;
    for (at, (_, value)) in pairs.iter().take(most).enumerate() {
        if at > 0 && bytes + value.len() > PIECE_BYTES {
            return (at, bytes);
        }
        bytes += value.len();
    }
    (most, bytes)
}

/// The first keys of an operation, and the same with the others. One that can't be parted stays whole.
fn part(op: Op, keys: usize) -> (Op, Option<Op>) {
    fn cut<T>(mut all: Vec<T>, most: usize, of: impl Fn(Vec<T>) -> Op) -> (Op, Option<Op>) {
        let rest = all.split_off(most.min(all.len()));
        (of(all), (!rest.is_empty()).then(|| of(rest)))
    }
    match op {
        Op::GetMany(all) => cut(all, keys, Op::GetMany),
        Op::Exists(all) => cut(all, keys, Op::Exists),
        Op::Versions(all) => cut(all, keys, Op::Versions),
        Op::Delete(all) => cut(all, keys, Op::Delete),
        Op::SetMany { pairs, absent: false } => {
            cut(pairs, keys, |pairs| Op::SetMany { pairs, absent: false })
        }
        whole => (whole, None),
    }
}

/// Adds what the next keys of an operation came to.
fn join(all: &mut Answer, more: Answer) {
    match (all, more) {
        (Answer::List(all), Answer::List(mut more)) => all.append(&mut more),
        (Answer::Integer(all), Answer::Integer(more)) => *all += more,
        (all, refused @ Answer::Refused(_)) => *all = refused,
        // Done, as before.
        _ => {}
    }
}
