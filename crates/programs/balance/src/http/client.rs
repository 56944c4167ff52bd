//! A client's connection, from its first byte to the protocol that serves it.

use super::pool::Pool;
use super::upgrade::http1_tunnel;
use super::{Inbound, Interims, Site, Source, answer, http2, plain};
use crate::net::alarm::after;
use crate::net::interim::Outbox;
use crate::net::io::{Io, Stream};
use crate::net::listen::{About, Open, Serve, Served, stopped};
use crate::net::proxy_protocol;
use crate::registry::{Server, Service};
use hyper::body::Incoming;
use hyper::header::{HeaderValue, UPGRADE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Version};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io::{Error, Result};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::net::TcpStream;
use tokio::sync::watch;

/// Serves an HTTP port. Every request uses the port's latest site, also on an older connection.
pub struct Listener(pub watch::Receiver<Arc<Site>>);

/// A client's connection, as its requests see it.
pub struct Client {
    pub(super) sites: watch::Receiver<Arc<Site>>,
    pub(super) address: SocketAddr,
    /// The address that it connected to. The plain relay does not need it, and leaves it unset.
    local: OnceLock<SocketAddr>,
    pub(super) secure: bool,
    /// Its IP address, as servers are told it.
    pub(super) forwarded: HeaderValue,
    /// Set once HTTP/1 ends on it, so that any bytes may pass.
    gate: Arc<AtomicBool>,
    private: Mutex<Vec<PrivatePool>>,
    _open: Open,
}

/// Connections to a server that only this client may use.
struct PrivatePool {
    service: String,
    server: Arc<Server>,
    pool: Arc<Pool>,
    is_authenticated: bool,
}

impl Serve for Listener {
    fn connections_max(&self) -> usize {
        self.0.borrow().about.connections
    }

    fn terms(&self) -> String {
        let site = self.0.borrow();
        format!("http, TLS: {}, PROXY: {}", site.tls.is_some(), site.about.proxy_protocol)
    }

    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            let client = about.client;
            if let Err(error) = self.connection(stream, about).await {
                tracing::debug!(%client, %error, "a connection failed");
            }
        })
    }
}

impl Listener {
    async fn connection(&self, stream: TcpStream, about: About) -> Result<()> {
        let site = Arc::clone(&self.0.borrow());
        let head_until = after(site.about.head_timeout.0);
        let greeted = tokio::time::timeout_at(head_until, greet(&site, stream, about.client));
        let (mut io, is_http2, address) = greeted.await??;
        io.limit_sending(site.about.send_timeout.0);
        let forwarded = HeaderValue::try_from(address.ip().to_canonical().to_string());
        let client = Arc::new(Client {
            sites: self.0.clone(),
            address,
            local: OnceLock::new(),
            secure: site.tls.is_some(),
            forwarded: forwarded.map_err(Error::other)?,
            gate: Arc::default(),
            private: Mutex::default(),
            _open: about.open,
        });
        drop(site);
        if !is_http2
            && plain::serve(&client, &mut io, &about.stop, head_until).await? == plain::Next::Ended
        {
            return Ok(());
        }
        let local = io.local_addr()?;
        client.local.get_or_init(|| local);
        // These futures are large, and most connections need neither.
        match is_http2 {
            true => Box::pin(http2::server::serve(&client, io, about.stop, head_until)).await,
            false => Box::pin(serve_http1(client, io, about.stop)).await,
        }
    }
}

/// Reads the PROXY header and does the TLS handshake, where the site has them. Returns the
/// connection, whether it speaks HTTP/2, and the client's address.
async fn greet(
    site: &Site,
    mut stream: TcpStream,
    mut address: SocketAddr,
) -> Result<(Io, bool, SocketAddr)> {
    // Small answers should not wait for more to come. A socket that can't do it still works.
    let _ = stream.set_nodelay(true);
    if site.about.proxy_protocol {
        address = proxy_protocol::read(&mut stream).await?.unwrap_or(address);
    }
    let Some(tls) = &site.tls else {
        let mut io = Io::new(Stream::Plain(stream));
        let is_http2 = io.speaks_http2().await?;
        return Ok((io, is_http2, address));
    };
    let stream = tls.accept(stream).await?;
    let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
    Ok((Io::new(Stream::Tls(Box::new(stream.into()))), is_http2, address))
}

