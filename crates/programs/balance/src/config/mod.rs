//! What a user writes: services, and the ways to reach them.
//!
//! ```toml
//! [[http]]
//! listen = "127.0.0.1:8080"
//! servers = ["127.0.0.1:9001", "127.0.0.1:9002"]
//! ```
//!
//! Everything else has a default, which stands at its field. Servers that are listed at a listener
//! are a service of their own, `http-8080` here; services that several listeners share get a table,
//! `[service.NAME]`. A field that nobody knows is an error, not a surprise later.

mod check;
mod listeners;
mod rewrite;
mod secure;
mod service;
mod sharing;
mod syntax;
mod units;
mod values;

pub use listeners::{Answer, Certificate, Dns, Forward, Http, Limit, Route, Tcp};
pub use listeners::{PacketMode, Packets, Transport};
pub use rewrite::HeaderRules;
pub use secure::ServerTls;
pub use service::{Check, Eject, HashBy, Protocol, Retry, Server, Service, Timeouts};
pub use sharing::Address;
pub use values::{Network, Span};

use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The top level of the file.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Config {
    /// The address of the HTTP API, which also serves metrics and Consul's API. Default: none.
    #[serde(deserialize_with = "units::optional_address")]
    pub api: Option<SocketAddr>,
    /// A file with the token that API requests must send as `Authorization: Bearer TOKEN`. It is
    /// required if `api` is not a loopback address. Default: none.
    pub api_token_file: Option<PathBuf>,
    /// The name of the datacenter in Consul's API and in DNS names. Queries for another one fail.
    /// Default: `dc1`.
    pub datacenter: Option<String>,
    /// A file that gets one line of JSON for each request, or `-` for stdout. SIGHUP reopens it.
    /// Default: none.
    pub access_log: Option<PathBuf>,
    /// The services, each in a table `[service.NAME]`. Default: none.
    pub service: BTreeMap<String, Service>,
    /// Reverse proxies for HTTP, WebSocket and gRPC, each in a table `[[http]]`. They also serve
    /// redirects and PAC files. Default: none.
    pub http: Vec<Http>,
    /// Proxies for any protocol over TCP, each in a table `[[tcp]]`. Default: none.
    pub tcp: Vec<Tcp>,
    /// Forward proxies, each in a table `[[forward]]`. Default: none.
    pub forward: Vec<Forward>,
    /// A DNS server that answers with the addresses of servers. Default: none.
    pub dns: Option<Dns>,
    /// Addresses whose packets the kernel forwards, each in a table `[[packets]]`. Default: none.
    pub packets: Vec<Packets>,
    /// Floating IP addresses, each in a table `[[address]]`. They need a cluster. Default: none.
    pub address: Vec<Address>,
    /// A name under which the balancers of one cluster share registrations and drains. Default:
    /// none.
    pub share: Option<String>,
}

impl Config {
    /// Reads `text`. What is wrong is said with its place where there is one.
    pub fn parse(text: &str) -> Result<Config, String> {
        let mut config = syntax::parse(text)?;
        config.name_inline_services()?;
        config.check()?;
        Ok(config)
    }

    /// Whether it opens no port and forwards no packets, as when its file is empty.
    pub fn serves_nothing(&self) -> bool {
        self.listen_addresses().next().is_none()
            && self.packets.is_empty()
            && self.address.is_empty()
    }

    /// The addresses of all TCP listeners.
    pub(crate) fn listen_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        (self.http.iter().map(|http| http.listen))
            .chain(self.tcp.iter().map(|tcp| tcp.listen))
            .chain(self.forward.iter().map(|forward| forward.listen))
            .chain(self.dns.iter().map(|dns| dns.listen))
            .chain(self.api)
    }

    /// Servers listed at a listener become a service named for its port.
    fn name_inline_services(&mut self) -> Result<(), String> {
        let http = self.http.iter_mut().map(|http| {
            ("http", http.listen, &mut http.service, std::mem::take(&mut http.servers))
        });
        let tcp = self
            .tcp
            .iter_mut()
            .map(|tcp| ("tcp", tcp.listen, &mut tcp.service, std::mem::take(&mut tcp.servers)));
        for (kind, listen, service, servers) in http.chain(tcp) {
            if servers.is_empty() {
                continue;
            }
            if let Some(service) = service {
                return Err(format!(
                    "the {kind} listener at {listen} has both servers and the service \"{service}\"; \
                     list the servers in [service.{service}]"
                ));
            }
            let name = format!("{kind}-{}", listen.port());
            let inline = Service { servers, ..Service::default() };
            if self.service.insert(name.clone(), inline).is_some() {
                return Err(format!(
                    "the service \"{name}\" exists twice; give the servers at {listen} a table of \
                     their own, [service.NAME]"
                ));
            }
            *service = Some(name);
        }
        Ok(())
    }
}
