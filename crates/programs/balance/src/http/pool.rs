//! Connections to a server that are kept for later requests.
//!
//! Each server has a pool that all clients share. A connection that speaks for one client goes into
//! a private pool instead, which ends with that client's connection: one that began with a PROXY
//! protocol header, or one that NTLM or Negotiate has authenticated.

use super::Body;
use super::http2::client::{Connection, Slot};
use crate::net::task::Task;
use hyper::client::conn::http1::SendRequest;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// Idle connections to a server that are kept.
const IDLE_MAX: usize = 128;
/// How long an idle connection is trusted. Many servers close theirs after a minute or more.
const IDLE_FOR: Duration = Duration::from_secs(30);
/// How long a connection may take to become ready after its last response.
const READY_WITHIN: Duration = Duration::from_secs(1);

/// Connections to one server.
#[derive(Debug, Default)]
pub struct Pool {
    /// Whether it belongs to one client.
    pub(super) is_private: bool,
    /// Those of [`plain`](super::plain) requests.
    plain: Mutex<Vec<(TcpStream, Instant)>>,
    http1: Mutex<Vec<(Http1, Instant)>>,
    /// These stay here while they are in use, with the time of their last request.
    http2: Mutex<Vec<(Arc<Connection>, Instant)>>,
    /// Held while an HTTP/2 connection is opened, so that a burst of requests opens only one.
    pub(super) opening: tokio::sync::Mutex<()>,
}

/// An HTTP/1.1 connection. Dropping it closes it.
#[derive(Debug)]
pub struct Http1 {
    pub sender: SendRequest<Body>,
    pub task: Task,
}

impl Pool {
    /// A pool for one client.
    pub(super) fn private() -> Pool {
        Pool { is_private: true, ..Pool::default() }
    }

    pub(super) async fn take_http1(&self) -> Option<Http1> {
        loop {
            let (mut kept, since) = lock(&self.http1).pop()?;
            if since.elapsed() > IDLE_FOR && !self.is_private {
                // The others have waited for longer still.
                lock(&self.http1).clear();
                return None;
            }
            if !kept.sender.is_ready() {
                // Its last response just ended, and the task that drives it has yet to notice.
                let _ = tokio::time::timeout(READY_WITHIN, kept.sender.ready()).await;
            }
            if kept.sender.is_ready() {
                return Some(kept);
            }
        }
    }

    pub(super) fn put_http1(&self, connection: Http1) {
        let mut idle = lock(&self.http1);
        if idle.len() < IDLE_MAX && !connection.sender.is_closed() {
            idle.push((connection, Instant::now()));
        }
    }

    /// A slot on the oldest connection that has one free, so that surplus ones fall idle.
    pub(super) fn take_http2(&self) -> Option<Slot> {
        let (mut all, now) = (lock(&self.http2), Instant::now());
        all.retain(|(connection, used)| {
            !connection.is_retired() && (!connection.is_idle() || now - *used < IDLE_FOR)
        });
        all.iter_mut().find_map(|(connection, used)| connection.reserve().inspect(|_| *used = now))
    }

    pub(super) fn put_http2(&self, connection: Arc<Connection>) {
        lock(&self.http2).push((connection, Instant::now()));
    }

    /// A connection for a plain request that, as far as is known, the server has not closed.
    pub(super) fn take_plain(&self) -> Option<TcpStream> {
        loop {
            let (stream, since) = lock(&self.plain).pop()?;
            if since.elapsed() > IDLE_FOR {
                lock(&self.plain).clear();
                return None;
            }
            let silent = stream.try_read(&mut [0]);
            if silent.is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
                return Some(stream);
            }
        }
    }

    /// Keeps one whose response has ended.
    pub(super) fn put_plain(&self, stream: TcpStream) {
        let mut idle = lock(&self.plain);
        if idle.len() < IDLE_MAX {
            idle.push((stream, Instant::now()));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
