//! Services: their servers, health checks, retries and timeouts.

use super::{ServerTls, Span, values};
use algorithms::balance::Algorithm;
use serde::{Deserialize, Serialize};

/// A group of interchangeable servers, and how requests are spread over them.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Service {
    /// Its servers, each as `"host:port"` or as a table. More can register through the API.
    /// Default: none.
    pub servers: Vec<Server>,
    /// How a server is chosen. `underpin balance spread` compares the algorithms. Default:
    /// `weighted-round-robin`.
    #[serde(deserialize_with = "values::algorithm")]
    pub algorithm: Algorithm,
    /// What the hash algorithms hash: `address` (the client's), `path`, `host`, `header:NAME` or
    /// `cookie:NAME`. Default: `address`.
    pub hash: HashBy,
    /// The name of a cookie that keeps a browser on the same server. Default: none.
    pub sticky: Option<String>,
    /// An active health check. Default: none.
    pub check: Option<Check>,
    /// When a server whose requests fail is taken out of rotation. Default: after 5 failures in a
    /// row, for 30 s.
    pub eject: Eject,
    /// The time over which a new or recovered server is brought up to its full share. Default:
    /// `0s`.
    pub slow_start: Span,
    /// If fewer than this percentage of the servers are healthy, all servers are used (panic mode).
    /// 0 turns this off. Default: 50.
    pub panic_percent: u8,
    /// The version of HTTP that the servers speak. gRPC needs `http2`. Default: `http1`.
    pub protocol: Protocol,
    /// TLS between the balancer and the servers. Default: none.
    pub tls: Option<ServerTls>,
    /// The version of the PROXY protocol, 1 or 2, that tells the servers each client's address. It
    /// applies to TCP, HTTP and health checks. HTTP clients then do not share server connections.
    /// Default: none.
    pub proxy_protocol: Option<u8>,
    /// The limits for repeating a request on another server. Default: 3 attempts, and 20 % of
    /// requests.
    pub retry: Retry,
    /// The time limits of a request. Default: 3 s to connect, 60 s to answer, 10 min of silence.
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

/// One server. A plain `"host:port"` is short for a table with only `address`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Server {
    /// Its name within the service. Default: its address.
    pub id: String,
    /// Its address, as `host:port`. This key is required.
    pub address: String,
    /// Its share of the requests relative to the other servers, from 1 to 1,000. Default: 1.
    pub weight: u32,
    /// Its location, which the API reports. Default: none.
    pub zone: Option<String>,
    /// Tags by which DNS queries and Consul's clients select servers. Default: none.
    pub tags: Vec<String>,
    /// The URL at which clients reach it directly, for redirects and PAC files. Default:
    /// `http://ADDRESS`.
    pub public: Option<String>,
    /// Its MAC address, for direct routing. Default: none.
    pub mac: Option<String>,
    /// The port of its health check, in place of the check's own `port`. Default: none.
    #[serde(rename = "check-port", skip_serializing_if = "Option::is_none")]
    pub check_port: Option<u16>,
    /// Whether it gets no new requests. Default: false.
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
            check_port: None,
            drain: false,
        }
    }

    /// The host of its address, without brackets, and the port.
    pub fn host_and_port(&self) -> (&str, u16) {
        let (host, port) = self.address.rsplit_once(':').unwrap_or((&self.address, ""));
        (host.trim_matches(['[', ']']), port.parse().unwrap_or_default())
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

/// An active health check. It opens a TCP connection, unless `http`, `grpc` or `command` is set.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Check {
    /// A path whose GET must be answered with a status from 200 to 399. Default: none.
    pub http: Option<String>,
    /// A service that gRPC's standard health check must report as serving; `""` asks about the
    /// whole server. Default: none.
    pub grpc: Option<String>,
    /// A program and its arguments. It must exit with 0. `{address}` stands for the server's
    /// address. Default: none.
    pub command: Vec<String>,
    /// Another port of the server's host, which is asked without the service's TLS and PROXY
    /// protocol. Default: none.
    pub port: Option<u16>,
    /// Whether the check uses TLS. It trusts what the service's `tls` does, or else the system's
    /// authorities. Default: false.
    pub tls: bool,
    /// Whether a TCP listener closes its connections to a server that has become unhealthy, so that
    /// their clients connect again. In panic mode they stay. Default: false.
    pub disconnect: bool,
    /// The time between checks. Default: `5s`.
    pub every: Span,
    /// The time after which a check fails. Default: `2s`.
    pub timeout: Span,
    /// The number of successes in a row that make a server healthy again. Default: 2.
    pub rise: u32,
    /// The number of failures in a row that make a server unhealthy. The very first result counts
    /// at once. Default: 3.
    pub fall: u32,
}

impl Default for Check {
    fn default() -> Check {
        let (every, timeout) = (Span::seconds(5), Span::seconds(2));
        let (http, grpc, command, port, tls, disconnect) = Default::default();
        Check { http, grpc, command, port, tls, disconnect, every, timeout, rise: 2, fall: 3 }
    }
}

/// A passive health check: a server whose requests fail is taken out of rotation for a time.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Eject {
    /// The number of failed requests in a row (no connection, no response, or a 5xx status) that
    /// eject a server. 0 turns ejection off. Default: 5.
    pub failures: u32,
    /// The duration of an ejection. It is multiplied by the number of recent ejections, up to 10.
    /// Default: `30s`.
    pub r#for: Span,
    /// The largest percentage of the servers that can be ejected at the same time. Default: 50.
    pub max_percent: u8,
}

impl Default for Eject {
    fn default() -> Eject {
        Eject { failures: 5, r#for: Span::seconds(30), max_percent: 50 }
    }
}

/// The limits for repeating a request that a server has received. Only a request with an idempotent
/// method and no body is repeated. A request that no server has received is always sent to the next
/// one, regardless of these limits.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Retry {
    /// The largest number of servers that may receive one request. Default: 3.
    pub attempts: u32,
    /// The number of repeats allowed for every 100 requests, so that retries do not overload a
    /// struggling service. Default: 20.
    pub budget_percent: u32,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry { attempts: 3, budget_percent: 20 }
    }
}

/// The time limits for the phases of a request.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Timeouts {
    /// The time to connect to one server, including the TLS and HTTP/2 handshakes. Default: `3s`.
    pub connect: Span,
    /// The time from the end of the request to the head of the response. Default: `60s`.
    pub answer: Span,
    /// The time for which a body, a WebSocket or a TCP connection may be silent in both directions.
    /// Default: `10m`.
    pub idle: Span,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { connect: Span::seconds(3), answer: Span::seconds(60), idle: Span::seconds(600) }
    }
}

/// The version of HTTP that the servers of a service speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2, with or without TLS.
    Http2,
}
