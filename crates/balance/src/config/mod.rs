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

mod beside;
mod check;
mod secure;
mod values;

pub use beside::Address;
pub use secure::ServerTls;
pub use values::{Network, Span};

use protocols::balance::Algorithm;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The whole configuration.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Config {
    /// Where the HTTP API, the metrics and Consul's endpoints are served; nowhere by default.
    pub api: Option<SocketAddr>,
    /// A file whose content the API asks for as `Authorization: Bearer …`. Needed where `api` is not
    /// a loopback address.
    pub api_token_file: Option<PathBuf>,
    /// A file for a line of JSON per request; `-` is stdout. None by default.
    pub access_log: Option<PathBuf>,
    /// Services by name.
    pub service: BTreeMap<String, Service>,
    /// Reverse proxies for HTTP, WebSocket and gRPC; also redirects and PAC files.
    pub http: Vec<Http>,
    /// Proxies for any protocol over TCP.
    pub tcp: Vec<Tcp>,
    /// Proxies that clients know as theirs.
    pub forward: Vec<Forward>,
    /// A DNS server that answers with servers' addresses.
    pub dns: Option<Dns>,
    /// Addresses whose packets the kernel passes on.
    pub packets: Vec<Packets>,
    /// Addresses that the balancers of a cluster share, one having each.
    pub address: Vec<Address>,
    /// Balancers of a cluster with the same word here know what each one's API was told.
    pub share: Option<String>,
}

/// Servers that do the same, and how requests are spread over them.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Service {
    /// Its servers; more can come and go over the API.
    pub servers: Vec<Server>,
    /// How to choose: `weighted-round-robin` unless said otherwise; `underpin balance spread` shows all.
    #[serde(deserialize_with = "values::algorithm")]
    pub algorithm: Algorithm,
    /// What the hashing algorithms keep together: `address` (the client's, by default), `path`,
    /// `host`, `header:NAME` or `cookie:NAME`.
    pub hash: HashBy,
    /// The name of a cookie that brings a browser back to its server. None by default.
    pub sticky: Option<String>,
    /// How the balancer asks servers whether they are well. It doesn't by default.
    pub check: Option<Check>,
    /// Servers that fail requests are left out for a while.
    pub eject: Eject,
    /// A server that returns, or is added later, gets its full share after so long; at once by default.
    pub slow_start: Span,
    /// With fewer than so many percent of the servers well, all are used: 50 by default, 0 never.
    pub panic_percent: u8,
    /// `http1` (default), or `http2`, which gRPC needs.
    pub protocol: Protocol,
    /// TLS on the way to the servers; none by default.
    pub tls: Option<ServerTls>,
    /// The PROXY protocol's version (1 or 2) that TCP servers are told the client's address in.
    pub proxy_protocol: Option<u8>,
    /// Second tries at other servers.
    pub retry: Retry,
    /// How long each phase may take.
    pub timeout: Timeouts,
}

impl Default for Service {
    fn default() -> Service {
        Service {
            servers: Vec::new(),
            algorithm: Algorithm::WeightedRoundRobin,
            hash: HashBy::Address,
            sticky: None,
            check: None,
            eject: Eject::default(),
            slow_start: Span::ZERO,
            panic_percent: 50,
            protocol: Protocol::Http1,
            tls: None,
            proxy_protocol: None,
            retry: Retry::default(),
            timeout: Timeouts::default(),
        }
    }
}

/// One server: an address, or a table with more.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Server {
    /// Its name within the service, its address by default.
    pub id: String,
    /// `host:port`.
    pub address: String,
    /// Its share beside the others', 1 by default.
    pub weight: u32,
    /// Where it is; told to clients of the API.
    pub zone: Option<String>,
    /// Words by which DNS and Consul's clients narrow their questions.
    pub tags: Vec<String>,
    /// The URL under which clients reach it themselves, for redirects; `http://ADDRESS` by default.
    pub public: Option<String>,
    /// Its network card's address, for direct routing.
    pub mac: Option<String>,
    /// Whether it gets nothing new.
    pub drain: bool,
}

