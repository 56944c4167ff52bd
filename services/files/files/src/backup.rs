//! Backups of the bytes of files, which are not in any bucket.
//!
//! The snapshot has the chunk store's rows. They name nodes, so a backup leaves them out. It reads
//! the blobs that they list through a node's HTTP port instead, while a hold keeps those from being
//! collected. A restore first sends the rows of objects, whose references the node counts, and
//! then the blobs, which the node places in its own cluster.

mod extract;
mod standby;

pub use extract::EXTRACT;

use crate::namespace::FILES;
use crate::namespace::restore::is_counted_row;
use axum::http::{Method, Request, StatusCode};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use chunks::{BlobId, BlobInfo, CHUNKS, Redundancy};
use kit::backup::{Backup, Blocks, Restorer, Row, Rows, Saver};
use kit::cli::report::{Exit, Failed};
use kit::cli::{Remote, Session};
use serde_json::Value;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// A hold lasts for ten times as long.
const RENEW_AFTER: Duration = Duration::from_secs(60);
/// For how long a request is repeated while nodes are unavailable.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// How many bytes of rows one request carries.
const ROWS_BYTES: usize = 512 << 10;
const ROWS_PATH: &str = "/v1/files/rows";
const WITHOUT_FILES: &str = "--without-files leaves files out";

pub const BACKUP: Backup = Backup {
    flag: "without-files",
    flag_help: "Leave files out",
    block_kind: 20,
    buckets: &[
        (FILES, Rows::References { selects: is_counted_row, restore: restore_rows }),
        (CHUNKS, Rows::Index { check: check_index_row }),
    ],
    begin,
    check_block: |block| Ok(Piece::decode(block)?.bytes.len() as u64),
    amend_block: |_, block| Ok(block),
    describe_series: |key, _| {
        format!(
            "the blob {} of a file",
            BlobId(key.last_chunk().map_or(0, |id| u128::from_be_bytes(*id)))
        )
    },
    size_label: Some("in large files"),
    restorer: || Box::new(Pieces),
    follower: &standby::Blobs,
};

/// A block: a piece of a blob. The pieces of a blob are in order.
#[derive(Debug, PartialEq, Eq)]
struct Piece {
    info: BlobInfo,
    /// Where in the blob it begins.
    offset: u64,
    bytes: Bytes,
}

impl Piece {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u128(self.info.id.0);
        out.u64(self.info.size);
        self.info.redundancy.encode(&mut out);
        out.u64(self.offset);
        out.blob(&self.bytes);
        out.finish()
    }

    fn decode(block: Bytes) -> Result<Piece, DecodeError> {
        let mut from = Reader::new(block);
        let (id, size) = (BlobId(from.u128()?), from.u64()?);
        let info = BlobInfo { id, size, redundancy: Redundancy::decode(&mut from)? };
        let piece = Piece { info, offset: from.u64()?, bytes: from.blob()? };
        from.end()?;
        Ok(piece)
    }
}

/// The blobs that the snapshot lists.
struct Blobs {
    /// Each with the key of its row.
    listed: Vec<(Box<[u8]>, BlobInfo)>,
    hold: Option<Hold>,
}

fn begin(cluster: &dyn Remote) -> Result<Box<dyn Saver>, Failed> {
    // The hold must be older than the snapshot.
    let hold = cluster.has_bucket(&CHUNKS)?.then(|| Hold::take(cluster.session()?)).transpose()?;
    Ok(Box::new(Blobs { listed: Vec::new(), hold }))
}

impl Saver for Blobs {
    fn index_row(&mut self, key: &[u8], value: Bytes) -> Result<(), String> {
        let unreadable = |error| format!("the list of blobs cannot be read: {error}");
        let info = BlobInfo::of_entry(key, value).map_err(unreadable)?;
        self.listed.extend(info.map(|info| (key.into(), info)));
        Ok(())
    }

    fn save(&mut self, cluster: &dyn Remote, blocks: &mut dyn Blocks) -> Result<(), Failed> {
        let session = cluster.session()?;
        // The cluster's first blob may have been written since the backup began.
        if self.hold.is_none() && !self.listed.is_empty() {
            self.hold = Some(Hold::take(Arc::clone(&session))?);
        }
        for (key, info) in &self.listed {
            // A blob never changes, so an archive saves it once.
            if blocks.open(key).is_none() {
                save_blob(&*session, *info, blocks)?;
                blocks.settle(info.size);
                blocks.close(Bytes::new());
            }
        }
        Ok(())
    }
}

