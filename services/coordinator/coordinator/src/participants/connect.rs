//! Opens connections to participants, after checking where they would lead.

use super::address::host_and_port;
use super::allow::{AllowedHosts, reaches};
use futures_util::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

/// How long the resolved addresses of the cluster's nodes are used.
const NODES_LAST: Duration = Duration::from_secs(10);

/// Applies the allowed hosts, and refuses the cluster's own listeners.
///
/// A node knows all its own listeners, and the addresses that the others advertise. Reached under
/// another address, HTTP and gRPC listeners refuse the calls by [`kit::OUTBOUND_HEADER`].
pub struct Guard {
    allowed: kit::Live<AllowedHosts>,
    context: kit::Context,
    /// The addresses of the nodes, and when they were resolved.
    nodes: Mutex<Option<(Duration, Vec<SocketAddr>)>>,
}

/// Makes connections for one version of HTTP.
#[derive(Clone)]
pub struct Connector {
    guard: Arc<Guard>,
    /// The version's name for ALPN.
    protocol: &'static [u8],
}

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Guard {
    pub fn new(allowed: kit::Live<AllowedHosts>, context: kit::Context) -> Guard {
        Guard { allowed, context, nodes: Mutex::default() }
    }

    /// Checks a host as it is written, without resolving it.
    pub fn check_named(&self, host: &str, port: u16) -> Result<(), String> {
        self.allowed.get().check_host(host, port)?;
        let localhost =
            host.eq_ignore_ascii_case("localhost").then_some(Ipv4Addr::LOCALHOST.into());
        match host.parse().ok().or(localhost) {
            Some(ip) => self.check_resolved(host, SocketAddr::new(ip, port), &[]),
            None => Ok(()),
        }
    }

    /// The addresses of a host. All of them must be allowed.
    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        self.check_named(host, port).map_err(io::Error::other)?;
        let addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
        let nodes = self.nodes().await;
        for &address in &addresses {
            self.check_resolved(host, address, &nodes).map_err(io::Error::other)?;
        }
        Ok(addresses)
    }

    fn check_resolved(
        &self,
        host: &str,
        to: SocketAddr,
        nodes: &[SocketAddr],
    ) -> Result<(), String> {
        self.allowed.get().check_resolved(host, to)?;
        // Only an address of this machine can be bound.
        let is_local = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
        let mut listeners = self.context.listeners().iter().chain(nodes);
        if listeners.any(|&listener| reaches(to, listener, is_local)) {
            return Err(format!("{to} is a listener of this cluster, which is never called"));
        }
        Ok(())
    }

    async fn nodes(&self) -> Vec<SocketAddr> {
        let mut cached = self.nodes.lock().await;
        let now = self.context.database().now();
        if let Some((_, nodes)) = cached.as_ref().filter(|(at, _)| now < *at + NODES_LAST) {
            return nodes.clone();
        }
        let mut nodes = Vec::new();
        let mut addresses = self.context.node_addresses().await;
        for node in self.context.nodes().await.iter() {
            let listeners = node.listeners.values().chain(node.tls_listeners.values());
            addresses.extend(listeners.map(ToString::to_string));
        }
        for node in addresses {
            nodes.extend(lookup_host(node).await.into_iter().flatten());
        }
        cached.insert((now, nodes)).1.clone()
    }
}

/// It trusts the authorities in the file that `SSL_CERT_FILE` names, or else the system's.
static TLS: LazyLock<Result<ClientConfig, String>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    let named = std::env::var_os("SSL_CERT_FILE").map(Into::into);
    if let Some(file) = named.or_else(|| openssl_probe::probe().cert_file) {
        match CertificateDer::pem_file_iter(&file) {
            Ok(authorities) => drop(roots.add_parsable_certificates(authorities.flatten())),
            Err(error) => tracing::warn!(?file, %error, "cannot read the trusted authorities"),
        }
    }
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
});

impl Connector {
    /// The connector for the version of HTTP with this name in ALPN.
    pub fn new(guard: &Arc<Guard>, protocol: &'static [u8]) -> Connector {
        Connector { guard: Arc::clone(guard), protocol }
    }

    fn tls(&self) -> io::Result<TlsConnector> {
        let mut config = TLS.clone().map_err(io::Error::other)?;
        config.alpn_protocols = vec![self.protocol.to_vec()];
        Ok(Arc::new(config).into())
    }

    async fn connect(self, uri: Uri) -> io::Result<TokioIo<Box<dyn Stream>>> {
        let (host, port) = host_and_port(&uri);
        let stream = TcpStream::connect(&self.guard.resolve(host, port).await?[..]).await?;
        stream.set_nodelay(true)?;
        if uri.scheme_str() != Some("https") {
            return Ok(TokioIo::new(Box::new(stream)));
        }
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(TokioIo::new(Box::new(self.tls()?.connect(name, stream).await?)))
    }
}

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}
