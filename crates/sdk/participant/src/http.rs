//! The HTTP client that this crate and the outbox relay use.

use std::sync::Arc;
use std::time::Duration;
pub use ureq::Agent;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

/// A client that follows no redirects and returns every status as an answer. It trusts the
/// authorities in the file that `SSL_CERT_FILE` names, or else the system's.
pub fn agent(timeout: Duration) -> Agent {
    let named = std::env::var_os("SSL_CERT_FILE").map(Into::into);
    let file = named.or_else(|| openssl_probe::probe().cert_file);
    let pem = file.and_then(|file| std::fs::read(file).ok()).unwrap_or_default();
    let authorities = parse_pem(&pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&authorities.collect::<Vec<_>>()))
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .build();
    Agent::config_builder()
        .tls_config(tls)
        .timeout_global(Some(timeout))
        .max_redirects(0)
        .max_idle_connections(64)
        .max_idle_connections_per_host(64)
        .http_status_as_error(false)
        .build()
        .into()
}
