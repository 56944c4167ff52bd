//! What is noted of each request: counts always, a line of JSON if there is an access log.

use super::Source;
use crate::registry::{Server, Service};
use hyper::{Method, Request, StatusCode};
use std::io::{BufWriter, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Lines that may wait to be written. A disk that is slower loses lines, not requests.
const WAITING_MAX: usize = 16_384;

type Output = Box<dyn Write + Send>;

/// Where lines go; cheap to clone, and silent by default.
#[derive(Clone, Default)]
pub struct AccessLog {
    lines: Option<SyncSender<String>>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    lost: AtomicU64,
    /// A newly opened file that the writer has not switched to yet.
    reopened: Mutex<Option<Output>>,
}

impl std::fmt::Debug for AccessLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessLog").field("lost", &self.lost()).finish_non_exhaustive()
    }
}

impl AccessLog {
    /// Appends to the file at `path`; `-` is stdout.
    pub fn open(path: &Path) -> Result<AccessLog, String> {
        let out = open_output(path)?;
        let (lines, waiting) = sync_channel(WAITING_MAX);
        let shared = Arc::new(Shared::default());
        let log = AccessLog { lines: Some(lines), shared: Arc::clone(&shared) };
        let thread = std::thread::Builder::new().name("access-log".into());
        let spawned = thread.spawn(move || write_all(&waiting, out, &shared));
        spawned.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(log)
    }

    /// Opens the file at `path` again, after it was rotated. Later lines go to the new file.
    pub fn reopen(&self, path: &Path) -> Result<(), String> {
        // The lock is taken first, so that no line goes to the old file once the new one exists.
        let mut reopened = self.shared.reopened.lock().unwrap_or_else(PoisonError::into_inner);
        *reopened = Some(open_output(path)?);
        if let Some(lines) = &self.lines {
            // This wakes the writer, which then closes the old file. If it fails, it is awake.
            let _ = lines.try_send(String::new());
        }
        Ok(())
    }

    /// Lines that were lost because writing them took too long.
    pub fn lost(&self) -> u64 {
        self.shared.lost.load(Relaxed)
    }
}

fn open_output(path: &Path) -> Result<Output, String> {
    if path == Path::new("-") {
        return Ok(Box::new(std::io::stdout()));
    }
    let file = std::fs::OpenOptions::new().create(true).append(true).open(path);
    Ok(Box::new(file.map_err(|error| format!("cannot open {}: {error}", path.display()))?))
}

/// Writes lines as they come, flushing whenever none waits.
fn write_all(waiting: &Receiver<String>, out: Output, shared: &Shared) {
    let mut out = BufWriter::new(out);
    while let Ok(first) = waiting.recv() {
        let batch: Vec<String> = waiting.try_iter().take(WAITING_MAX).collect();
        if let Some(new) = shared.reopened.lock().unwrap_or_else(PoisonError::into_inner).take() {
            out = BufWriter::new(new);
        }
        let mut lines = std::iter::once(first).chain(batch);
        let written = lines.try_for_each(|line| out.write_all(line.as_bytes()));
        if let Err(error) = written.and_then(|()| out.flush()) {
            tracing::warn!(%error, "lines of the access log are lost");
        }
    }
}

/// A request, until its answer is through.
#[derive(Debug)]
pub struct Entry {
    log: AccessLog,
    began: Instant,
    client: SocketAddr,
    method: Method,
    host: String,
    /// Its path and query. Like `host`, it is empty if there is no log.
    target: String,
    /// Its service, once it is known.
    pub service: Option<Arc<Service>>,
    /// The server that was asked last.
    pub server: Option<Arc<Server>>,
    /// How many servers were asked.
    pub tries: u32,
    /// The answer's.
    pub status: StatusCode,
    /// Bytes of the answer's body that went to the client.
    pub bytes: u64,
    /// Whether the body broke off.
    pub broken: bool,
}

impl Entry {
    /// The entry of a request that just came.
    pub fn new(log: &AccessLog, client: SocketAddr, request: &Request<Source>) -> Entry {
        let target = request.uri().path_and_query().filter(|_| log.lines.is_some());
        Entry {
            log: log.clone(),
            began: Instant::now(),
            client,
            method: request.method().clone(),
            host: if log.lines.is_some() { super::host(request) } else { String::new() },
            target: target.map_or("", |target| target.as_str()).to_owned(),
            service: None,
            server: None,
            tries: 0,
            status: StatusCode::OK,
            bytes: 0,
            broken: false,
        }
    }

    /// The same of a request that was read here.
    pub fn of(
        log: &AccessLog,
        client: SocketAddr,
        method: Method,
        host: &str,
        target: &str,
    ) -> Entry {
        let logs = log.lines.is_some();
        Entry {
            log: log.clone(),
            began: Instant::now(),
            client,
            method,
            host: if logs { host.to_owned() } else { String::new() },
            target: if logs { target.to_owned() } else { String::new() },
            service: None,
            server: None,
            tries: 0,
            status: StatusCode::OK,
            bytes: 0,
            broken: false,
        }
    }

    /// We answered by ourselves.
    pub fn answered(&mut self, status: StatusCode, bytes: u64) {
        self.status = status;
        self.bytes = bytes;
    }

    fn line(&self, ms: f64) -> String {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let line = serde_json::json!({
            "time": since_1970.as_millis() as u64,
            "client": self.client.to_string(),
            "method": self.method.as_str(),
            "host": self.host,
            "path": self.target,
            "status": self.status.as_u16(),
            "bytes": self.bytes,
            "ms": ms,
            "service": self.service.as_ref().map(|service| &service.name),
            "server": self.server.as_ref().map(|server| &server.about.id),
            "tries": self.tries,
            "broken": self.broken,
        });
        format!("{line}\n")
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        if let Some(service) = &self.service {
            service.counts.answered(self.status.as_u16(), took);
        }
        if let Some(lines) = &self.log.lines {
            let ms = (took.as_micros() as f64) / 1_000.0;
            if lines.try_send(self.line(ms)).is_err() {
                self.log.shared.lost.fetch_add(1, Relaxed);
            }
        }
    }
}