async fn serve_http1(client: Arc<Client>, mut io: Io, stop: watch::Receiver<bool>) -> Result<()> {
    let outbox = Arc::new(Outbox::default());
    io.guard(Arc::clone(&client.gate));
    io.send_interims(Arc::clone(&outbox));
    let (head_timeout, head_max) = {
        let site = client.site();
        (site.about.head_timeout.0, site.about.head_max)
    };
    let service = service_fn(move |mut request: Request<Incoming>| {
        let (client, outbox) = (Arc::clone(&client), Arc::clone(&outbox));
        async move {
            // HTTP/1.0 has neither interim responses nor upgrades.
            let (interims, upgrades) = match request.version() {
                Version::HTTP_10 => (Interims::Dropped, false),
                _ => (Interims::Http1(Arc::clone(&outbox), outbox.request()), true),
            };
            let upgrades = upgrades && request.headers().contains_key(UPGRADE);
            let tunnel = upgrades.then(|| http1_tunnel(hyper::upgrade::on(&mut request)));
            let request = request.map(Source::Http1);
            let response = answer(&client, Inbound { request, interims, tunnel }).await;
            outbox.finish_request().await;
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(head_timeout)
        .max_header_size(head_max)
        .max_buf_size(head_max.saturating_add(8_192))
        .serve_connection(TokioIo::new(io), service)
        .with_upgrades();
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        // The request that was handed over is read before the connection may count as idle.
        biased;
        ended = connection.as_mut() => return ended.map_err(Error::other),
        () = stopped(stop) => connection.as_mut().graceful_shutdown(),
    }
    connection.await.map_err(Error::other)
}

impl Client {
    /// The port's current site.
    pub(super) fn site(&self) -> Arc<Site> {
        Arc::clone(&self.sites.borrow())
    }

    pub(super) fn ip(&self) -> IpAddr {
        self.address.ip().to_canonical()
    }

    /// The address that the client connected to.
    pub(super) fn local(&self) -> SocketAddr {
        self.local.get().copied().unwrap_or_else(|| self.site().about.listen)
    }

    /// HTTP ends here; what follows is passed on as it is.
    pub(super) fn open_gate(&self) {
        self.gate.store(true, Relaxed);
    }

    /// The key of the server of `service` at which this client's connection is authenticated.
    pub(super) fn authenticated_at(&self, service: &Service) -> Option<u64> {
        let pools = self.private();
        let found = pools.iter().rfind(|it| it.is_authenticated && it.service == service.name);
        found.map(|it| it.server.key)
    }

    /// This client's own pool of connections to `server`.
    pub(super) fn private_pool(
        &self,
        service: &Service,
        server: &Arc<Server>,
        is_authenticated: bool,
    ) -> Arc<Pool> {
        let mut pools = self.private();
        let is_it = |it: &PrivatePool| it.service == service.name && it.server.key == server.key;
        let known = pools.iter().position(is_it).map(|at| pools.remove(at));
        // A server whose settings have changed may be another one.
        let known = known.filter(|it| Arc::ptr_eq(&it.server, server));
        let pool = known.map_or_else(|| Arc::new(Pool::private()), |it| it.pool);
        pools.push(PrivatePool {
            service: service.name.clone(),
            server: Arc::clone(server),
            pool: Arc::clone(&pool),
            is_authenticated,
        });
        pool
    }

    fn private(&self) -> MutexGuard<'_, Vec<PrivatePool>> {
        self.private.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
