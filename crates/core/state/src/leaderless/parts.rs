//! Splits a client's operation into one operation for each key, since each key has its own replicas.

use crate::executor::CommandError;
use crate::keyspace::{Answer, Expiry, Op, When};
use crate::kv::WHOLE_BYTES_MAX;
use crate::redis::errors::too_large;
use crate::redis::table;
use base::{Bytes, Key};

/// Operations on single keys that stand for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parts {
    /// Each with its key.
    pub ops: Vec<(Key, Op)>,
    /// How their answers become one.
    pub join: Join,
    /// Whether they change anything.
    pub writes: bool,
}

/// How answers become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Join {
    /// There is one.
    One,
    /// A list.
    List,
    /// Their sum.
    Sum,
    /// Nothing is to be said.
    Done,
}

impl Join {
    /// The one answer.
    pub fn of(self, mut answers: Vec<Answer>) -> Answer {
        if let Some(at) = answers.iter().position(|answer| matches!(answer, Answer::Error(_))) {
            return answers.swap_remove(at);
        }
        match self {
            Join::One => answers.pop().unwrap_or(Answer::Nil),
            Join::List => Answer::List(answers),
            Join::Sum => Answer::Integer(answers.iter().filter_map(integer).sum()),
            Join::Done => Answer::Done,
        }
    }
}

fn integer(answer: &Answer) -> Option<i64> {
    if let Answer::Integer(number) = answer { Some(*number) } else { None }
}

impl Parts {
    /// These, unless one is too large to be sent to a replica.
    pub fn fitting(self) -> Result<Parts, CommandError> {
        let words = self.ops.iter().filter_map(|(_, op)| match op {
            Op::Command(words) => Some(words.iter().map(|word| 1 + word.len()).sum::<usize>()),
            _ => None,
        });
        match words.max().filter(|bytes| *bytes > WHOLE_BYTES_MAX) {
            Some(bytes) => Err(too_large("request", bytes as u64, WHOLE_BYTES_MAX as u64)),
            None => Ok(self),
        }
    }

    /// Takes an operation apart, or says why it can't be done where nobody leads.
    pub fn of(op: Op) -> Result<Parts, CommandError> {
        let writes = op.writes();
        let many = |ops: Vec<(Key, Op)>, join| Ok(Parts { ops, join, writes });
        let each = |keys: Vec<Key>, op: fn(Key) -> Op| {
            keys.into_iter().map(|key| (key.clone(), op(key))).collect::<Vec<_>>()
        };
        match op {
            Op::GetMany(keys) => many(each(keys, Op::Get), Join::List),
            Op::Exists(keys) => many(each(keys, |key| Op::Exists(vec![key])), Join::Sum),
            Op::Delete(keys) => many(each(keys, |key| Op::Delete(vec![key])), Join::Sum),
            Op::SetMany { pairs, absent: false } => {
                let set = |(key, value): (Key, Bytes)| {
                    let (expiry, when, old) = (Expiry::Never, When::Always, false);
                    (key.clone(), Op::Set { key, value, expiry, when, old })
                };
                // Of a key that is named twice the last value holds.
                many(
                    std::collections::BTreeMap::from_iter(pairs).into_iter().map(set).collect(),
                    Join::Done,
                )
            }
            Op::Set { when: When::Absent | When::Present | When::Version(_), .. }
            | Op::SetMany { absent: true, .. }
            | Op::CompareAndSet { .. } => Err(
                "ERR conditional writes need a leader, and this bucket is leaderless; use one of \
                 the databases 0 to 15"
                    .into(),
            ),
            op if super::commands::knows(&op) => match key_of(&op).cloned() {
                Some(key) => many(vec![(key, op)], Join::One),
                None => Err("ERR it names no key".into()),
            },
            Op::Command(args) => {
                let name = table::find(&args).map(|spec| format!("'{}'", spec.name));
                Err(not_here(name.as_deref().unwrap_or("this command")))
            }
            _ => Err(not_here("this command")),
        }
    }
}

impl Parts {
    /// The same where replicas agree: every command on one key can be done.
    pub fn agreed(op: Op) -> Result<Parts, CommandError> {
        let several = matches!(
            op,
            Op::GetMany(_) | Op::Exists(_) | Op::Delete(_) | Op::SetMany { absent: false, .. }
        );
        if several {
            return Parts::of(op);
        }
        let (key, writes) = (super::register::key_of(&op)?, op.writes());
        Ok(Parts { ops: vec![(key, op)], join: Join::One, writes })
    }
}

fn not_here(name: &str) -> CommandError {
    format!(
        "ERR {name} is not supported in leaderless buckets, which have strings, numbers, sets and \
         hashes"
    )
    .into()
}

/// The key of an operation that has one.
pub(super) fn key_of(op: &Op) -> Option<&Key> {
    match op {
        Op::Exists(keys) | Op::Delete(keys) => keys.first(),
        Op::Command(args) => args.get(1),
        op => op.keys().next(),
    }
}
