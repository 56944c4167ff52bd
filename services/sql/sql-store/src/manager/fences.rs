//! Stops the applier's late writes, without a two-phase commit with the manager's epoch.
//!
//! Each write to a shard is conditional on the version of a *fence*: a tombstone just after the
//! shard's first key, which the write replaces. The applier has that version before it stores the
//! shard's range with its epoch, and writes only afterwards. So a successor finds every range that a
//! write may still reach, and deletes its fence before it writes any key of that range. The applier
//! does the same after a write of its own whose outcome is unknown.
//!
//! A fence is named by the stored range, so a split or a merge in between does not matter. At worst,
//! one write then spans two shards.

use crate::layout::batch::Batch;
use crate::layout::{self, BUCKET, Field};
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::{Database, Error, Version, Write};
use std::collections::BTreeMap;

/// Random bytes that no key of a transaction ends with.
const SUFFIX: &[u8] = b"\0\xc4\x1f\x9b\x72\xe8\x05\x3d\xa6\x5e\x81\xd0";

pub struct Fences {
    db: Database,
    /// By the first keys of their ranges.
    versions: BTreeMap<Bytes, Version>,
    /// The ranges that a write of this manager or of an earlier one may still reach.
    in_doubt: Vec<KeyRange>,
}

impl Fences {
    pub fn new(db: Database, in_doubt: Vec<KeyRange>) -> Fences {
        Fences { db, versions: BTreeMap::new(), in_doubt }
    }

    pub fn in_doubt(&self) -> &[KeyRange] {
        &self.in_doubt
    }

    /// The versions of the fences for some ranges that no earlier write can reach any more.
    pub async fn take(&mut self, ranges: &[&KeyRange]) -> Vec<Result<Version, Error>> {
        let bucket = &BUCKET;
        let deletes = self.in_doubt.iter().map(|range| self.db.delete(bucket, key(range)));
        let mut deleted = join_all(Vec::from_iter(deletes)).await.into_iter();
        self.in_doubt.retain(|_| deleted.next().is_none_or(|result| result.is_err()));
        let known = Vec::from_iter(ranges.iter().map(|range| self.versions.remove(&range.start)));
        let fences = ranges.iter().zip(known).map(|(range, known)| self.raise(range, known));
        join_all(Vec::from_iter(fences)).await
    }

    /// Takes the result of the writes to a range.
    pub fn give_back(&mut self, range: &KeyRange, written: &Result<Version, Error>) {
        match written {
            Ok(version) => _ = self.versions.insert(range.start.clone(), *version),
            Err(Error::Unknown(_)) => self.in_doubt.push(range.clone()),
            Err(_) => {}
        }
    }

    /// Writes a batch if the fence of its range has this version, and returns the next.
    pub async fn write(
        db: &Database,
        range: &KeyRange,
        version: Version,
        batch: &Batch,
    ) -> Result<Version, Error> {
        let expected = [(key(range), version)];
        let fill = |txn: &_| {
            batch.write_into(txn);
            txn.set(&BUCKET, key(range), layout::Version::default().encode());
        };
        db.commit_if(&BUCKET, &expected, fill).await
    }

    async fn raise(&self, range: &KeyRange, known: Option<Version>) -> Result<Version, Error> {
        if self.in_doubt.iter().any(|other| !other.and(range).is_empty()) {
            return Err(Error::NotDone("an earlier write to a shard may still happen".into()));
        } else if let Some(version) = known {
            return Ok(version);
        }
        // An absent key would be no fence, since it can be absent again.
        let found =
            self.db.get(&BUCKET, key(range)).await?.map_or(Version::ABSENT, |it| it.version);
        match self
            .db
            .compare_and_set(
                &BUCKET,
                key(range),
                found,
                Write::set(layout::Version::default().encode()),
            )
            .await
        {
            Err(Error::Unknown(why)) => Err(Error::NotDone(why)),
            result => result,
        }
    }
}

fn key(range: &KeyRange) -> Bytes {
    layout::data_key(&[&range.start[..], SUFFIX].concat())
}