fn save_blob(session: &dyn Session, info: BlobInfo, blocks: &mut dyn Blocks) -> Result<(), Failed> {
    let BlobInfo { id, size, .. } = info;
    for offset in (0..size.max(1)).step_by(info.piece_bytes() as usize) {
        let length = info.piece_bytes().min(size - offset);
        let target = format!("/v1/files/blobs/{id}?size={size}&offset={offset}&length={length}");
        let bytes = send(session, Method::GET, &target, Bytes::new())?;
        if bytes.len() as u64 != length {
            let what = format!("a node sent {} bytes of blob {id}, not {length}", bytes.len());
            return Err(Failed::new(Exit::Unavailable, what));
        }
        blocks.put(Piece { info, offset, bytes }.encode())?;
    }
    Ok(())
}

/// Keeps all blobs from being collected until it is dropped.
struct Hold {
    /// The thread that renews the hold, and ends it when the sender is dropped.
    renewer: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Hold {
    fn take(session: Arc<dyn Session>) -> Result<Hold, Failed> {
        let target = format!("/v1/files/holds/{}", RandomState::new().hash_one(0));
        send(&*session, Method::PUT, &target, Bytes::new())?;
        let (stop, stopped) = mpsc::channel();
        // A hold that is not renewed or ended expires, and the reads that needed it then fail.
        let renewer = thread::spawn(move || {
            while stopped.recv_timeout(RENEW_AFTER) == Err(RecvTimeoutError::Timeout) {
                drop(send(&*session, Method::PUT, &target, Bytes::new()));
            }
            drop(send(&*session, Method::DELETE, &target, Bytes::new()));
        });
        Ok(Hold { renewer: Some((stop, renewer)) })
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Some((stop, renewer)) = self.renewer.take() {
            drop(stop);
            drop(renewer.join());
        }
    }
}

/// Refuses the chunk store's rows from a backup that an older version wrote without the bytes.
fn check_index_row(key: &[u8], value: Bytes) -> Result<(), Failed> {
    if BlobInfo::of_entry(key, value) == Ok(None) {
        return Ok(());
    }
    let what = "an older version wrote this backup: it lists files, and lacks their bytes";
    Err(Failed::new(Exit::No, what).help(WITHOUT_FILES))
}

/// Restores rows that refer to blobs. It fails with a conflict only after the last one.
fn restore_rows(session: &dyn Session, rows: &[Row]) -> Result<(), Failed> {
    let (mut rows, mut kept) = (rows.iter().peekable(), Vec::new());
    while rows.peek().is_some() {
        let mut out = Writer::new();
        while out.len() < ROWS_BYTES
            && let Some((key, value)) = rows.next()
        {
            out.blob(key);
            out.blob(value);
        }
        let answer = send(session, Method::PUT, ROWS_PATH, out.finish())?;
        let answer: Value = serde_json::from_slice(&answer).unwrap_or_default();
        let names = answer["kept"].as_array().into_iter().flatten().filter_map(Value::as_str);
        kept.extend(names.map(|name| name.escape_debug().to_string()));
    }
    let Some(first) = kept.first() else { return Ok(()) };
    let what = format!(
        "some files were not restored, because clients wrote to the same names during the \
         restore or Object Lock protects them, first {first}"
    );
    let help = "if you need them, restore into a new cluster, and start its clients afterwards";
    let add = |failed: Failed, name| failed.line("kept", name);
    Err(kept.into_iter().fold(Failed::new(Exit::Conflict, what), add).help(help))
}

/// Stores the blocks.
struct Pieces;

impl Restorer for Pieces {
    fn store(&mut self, session: &dyn Session, block: Bytes) -> Result<(), Failed> {
        let malformed =
            |why| Failed::new(Exit::No, format!("a piece of a file is malformed: {why}"));
        let Piece { info, offset, bytes } = Piece::decode(block).map_err(malformed)?;
        let BlobInfo { id, size, redundancy } = info;
        let redundancy = kit::cli::escape(&redundancy.to_string());
        let target =
            format!("/v1/files/blobs/{id}?size={size}&offset={offset}&redundancy={redundancy}");
        send(session, Method::PUT, &target, bytes).map(drop)
    }
}

fn send(session: &dyn Session, method: Method, target: &str, body: Bytes) -> Result<Bytes, Failed> {
    let began = Instant::now();
    loop {
        let request = Request::builder().method(&method).uri(target).body(body.clone());
        let failed = match session.send(request.expect("the target is valid"), RETRY_MAX) {
            Ok(answer) if answer.status().is_success() => return Ok(answer.into_body()),
            Ok(answer) if answer.status() == StatusCode::CONFLICT && target == ROWS_PATH => {
                return Ok(answer.into_body());
            }
            Ok(answer) => {
                let (status, body) = (answer.status().as_u16(), answer.into_body().into());
                kit::cli::Response { status, body }.json().expect_err("the status is a failure")
            }
            Err(failed) => failed,
        };
        if !matches!(failed.exit, Exit::Unavailable | Exit::Unknown) || began.elapsed() > RETRY_MAX
        {
            let what = format!("files cannot be copied: {}", failed.what);
            return Err(Failed { what, ..failed }.help(WITHOUT_FILES));
        }
        thread::sleep(Duration::from_secs(1));
    }
}
