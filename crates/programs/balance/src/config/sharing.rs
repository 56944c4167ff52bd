//! The settings for what several balancers share through a cluster, such as floating addresses.

use super::{Config, Span};
use serde::Deserialize;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// A floating IP address that exactly one of the balancers holds at a time. All of them can open
/// listeners on it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Address {
    /// The IPv4 address.
    pub address: Ipv4Addr,
    /// The network interface that gets the address.
    pub interface: String,
    /// The time after which another balancer takes over from one that died. It must be at least
    /// `5s`. Default: `6s`.
    #[serde(default = "six_seconds")]
    pub lease: Span,
}

fn six_seconds() -> Span {
    Span::seconds(6)
}

impl Config {
    /// Whether it needs a cluster.
    pub fn needs_cluster(&self) -> bool {
        self.share.is_some() || !self.address.is_empty()
    }

    /// Whether `listen` may be at an address that another balancer has now.
    pub(crate) fn is_movable(&self, listen: SocketAddr) -> bool {
        self.address.iter().any(|it| IpAddr::V4(it.address) == listen.ip())
    }

    pub(super) fn check_sharing(&self) -> Result<(), String> {
        for (at, Address { address, interface, lease }) in self.address.iter().enumerate() {
            if *lease < Span::seconds(5) {
                return Err(format!(
                    "the address {address} has a lease of {} ms; write 5s or more, because the \
                 kernel expires addresses in whole seconds",
                    lease.0.as_millis()
                ));
            }
            let fits = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
            if interface.is_empty() || !interface.chars().all(fits) {
                return Err(format!(
                    "\"{interface}\" is not the name of a network interface, such as eth0"
                ));
            }
            if self.address[..at].iter().any(|other| other.address == *address) {
                return Err(format!("the address {address} is listed twice"));
            }
        }
        Ok(())
    }
}
