//! Restores the rows of buckets, objects and parts.
//!
//! They cannot be stored like other keys, because each version and part owns references to blobs,
//! and a key's head counts its older versions. A transaction stores each with those counts, so a
//! restore can be interrupted, repeated or merged into a cluster that is in use. It replaces no
//! locked version, and takes no bucket's Object Lock, public access block or notifications.

use super::acl::{Acl, ENFORCED};
use super::rows::Row;
use super::{
    Bucket, FILES, Head, Namespace, Object, Part, Versioning, Versions, bucket_key, head_key,
};
use crate::error::{Error, Result};
use crate::rules::policy::Policy;
use base::codec::DecodeError;
use bytes::Bytes;
use chunks::Extent;
use handle::db::Transaction;
use std::collections::BTreeSet;

/// A transaction takes rows until they have this many keys and blobs together.
const WEIGHT_MAX: usize = 500;

/// A row from a backup.
pub enum Restored {
    Bucket(Box<Bucket>),
    Version { bucket: Box<Bucket>, key: String, object: Box<Object> },
    Part { key: Bytes, part: Part },
}

/// Whether a key of [`FILES`] must be restored through `PUT /v1/files/rows`.
pub fn is_counted_row(key: &[u8]) -> bool {
    matches!(key.first(), Some(b'b' | b'o' | b'v' | b'p'))
}

impl Restored {
    pub fn decode(key: Bytes, value: Bytes) -> Result<Restored, DecodeError> {
        let object = match key.first() {
            Some(b'b') => return Ok(Restored::Bucket(Box::new(Bucket::decode(value)?))),
            Some(b'o') => Head::decode(value)?.latest,
            Some(b'v') => Object::decode(value)?,
            Some(b'p') => return Ok(Restored::Part { key, part: Part::decode(value)? }),
            _ => return Err(DecodeError::Invalid("kind of row")),
        };
        let mut names = key[1..].split(|byte| *byte == 0);
        let mut name = || {
            let name = names.next().and_then(|name| str::from_utf8(name).ok());
            name.map(str::to_owned).ok_or(DecodeError::Invalid("key of an object"))
        };
        let bucket = Box::new(Bucket { name: name()?, ..Bucket::default() });
        Ok(Restored::Version { bucket, key: name()?, object: Box::new(object) })
    }

    fn extents(&self) -> &[Extent] {
        match self {
            Restored::Bucket(_) => &[],
            Restored::Version { object, .. } => object.extents(),
            Restored::Part { part, .. } => std::slice::from_ref(&part.extent),
        }
    }

    fn name(&self) -> String {
        match self {
            Restored::Bucket(bucket) => format!("s3://{}", bucket.name),
            Restored::Version { bucket, key, .. } => format!("s3://{}/{key}", bucket.name),
            Restored::Part { part, .. } => format!("part {} of an upload", part.number),
        }
    }

    /// The row that it reads.
    fn key(&self) -> Bytes {
        match self {
            Restored::Bucket(bucket) => bucket_key(&bucket.name),
            Restored::Version { bucket, key, .. } => head_key(&bucket.name, key),
            Restored::Part { key, .. } => key.clone(),
        }
    }
}

/// Gives a bucket from a backup what protects the cluster's bucket of that name.
fn keep_safeguards(saved: &mut Bucket, own: Bucket) {
    let (options, block) = (&mut saved.options, own.options.public_block.unwrap_or_default());
    if own.options.lock.is_some() {
        (options.lock, saved.versioning) = (own.options.lock, Versioning::Enabled);
    }
    if own.options.public_block.is_some() {
        options.public_block = Some(block.union(options.public_block.unwrap_or_default()));
    }
    if own.options.ownership.as_deref() == Some(ENFORCED) {
        (options.ownership, options.acl) = (own.options.ownership, Acl::Private);
    }
    if block.refuses_acls && options.acl != Acl::Private {
        options.acl = own.options.acl;
    }
    let is_public = |json| Policy::parse(json, Some(&own.name)).is_ok_and(|it| it.is_public());
    if block.refuses_policies && saved.policy.as_deref().is_some_and(is_public) {
        (saved.policy, options.grantees) = (own.policy, own.options.grantees);
    }
    if !own.options.subscriptions.is_empty() {
        options.subscriptions = own.options.subscriptions;
    }
}

