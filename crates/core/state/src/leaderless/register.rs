//! Runs a command on a key of a Paxos bucket.
//!
//! The value of such a key is the row that it would have in a bucket with a leader, so every command on
//! one key means the same, conditions included. The proposer runs the command on the value that a majority
//! of the replicas has accepted ([`algorithms::paxos`]).

use crate::changes::{Change, Changes, RowKey};
use crate::executor::CommandError;
use crate::keyspace::row::{self, Row};
use crate::keyspace::{Answer, Batch, Bucket, Op, Outcome, Rows};
use crate::kv::apply;
use crate::redis::keys;
use base::{Bytes, Key, Stamp};

/// What a change comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The client's answer.
    pub answer: Answer,
    /// The row from now on, empty if the key is gone; `None` if nothing changes.
    pub row: Option<Bytes>,
}

/// One key's row.
struct One<'a> {
    place: &'a RowKey,
    row: &'a Bytes,
}

impl Rows for One<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        (key == self.place && !self.row.is_empty()).then(|| self.row.clone())
    }
}

/// The one key of an operation.
pub fn key_of(op: &Op) -> Result<Key, CommandError> {
    let mut named: Vec<&Key> = match op {
        Op::Command(args) => keys(args).collect(),
        op => op.keys().collect(),
    };
    named.dedup();
    match named[..] {
        [key] => Ok(key.clone()),
        _ => Err("ERR a Paxos bucket runs consensus for each key separately: name one key".into()),
    }
}

/// Carries out an operation on a key's row, at a time in nanoseconds since the Unix epoch.
pub fn change(bucket: Bucket, op: &Op, row: &Bytes, now_ns: u64) -> Changed {
    let refused = |text: &'static str| Changed { answer: Answer::Error(text.into()), row: None };
    let Ok(key) = key_of(op) else { return refused("ERR name one key") };
    let place = row::place(bucket, &key);
    // Versions grow, whatever clocks say.
    let before = Row::decode(row.clone()).map_or(0, |row| row.stamp.0);
    let stamp = Stamp(now_ns.max(before + 1));
    let mut changes = Changes::new();
    let mut batch = Batch::one(bucket, op.clone());
    batch.never_wait();
    let outcome = apply(stamp, &batch, &One { place: &place, row }, &mut changes);
    let answer = match outcome {
        Outcome::Answers(answers) => answers.into_iter().next().unwrap_or(Answer::Nil),
        Outcome::Aborted | Outcome::Wait(_) => {
            return refused("ERR blocking commands are not supported in this bucket");
        }
    };
    let mut after = None;
    for change in changes {
        match change {
            Change::Put(at, row) if at == place => after = Some(row),
            Change::Delete(at) if at == place => after = Some(Bytes::new()),
            // When it ends, its row says; and nobody else's script is looked for here.
            Change::Put(at, _) | Change::Delete(at) if at.space != place.space => {}
            _ => return refused("ERR the value is too large for a Paxos bucket"),
        }
    }
    Changed { answer, row: after.filter(|after| after != row) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::{Expiry, When};

    const BUCKET: Bucket = Bucket(crate::keyspace::bucket::PAXOS);

    #[test]
    fn commands_on_one_key_mean_what_they_mean_elsewhere() {
        let mut row = Bytes::new();
        let mut now = 1_700_000_000_000_000_000;
        let mut does = |op: Op| {
            now += 1_000_000;
            let Changed { answer, row: after } = change(BUCKET, &op, &row, now);
            if let Some(after) = after {
                row = after;
            }
            answer
        };
        let set = |value: &'static str, when| {
            let (key, value, expiry) = ("k".into(), value.into(), Expiry::InMs(3));
            Op::Set { key, value, expiry, when, old: false }
        };
        assert_eq!(does(set("1", When::Absent)), Answer::Done);
        assert_eq!(does(set("2", When::Absent)), Answer::Nil);
        assert_eq!(does(Op::Add("k".into(), 4)), Answer::Integer(5));
        assert_eq!(does(Op::Get("k".into())), Answer::Nil, "it has ended");
        let command = |words: &str| {
            Op::Command(words.split(' ').map(|word| Bytes::from(word.to_owned())).collect())
        };
        assert_eq!(does(command("RPUSH k a b")), Answer::Integer(2));
        assert_eq!(does(command("LPOP k")), Answer::Bytes("a".into()));
        assert_eq!(does(Op::Delete(vec!["k".into()])), Answer::Integer(1));
        assert_eq!(does(Op::Exists(vec!["k".into()])), Answer::Integer(0));
        assert!(key_of(&command("RPOPLPUSH a b")).is_err());
    }
}
