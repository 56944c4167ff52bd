//! Admits the clients of one listener, with or without TLS, and hands them to its service.

use super::socket::Socket;
use base::Bytes;
use kit::proxy::Proxies;
use kit::standby::Gate;
use kit::{Connection, Listener, Stream, StreamHandler};
use resources::connections::{Share, Slot};
use resources::{Resources, tasks};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// How long a refused client has to take its refusal. A socket that closes with bytes unread is
/// reset, and its client may never see the last answer.
const LINGER: Duration = Duration::from_millis(200);

/// The listeners that the node's own thread serves. They have no [`Port`].
pub const GATEWAYS: [&str; 2] = ["resp", "zookeeper"];

/// A listener with its share of the node.
#[derive(Clone)]
pub struct Port {
    /// Its declaration.
    pub listener: Listener,
    /// Its connections.
    pub share: Share,
    /// The node's memory and requests.
    pub resources: Resources,
    /// It has no clients while this is closed.
    pub gate: Gate,
    /// What its clients wait for, if anything.
    pub first_reading: Option<crate::settings::FirstReading>,
}

/// What is known of a client when its connection is ready.
pub struct Arrival {
    /// Its address.
    pub address: SocketAddr,
    /// See [`Connection::is_address_known`].
    pub is_address_known: bool,
    /// See [`Connection::certified_user`].
    pub certified_user: Option<Bytes>,
    /// See [`Connection::exposed`].
    pub exposed: bool,
    /// Whether it speaks TLS.
    pub tls: bool,
    /// The proxies in front of its port.
    pub proxies: Arc<Proxies>,
}

impl Port {
    /// Accepts clients without TLS.
    pub async fn accept(
        self,
        (listener, proxies): (TcpListener, Arc<Proxies>),
        handler: StreamHandler,
        keepalive_s: u64,
    ) {
        let exposed = !listener.local_addr().is_ok_and(|address| address.ip().is_loopback());
        loop {
            let (mut stream, address) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "a client could not be accepted");
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            if runtime::prepare_socket(&stream, keepalive_s).is_err() {
                continue; // The client has already gone.
            }
            let address = SocketAddr::new(address.ip().to_canonical(), address.port());
            // Tasks do not start in the order of their clients' arrival.
            let (slot, port, handler) = (self.admit(), self.clone(), handler.clone());
            let proxies = Arc::clone(&proxies);
            tokio::spawn(async move {
                // A client that is refused needs no address, and must not wait without a slot.
                let client = match slot {
                    Some(_) => proxies.client_of(&mut stream, address).await,
                    None => Ok(None),
                };
                let Ok(client) = client else { return };
                let (address, is_address_known) = (client.unwrap_or(address), client.is_some());
                let arrival = Arrival {
                    address,
                    is_address_known,
                    certified_user: None,
                    exposed,
                    tls: false,
                    proxies,
                };
                port.serve(slot, stream, |it| it, arrival, handler).await;
            });
        }
    }

    /// Room for a client, if there is any.
    pub fn admit(&self) -> Option<Slot> {
        self.share
            .admit()
            .or_else(|| self.listener.serves_over_limit.then(|| self.share.admit_extra())?)
    }

    /// Serves one client, or tells it that the listener is full or closed. `tcp` finds the stream's socket.
    pub async fn serve<S: Stream + 'static>(
        &self,
        slot: Option<Slot>,
        mut stream: S,
        tcp: fn(&S) -> &TcpStream,
        arrival: Arrival,
        handler: StreamHandler,
    ) {
        let Arrival { address, is_address_known, certified_user, exposed, tls, proxies } = arrival;
        if let Some(reading) = self.first_reading.as_ref().filter(|_| slot.is_some()) {
            reading.wait().await;
        }
        let is_closed = self.gate.is_closed();
        let Some(slot) = slot.filter(|_| !is_closed) else {
            let Listener { refusal, when_closed, .. } = self.listener;
            let refuse = async {
                stream.write_all(if is_closed { when_closed } else { refusal }).await?;
                stream.shutdown().await?;
                copy(&mut stream, &mut sink()).await
            };
            return drop(timeout(LINGER, Box::pin(refuse)).await);
        };
        let client = self.resources.client(self.listener.name, address).in_slot(&slot);
        let socket = Socket::new(stream, client.clone());
        let client = client.watched_by(socket.hang_up_probe(tcp));
        let connection = Connection {
            address,
            is_address_known,
            certified_user,
            certified_incarnation: None,
            exposed: exposed || proxies.exist(),
            proxies: Some(proxies).filter(|it| it.exist()),
            tls,
            client: client.clone(),
        };
        tokio::select! {
            biased;
            // It comes first, so that nothing is acknowledged afterwards.
            () = self.gate.until_closed() => {}
            _ = tasks::contain("a connection", handler(Box::new(socket), connection)) => {}
            () = client.stuck() => {}
            () = slot.displaced() => {}
        }
    }
}
