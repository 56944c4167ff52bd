//! TLS on the way to servers.

use serde::Deserialize;
use std::path::PathBuf;

/// TLS with the servers, whose certificates are always verified. `tls = {}` is enough if the system
/// trusts the certificates and the servers are listed by the names in them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ServerTls {
    /// A PEM file with the certificate authorities to trust. Default: those of the system.
    pub ca: Option<PathBuf>,
    /// The name that the servers' certificates must have. Default: the host of each server's
    /// address.
    pub name: Option<String>,
    /// A PEM file with the balancer's client certificate, for mutual TLS. Default: none.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the private key of that certificate. Default: none.
    pub key: Option<PathBuf>,
}

impl ServerTls {
    pub(super) fn check(&self) -> Result<(), String> {
        match (&self.certificate, &self.key) {
            (Some(_), None) => {
                Err("tls has a certificate without its key; add key = \"…\"".to_owned())
            }
            (None, Some(_)) => {
                Err("tls has a key without its certificate; add certificate = \"…\"".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The files that it names.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.ca, &self.certificate, &self.key].into_iter().flatten()
    }
}
