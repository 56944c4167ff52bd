//! One listener with TLS: does the handshake, and hands the decrypted stream to a service or a gateway.

use super::files::Acceptors;
use super::name::common_name;
use super::pending::{PendingHandshakes, Slot};
use super::{HANDSHAKE_MAX, HANDSHAKES_MAX, Handler, ListenerConfig, Options, Protocol};
use crate::services::{Arrival, Port};
use base::Bytes;
use kit::StreamHandler;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::server::TlsStream;
use wire::visitor::{AnonymousAccess, Visitor};

/// What the first byte of every TLS connection is.
const HANDSHAKE: u8 = 22;
/// How long a refused client has to take its refusal. A socket that closes with bytes unread is reset,
/// and its client may never see the last answer.
const LINGER: Duration = Duration::from_secs(2);

/// What a listener needs for each client.
pub(super) struct TlsListener {
    pub(super) config: ListenerConfig,
    pub(super) options: Options,
    pub(super) acceptors: Arc<Mutex<Acceptors>>,
}

/// Who serves one client after its handshake.
enum Next {
    Gateway(runtime::Cluster, usize),
    Service(Port, StreamHandler),
}

impl TlsListener {
    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) {
        let pending = PendingHandshakes::new(HANDSHAKES_MAX);
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "a TLS client could not be accepted");
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let (tls_listener, slot) = (Arc::clone(&self), pending.enter(from.ip()).await);
            tokio::spawn(async move {
                if let Err(error) = tls_listener.attend(stream, from, slot).await {
                    tracing::debug!(%from, %error, "a TLS connection was closed");
                }
            });
        }
    }

    async fn attend(&self, mut stream: TcpStream, from: SocketAddr, slot: Slot) -> io::Result<()> {
        let local = runtime::prepare_socket(&stream, self.options.keepalive_s)?;
        let greet = async {
            let client = self.config.proxies.client_of(&mut stream, from).await?;
            Ok::<_, io::Error>((client, self.greet(stream).await?))
        };
        let (client, (outside, handler)) = tokio::select! {
            greeted = timeout(HANDSHAKE_MAX, greet) => greeted??,
            () = slot.lost() => return Err(io::Error::other("too many TLS handshakes are in progress")),
        };
        let is_address_known = client.is_some();
        let visitor =
            Visitor { is_address_known, ..self.visitor(&outside, client.unwrap_or(from)) };
        match handler {
            Next::Gateway(node, gateway) => {
                node.serve_stream(gateway, visitor, local, outside).await
            }
            Next::Service(port, handler) => {
                let exposed = !self.config.listen.ip().is_loopback();
                let Visitor { address, user: certified_user, .. } = visitor;
                let proxies = Arc::clone(&self.config.proxies);
                let arrival = Arrival {
                    address,
                    is_address_known,
                    certified_user,
                    exposed,
                    tls: true,
                    proxies,
                };
                port.serve(port.admit(), outside, |stream| stream.get_ref().0, arrival, handler)
                    .await;
                Ok(())
            }
        }
    }

    /// Shakes hands, or says what is expected here.
    async fn greet(&self, mut stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, Next)> {
        let next = match &self.config.handler {
            Handler::Gateway(node, gateway) => Next::Gateway(node.clone(), *gateway),
            Handler::Service(port, handler) => Next::Service(port.clone(), Arc::clone(handler)),
            Handler::Preamble(port, preamble) => {
                Next::Service(port.clone(), preamble.exchange(&mut stream).await?)
            }
        };
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first[0] != HANDSHAKE {
            stream.write_all(self.config.protocol.refusal()).await?;
            stream.shutdown().await?;
            timeout(LINGER, copy(&mut stream, &mut sink())).await??;
            return Err(io::Error::other("the client does not speak TLS"));
        }
        let acceptor = {
            let acceptors = self.acceptors.lock().expect("nobody panics with it");
            if self.config.protocol == Protocol::Http { &acceptors.http } else { &acceptors.other }
                .clone()
        };
        Ok((acceptor.accept(stream).await?, next))
    }

    fn visitor(&self, stream: &TlsStream<TcpStream>, from: SocketAddr) -> Visitor {
        if !self.options.names_users {
            return Visitor::at(from);
        }
        let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let name = own.and_then(|certificate| common_name(certificate)).unwrap_or_default();
        // Or it could leave its rules behind by saying to be a user who has no password.
        let anonymous = AnonymousAccess::Barred;
        Visitor { user: Some(Bytes::copy_from_slice(name)), anonymous, ..Visitor::at(from) }
    }
}
