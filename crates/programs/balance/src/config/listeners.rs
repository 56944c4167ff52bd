//! Listeners: the ways in which clients reach services.

use super::{HeaderRules, Network, Server, Span, units, values};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;

/// A listener for HTTP/1.0, HTTP/1.1 and HTTP/2.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Http {
    /// Its address, as `host:port`.
    #[serde(deserialize_with = "units::address")]
    pub listen: SocketAddr,
    /// The service for requests that match no route. Default: none, and such requests get 404.
    pub service: Option<String>,
    /// A list of servers in place of `service`. They form the service `http-PORT`. Default: none.
    #[serde(default)]
    pub servers: Vec<Server>,
    /// Routes for certain hosts and paths. The most specific host wins, and then the longest path.
    /// Default: none.
    #[serde(default)]
    pub route: Vec<Route>,
    /// Its certificates. Default: none, and it speaks plain HTTP.
    #[serde(default)]
    pub tls: Vec<Certificate>,
    /// Whether each connection begins with a PROXY protocol header from another balancer. Default:
    /// false.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// A rate limit for each client. Default: none.
    pub limit: Option<Limit>,
    /// The largest number of open connections. Default: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
    /// The time for a client to send the head of a request, and the time between requests. Default:
    /// `30s`.
    #[serde(default = "values::half_a_minute")]
    pub head_timeout: Span,
    /// The time for which a client may read nothing of a response. Default: `60s`.
    #[serde(default = "values::a_minute")]
    pub send_timeout: Span,
    /// The largest size of a request's head, in bytes or as text such as `"32 KiB"`. It must be at
    /// least 8,192. Default: 16,384.
    #[serde(default = "values::head_max", deserialize_with = "units::size")]
    pub head_max: usize,
    /// The largest size of a request's body, in bytes or as text such as `"10 MB"`. Default: no
    /// limit.
    #[serde(default, deserialize_with = "units::optional_size")]
    pub body_max: Option<u64>,
    /// The networks of proxies in front of this one, such as `10.0.0.0/8`. Their `X-Forwarded-*`
    /// headers are kept and name the client; those of all other peers are discarded. Default: none,
    /// and the peer's address is appended to any `X-Forwarded-For`.
    #[serde(default)]
    pub trusted_proxies: Vec<Network>,
    /// Changes to the headers of every request that goes to a server. Default: none.
    #[serde(default)]
    pub request_headers: HeaderRules,
    /// Changes to the headers of every response. Default: none.
    #[serde(default)]
    pub response_headers: HeaderRules,
}

/// A rule that sends some of a listener's requests to a service.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Route {
    /// The host to match. `*.example.com` matches all of its subdomains. Default: any host.
    pub host: Option<String>,
    /// The path prefix to match, by whole segments. Default: `/`.
    #[serde(default = "values::root")]
    pub path: String,
    /// The name of the service.
    pub service: String,
    /// How the request gets to a server. Default: `proxy`.
    #[serde(default)]
    pub answer: Answer,
    /// Whether `path` is removed from the start of the request's path, so that `/api/users` reaches
    /// the server as `/users`. Default: false.
    #[serde(default)]
    pub strip_prefix: bool,
    /// A path that replaces `path` at the start of the request's path. Default: none.
    pub rewrite_prefix: Option<String>,
    /// Changes to request headers, applied after those of the listener. Default: none.
    #[serde(default)]
    pub request_headers: HeaderRules,
    /// Changes to response headers, applied after those of the listener. Default: none.
    #[serde(default)]
    pub response_headers: HeaderRules,
}

/// How a route answers a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The balancer passes the request to a server.
    #[default]
    Proxy,
    /// The balancer redirects the client to a server with 307.
    Redirect,
    /// The balancer redirects the client to a server with 308.
    PermanentRedirect,
    /// The balancer serves a PAC file that assigns each site to one of the servers, which are
    /// forward proxies.
    Pac,
}

