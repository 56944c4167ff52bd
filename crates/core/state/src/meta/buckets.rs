//! Buckets without a leader, whose replicas any node may write.
//!
//! A number is never given out twice, so nothing that a lost node still holds of a dropped bucket ever
//! shows in another one.

use super::pack::encoded;
use super::{Answer, ClusterMap, TAG_BUCKET, place};
use crate::changes::{Change, Changes};
use crate::keyspace::bucket::{LEADERLESS, LEADERLESS_END, PAXOS, PAXOS_END};
use base::{Incarnation, NodeId};
use std::collections::BTreeMap;

/// The longest name of a bucket.
const NAME_BYTES_MAX: usize = 64;
/// The most replicas that a key has.
pub const REPLICAS_MAX: u8 = 9;

/// What the cluster knows of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BucketRecord {
    /// Its number: a client's database.
    pub number: u16,
    /// Its name; empty once it was dropped.
    pub name: String,
    /// How many replicas a key has.
    pub copies: u8,
    /// How many of them must answer a read, unless the client says otherwise.
    pub read: u8,
    /// How many must have a write.
    pub write: u8,
    /// Whether replicas agree on every change. Then these are the nodes that have them, each in the life that it
    /// had: one that lost its disk has forgotten what it promised.
    pub agrees: bool,
    /// Those nodes.
    pub members: Members,
    /// The nodes that are to have them. While there are some, changes need majorities of both.
    pub next: Members,
    /// Counts up whenever either changes; nobody accepts anything from a node that knows another one.
    pub epoch: u64,
}

/// Nodes, each with the life of its data directory.
pub type Members = BTreeMap<NodeId, Incarnation>;

impl ClusterMap {
    /// The bucket of that name or number.
    pub fn bucket(&self, name: &[u8]) -> Option<&BucketRecord> {
        let number = std::str::from_utf8(name).ok().and_then(|text| text.parse().ok());
        let known = |record: &&BucketRecord| {
            !record.name.is_empty()
                && (record.name.as_bytes() == name || Some(record.number) == number)
        };
        self.buckets.values().find(known)
    }

    pub(super) fn create_bucket(
        &mut self,
        wanted: &BucketRecord,
        changes: &mut Changes,
    ) -> Result<u16, Answer> {
        let name = &wanted.name;
        check_name(name)?;
        let BucketRecord { copies, read, write, .. } = *wanted;
        if !(1..=REPLICAS_MAX).contains(&copies) {
            return Err(Answer::Invalid("copies: a key has 1 to 9 replicas"));
        }
        if !(1..=copies).contains(&read) || !(1..=copies).contains(&write) {
            return Err(Answer::Invalid("quorum: it must be between 1 and the number of replicas"));
        }
        if let Some(known) = self.bucket(name.as_bytes()) {
            let settings = |of: &BucketRecord| (of.copies, of.read, of.write, of.agrees);
            let same = settings(known) == settings(wanted);
            return if same { Ok(known.number) } else { Err(Answer::BucketTaken) };
        }
        if self.sharded_bucket(name.as_bytes()).is_some() {
            return Err(Answer::BucketTaken);
        }
        let (first, end) =
            if wanted.agrees { (PAXOS, PAXOS_END) } else { (LEADERLESS, LEADERLESS_END) };
        let number = self.buckets.range(..end).next_back().map_or(first, |(last, _)| last + 1);
        let number = number.max(first);
        if number >= end {
            return Err(Answer::Invalid("bucket: all numbers are used up"));
        }
        let members = if wanted.agrees { self.members() } else { Members::new() };
        let made =
            BucketRecord { number, members, next: Members::new(), epoch: 1, ..wanted.clone() };
        self.put_bucket(made, changes);
        Ok(number)
    }

    /// The nodes that may have replicas that agree.
    pub fn members(&self) -> Members {
        let known = self.active().filter(|record| record.incarnation != Incarnation(0));
        known.map(|record| (record.node, record.incarnation)).collect()
    }

    /// Replicas are to lie on other nodes; or they do now, which must be as it was told before.
    pub(super) fn move_bucket(
        &mut self,
        number: u16,
        epoch: u64,
        next: &Members,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let known = self.buckets.get(&number).cloned().ok_or(Answer::UnknownBucket)?;
        if known.epoch != epoch {
            return Ok(()); // Somebody else was faster.
        }
        let (members, next) = match next.is_empty() {
            true => (known.next.clone(), Members::new()),
            false => (known.members.clone(), next.clone()),
        };
        if !members.is_empty() {
            self.put_bucket(BucketRecord { members, next, epoch: epoch + 1, ..known }, changes);
        }
        Ok(())
    }

    pub(super) fn drop_bucket(&mut self, name: &str, changes: &mut Changes) -> Result<(), Answer> {
        if self.drop_sharded(name, changes).is_some() {
            return Ok(());
        }
        let known = self.bucket(name.as_bytes()).cloned().ok_or(Answer::UnknownBucket)?;
        self.put_bucket(BucketRecord { name: String::new(), ..known }, changes);
        Ok(())
    }

    fn put_bucket(&mut self, record: BucketRecord, changes: &mut Changes) {
        let row = encoded(|out| record.encode(out));
        changes.push(Change::Put(place(TAG_BUCKET, &[u64::from(record.number)]), row));
        self.buckets.insert(record.number, record);
    }
}

/// Refuses what can't be a bucket's name.
pub(super) fn check_name(name: &str) -> Result<(), Answer> {
    let letters = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let begins = name.starts_with(|first: char| first.is_ascii_alphabetic());
    if !begins || name.len() > NAME_BYTES_MAX || !name.chars().all(letters) {
        return Err(Answer::Invalid(
            "bucket: a name has a letter first, then letters, digits, '-', '_' and '.', 64 at most",
        ));
    }
    Ok(())
}
