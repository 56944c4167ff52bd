//! Keeps a standby's blobs equal to those of an archive.

use super::{Pieces, ROWS_BYTES, send};
use axum::http::Method;
use base::Bytes;
use base::codec::Writer;
use chunks::BlobInfo;
use kit::backup::{Follower, Restorer};
use kit::cli::Session;
use kit::cli::report::Failed;

const PATH: &str = "/v1/files/index";

#[derive(Debug)]
pub struct Blobs;

impl Follower for Blobs {
    /// A blob's row may only have moved to another shard, so the blob goes with its series.
    fn index(&self, session: &dyn Session, rows: &[(Bytes, Option<Bytes>)]) -> Result<(), Failed> {
        put(session, rows.iter().filter(|(key, value)| value.is_some() || !BlobInfo::is_key(key)))
    }

    fn store(&self, session: &dyn Session, block: Bytes) -> Result<(), Failed> {
        Pieces.store(session, block)
    }

    /// A blob never changes.
    fn start(&self, _: &[u8]) -> u64 {
        u64::MAX
    }

    fn unit<'a>(&self, series: &'a [u8]) -> &'a [u8] {
        series
    }

    fn remove(&self, session: &dyn Session, units: Option<&[Bytes]>) -> Result<(), Failed> {
        let Some(keys) = units else {
            return send(session, Method::DELETE, PATH, Bytes::new()).map(drop);
        };
        put(session, Vec::from_iter(keys.iter().map(|key| (key.clone(), None))).iter())
    }
}

fn put<'a>(
    session: &dyn Session,
    rows: impl Iterator<Item = &'a (Bytes, Option<Bytes>)>,
) -> Result<(), Failed> {
    let mut rows = rows.peekable();
    while rows.peek().is_some() {
        let mut out = Writer::new();
        while out.len() < ROWS_BYTES / 8
            && let Some((key, value)) = rows.next()
        {
            out.blob(key);
            out.option(value.as_ref(), |out, value| out.blob(value));
        }
        send(session, Method::PUT, PATH, out.finish())?;
    }
    Ok(())
}
