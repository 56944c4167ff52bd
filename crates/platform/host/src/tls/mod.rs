//! TLS for a node's clients.
//!
//! Each protocol has an address of its own for TLS. HTTP and the services get the decrypted stream
//! directly. Redis and ZooKeeper are served on the node's thread, which must not spend time on
//! encryption. Their streams are decrypted on the services' threads, and
//! [`runtime::Cluster::serve_stream`] passes the bytes to the node in memory, together with the client's
//! address and the name in its certificate.
//!
//! Nodes among themselves encrypt their links where they make them, which is faster: [`peers`] has their
//! certificates.
//!
//! The cost of unauthenticated clients is bounded. A listener allows [`HANDSHAKES_MAX`] handshakes
//! at a time, each for at most [`HANDSHAKE_MAX`], and its connections count against the limit for
//! clients. Certificates are reloaded when their files change. If the new ones are unusable, the
//! old ones stay in use and the log says why.

mod files;
mod listener;
mod name;
pub mod peers;
mod pending;

pub use files::{CertificateFiles, Files};

use crate::services::Port;
use kit::{Preamble, StreamHandler};
use listener::TlsListener;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How long a client may take until it has shown that it speaks TLS.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Handshakes in progress at one listener; [`pending`] says what happens to further clients.
const HANDSHAKES_MAX: usize = 256;
/// How often the certificates' files are looked at.
const LOOK: Duration = Duration::from_secs(1);
/// Connections that the system keeps until they are accepted.
const BACKLOG: u32 = 1024;

/// A node's listeners with TLS.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Certificates and keys.
    pub files: Files,
    /// Their addresses, by the name of the protocol's listener.
    pub listeners: BTreeMap<&'static str, SocketAddr>,
    /// What they share.
    pub options: Options,
}

/// What all listeners share.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Seconds of silence after which a client's machine is asked whether it is there; 0: never.
    pub keepalive_s: u64,
    /// Whether a client is the user that its certificate names.
    pub names_users: bool,
}

/// A listener with TLS.
pub struct ListenerConfig {
    /// The protocol that it serves.
    pub protocol: Protocol,
    /// Where it listens.
    pub listen: SocketAddr,
    /// Who serves its clients.
    pub handler: Handler,
    /// The proxies in front of it.
    pub proxies: Arc<kit::proxy::Proxies>,
}

/// Who serves a client after the handshake.
pub enum Handler {
    /// The node's gateway with this number.
    Gateway(runtime::Cluster, usize),
    /// HTTP or a service.
    Service(Port, StreamHandler),
    /// A service that talks to its client before the handshake, and then names the handler.
    Preamble(Port, Arc<dyn Preamble>),
}

/// A protocol, for those who come without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Redis'.
    Redis,
    /// HTTP, and gRPC on top of it.
    Http,
    /// ZooKeeper's.
    ZooKeeper,
    /// That of a service.
    Other,
}

impl Protocol {
    /// What a client is told that does not speak TLS, in words that it can read.
    fn refusal(self) -> &'static [u8] {
        match self {
            Protocol::Redis => {
                b"-ERR this port speaks TLS: use rediss://, or --tls with redis-cli\r\n"
            }
            Protocol::Http => {
                b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\
                  Content-Length: 35\r\n\r\nthis port speaks TLS: use https://\n"
            }
            Protocol::ZooKeeper | Protocol::Other => b"",
        }
    }
}

/// Opens the listeners, and adds the tasks that serve them to `tasks`.
pub fn start(
    files: Files,
    configs: Vec<ListenerConfig>,
    options: Options,
    tasks: &mut JoinSet<()>,
) -> Result<(), String> {
    let acceptors = Arc::new(Mutex::new(files.acceptors()?));
    for config in configs {
        let listener = listen(config.listen);
        let listener =
            listener.map_err(|error| format!("listening on {}: {error}", config.listen))?;
        let tls_listener = TlsListener { config, acceptors: Arc::clone(&acceptors), options };
        tasks.spawn(Arc::new(tls_listener).serve(listener));
    }
    tasks.spawn(renew(files, acceptors, Files::acceptors));
    Ok(())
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
                tracing::warn!(%certificate, %error, "the previous TLS certificates stay in use");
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
