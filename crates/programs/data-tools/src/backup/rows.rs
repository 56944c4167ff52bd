//! Reads the rows that a cluster has in its system buckets, before a restore adds to them.

use super::buckets;
use super::file::Bucket;
use base::Bytes;
use client::{Client, Command, Options, Value};
use kit::cli::report::{Exit, Failed};
use kit::restore::{Link, UNFINISHED, Whole};

/// The system buckets that a cluster has now.
pub struct SystemBuckets {
    options: Options,
    existing: Vec<Bucket>,
}

impl SystemBuckets {
    /// Lists them. A user who may not see them finds none, and may not write them either.
    pub fn list(options: &Options) -> Result<SystemBuckets, Failed> {
        let existing = buckets::system(&mut Client::new(options.clone()))?.unwrap_or_default();
        Ok(SystemBuckets { options: options.clone(), existing })
    }

    /// A client that has this bucket selected, if it exists.
    pub fn open(&self, name: &str) -> Option<Client> {
        let bucket = self.existing.iter().find(|bucket| bucket.name == name)?;
        Some(Client::new(buckets::selected(&self.options, bucket)))
    }

    /// Whether one of these buckets has a linked row.
    pub fn have_linked(&self, whole: &Whole) -> Result<bool, Failed> {
        for name in whole.buckets.iter().map(|bucket| bucket.name()) {
            let is_linked =
                |key: &[u8]| key != UNFINISHED.as_bytes() && link(whole, name, key) == Link::Linked;
            if let Some(mut client) = self.open(name)
                && any_key(&mut client, is_linked)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The name of the backup whose restore of these buckets has begun and not finished.
    pub fn unfinished(&self, whole: &Whole) -> Result<Option<Bytes>, Failed> {
        let Some(mut client) = self.open(whole.buckets[0].name()) else { return Ok(None) };
        let found = client.call(&Command::read(["GET", UNFINISHED])).map_err(Failed::call)?;
        Ok(found.bytes().map(Bytes::copy_from_slice))
    }
}

/// What a row in one of these buckets is.
pub fn link(whole: &Whole, bucket: &str, key: &[u8]) -> Link {
    if whole.buckets[0].name() == bucket { (whole.link)(key) } else { Link::Linked }
}

/// Passes the keys of the selected bucket to `test` until it returns true.
pub fn any_key(client: &mut Client, mut test: impl FnMut(&[u8]) -> bool) -> Result<bool, Failed> {
    let mut cursor = "0".to_owned();
    loop {
        let scan = Command::read(["SCAN", &cursor, "COUNT", "1000"]);
        let answer = client.call(&scan).map_err(Failed::call)?;
        let page = match answer.items() {
            Some([next, keys]) => next.text().zip(keys.items()),
            _ => None,
        };
        let (next, keys) =
            page.ok_or_else(|| Failed::new(Exit::No, "the cluster did not return a page of keys"))?;
        if keys.iter().filter_map(Value::bytes).any(&mut test) {
            return Ok(true);
        } else if next == "0" {
            return Ok(false);
        }
        cursor = next.to_owned();
    }
}
