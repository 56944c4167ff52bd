//! Certificates and keys in PEM files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion, version};

/// Where they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificate with those that vouch for it.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Who vouches for clients; if there is one, clients need a certificate.
    pub client_ca: Option<PathBuf>,
}

/// What does the handshakes.
pub struct Acceptors {
    /// For HTTP and gRPC, whose clients choose the version of HTTP in the handshake.
    pub http: TlsAcceptor,
    /// For all other protocols.
    pub other: TlsAcceptor,
}

impl Files {
    /// When each was last written.
    pub fn stamps(&self) -> Vec<Option<SystemTime>> {
        let files = [Some(&self.certificate), Some(&self.key), self.client_ca.as_ref()];
        let written = |path: &PathBuf| std::fs::metadata(path).ok()?.modified().ok();
        files.into_iter().flatten().map(written).collect()
    }

    /// What accepts clients by these.
    pub fn acceptors(&self) -> Result<Acceptors, String> {
        let other = self.server(&[&version::TLS13, &version::TLS12])?;
        let mut http = other.clone();
        http.alpn_protocols = ["h2", "http/1.1", "http/1.0"].map(Vec::from).into();
        Ok(Acceptors { http: Arc::new(http).into(), other: Arc::new(other).into() })
    }

    /// How those who connect are served.
    pub fn server(
        &self,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ServerConfig, String> {
        let provider = Arc::new(provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(versions)
            .map_err(|error| error.to_string())?;
        let builder = match &self.client_ca {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let roots = Arc::new(roots(path)?);
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
                let verifier = verifier.build().map_err(|error| wrong(path, &error))?;
                builder.with_client_cert_verifier(verifier)
            }
        };
        let (chain, key) = self.own()?;
        let config = builder.with_single_cert(chain, key);
        config.map_err(|error| wrong(&self.certificate, &error))
    }

    /// The certificate with those that vouch for it, and its key.
    pub fn own(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
        let key = PrivateKeyDer::from_pem_file(&self.key);
        Ok((certificates(&self.certificate)?, key.map_err(|error| wrong(&self.key, &error))?))
    }
}

/// The files with a node's certificates and authorities.
#[derive(Debug)]
pub struct CertificateFiles(pub Vec<PathBuf>);

impl web::Certificates for CertificateFiles {
    fn expiries(&self) -> BTreeMap<String, u64> {
        let first_end = |path: &PathBuf| {
            let all = certificates(path).ok()?;
            let end = all.iter().filter_map(|it| super::name::not_after(it)).min()?;
            Some((path.display().to_string(), end))
        };
        self.0.iter().filter_map(first_end).collect()
    }
}

/// The authorities in a file.
pub fn roots(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate).map_err(|error| wrong(path, &error))?;
    }
    Ok(roots)
}

/// What is wrong with a file.
pub fn wrong(path: &Path, why: &dyn std::fmt::Display) -> String {
    format!("{}: {why}", path.display())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match read.map_err(|error| wrong(path, &error))? {
        none if none.is_empty() => Err(format!("{}: holds no certificate", path.display())),
        certificates => Ok(certificates),
    }
}

/// ring, which builds with a C compiler alone.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}
