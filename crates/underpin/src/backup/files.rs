//! The bytes of files, which are not in any bucket.
//!
//! The snapshot has the chunk store's rows. They name nodes, so a backup leaves them out. It reads
//! the blobs that they list through a node's HTTP port instead, while a hold keeps those from being
//! collected. A restore first sends the rows of objects, whose references the node counts, and
//! then the blobs, which the node places in its own cluster.

use super::file::{Key, Output, Part, Place};
use super::keys::Sink;
use super::{buckets, written};
use crate::report::{Exit, Failed};
use crate::services::Session;
use crate::terminal::Progress;
use axum::http::{Method, Request};
use base::Bytes;
use base::codec::Writer;
use chunks::{BlobInfo, CHUNKS};
use client::{Client, Options};
use kit::cli::Session as _;
use std::hash::{BuildHasher, RandomState};
use std::io;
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
const WITHOUT_FILES: &str = "--without-files leaves files out";

/// Whether a bucket holds objects or the chunk store's rows.
pub fn is_of_files(bucket: &str) -> bool {
    bucket == files::FILES.name() || bucket == CHUNKS.name()
}

/// Whether the cluster has a chunk store that the user may see.
pub fn has_chunks(client: &mut Client) -> Result<bool, Failed> {
    Ok(buckets::system(client)?.iter().flatten().any(|bucket| bucket.name == CHUNKS.name()))
}

/// Restores the keys that refer to blobs, and returns those that are stored like any other key.
pub fn load_rows(session: &Session, bucket: &str, keys: Vec<Key>) -> Result<Vec<Key>, Failed> {
    check_rows(bucket, &keys)?;
    if bucket != files::FILES.name() {
        return Ok(if bucket == CHUNKS.name() { Vec::new() } else { keys });
    }
    let (rows, others): (Vec<Key>, _) =
        keys.into_iter().partition(|key| files::is_counted_row(&key.key));
    let mut rows = rows.into_iter().peekable();
    while rows.peek().is_some() {
        let mut out = Writer::new();
        while out.buffer().len() < ROWS_BYTES
            && let Some(row) = rows.next()
        {
            out.blob(&row.key);
            out.blob(&row.value);
        }
        send(session, Method::PUT, "/v1/files/rows", out.finish())?;
    }
    Ok(others)
}

/// Restores a piece of a blob.
pub fn load_blob(
    session: &Session,
    info: BlobInfo,
    offset: u64,
    bytes: Bytes,
) -> Result<(), Failed> {
    let BlobInfo { id, size, redundancy } = info;
    let redundancy = kit::cli::escape(&redundancy.to_string());
    let target =
        format!("/v1/files/blobs/{id}?size={size}&offset={offset}&redundancy={redundancy}");
    send(session, Method::PUT, &target, bytes).map(drop)
}

/// Refuses the chunk store's rows from a backup that an older version wrote without the bytes.
pub fn check_rows(bucket: &str, keys: &[Key]) -> Result<(), Failed> {
    let lists_blob = |key: &Key| BlobInfo::of_entry(&key.key, key.value.clone()) != Ok(None);
    if bucket != CHUNKS.name() || !keys.iter().any(lists_blob) {
        return Ok(());
    }
    let what = "an older version wrote this backup: it lists files, and lacks their bytes";
    Err(Failed::new(Exit::No, what).help(WITHOUT_FILES))
}

/// Passes keys on to a backup, and keeps the list of blobs.
pub struct Collecting<'a> {
    output: &'a mut Output,
    with_files: bool,
    /// The number of the chunk store's bucket.
    chunks: Option<u32>,
    pub blobs: Vec<BlobInfo>,
}

impl Collecting<'_> {
    pub fn new(output: &mut Output, with_files: bool) -> Collecting<'_> {
        Collecting { output, with_files, chunks: None, blobs: Vec::new() }
    }
}

impl Sink for Collecting<'_> {
    type Place = (Place, usize);

    fn place(&self) -> Self::Place {
        (self.output.place(), self.blobs.len())
    }

    fn go_back(&mut self, (place, blobs): Self::Place) -> io::Result<bool> {
        self.blobs.truncate(blobs);
        self.output.go_back(place)
    }

    fn buckets(&mut self, client: &mut Client) -> Result<Vec<u32>, Failed> {
        let mut all = buckets::with_system(client)?;
        all.retain(|bucket| self.with_files || !is_of_files(&bucket.name));
        self.chunks = all.iter().find(|it| it.name == CHUNKS.name()).map(|it| it.number);
        let numbers = all.iter().map(|bucket| bucket.number).collect();
        buckets::put(self.output, all)?;
        Ok(numbers)
    }

    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()> {
        if Some(database) == self.chunks {
            for Key { key, value, .. } in &keys {
                self.blobs
                    .extend(BlobInfo::of_entry(key, value.clone()).map_err(io::Error::other)?);
            }
            return Ok(());
        }
        self.output.put(&Part::Keys { database, keys })
    }
}

/// The cluster's blobs. None is collected until this is dropped.
pub struct Blobs {
    session: Arc<Session>,
    /// The thread that renews the hold, and ends it when the sender is dropped.
    holder: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Blobs {
    pub fn hold(options: &Options) -> Result<Blobs, Failed> {
        let session = Arc::new(Session::new(options.clone()));
        let target = format!("/v1/files/holds/{}", RandomState::new().hash_one(0));
        send(&session, Method::PUT, &target, Bytes::new())?;
        let ((stop, stopped), shared) = (mpsc::channel(), Arc::clone(&session));
        // A hold that is not renewed or ended expires, and the reads that needed it then fail.
        let holder = thread::spawn(move || {
            while stopped.recv_timeout(RENEW_AFTER) == Err(RecvTimeoutError::Timeout) {
                drop(send(&shared, Method::PUT, &target, Bytes::new()));
            }
            drop(send(&shared, Method::DELETE, &target, Bytes::new()));
        });
        Ok(Blobs { session, holder: Some((stop, holder)) })
    }

    /// Copies a blob into the backup.
    pub fn save(
        &self,
        info: BlobInfo,
        output: &mut Output,
        progress: &mut Progress,
    ) -> Result<(), Failed> {
        let BlobInfo { id, size, .. } = info;
        for offset in (0..size.max(1)).step_by(info.piece_bytes() as usize) {
            let length = info.piece_bytes().min(size - offset);
            let target =
                format!("/v1/files/blobs/{id}?size={size}&offset={offset}&length={length}");
            let bytes = send(&self.session, Method::GET, &target, Bytes::new())?;
            if bytes.len() as u64 != length {
                let what = format!("a node sent {} bytes of blob {id}, not {length}", bytes.len());
                return Err(Failed::new(Exit::Unavailable, what));
            }
            output.put(&Part::Blob { info, offset, bytes }).map_err(written)?;
            progress.add(0, length);
        }
        Ok(())
    }
}

impl Drop for Blobs {
    fn drop(&mut self) {
        if let Some((stop, holder)) = self.holder.take() {
            drop(stop);
            drop(holder.join());
        }
    }
}

fn send(session: &Session, method: Method, target: &str, body: Bytes) -> Result<Bytes, Failed> {
    let began = Instant::now();
    loop {
        let request = Request::builder().method(&method).uri(target).body(body.clone());
        let failed = match session.send(request.expect("the target is valid"), RETRY_MAX) {
            Ok(answer) if answer.status().is_success() => return Ok(answer.into_body()),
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
