//! TLS by rustls: certificates from files, chosen by the name that the client asks for.

use crate::config::Certificate;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::{ClientHello, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{ServerConfig, version};

/// Accepts with these certificates and protocols; `None` without certificates.
pub fn acceptor(
    certificates: &[Certificate],
    protocols: &[&[u8]],
) -> Result<Option<TlsAcceptor>, String> {
    if certificates.is_empty() {
        return Ok(None);
    }
    let provider = Arc::new(provider());
    let known = certificates.iter().map(|certificate| load(certificate, &provider));
    let by_name = ByName { known: known.collect::<Result<_, _>>()? };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| error.to_string())?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(by_name));
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Some(Arc::new(config).into()))
}

/// ring, which builds with a C compiler alone; the other provider has key exchanges that withstand
/// quantum computers, and needs more tools.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn load(
    certificate: &Certificate,
    provider: &CryptoProvider,
) -> Result<(Vec<String>, Arc<CertifiedKey>), String> {
    let Certificate { names, certificate, key } = certificate;
    let (chain, private) = read(certificate, key)?;
    let certified = CertifiedKey::from_der(chain, private, provider)
        .map_err(|error| format!("{} and its key: {error}", certificate.display()))?;
    Ok((names.iter().map(|name| name.to_ascii_lowercase()).collect(), Arc::new(certified)))
}

/// A certificate, with those between it and its root, and its key.
pub fn read(
    certificate: &Path,
    key: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let failed = |path: &Path, error: &pem::Error| match error {
        pem::Error::Io(error) => format!("cannot read {}: {error}", path.display()),
        pem::Error::NoItemsFound => format!("{}: holds no private key in PEM", path.display()),
        _ => format!("{}: not a valid PEM file: {error}", path.display()),
    };
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_file_iter(certificate)
        .and_then(Iterator::collect)
        .map_err(|error| failed(certificate, &error))?;
    if chain.is_empty() {
        return Err(format!("{}: holds no certificate", certificate.display()));
    }
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| failed(key, &error))?;
    Ok((chain, private))
}

#[derive(Debug)]
struct ByName {
    known: Vec<(Vec<String>, Arc<CertifiedKey>)>,
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let asked = hello.server_name().unwrap_or_default();
        let fits = |(names, _): &&(Vec<String>, _)| names.iter().any(|name| covers(name, asked));
        let found = self.known.iter().find(fits).or_else(|| self.known.first());
        found.map(|(_, certified)| Arc::clone(certified))
    }
}

/// Whether `host` is what `pattern` means: itself, or with `*.` everything below it.
pub fn covers(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(parent) => {
            let dot = host.len().checked_sub(parent.len() + 1);
            dot.is_some_and(|at| {
                at > 0 && host.is_char_boundary(at) && host.as_bytes()[at] == b'.' && {
                    host[at + 1..].eq_ignore_ascii_case(parent)
                }
            })
        }
        None => pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::covers;

    #[test]
    fn a_star_stands_for_everything_below() {
        assert!(covers("a.example", "A.example"));
        assert!(covers("*.example", "a.example") && covers("*.example", "b.a.example"));
        for host in ["example", ".example", "badexample", "a.example.org", ""] {
            assert!(!covers("*.example", host), "{host}");
        }
    }
}
