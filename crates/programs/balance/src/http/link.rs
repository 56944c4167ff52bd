//! Sends one request to one server, over a connection from a pool or a new one.

use super::flow::Upload;
use super::http2::client::{Connection, Exchange, Slot};
use super::pool::{Http1, Pool};
use super::upgrade::{Tunnel, http1_tunnel};
use super::{Body, Interims, Source};
use crate::config::{self, Protocol};
use crate::net::dial::{ProxyHeader, dial};
use crate::net::io::{Io, Stream};
use crate::net::task::Task;
use crate::registry::Server;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::io::Error;
use std::sync::Arc;

/// The bytes of a response's head.
pub const RESPONSE_HEAD_MAX: usize = 64 << 10;

/// The way to one server for one client.
pub struct Upstream<'a> {
    pub server: &'a Server,
    pub rules: &'a config::Service,
    pub pool: Arc<Pool>,
    pub proxy_header: Option<ProxyHeader>,
}

/// A connection, or a part of one, that is ready for a request.
pub enum Channel {
    Http1(Http1),
    Http2(Slot),
}

/// The head of a server's response.
pub struct Reply {
    pub response: Response<Source>,
    /// The server's side of the tunnel, if it agreed to change the protocol.
    pub tunnel: Option<Tunnel>,
}

/// The connection that a response is arriving on. Dropping it aborts the exchange.
#[derive(Debug)]
pub enum Link {
    Http1(Http1, Arc<Pool>),
    Http2(Exchange),
}

/// Why a request got no response.
#[derive(Debug)]
pub enum Failure {
    /// The server has not acted on it; here it is again.
    Unsent(Box<Request<Body>>),
    /// It may have reached the server.
    Lost(String),
    /// What came back is not valid HTTP.
    Unreadable(String),
    /// The HTTP/2 server does not offer the extended CONNECT.
    NoTunnel,
}

impl Upstream<'_> {
    /// A connection from the pool.
    pub async fn kept(&self) -> Option<Channel> {
        match self.rules.protocol {
            Protocol::Http1 => self.pool.take_http1().await.map(Channel::Http1),
            Protocol::Http2 => self.pool.take_http2().map(Channel::Http2),
        }
    }

    /// Opens a connection within the service's connect timeout.
    pub async fn open(&self) -> Result<Channel, Error> {
        let opening = async {
            match self.rules.protocol {
                Protocol::Http1 => self.open_http1().await.map(Channel::Http1),
                Protocol::Http2 => self.open_http2().await.map(Channel::Http2),
            }
        };
        tokio::time::timeout(self.rules.timeout.connect.0, opening).await?
    }

    /// Sends a request and waits for the head of its response.
    pub async fn send(
        &self,
        channel: Channel,
        mut request: Request<Body>,
        interims: &Interims,
    ) -> Result<(Reply, Link), Failure> {
        let mut connection = match channel {
            Channel::Http1(connection) => connection,
            Channel::Http2(slot) => {
                let sent = slot.send(request, interims, self.rules.timeout.idle.0).await;
                return sent.map(|(reply, exchange)| (reply, Link::Http2(exchange)));
            }
        };
        // An HTTP/1.0 client may name no host, but an HTTP/1.1 server requires one.
        if !request.headers().contains_key(HOST)
            && let Ok(host) = HeaderValue::try_from(&self.server.about.address)
        {
            request.headers_mut().insert(HOST, host);
        }
        let interims = interims.clone();
        hyper::ext::on_informational(&mut request, move |interim| {
            interims.send(interim.status(), interim.headers().clone());
        });
        let sent = connection.sender.try_send_request(request).await;
        let mut response = sent.map_err(|mut error| match error.take_message() {
            Some(request) => Failure::Unsent(Box::new(request)),
            None if error.error().is_parse() => Failure::Unreadable(error.error().to_string()),
            None => Failure::Lost(error.error().to_string()),
        })?;
        let switches = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let tunnel = switches.then(|| http1_tunnel(hyper::upgrade::on(&mut response)));
        let reply = Reply { response: response.map(Source::Http1), tunnel };
        Ok((reply, Link::Http1(connection, Arc::clone(&self.pool))))
    }

    async fn open_http1(&self) -> Result<Http1, Error> {
        let io = TokioIo::new(Io::to_server(self.dial().await?, self.rules.timeout.idle.0));
        let handshake = http1::Builder::new().max_header_size(RESPONSE_HEAD_MAX).handshake(io);
        let (sender, connection) = handshake.await.map_err(Error::other)?;
        // How a connection ended is told to whoever waits for a response on it.
        Ok(Http1 { sender, task: Task::spawn(async { drop(connection.with_upgrades().await) }) })
    }

    async fn open_http2(&self) -> Result<Slot, Error> {
        let _opening = self.pool.opening.lock().await;
        if let Some(slot) = self.pool.take_http2() {
            return Ok(slot);
        }
        let connection = Connection::open(self.dial().await?, self.rules.timeout.idle.0).await?;
        let slot = connection.reserve().ok_or_else(|| Error::other("it allows no streams"))?;
        self.pool.put_http2(connection);
        Ok(slot)
    }

    async fn dial(&self) -> Result<Stream, Error> {
        let Server { about, dialer, .. } = self.server;
        dial(&about.address, dialer.as_deref(), Some(self.rules.protocol), self.proxy_header).await
    }
}

impl Link {
    /// Gives the connection back after a complete response.
    pub fn release(self, upload: Upload) {
        match (self, upload) {
            (Link::Http2(exchange), _) => exchange.finish(),
            (Link::Http1(connection, pool), Upload::Complete) => pool.put_http1(connection),
            // Its client sends the next request only after the rest of this body.
            (Link::Http1(connection, pool), Upload::Running) if pool.is_private => {
                pool.put_http1(connection);
            }
            (Link::Http1(connection, _), Upload::Running) => connection.task.detach(),
            (Link::Http1(..), Upload::Failed(_) | Upload::Abandoned) => {}
        }
    }
}
