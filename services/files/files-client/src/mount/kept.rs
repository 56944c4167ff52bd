//! What keeps an open file readable after its object was replaced or deleted.
//!
//! A small object is fetched when it is opened. A larger one is pinned in the cluster.

use crate::client::{self, Client, Object, Url};
use bytes::Bytes;
use kit::cli::report::{self, Exit};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant};

/// The size up to which an object is kept in memory.
const FETCHED_BYTES_MAX: u64 = 128 << 10;
/// A pin lasts five times as long.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 120_000 });

#[derive(Clone)]
pub enum Kept {
    Bytes(Bytes),
    Pin(Arc<Pin>),
}

/// It ends when it is dropped.
pub struct Pin {
    url: Url,
    id: String,
    ended: Sender<String>,
}

/// The pins of this mount.
pub struct Pins {
    client: Client,
    /// The object and the entity tag of each.
    held: Mutex<BTreeMap<String, (Url, String)>>,
    ended: Sender<String>,
    warning: Once,
}

/// Where the stored bytes of a file are.
pub struct Origin {
    /// Its object, unless it has lost its name.
    pub url: Option<Url>,
    pub etag: String,
    pub kept: Option<Kept>,
}

impl Pins {
    /// Starts the thread that renews and ends them.
    pub fn start(client: Client) -> Arc<Pins> {
        let (ended, events) = mpsc::channel();
        let pins = Arc::new(Pins { client, held: Mutex::default(), ended, warning: Once::new() });
        let own = Arc::clone(&pins);
        std::thread::spawn(move || own.maintain(&events));
        pins
    }

    /// Keeps an object's bytes. Returns `None` if it is empty or has changed, or if the cluster
    /// does not pin it.
    pub fn keep(&self, url: &Url, object: &Object) -> client::Result<Option<Kept>> {
        if object.size <= FETCHED_BYTES_MAX {
            return match self.client.get_range(url, 0..object.size, Some(&object.etag)) {
                Err(error) if is_gone(&error) => Ok(None),
                bytes => Ok(Some(bytes?).filter(|it| !it.is_empty()).map(Kept::Bytes)),
            };
        }
        let [high, low] = [(); 2].map(|()| RandomState::new().hash_one(std::process::id()));
        let id = format!("{high:016x}{low:016x}");
        match self.client.pin(url, &id, &object.etag) {
            Ok(()) => {
                self.held().insert(id.clone(), (url.clone(), object.etag.clone()));
                let pin = Pin { url: url.clone(), id, ended: self.ended.clone() };
                return Ok(Some(Kept::Pin(Arc::new(pin))));
            }
            Err(error) if is_gone(&error) => {}
            Err(error) => self.warning.call_once(|| {
                report::say(&format!(
                    "warning: a file will be unreadable if it is replaced: {error}"
                ));
            }),
        }
        Ok(None)
    }

    pub fn end_all(&self) {
        let ids = Vec::from_iter(self.held().keys().cloned());
        ids.iter().for_each(|id| self.end(id));
    }

    fn maintain(&self, ended: &Receiver<String>) {
        let mut renewed = Instant::now();
        loop {
            if let Ok(id) = ended.recv_timeout(RENEWAL_INTERVAL.saturating_sub(renewed.elapsed())) {
                self.end(&id);
            }
            if renewed.elapsed() >= RENEWAL_INTERVAL {
                renewed = Instant::now();
                let held = self.held().clone();
                // A failure is tried again next time, and shows only in a read that needs the pin.
                held.iter().for_each(|(id, (url, etag))| drop(self.client.pin(url, id, etag)));
            }
        }
    }

    fn end(&self, id: &str) {
        let pin = self.held().remove(id);
        drop(pin.map(|(url, _)| self.client.unpin(&url, id)));
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<String, (Url, String)>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let _ = self.ended.send(std::mem::take(&mut self.id));
    }
}

impl Origin {
    /// Reads a range that lies inside the file. It fails with `ESTALE` if the bytes are gone.
    pub fn fetch(&self, client: &Client, range: Range<u64>) -> io::Result<Bytes> {
        let stale = || io::Error::from(rustix::io::Errno::STALE);
        if let Some(Kept::Bytes(bytes)) = &self.kept {
            let wanted = bytes.get(range.start as usize..range.end as usize).ok_or_else(stale)?;
            return Ok(bytes.slice_ref(wanted));
        }
        let mut fetched =
            self.url.as_ref().map(|url| client.get_range(url, range.clone(), Some(&self.etag)));
        if let Some(Kept::Pin(pin)) = &self.kept
            && fetched.as_ref().is_none_or(|it| it.as_ref().is_err_and(is_gone))
        {
            fetched = Some(client.read_pin(&pin.url, &pin.id, range.clone()));
        }
        match fetched.ok_or_else(stale)? {
            Ok(bytes) if bytes.len() as u64 == range.end - range.start => Ok(bytes),
            Ok(bytes) => Err(io::Error::other(format!("got {} bytes for {range:?}", bytes.len()))),
            Err(error) if is_gone(&error) => Err(stale()),
            Err(error) => Err(error.into()),
        }
    }
}

fn is_gone(error: &client::Error) -> bool {
    error.exit == Exit::Conflict || error.is_not_found()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{Method, Request, Response};
    use kit::cli::report::Failed;
    use kit::cli::{HttpAccess, Session};

    /// Reports each request, and refuses the second.
    struct Recorder(Sender<(Method, String)>, Mutex<u64>);

    impl Session for Recorder {
        fn send(&self, request: Request<Bytes>, _: Duration) -> Result<Response<Bytes>, Failed> {
            let _ = self.0.send((request.method().clone(), request.uri().to_string()));
            let mut count = self.1.lock().unwrap();
            *count += 1;
            let status = if *count == 2 { 403 } else { 200 };
            Ok(Response::builder().status(status).body(Bytes::new()).unwrap())
        }

        fn access(&self) -> Result<HttpAccess, Failed> {
            unreachable!("pins start no other program")
        }
    }

    #[test]
    fn a_pin_is_renewed_also_after_a_failure_until_it_is_dropped() {
        let (sender, requests) = mpsc::channel();
        let pins = Pins::start(Client::new(Arc::new(Recorder(sender, Mutex::default()))));
        let object = Object { size: 1 << 20, etag: "tag".into(), ..Object::default() };
        let kept = pins.keep(&Url::default().with_key("k"), &object).unwrap();
        let first = requests.recv().unwrap();
        assert!(requests.iter().take(3).all(|renewal| renewal == first));
        drop(kept);
        let (method, target) = requests.iter().find(|request| *request != first).unwrap();
        assert!(method == Method::DELETE && first.1.starts_with(&target), "{method} {target}");
        assert!(pins.held().is_empty());
    }
}
