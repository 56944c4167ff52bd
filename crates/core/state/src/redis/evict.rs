//! Deletes the keys that the leader of a cache has chosen to evict.
//!
//! The leader chose them from rows that it read a while ago. A key that was written since has another
//! version, and stays.

use super::args::natural;
use super::{Call, CommandResult, Run};
use crate::keyspace::spec::{DENY_OOM, Group, Spec};
use crate::keyspace::{Answer, Batch, Bucket, Op};
use base::{Bytes, Key, Stamp};

/// The name of the internal command. Its arguments are a key and its version.
pub(super) const EVICT: &str = "\0evict";

/// The batch that evicts these keys, if they still have these versions.
pub fn eviction(bucket: Bucket, victims: impl IntoIterator<Item = (Key, Stamp)>) -> Batch {
    let op = |(key, version): (Key, Stamp)| {
        (bucket, Op::Command(vec![EVICT.into(), key, version.0.to_string().into()]))
    };
    Batch { conditions: Vec::new(), ops: victims.into_iter().map(op).collect() }
}

/// The key that an operation evicts, if it is part of such a batch.
pub fn victim(op: &Op) -> Option<&Bytes> {
    match op {
        Op::Command(args) if args.first().is_some_and(|name| name == EVICT) => args.get(1),
        _ => None,
    }
}

/// The internal command [`EVICT`].
pub(super) fn evict(on: &mut Call) -> CommandResult {
    let (key, version) = (&on.args[1], Stamp(natural(&on.args[2])?));
    if on.executor.find(on.bucket, key).is_some_and(|row| row.stamp == version) {
        on.executor.evict(on.bucket, key);
    }
    Ok(Answer::Done)
}

/// Whether a command adds data to the selected bucket.
pub(super) fn adds_data(spec: &Spec<Run>) -> bool {
    let names_no_key = spec.group == Group::Underpin && spec.keys == (0, 0, 0);
    spec.has(DENY_OOM) && spec.group != Group::Scripting && !names_no_key
}
