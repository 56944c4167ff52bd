//! A socket, plain or with TLS.
//!
//! An endpoint that begins with `rediss://` uses TLS. Its certificate must be signed by the
//! authority in [`Options::ca_file`](crate::Options::ca_file), since a cluster usually has its own
//! (`underpin cert create`).

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, version};
use std::io::{Read, Result, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The prefix of an endpoint that uses TLS.
pub(crate) const SCHEME: &str = "rediss://";

/// A blocking connection.
#[derive(Debug)]
pub enum Stream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Stream {
    /// The underlying socket, for setting timeouts.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(stream) => &stream.sock,
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        match self {
            Stream::Plain(socket) => socket.read(buffer),
            Stream::Tls(stream) => stream.read(buffer),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        match self {
            Stream::Plain(socket) => socket.write(bytes),
            Stream::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> Result<()> {
        match self {
            Stream::Plain(socket) => socket.flush(),
            Stream::Tls(stream) => stream.flush(),
        }
    }
}

/// Wraps a socket in TLS, and expects the server's certificate to name `host`.
pub fn secure(
    socket: TcpStream,
    host: &str,
    ca: Option<&Path>,
    own: Option<&(PathBuf, PathBuf)>,
) -> std::result::Result<Stream, String> {
    let (config, name) = tls_settings(host, ca, own)?;
    let connection = ClientConnection::new(config, name);
    let connection = connection.map_err(|error| error.to_string())?;
    Ok(Stream::Tls(Box::new(StreamOwned::new(connection, socket))))
}

/// The TLS configuration for a connection to `host`, and the server name to verify.
pub(crate) fn tls_settings(
    host: &str,
    ca: Option<&Path>,
    own: Option<&(PathBuf, PathBuf)>,
) -> std::result::Result<(Arc<ClientConfig>, ServerName<'static>), String> {
    let ca = ca.ok_or("TLS needs the authority's certificate (`ca_file`)")?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let name = ServerName::try_from(host.to_owned()).map_err(|error| format!("{host}: {error}"))?;
    Ok((Arc::new(tls_config(ca, own)?), name))
}

/// A TLS configuration that trusts the authorities in the PEM file `ca`, and presents the
/// certificate and key in `own`.
pub fn tls_config(
    ca: &Path,
    own: Option<&(PathBuf, PathBuf)>,
) -> std::result::Result<ClientConfig, String> {
    let wrong = |path: &Path, why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
    let certificates = |path: &Path| {
        let read = CertificateDer::pem_file_iter(path)
            .and_then(Iterator::collect::<std::result::Result<Vec<_>, _>>);
        read.map_err(|error| wrong(path, &error))
    };
    let mut roots = RootCertStore::empty();
    // A system's bundle may hold certificates that rustls cannot use.
    if let (0, _) = roots.add_parsable_certificates(certificates(ca)?) {
        return Err(wrong(ca, &"holds no usable certificate"));
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    match own {
        None => Ok(builder.with_no_client_auth()),
        Some((certificate, key)) => {
            let private = PrivateKeyDer::from_pem_file(key).map_err(|error| wrong(key, &error))?;
            let config = builder.with_client_auth_cert(certificates(certificate)?, private);
            config.map_err(|error| wrong(certificate, &error))
        }
    }
}

/// ring, which builds with a C compiler alone.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}
