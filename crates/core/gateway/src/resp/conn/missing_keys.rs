//! Detects that a watched key which was missing has existed in the meantime.
//!
//! A missing key has no version, so EXEC's conditions cannot tell that it was created and deleted
//! again. That matters if the client has seen the key in between, because its transaction may rest
//! on what it saw. So a command that names such a key also asks for the key's version, in the same
//! batch, and EXEC is aborted if the key existed then. So it is if a scan has shown the key.
//!
//! ```text
//! WATCH a     -> [Versions([a])]           0: it is missing
//!                                          another client sets a
//! GET a       -> [Versions([a]), Get(a)]   17, "x"
//!                                          another client deletes a
//! MULTI, EXEC                              null
//! ```

use api::Reply;
use base::Key;
use state::kv::scan::{Found, WalkReply};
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
    /// The buckets of the scans that have no last answer yet, by their numbers.
    scans: BTreeMap<u64, Bucket>,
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
        self.scans.clear();
        self.probes.values_mut().for_each(|probe| probe.keys.clear());
    }

    /// Whether no watched key may be missing.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Makes the command `seq` look for the missing keys that it can see.
    pub fn probe(&mut self, seq: u64, batch: &mut Batch) {
        if self.keys.is_empty() {
            return;
        }
        let keys = self.visible_to(batch);
        if keys.is_empty() {
            return;
        }
        let operations = if batch.blocks() { 0 } else { keys.len() };
        let ask = |(bucket, key): &(Bucket, Key)| (*bucket, Op::Versions(vec![key.clone()]));
        batch.ops.splice(..0, keys[..operations].iter().map(ask));
        self.probes.insert(seq, Probe { keys, operations });
    }

    /// The request `seq` lists keys of a bucket.
    pub fn scan(&mut self, seq: u64, bucket: Bucket) {
        if !self.keys.is_empty() {
            self.scans.insert(seq, bucket);
        }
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

    /// The scan `seq` has found these keys.
    fn listed(&mut self, seq: u64, found: &[Found]) {
        let Some(&bucket) = self.scans.get(&seq) else { return };
        let watched = found.iter().filter_map(|it| self.keys.get(&(bucket, it.key.clone())));
        self.appeared.extend(watched.cloned());
    }

    /// Takes what a probe has found out of an answer.
    pub fn answered(&mut self, answer: &mut api::Answer) {
        if self.scans.is_empty() && self.probes.is_empty() {
            return;
        }
        let (seq, result) = (answer.seq, &mut answer.result);
        if let Ok(Reply::Walk(WalkReply::Page { found, .. } | WalkReply::Range { found, .. })) =
            result
        {
            self.listed(seq, found);
        }
        if !answer.more {
            self.scans.remove(&seq);
        }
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
        !self.scans.is_empty() || self.probes.values().any(|probe| !probe.keys.is_empty())
    }

    /// Whether the condition wants a key to be missing that the client has seen since.
    pub fn contradicts(&self, condition: &Condition) -> bool {
        condition.version == 0 && self.appeared.contains(&(condition.bucket, condition.key.clone()))
    }
}
