//! TLS in front of a node's doors.
//!
//! A door that speaks TLS is an address of its own. Behind it bytes go on to the plain door, which may then
//! stay on loopback: so all protocols have the same TLS, and each is [told](wire::visitor) where the
//! client is and whom its certificate names.
//!
//! ```text
//! rediss://db1:6380 ── TLS ──▶ [tls] resp ── loopback ──▶ [listen] resp
//! ```
//!
//! Nodes among themselves encrypt their links where they make them, which is faster: [`peers`] has their
//! certificates.
//!
//! What a stranger can cost is bounded: [`HANDSHAKES_MAX`] at a door, each for [`HANDSHAKE_MAX`], and as many
//! connections as clients may have. Certificates are read again when their files change; if they can't be
//! used, those before stay, and the log says why.

pub mod create;
mod files;
mod gate;
mod lobby;
mod name;
pub mod peers;

pub use files::Files;

use gate::Gate;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::time::sleep;
use wire::visitor::Pass;

/// How long a client may take until it has shown that it speaks TLS.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Clients that may be at it at one door; see [`lobby`] for those beyond.
const HANDSHAKES_MAX: usize = 256;
/// How often the certificates' files are looked at.
const LOOK: Duration = Duration::from_secs(1);
/// Connections that the system keeps until they are accepted.
const BACKLOG: u32 = 1024;

/// What all doors share.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Clients at a time.
    pub connections_max: usize,
    /// Seconds of silence after which a client's machine is asked whether it is there; 0: never.
    pub keepalive_s: u64,
    /// Whether a client is the user that its certificate names.
    pub names_users: bool,
    /// What the plain doors know these by.
    pub pass: Pass,
}

/// A door with TLS.
#[derive(Clone, Copy, Debug)]
pub struct Door {
    /// What speaks behind it.
    pub speaks: Speaks,
    /// Where it listens.
    pub listen: SocketAddr,
    /// The plain door.
    pub to: SocketAddr,
}

/// A protocol, for those who come without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speaks {
    /// Redis'.
    Redis,
    /// HTTP.
    Http,
    /// ZooKeeper's.
    ZooKeeper,
}

impl Speaks {
    /// What a client is told that is one too many.
    fn full(self) -> &'static [u8] {
        match self {
            Speaks::Redis => b"-ERR max number of clients reached\r\n",
            Speaks::Http => b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n",
            Speaks::ZooKeeper => b"",
        }
    }

    /// What a client is told that does not speak TLS, in words that it can read.
    fn refusal(self) -> &'static [u8] {
        match self {
            Speaks::Redis => {
                b"-ERR this port speaks TLS: use rediss://, or --tls with redis-cli\r\n"
            }
            Speaks::Http => {
                b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\
                  Content-Length: 35\r\n\r\nthis port speaks TLS: use https://\n"
            }
            Speaks::ZooKeeper => b"",
        }
    }
}

/// Running doors. Dropping it closes them.
#[derive(Debug)]
pub struct Front {
    runtime: Option<Runtime>,
}

impl Drop for Front {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Opens the doors.
pub fn start(files: Files, doors: &[Door], options: Options) -> Result<Front, String> {
    let acceptor = Arc::new(Mutex::new(files.acceptor()?));
    let mut runtime = Builder::new_multi_thread();
    let runtime = runtime.worker_threads(2).thread_name("tls").enable_all().build();
    let runtime = runtime.map_err(|error| format!("no threads for TLS: {error}"))?;
    let room = Arc::new(Semaphore::new(options.connections_max));
    for door in doors {
        let listener = runtime.block_on(async { listen(door.listen) });
        let listener =
            listener.map_err(|error| format!("listening on {}: {error}", door.listen))?;
        let gate =
            Gate { door: *door, acceptor: Arc::clone(&acceptor), room: Arc::clone(&room), options };
        runtime.spawn(Arc::new(gate).serve(listener));
    }
    runtime.spawn(renew(files, acceptor, Files::acceptor));
    Ok(Front { runtime: Some(runtime) })
}

/// Reads the certificates again whenever their files change, and has them used.
async fn renew<T>(files: Files, used: Arc<Mutex<T>>, read: fn(&Files) -> Result<T, String>) {
    let certificate = files.certificate.display();
    let mut seen = files.stamps();
    loop {
        sleep(LOOK).await;
        let now = files.stamps();
        if now == seen {
            continue;
        }
        match read(&files) {
            Ok(renewed) => {
                *used.lock().expect("nobody panics with it") = renewed;
                tracing::info!(%certificate, "the certificates for TLS have changed, and are in use");
            }
            Err(error) => {
                tracing::warn!(%certificate, %error, "the certificates for TLS stay as they were");
            }
        }
        seen = now;
    }
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}