impl Server {
    /// A server of which only the address is known.
    pub fn at(address: &str) -> Server {
        Server {
            id: address.to_owned(),
            address: address.to_owned(),
            weight: 1,
            zone: None,
            tags: Vec::new(),
            public: None,
            mac: None,
            drain: false,
        }
    }
}

/// What is hashed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HashBy {
    /// The client's address.
    Address,
    /// The path without its query.
    Path,
    /// The host that was asked for.
    Host,
    /// A header; the client's address where it is missing.
    Header(String),
    /// A cookie; the client's address where it is missing.
    Cookie(String),
}

/// How a server is asked whether it is well: by opening a TCP connection, unless `http` or `command`
/// say otherwise.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Check {
    /// A path that must be answered with 200 to 399.
    pub http: Option<String>,
    /// A program and its arguments that must exit with 0; `{address}` stands for the server's.
    pub command: Vec<String>,
    /// How often: 5 s.
    pub every: Span,
    /// When no answer is a bad one: 2 s.
    pub timeout: Span,
    /// Good answers in a row that bring a server back: 2.
    pub rise: u32,
    /// Bad answers in a row that take it out: 3. The very first answer counts at once.
    pub fall: u32,
}

impl Default for Check {
    fn default() -> Check {
        let (every, timeout) = (Span::seconds(5), Span::seconds(2));
        Check { http: None, command: Vec::new(), every, timeout, rise: 2, fall: 3 }
    }
}

/// When a server is left out because its requests fail.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Eject {
    /// Failures in a row (no connection, no answer, 5xx): 5; 0 never.
    pub failures: u32,
    /// For how long, times how often it happened lately: 30 s.
    pub r#for: Span,
    /// At most so many percent of the servers are out at a time: 50.
    pub max_percent: u8,
}

impl Default for Eject {
    fn default() -> Eject {
        Eject { failures: 5, r#for: Span::seconds(30), max_percent: 50 }
    }
}

/// Second tries. Only what is safe to repeat is repeated: what never reached a server, and requests
/// without a body whose method promises to change nothing when repeated.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Retry {
    /// Servers that a request is sent to at most: 3.
    pub attempts: u32,
    /// Second tries for each hundred requests, so that a struggling service is not beaten: 20.
    pub budget_percent: u32,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry { attempts: 3, budget_percent: 20 }
    }
}

/// How long each phase of a request may take.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Timeouts {
    /// Connecting to a server: 3 s.
    pub connect: Span,
    /// From the end of the request to the head of the answer: 60 s.
    pub answer: Span,
    /// Silence within a body, a WebSocket or a TCP connection: 10 min.
    pub idle: Span,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { connect: Span::seconds(3), answer: Span::seconds(60), idle: Span::seconds(600) }
    }
}

/// What a service's servers speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2, also without TLS.
    Http2,
}

/// A port that speaks HTTP/1.1 and HTTP/2.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Http {
    /// Its address.
    pub listen: SocketAddr,
    /// The service of requests that no route matches.
    pub service: Option<String>,
    /// Servers in place of a service.
    #[serde(default)]
    pub servers: Vec<Server>,
    /// Other services for some hosts and paths; the longest path that matches wins.
    #[serde(default)]
    pub route: Vec<Route>,
    /// Certificates; without any the port speaks plain HTTP.
    #[serde(default)]
    pub tls: Vec<Certificate>,
    /// Whether connections begin with a header of the PROXY protocol, from another balancer.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// How many requests each client may send.
    pub limit: Option<Limit>,
    /// Connections at a time: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
    /// Time for a request's head, and between requests: 30 s.
    #[serde(default = "values::half_a_minute")]
    pub head_timeout: Span,
    /// How long a client may take nothing of an answer: 60 s.
    #[serde(default = "values::a_minute")]
    pub send_timeout: Span,
    /// Bytes of a request's head: 16,384.
    #[serde(default = "values::head_max")]
    pub head_max: usize,
    /// Bytes of a request's body; any number by default.
    pub body_max: Option<u64>,
}

