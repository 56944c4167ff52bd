//! Pins, which keep the bytes of an object readable for a mount that has it open.
//!
//! A pin is a row that owns a reference to each of the object's blobs, as a copy would. Its holder
//! renews it, and deletes it when the file is closed. One node deletes those that have expired.

use crate::error::{Code, Error, Result, ensure};
use crate::namespace::objects::{Condition, Download};
use crate::namespace::{Bucket, Namespace, Versions};
use chunks::{BlobId, Extent};
use handle::db::{self, Range, Transaction};
use kit::Context;
use kit::restore::{Mixed, Role, Rule};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const PINS: db::Bucket = db::Bucket::system("_file_pins");
/// For how long a pin lasts without a renewal.
const TTL_MS: u64 = 600_000;
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The holders are gone when a backup is needed.
pub const RESTORE: Rule =
    Rule::Mixed(Mixed { bucket: PINS, role: |_| Role::Local, conflicts: None });

/// How a request names a pin. Whoever may read the key may use it.
#[derive(Debug, Deserialize)]
pub struct Name {
    pub key: String,
    /// A random text that the holder has chosen.
    id: String,
}

#[derive(Serialize, Deserialize)]
struct Pin {
    expires_ms: u64,
    /// The ID and the size of each blob.
    extents: Vec<(u128, u64)>,
}

/// Pins the current object if it has this ETag, or renews the pin if it exists.
pub async fn set(namespace: &Namespace, bucket: &Bucket, name: &Name, etag: &str) -> Result<()> {
    let (row, expires_ms) = (&name.row(bucket)?, namespace.now_ms().await? + TTL_MS);
    let set = |txn: Transaction| async move {
        let extents = match txn.get(&PINS, row.clone()).await? {
            Some(known) => Pin::decode(&known)?.extents,
            None => {
                let versions = Versions::load(namespace, &txn, bucket, &name.key).await?;
                let condition = Condition { matches: Some(etag.into()), ..Condition::default() };
                condition.check(versions.current())?;
                let extents = versions.current().map_or(&[][..], |object| object.extents());
                namespace.chunks.share(&txn, extents).await?;
                extents.iter().map(|extent| (extent.blob.0, extent.size)).collect()
            }
        };
        let value = serde_json::to_string(&Pin { expires_ms, extents }).expect("numbers are JSON");
        txn.set(&PINS, row.clone(), value);
        Ok(())
    };
    namespace.db.transact(set).await
}

/// Opens a range of the pinned bytes.
pub async fn open(
    namespace: &Namespace,
    bucket: &Bucket,
    name: &Name,
    range: std::ops::Range<u64>,
) -> Result<Download> {
    let gone = || Error::new(Code::NoSuchKey, "The pin does not exist. It may have expired.");
    let pin = namespace.db.get(&PINS, name.row(bucket)?).await?.ok_or_else(gone)?;
    let reader = namespace.chunks.reader(&Pin::decode(&pin.value)?.extents(), range).await?;
    reader.map(Download::Blobs).ok_or_else(gone)
}

pub async fn delete(namespace: &Namespace, bucket: &Bucket, name: &Name) -> Result<()> {
    delete_if_older(namespace, name.row(bucket)?.as_bytes(), u64::MAX).await
}

/// Lets the live node with the lowest number delete the pins that have expired.
pub fn spawn_sweeper(context: &Context, namespace: &Namespace) {
    let (context, namespace) = (context.clone(), namespace.clone());
    namespace.db.clone().spawn(async move {
        loop {
            namespace.db.sleep(SWEEP_INTERVAL).await;
            let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
            if first == Some(context.node())
                && let Err(error) = sweep(&namespace).await
            {
                tracing::debug!(?error, "expired pins were not deleted");
            }
        }
    });
}

async fn sweep(namespace: &Namespace) -> Result<()> {
    let mut range = Range::prefix("").limit(100);
    loop {
        let page = namespace.db.range(&PINS, &range).await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        range = range.after(last);
        let now_ms = namespace.now_ms().await?;
        for (row, value) in page {
            if Pin::decode(&value)?.expires_ms < now_ms {
                delete_if_older(namespace, &row, now_ms).await?;
            }
        }
    }
}

async fn delete_if_older(namespace: &Namespace, row: &[u8], time_ms: u64) -> Result<()> {
    let delete = |txn: Transaction| async move {
        let pin = txn.get(&PINS, row).await?.map(|value| Pin::decode(&value)).transpose()?;
        if let Some(pin) = pin.filter(|pin| pin.expires_ms < time_ms) {
            txn.delete(&PINS, row);
            namespace.chunks.release(&txn, &pin.extents()).await?;
        }
        Ok(())
    };
    namespace.db.transact(delete).await
}

impl Name {
    fn row(&self, bucket: &Bucket) -> Result<String> {
        let is_valid = (1..=64).contains(&self.id.len()) && !self.id.contains('\0');
        ensure(is_valid, Code::InvalidArgument, "A pin's ID has 1 to 64 bytes, and no zero byte.")?;
        Ok(format!("{}\0{}\0{}", self.id, bucket.name, self.key))
    }
}

impl Pin {
    fn decode(value: &[u8]) -> Result<Pin> {
        let unreadable = |why| Error::new(Code::InternalError, format!("Unreadable pin: {why}"));
        serde_json::from_slice(value).map_err(unreadable)
    }

    fn extents(&self) -> Vec<Extent> {
        self.extents.iter().map(|&(blob, size)| Extent { blob: BlobId(blob), size }).collect()
    }
}