impl Namespace {
    /// Stores rows. If `replaces` is set, each replaces the version with its ID, or the part with
    /// its number. Otherwise those that clients have written stay, and their names are returned.
    /// So are those of locked versions that differ from the backup's.
    pub async fn restore(&self, mut rows: &[Restored], replaces: bool) -> Result<Vec<String>> {
        let mut taken = Vec::new();
        let buckets = BTreeSet::from_iter(rows.iter().filter_map(|row| match row {
            Restored::Version { bucket, .. } => Some(&bucket.name),
            Restored::Bucket(_) | Restored::Part { .. } => None,
        }));
        // A bucket's row may come after its objects, which must not be cleared away until then.
        for name in &buckets {
            self.db.delete(&FILES, super::tombstone_key(name)).await?;
        }
        while !rows.is_empty() {
            let mut weight = 0;
            let fitting = rows.iter().take_while(|row| {
                weight += 1 + row.extents().len();
                weight <= WEIGHT_MAX
            });
            let (now, later) = rows.split_at(fitting.count().max(1));
            let store = |txn| async move { self.restore_in(&txn, now, replaces).await };
            taken.extend(self.db.transact(store).await?);
            rows = later;
        }
        for name in buckets {
            self.distrust_usage(name).await?;
        }
        Ok(taken)
    }

    async fn restore_in(
        &self,
        txn: &Transaction,
        rows: &[Restored],
        replaces: bool,
    ) -> Result<Vec<String>, Error> {
        txn.get_many(&FILES, rows.iter().map(Restored::key).collect()).await?;
        let (mut free, mut taken) = (Vec::new(), Vec::new());
        for row in rows {
            match self.is_taken(txn, row, replaces).await? {
                true => taken.push(row.name()),
                false => free.push(row),
            }
        }
        let extents = Vec::from_iter(free.iter().flat_map(|row| row.extents()).copied());
        self.chunks.expect(txn, &extents).await?;
        for row in free {
            match row {
                Restored::Bucket(saved) => {
                    let own = txn.get(&FILES, row.key()).await?.map(Bucket::decode).transpose()?;
                    let mut bucket = Bucket::clone(saved);
                    if let Some(own) = own {
                        keep_safeguards(&mut bucket, own);
                    }
                    txn.set(&FILES, row.key(), bucket.encode());
                }
                Restored::Version { bucket, key, object } => {
                    Versions::load(self, txn, bucket, key).await?.insert(*object.clone()).await?;
                }
                Restored::Part { key, part } => {
                    if let Some(replaced) = txn.get(&FILES, key).await? {
                        self.chunks.release(txn, &[Part::decode(replaced)?.extent]).await?;
                    }
                    txn.set(&FILES, key, part.encode());
                }
            }
        }
        Ok(taken)
    }

    /// Whether storing a row would replace another one that must stay. A repeated request finds the same row.
    async fn is_taken(&self, txn: &Transaction, row: &Restored, replaces: bool) -> Result<bool> {
        match row {
            Restored::Bucket(_) | Restored::Part { .. } if replaces => Ok(false),
            Restored::Bucket(saved) => {
                Ok(txn.get(&FILES, row.key()).await?.is_some_and(|own| own != saved.encode()))
            }
            Restored::Version { bucket, key, object } => {
                let versions = Versions::load(self, txn, bucket, key).await?;
                let own = versions.get(Some(object.version())).await?;
                match own.filter(|own| own.sequence != object.sequence) {
                    Some(own) => Ok(!replaces || versions.is_locked(&own).await?),
                    None => Ok(false),
                }
            }
            Restored::Part { key, part } => {
                Ok(txn.get(&FILES, key).await?.is_some_and(|own| own != part.encode()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::acl::PublicBlock;

    #[test]
    fn a_merge_opens_no_bucket_that_the_cluster_has_closed() {
        let public = r#"{"Statement": {"Effect": "Allow", "Principal": "*",
            "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*"}}"#;
        let mut own = Bucket { name: "b".into(), ..Bucket::default() };
        let mut saved = Bucket { policy: Some(public.into()), ..own.clone() };
        saved.options.acl = Acl::PublicRead;
        own.options.public_block =
            Some(PublicBlock { refuses_acls: true, refuses_policies: true, ..Default::default() });
        keep_safeguards(&mut saved, own.clone());
        assert_eq!(saved, own);
    }
}
