//! Accepts connections. What a port serves may change at any time. If the change affects open
//! connections, or the port is closed, they are asked to end after their current requests.

use super::task::Task;
use rustix::net::sockopt::set_ip_freebind;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::watch;

/// Connections that wait to be accepted.
const WAITING_MAX: u32 = 1_024;

/// Opens a port; with `anywhere` also at an address that this machine doesn't have now.
pub fn open_tcp(address: SocketAddr, anywhere: bool) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    if anywhere {
        set_ip_freebind(&socket, true)?;
    }
    socket.bind(address)?;
    socket.listen(WAITING_MAX)
}

/// The same for datagrams.
pub fn open_udp(address: SocketAddr, anywhere: bool) -> std::io::Result<UdpSocket> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(family, SocketType::DGRAM, flags, None)?;
    if anywhere {
        set_ip_freebind(&socket, true)?;
    }
    bind(&socket, &address)?;
    UdpSocket::from_std(socket.into())
}

/// Something that answers connections.
pub trait Serve: Send + Sync {
    /// Connections at a time.
    fn connections_max(&self) -> usize;
    /// The settings that a connection is bound to once it is accepted. When a reload changes them,
    /// open connections are asked to stop.
    fn terms(&self) -> String;
    /// Serves one to its end.
    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served;
}

/// The future of a connection.
pub type Served = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A connection.
#[derive(Debug)]
pub struct About {
    /// Where it comes from.
    pub client: SocketAddr,
    /// Turns true when no new requests should be taken on it.
    pub stop: watch::Receiver<bool>,
    /// While this lives, the connection counts.
    pub open: Open,
}

/// Waits until a connection should take no new requests.
pub async fn stopped(mut stop: watch::Receiver<bool>) {
    // The sender is dropped only after it has sent true.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Counts open connections.
#[derive(Debug)]
pub struct Open(Arc<AtomicUsize>);

impl Open {
    /// One more.
    pub fn new(count: &Arc<AtomicUsize>) -> Open {
        count.fetch_add(1, Relaxed);
        Open(Arc::clone(count))
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// A port and what it serves. Dropping it closes the port and asks its connections to stop.
pub struct Port {
    serving: watch::Sender<Serving>,
    _accepting: Task,
}

struct Serving {
    serves: Arc<dyn Serve>,
    /// Shared by all connections that were accepted under the same terms.
    stop: watch::Sender<bool>,
}

impl Port {
    /// Serves new connections to `listener`.
    pub fn open(listener: TcpListener, serves: Arc<dyn Serve>, all: &Arc<AtomicUsize>) -> Port {
        let serving = watch::Sender::new(Serving { serves, stop: watch::Sender::new(false) });
        let accepting = Task::spawn(accept(listener, serving.subscribe(), Arc::clone(all)));
        Port { serving, _accepting: accepting }
    }

    /// Serves new connections in another way.
    pub fn serve(&self, serves: Arc<dyn Serve>) {
        self.serving.send_modify(|serving| {
            if serving.serves.terms() != serves.terms() {
                std::mem::replace(&mut serving.stop, watch::Sender::new(false)).send_replace(true);
            }
            serving.serves = serves;
        });
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.serving.borrow().stop.send_replace(true);
    }
}

async fn accept(listener: TcpListener, serving: watch::Receiver<Serving>, all: Arc<AtomicUsize>) {
    let here = Arc::new(AtomicUsize::new(0));
    loop {
        let (stream, client) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                // Out of file descriptors, mostly: some will be free again.
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let (serves, stop) = {
            let serving = serving.borrow();
            (Arc::clone(&serving.serves), serving.stop.subscribe())
        };
        if here.load(Relaxed) >= serves.connections_max() {
            // Closing at once tells the client more than a queue that never moves.
            continue;
        }
        let (here, all) = (Open::new(&here), Open::new(&all));
        let about = About { client, stop, open: here };
        tokio::spawn(async move {
            serves.serve(stream, about).await;
            drop(all);
        });
    }
}