/// Where some requests go.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Route {
    /// The host, `*.example.com` for all below it; any by default.
    pub host: Option<String>,
    /// The beginning of the path, whole segments; any by default.
    #[serde(default = "values::root")]
    pub path: String,
    /// The service.
    pub service: String,
    /// How its servers are reached.
    #[serde(default)]
    pub answer: Answer,
}

/// How a request gets to a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// Through us.
    #[default]
    Proxy,
    /// The client is sent there for this time (307).
    Redirect,
    /// The client is sent there for good (308).
    PermanentRedirect,
    /// A script tells browsers which of the servers, proxies all of them, to use for which site.
    Pac,
}

/// A certificate with its key, as PEM files.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Certificate {
    /// The names it is for; the first certificate also serves all others.
    #[serde(default)]
    pub names: Vec<String>,
    /// The certificate, and those between it and its root.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// How many requests a client, that is an IPv4 address or an IPv6 network of 64 bits, may send.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Limit {
    /// Requests a second in the long run.
    pub per_second: u32,
    /// Requests at once after a pause; as many as in a second by default.
    pub burst: Option<u32>,
}

/// A port whose connections are passed on byte for byte.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Tcp {
    /// Its address.
    pub listen: SocketAddr,
    /// The service.
    pub service: Option<String>,
    /// Servers in place of a service.
    #[serde(default)]
    pub servers: Vec<Server>,
    /// Certificates; with them TLS ends here.
    #[serde(default)]
    pub tls: Vec<Certificate>,
    /// Whether connections begin with a header of the PROXY protocol.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// Connections at a time: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
}

/// A proxy that clients are set to use, for HTTP and, by CONNECT, for HTTPS.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Forward {
    /// Its address.
    pub listen: SocketAddr,
    /// Who may use it, `10.0.0.0/8` say: this machine by default.
    #[serde(default = "values::loopback")]
    pub clients: Vec<Network>,
    /// Hosts that may be reached, `*.example.com` for all below it; all by default.
    #[serde(default)]
    pub allow: Vec<String>,
    /// Hosts that may not.
    #[serde(default)]
    pub deny: Vec<String>,
    /// Ports that may be reached: 80 and 443.
    #[serde(default = "values::web_ports")]
    pub ports: Vec<u16>,
    /// Networks inside (this machine, private and local addresses) that may be reached: none.
    #[serde(default)]
    pub inside: Vec<Network>,
    /// Connections at a time: 10,000.
    #[serde(default = "values::ten_thousand")]
    pub connections: usize,
}

/// A DNS server for `NAME.service.DOMAIN`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Dns {
    /// Its address, for UDP and TCP.
    pub listen: SocketAddr,
    /// The domains it answers for: `underpin` and `consul`.
    #[serde(default = "values::domains")]
    pub domains: Vec<String>,
    /// How long answers may be kept: 5 s.
    #[serde(default = "values::five_seconds")]
    pub ttl: Span,
    /// Addresses in an answer: 8.
    #[serde(default = "values::eight")]
    pub answers: usize,
}

/// An address and port whose packets the kernel passes on to a service's servers.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Packets {
    /// The address, one of this machine's.
    pub listen: SocketAddr,
    /// The service.
    pub service: String,
    /// How packets are changed on their way.
    pub mode: PacketMode,
    /// The network interface that they arrive at, for direct routing.
    pub interface: Option<String>,
    /// `tcp` (default) or `udp`.
    #[serde(default)]
    pub protocol: Transport,
}

/// What is rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PacketMode {
    /// Both addresses: servers answer through us and see our address.
    Nat,
    /// The server's address only: it sees the client's, and its route back must lead through us.
    NatRouted,
    /// The network card's address: servers answer clients directly.
    Direct,
}

/// What runs over IP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Transport {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
}

impl Config {
    /// Reads `text`. What is wrong is said with its place where there is one.
    pub fn parse(text: &str) -> Result<Config, String> {
        let mut config: Config =
            toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        config.name_inline_services()?;
        config.check()?;
        Ok(config)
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
