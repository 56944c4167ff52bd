//! Reports the keys that a script has read without declaring them.
//!
//! A client that caches a script's result must hear when one of these keys changes, but only the
//! leader that runs the script knows them. The client's node therefore ends the batch with a
//! marker, and the leader answers it with the keys:
//!
//! ```text
//! EVAL "return redis.call('GET', 'a')" 0      the value of a
//! Say([MARKER])                               [MARKER, "a"]
//! ```

use super::{Answer, Batch, Bucket, Op};
use base::{Bytes, Key};
use std::collections::BTreeSet;

const MARKER: Answer = Answer::Status(Bytes::from_static(b"undeclared keys"));
/// Beyond this many keys, the report says that any key may have been read.
const KEYS_MAX: usize = 256;

/// The undeclared keys that a batch has read so far.
#[derive(Debug, Default)]
pub(crate) struct Undeclared(BTreeSet<Key>);

impl Undeclared {
    /// An empty report, if the batch asks for one.
    pub fn of(batch: &Batch) -> Option<Undeclared> {
        asks(batch).then(Undeclared::default)
    }

    pub fn note(&mut self, key: &Key) {
        if self.0.len() <= KEYS_MAX {
            self.0.insert(key.clone());
        }
    }

    /// The answer to the marker.
    pub fn answer(&self) -> Answer {
        let keys = match self.0.len() > KEYS_MAX {
            true => vec![Answer::Nil],
            false => self.0.iter().cloned().map(Answer::Bytes).collect(),
        };
        Answer::List([MARKER].into_iter().chain(keys).collect())
    }
}

/// Asks for the report. The batch has one more answer then.
pub fn ask(batch: &mut Batch) {
    if !asks(batch) {
        let bucket = batch.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket);
        batch.ops.push((bucket, Op::Say(Box::new(Answer::List(vec![MARKER])))));
    }
}

/// The keys in the answers to such a batch. `None` stands for all keys.
pub fn reported(answers: &[Answer]) -> impl Iterator<Item = Option<&Key>> {
    let keys = answers.iter().skip(1).rev().find_map(behind_marker).unwrap_or_default();
    keys.iter().map(|key| if let Answer::Bytes(key) = key { Some(key) } else { None })
}

/// What follows the marker, if an answer begins with it.
pub(crate) fn behind_marker(answer: &Answer) -> Option<&[Answer]> {
    let Answer::List(items) = answer else { return None };
    items.strip_prefix(&[MARKER])
}

fn asks(batch: &Batch) -> bool {
    let mut said = batch.ops.iter().rev().map_while(|(_, op)| match op {
        Op::Say(answer) => Some(answer),
        _ => None,
    });
    said.any(|answer| behind_marker(answer).is_some())
}
