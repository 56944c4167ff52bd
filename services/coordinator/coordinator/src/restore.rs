//! How a restore treats transactions.
//!
//! The cluster keeps those that it has too. Otherwise a confirmed transaction could go back to before
//! its decision, time out, and be cancelled. The unfinished ones that it gets are paused, because
//! their original may have finished them in another way.

use crate::store::{BUCKET, Row, SLOTS};
use kit::paused::Work;
use kit::restore::{Choice, Conflicts, Difference, Mixed, Role, Rule};

pub const RULES: &[Rule] = &[
    Rule::Mixed(Mixed {
        bucket: BUCKET,
        role: |_| Role::Data,
        conflicts: Some(Conflicts { what: "some global transactions", unit: gid_in, choose }),
    }),
    Rule::Paused(CALLS),
];

/// A transaction has a timer until it has finished. Only a request that names it moves it otherwise.
pub const CALLS: Work = Work {
    name: "transactions",
    what: "the calls of unfinished global transactions",
    bucket: "_transactions",
    piece: |key, _| gid_in(key).filter(|_| key.get(1) == Some(&b't')),
};

/// The gid in the key of a row or of an index entry.
fn gid_in(key: &[u8]) -> Option<&[u8]> {
    match key {
        [slot, ..] if *slot >= SLOTS => None,
        [_, b'r', gid @ ..] => Some(gid),
        _ => key.get(10..),
    }
}

/// An unfinished transaction must not be left out for another one that has the same gid.
fn choose(Difference { backup, cluster, .. }: &Difference) -> Choice {
    match (Row::decode("", backup), Row::decode("", cluster)) {
        (Ok(Row { txn, .. }), Ok(other))
            if txn.created_ms != other.txn.created_ms && !txn.status.is_final() =>
        {
            Choice::Refuse(format!(
                "the backup has the unfinished transaction {:?}, and the cluster has another one \
                 with that gid",
                txn.gid
            ))
        }
        _ => Choice::Replace,
    }
}
