//! A connection's transaction: the commands that MULTI has queued, and the versions that WATCH has
//! read.

use super::missing_keys::MissingKeys;
use crate::resp::table::Spec;
use api::Reply;
use api::watch::Version;
use base::{Bytes, Failure, Key};
use state::kv::{self, Bucket, Condition, Outcome};
use std::collections::BTreeSet;

/// Commands that a transaction may have: more than what fits into the log at once.
pub const COMMANDS_MAX: usize = 1 << 20;

/// The commands that MULTI has queued.
#[derive(Debug, Default)]
pub struct Multi {
    pub queue: Vec<(&'static Spec, Vec<Bytes>)>,
    pub bytes: usize,
    /// A command was wrong: EXEC will refuse.
    pub aborted: bool,
}

impl Multi {
    /// EXEC will refuse; what was queued is not needed any more.
    pub fn abort(&mut self) {
        *self = Multi { aborted: true, ..Multi::default() };
    }

    /// Bytes of the commands that are queued.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many commands are queued.
    pub fn len(&self) -> usize {
        self.queue.len()
    }
}

/// What WATCH saw.
#[derive(Debug, Default)]
pub struct Watch {
    /// Counts UNWATCHes, so that an answer to an earlier WATCH is not taken for a later one's.
    pub generation: u64,
    /// WATCHes without an answer.
    pub waiting: usize,
    /// A WATCH failed, so EXEC must not go on as if nothing had changed.
    pub failed: bool,
    pub seen: Vec<Condition>,
    /// The keys and prefixes whose versions are in `seen`.
    watched: BTreeSet<(Bucket, Key)>,
    pub missing: MissingKeys,
}

impl Watch {
    /// A WATCH was refused: EXEC must not go on without it.
    pub fn fail(&mut self) {
        self.failed = true;
    }

    /// Forgets all keys.
    pub fn clear(&mut self) {
        let mut missing = std::mem::take(&mut self.missing);
        missing.clear();
        *self = Watch { generation: self.generation + 1, missing, ..Watch::default() };
    }

    pub fn take_conditions(&mut self) -> Vec<Condition> {
        self.watched.clear();
        std::mem::take(&mut self.seen)
    }

    /// This must hold too.
    pub fn also(&mut self, condition: Condition) {
        self.seen.push(condition);
    }

    pub fn is_empty(&self) -> bool {
        self.seen.is_empty() && self.waiting == 0 && !self.failed
    }

    /// The shards that have keys with these prefixes were at this version.
    fn guard_shards(&mut self, prefixes: &[(Bucket, Key)], version: &Version) {
        let Version::Each(shards) = version else { return self.failed = true };
        if self.seen.len() + prefixes.len() * shards.len() > COMMANDS_MAX {
            return self.failed = true;
        }
        for (bucket, prefix) in prefixes {
            if self.watched.insert((*bucket, prefix.clone())) {
                let on = |(shard, at): (&_, &_)| Condition::on_shard(*bucket, prefix, *shard, *at);
                self.seen.extend(shards.iter().map(on));
            }
        }
    }

    /// The versions that a WATCH asked for.
    pub fn answered(
        &mut self,
        generation: u64,
        keys: &[(Bucket, Key)],
        result: &Result<Reply, Failure>,
    ) {
        if generation != self.generation {
            return;
        }
        self.waiting -= 1;
        let versions = match result {
            Ok(Reply::Watch(seen)) => return self.guard_shards(keys, &seen.version),
            Ok(Reply::Kv(Outcome::Answers(answers))) => match answers.as_slice() {
                [kv::Answer::List(versions), ..] if versions.len() == keys.len() => versions,
                _ => return self.failed = true,
            },
            _ => return self.failed = true,
        };
        for ((bucket, key), version) in keys.iter().zip(versions) {
            let kv::Answer::Integer(version) = version else { return self.failed = true };
            let (bucket, version) = (*bucket, *version as u64);
            // The first look counts: a change after it must not be forgotten by a second one.
            if self.watched.insert((bucket, key.clone())) {
                self.seen.push(Condition { bucket, key: key.clone(), version });
                if version != 0 {
                    self.missing.found(bucket, key);
                }
            }
        }
    }
}