/// A certificate and its key, as PEM files. They are read again when the files change.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Certificate {
    /// The host names for which it is used. The first certificate is also used for all other names.
    /// Default: none.
    #[serde(default)]
    pub names: Vec<String>,
    /// The file with the certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The file with its private key.
    pub key: PathBuf,
}

/// A rate limit for each client, that is, for each IPv4 address or IPv6 /64 network. Requests
/// beyond it get 429.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Limit {
    /// The sustained number of requests per second.
    pub per_second: u32,
    /// The number of requests allowed at once after a pause. Default: the value of `per-second`.
    pub burst: Option<u32>,
}

/// A listener whose connections are passed to a server byte for byte.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Tcp {
    /// Its address, as `host:port`.
    #[serde(deserialize_with = "units::address")]
    pub listen: SocketAddr,
    /// The name of the service. Either this or `servers` is required.
    pub service: Option<String>,
    /// A list of servers in place of `service`. They form the service `tcp-PORT`. Default: none.
    #[serde(default)]
    pub servers: Vec<Server>,
    /// Certificates with which the balancer terminates TLS. Default: none.
    #[serde(default)]
    pub tls: Vec<Certificate>,
    /// Whether each connection begins with a PROXY protocol header from another balancer. Default:
    /// false.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// The largest number of open connections. Default: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
}

/// A forward proxy for HTTP and, through CONNECT, for HTTPS.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Forward {
    /// Its address, as `host:port`.
    #[serde(deserialize_with = "units::address")]
    pub listen: SocketAddr,
    /// The networks that may use it, such as `10.0.0.0/8`. Default: loopback only.
    #[serde(default = "values::loopback")]
    pub clients: Vec<Network>,
    /// The hosts that may be reached. `*.example.com` matches all of its subdomains. Default: all
    /// hosts.
    #[serde(default)]
    pub allow: Vec<String>,
    /// The hosts that may not be reached, even if `allow` matches them. Default: none.
    #[serde(default)]
    pub deny: Vec<String>,
    /// The ports that may be reached. Default: 80 and 443.
    #[serde(default = "values::web_ports")]
    pub ports: Vec<u16>,
    /// The loopback, private and link-local networks that may be reached. Default: none.
    #[serde(default)]
    pub inside: Vec<Network>,
    /// The largest number of open connections. Default: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
}

/// A DNS server for names of the form `NAME.service.DOMAIN`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Dns {
    /// Its address for UDP and TCP, as `host:port`.
    #[serde(deserialize_with = "units::address")]
    pub listen: SocketAddr,
    /// The domains that it answers for. Default: `underpin` and `consul`.
    #[serde(default = "values::domains")]
    pub domains: Vec<String>,
    /// The time for which clients may cache an answer. Default: `5s`.
    #[serde(default = "values::five_seconds")]
    pub ttl: Span,
    /// The largest number of addresses in an answer. Default: 8.
    #[serde(default = "values::eight")]
    pub answers: usize,
}

/// An address and port whose packets the kernel forwards to the servers of a service.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Packets {
    /// The address and port that clients connect to. The address must belong to this machine.
    #[serde(deserialize_with = "units::address")]
    pub listen: SocketAddr,
    /// The name of the service.
    pub service: String,
    /// How the packets are rewritten.
    pub mode: PacketMode,
    /// The network interface on which the packets arrive. Direct routing requires it. Default:
    /// none.
    pub interface: Option<String>,
    /// The transport protocol. Default: `tcp`.
    #[serde(default)]
    pub protocol: Transport,
}

/// How packets are rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PacketMode {
    /// Both addresses are rewritten. Servers see the balancer's address and reply through it.
    Nat,
    /// Only the destination is rewritten. Servers see the client's address, and must route their
    /// replies through the balancer.
    NatRouted,
    /// Only the MAC address is rewritten. Servers reply to clients directly.
    Direct,
}

/// A transport protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Transport {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
}
