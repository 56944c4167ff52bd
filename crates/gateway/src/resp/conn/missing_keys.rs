//! Detects that a watched key which was missing has existed in the meantime.
//!
//! A missing key has no version, so EXEC's conditions cannot tell that it was created and deleted
//! again. That matters if the client has seen the key in between, because its transaction may rest
//! on what it saw. So a command that names such a key also asks for the key's version, in the same
//! batch, and EXEC is aborted if the key existed then.
//!
//! ```text
//! WATCH a     -> [Versions([a])]           0: it is missing
//!                                          another client sets a
//! GET a       -> [Versions([a]), Get(a)]   17, "x"
//!                                          another client deletes a
//! MULTI, EXEC                              null
//! ```

use api::Reply;
use base::{Failure, Key};
use state::kv::{self, Answer, Batch, Bucket, Condition, Op, Outcome};
use std::collections::{BTreeMap, BTreeSet};

/// What one connection has seen of its watched keys that may be missing.
#[derive(Debug, Default)]
pub struct MissingKeys {
    /// The watched keys, except those that WATCH has found.
    keys: BTreeSet<(Bucket, Key)>,
    /// Those of them that existed when a later command named them.
    appeared: BTreeSet<(Bucket, Key)>,
    /// The commands that name some of them and have no answer yet, by their numbers.
    probes: BTreeMap<u64, Probe>,
}

#[derive(Debug)]
struct Probe {
    keys: Vec<(Bucket, Key)>,
    /// How many operations were put before the command. A blocking command must be alone in its
    /// batch, so it has none, and any element that it returns counts as a sign of all its keys.
    operations: usize,
}

impl MissingKeys {
    /// WATCH has asked for these keys.
    pub fn watch(&mut self, keys: &[(Bucket, Key)]) {
        self.keys.extend(keys.iter().cloned());
    }

    /// WATCH has found this key, so its version guards it.
    pub fn found(&mut self, bucket: Bucket, key: &Key) {
        self.keys.remove(&(bucket, key.clone()));
    }

    /// Forgets all keys. The answers of open probes still have to be taken out of their replies.
    pub fn clear(&mut self) {
        self.keys.clear();
        self.appeared.clear();
        self.probes.values_mut().for_each(|probe| probe.keys.clear());
    }

    /// Makes the command `seq` look for the missing keys that it can see. Returns whether it can see any.
    pub fn probe(&mut self, seq: u64, batch: &mut Batch) -> bool {
        if self.keys.is_empty() {
            return false;
        }
        let keys = self.visible_to(batch);
        if keys.is_empty() {
            return false;
        }
        let operations = if batch.blocks() { 0 } else { keys.len() };
        let ask = |(bucket, key): &(Bucket, Key)| (*bucket, Op::Versions(vec![key.clone()]));
        batch.ops.splice(..0, keys[..operations].iter().map(ask));
        self.probes.insert(seq, Probe { keys, operations });
        true
    }

    /// The keys that a command names. A script or SORT can also read others.
    fn visible_to(&self, batch: &Batch) -> Vec<(Bucket, Key)> {
        if let [(own, Op::Command(args))] = &batch.ops[..]
            && state::redis::roams(args)
        {
            let is_near = |other: Bucket| other == *own || other.is_database() && own.is_database();
            return self.keys.iter().filter(|(bucket, _)| is_near(*bucket)).cloned().collect();
        }
        let named = kv::keys(batch).map(|(bucket, key)| (bucket, key.clone()));
        named.filter_map(|key| self.keys.get(&key).cloned()).collect()
    }

    /// Takes what a probe has found out of the answer to the command `seq`.
    pub fn answered(&mut self, seq: u64, result: &mut Result<Reply, Failure>) {
        let Some(Probe { keys, operations }) = self.probes.remove(&seq) else { return };
        let Ok(Reply::Kv(Outcome::Answers(answers))) = result else { return };
        if operations == 0 {
            if !matches!(answers.first(), Some(Answer::Nil | Answer::NilList | Answer::Error(_))) {
                self.appeared.extend(keys);
            }
        } else if operations < answers.len() {
            let missing = Answer::List(vec![Answer::Integer(0)]);
            let versions = keys.into_iter().zip(answers.drain(..operations));
            self.appeared.extend(versions.filter(|(_, it)| *it != missing).map(|(key, _)| key));
        }
    }

    /// Whether EXEC must wait for an answer before it can ask [`contradicts`](Self::contradicts).
    pub fn is_waiting(&self) -> bool {
        self.probes.values().any(|probe| !probe.keys.is_empty())
    }

    /// Whether the condition wants a key to be missing that the client has seen since.
    pub fn contradicts(&self, condition: &Condition) -> bool {
        condition.version == 0 && self.appeared.contains(&(condition.bucket, condition.key.clone()))
    }
}
