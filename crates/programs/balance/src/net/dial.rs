//! The way to servers: TCP, and where the service says so, TLS with a server that proves who it is.

use super::io::Stream;
use super::{proxy_protocol, tls};
use crate::config::{Protocol, ServerTls, Service};
use algorithms::balance::hash;
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, version};

/// The services whose servers are reached by TLS, and how.
pub type Dialers = BTreeMap<String, Arc<Dialer>>;

/// How TLS is spoken with a service's servers.
#[derive(Debug)]
pub struct Dialer {
    config: ClientConfig,
    name: Option<String>,
    /// The hash of what it was made of, so that a renewed certificate is seen.
    made_of: u64,
}

impl PartialEq for Dialer {
    fn eq(&self, other: &Dialer) -> bool {
        self.made_of == other.made_of
    }
}

/// Reads the certificates that `services` name.
pub fn dialers(services: &BTreeMap<String, Service>) -> std::result::Result<Dialers, String> {
    let secure = services.iter().filter_map(|(name, service)| Some((name, service.tls.as_ref()?)));
    let made = secure.map(|(name, tls)| {
        let dialer = Dialer::new(tls).map_err(|why| format!("service \"{name}\": {why}"))?;
        Ok((name.clone(), Arc::new(dialer)))
    });
    made.collect()
}

impl Dialer {
    /// Reads the certificates that `about` names.
    pub fn new(about: &ServerTls) -> std::result::Result<Dialer, String> {
        let mut made_of = format!("{about:?}").into_bytes();
        let mut read = |path: &Path| {
            let bytes = std::fs::read(path);
            let bytes =
                bytes.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
            made_of.extend_from_slice(&bytes);
            Ok::<_, String>(bytes)
        };
        let trusted = about.ca.clone().or_else(system_authorities);
        let trusted = trusted.ok_or(
            "this system has no list of authorities (Debian: ca-certificates); name your own: \
             tls = { ca = \"ca.pem\" }",
        )?;
        let authorities =
            CertificateDer::pem_slice_iter(&read(&trusted)?).flatten().collect::<Vec<_>>();
        let mut roots = RootCertStore::empty();
        if roots.add_parsable_certificates(authorities).0 == 0 {
            return Err(format!("{}: holds no certificate of an authority", trusted.display()));
        }
        let config = ClientConfig::builder_with_provider(Arc::new(tls::provider()))
            .with_protocol_versions(&[&version::TLS13, &version::TLS12])
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let config = match about.certificate.as_ref().zip(about.key.as_ref()) {
            None => config.with_no_client_auth(),
            Some((certificate, key)) => {
                read(certificate)?;
                read(key)?;
                let (chain, private) = tls::read(certificate, key)?;
                config
                    .with_client_auth_cert(chain, private)
                    .map_err(|error| format!("{} and its key: {error}", certificate.display()))?
            }
        };
        Ok(Dialer { config, name: about.name.clone(), made_of: hash::of(&made_of) })
    }

    /// Makes the connection to the server at `address` a secure one.
    async fn secure(
        &self,
        stream: TcpStream,
        address: &str,
        http: Option<Protocol>,
    ) -> Result<Stream> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = self.name.as_deref().unwrap_or(host).to_owned();
        let name = ServerName::try_from(name).map_err(Error::other)?;
        let mut config = self.config.clone();
        let spoken: Option<&[u8]> = http.map(|protocol| match protocol {
            Protocol::Http1 => &b"http/1.1"[..],
            Protocol::Http2 => b"h2",
        });
        config.alpn_protocols = spoken.map(<[u8]>::to_vec).into_iter().collect();
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        if http == Some(Protocol::Http2) && stream.get_ref().1.alpn_protocol() != spoken {
            return Err(Error::other("it does not speak HTTP/2 over TLS"));
        }
        Ok(Stream::Tls(Box::new(stream.into())))
    }
}

/// The PROXY protocol header that a server gets before anything else.
#[derive(Clone, Copy, Debug)]
pub enum ProxyHeader {
    /// For a client's traffic: the client's address, and the one that it connected to.
    Client { version: u8, from: SocketAddr, to: SocketAddr },
    /// For a health check, which is the balancer's own connection.
    Local { version: u8 },
}

/// Opens a connection to the server at `address`.
pub async fn dial(
    address: &str,
    dialer: Option<&Dialer>,
    http: Option<Protocol>,
    header: Option<ProxyHeader>,
) -> Result<Stream> {
    let mut stream = TcpStream::connect(address).await?;
    let _ = stream.set_nodelay(true);
    if let Some(header) = header {
        let bytes = match header {
            ProxyHeader::Client { version, from, to } => proxy_protocol::write(version, from, to),
            // Like HAProxy, we name the connection's own addresses, since version 1 has no LOCAL.
            ProxyHeader::Local { version: 1 } => {
                proxy_protocol::write(1, stream.local_addr()?, stream.peer_addr()?)
            }
            ProxyHeader::Local { .. } => proxy_protocol::local(),
        };
        tokio::io::AsyncWriteExt::write_all(&mut stream, &bytes).await?;
    }
    match dialer {
        Some(dialer) => dialer.secure(stream, address, http).await,
        None => Ok(Stream::Plain(stream)),
    }
}

fn system_authorities() -> Option<PathBuf> {
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    named.or_else(|| openssl_probe::probe().cert_file)
}
