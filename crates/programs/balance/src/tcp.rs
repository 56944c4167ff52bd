//! Connections passed on byte for byte, whatever is spoken on them.

use crate::config;
use crate::net::dial::{ProxyHeader, dial};
use crate::net::io::{Io, Stream};
use crate::net::listen::{About, Serve, Served};
use crate::net::relay::relay;
use crate::net::{proxy_protocol, tls};
use crate::registry::{Preference, Registry, Service};
use algorithms::balance::hash;
use std::io::{Error, ErrorKind, Result};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

/// Time for what comes before the first byte that is passed on.
const GREETING_MAX: Duration = Duration::from_secs(30);

/// What a TCP port serves.
pub struct Pipe {
    about: config::Tcp,
    service: Arc<Service>,
    tls: Option<TlsAcceptor>,
}

impl Pipe {
    /// Makes what `about` describes of the services in `registry`.
    pub fn new(about: &config::Tcp, registry: &Registry) -> std::result::Result<Pipe, String> {
        let service = about.service.as_deref().and_then(|name| registry.service(name));
        let service = service.ok_or_else(|| format!("{}: no such service", about.listen))?;
        let tls = tls::acceptor(&about.tls, &[])?;
        Ok(Pipe { about: about.clone(), service, tls })
    }

    async fn connection(&self, mut stream: TcpStream, about: &About) -> Result<()> {
        let rules = self.service.rules();
        let local = stream.local_addr()?;
        let greeted = async {
            let _ = stream.set_nodelay(true);
            let mut client = about.client;
            if self.about.proxy_protocol {
                client = proxy_protocol::read(&mut stream).await?.unwrap_or(client);
            }
            let stream = match &self.tls {
                Some(tls) => Stream::Tls(Box::new(tls.accept(stream).await?.into())),
                None => Stream::Plain(stream),
            };
            Ok::<_, Error>((Io::new(stream), client))
        };
        let greeted = tokio::time::timeout(GREETING_MAX, greeted).await;
        let (io, client) = greeted.map_err(|_| Error::from(ErrorKind::TimedOut))??;
        let hash = hash::of(client.ip().to_canonical().to_string().as_bytes());
        let header = |version| ProxyHeader::Client { version, from: client, to: local };
        let header = rules.proxy_protocol.map(header);
        let mut tried = Vec::new();
        // Nothing was sent yet, so any server will do.
        while let Some(mut ticket) =
            self.service.pick(Preference { client: hash, server: None, tried: &tried })
        {
            tried.push(ticket.server.key);
            let server = &ticket.server;
            let dialing = dial(&server.about.address, server.dialer.as_deref(), None, header);
            let connected = tokio::time::timeout(rules.timeout.connect.0, dialing).await;
            let Ok(Ok(server)) = connected else {
                ticket.failed();
                continue;
            };
            ticket.answered();
            tokio::select! {
                () = relay(io, server, rules.timeout.idle.0) => {}
                () = ticket.server.disconnect.notified() => {}
            }
            return Ok(());
        }
        Err(Error::other("no server could be reached"))
    }
}

impl Serve for Pipe {
    fn connections_max(&self) -> usize {
        self.about.connections
    }

    fn terms(&self) -> String {
        "tcp".to_owned()
    }

    fn serve(self: Arc<Self>, stream: TcpStream, about: About) -> Served {
        Box::pin(async move {
            if let Err(error) = self.connection(stream, &about).await {
                let service = &self.service.name;
                tracing::debug!(client = %about.client, %service, %error, "a connection failed");
            }
        })
    }
}
