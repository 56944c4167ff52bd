//! The settings of the Redis protocol on a node.

use super::slow_commands::SlowCommands;
use super::surroundings::Surroundings;
use crate::guard::Policy;
use crate::settings::ClusterSettings;
use base::{Bytes, NodeId};
use state::keyspace::spec::Group;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use wire::resp::Limits;

/// What can be set about RESP on a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// What clients must know to be let in (AUTH, HELLO). Default: none, everyone is let in.
    pub password: Option<Bytes>,
    /// Users and the audit log. Default: neither.
    pub policy: Policy,
    /// How large requests may be. Default: 64 MiB.
    pub limits: Limits,
    /// Bytes of one word of a request, unless it is a whole key, for RESTORE. Default: 16 MiB.
    pub value_bytes_max: usize,
    /// How long a request may take, after which it is answered with what is known then.
    /// Default: 10 s, longer than an election and shorter than most clients' patience.
    pub deadline: Duration,
    /// Output that the socket has not taken, beyond which large answers stay as they came. Default:
    /// 1 MiB.
    pub output_bytes_max: usize,
    /// Bytes that one answer to KEYS may have, since its length comes first and all of it must be
    /// held until then. Default: 64 MiB.
    pub keys_bytes_max: usize,
    /// Bytes that all connections together may hold of requests that are not whole yet.
    /// Default: 256 MiB.
    pub partial_bytes_max: usize,
    /// Bytes that all connections together may hold, of requests and of answers, and one of them half
    /// of it; see `memory`. Default: 1 GiB, since pipelines that are written before the first answer
    /// is read have some hundred megabytes of them.
    pub held_bytes_max: usize,
    /// How long a connection may be silent while it waits for nothing; zero: for ever. Default: for
    /// ever, as in Redis (`timeout`).
    pub timeout: Duration,
    /// After how much silence a client is asked whether it is still there; zero: never. The sockets' own
    /// matter, told by CONFIG GET. Default: 300 s, as in Redis (`tcp-keepalive`).
    pub keepalive: Duration,
    /// What CONFIG GET says beyond what this module knows itself: names and values.
    pub config: Vec<(String, String)>,
    /// The version of the binary, for INFO.
    pub version: String,
    /// The node, for CLUSTER.
    pub node: NodeId,
    /// The port, for INFO and CONFIG GET.
    pub port: u16,
    /// Where clients with TLS connect. Default: nowhere.
    pub tls_address: Option<SocketAddr>,
    /// The listener that is only a Sentinel. Default: none.
    pub sentinel_address: Option<SocketAddr>,
    /// The same with TLS.
    pub tls_sentinel_address: Option<SocketAddr>,
    /// How `SENTINEL` and `CLUSTER` answer.
    pub discovery: Discovery,
    /// The host of the gateway. Default: none, so no node is discovered and no key is counted.
    pub surroundings: Option<Arc<dyn Surroundings>>,
    /// The cluster's settings, which replace some of these options. Default: none.
    pub settings: Option<Arc<dyn ClusterSettings>>,
    /// The node's other listeners and their ports, for INFO. Default: none.
    pub other_ports: Vec<(&'static str, u16)>,
    /// How many connections the node takes, for INFO and CONFIG GET. Default: 10,000.
    pub connections_max: usize,
    /// Whether the node has I/O threads, for INFO. Default: no.
    pub has_io_threads: bool,
    /// One request in so many is traced though nobody asked for it. Default: 0, none.
    pub traced_one_in: u64,
    /// Who is told how long commands take. Default: nobody.
    pub observer: Option<CommandObserver>,
    /// Where the entries of SLOWLOG are kept. Default: in a list of the gateway's own.
    pub slow_commands: Option<Arc<SlowCommands>>,
    /// Checks the rules of ACL SETUSER against the node's services and version. Default: nothing.
    pub rule_check: Option<Arc<dyn RuleCheck>>,
    /// For RANDOMKEY, and ids of traces.
    pub seed: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            password: None,
            policy: Policy::default(),
            limits: Limits {
                arg_bytes_max: Limits::default().request_bytes_max,
                ..Limits::default()
            },
            value_bytes_max: state::keyspace::sharded::STRING_BYTES_MAX,
            deadline: Duration::from_secs(10),
            output_bytes_max: 1 << 20,
            keys_bytes_max: 64 << 20,
            partial_bytes_max: 256 << 20,
            held_bytes_max: 1 << 30,
            timeout: Duration::ZERO,
            keepalive: Duration::from_secs(300),
            config: Vec::new(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node: NodeId(0),
            port: 0,
            tls_address: None,
            sentinel_address: None,
            tls_sentinel_address: None,
            discovery: Discovery::default(),
            surroundings: None,
            settings: None,
            other_ports: Vec::new(),
            connections_max: 10_000,
            has_io_threads: false,
            traced_one_in: 0,
            observer: None,
            slow_commands: None,
            rule_check: None,
            seed: 0,
        }
    }
}

/// How clients in Sentinel or Cluster mode find a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovery {
    /// The names of the masters that `SENTINEL` knows. Default: `mymaster`, as in Redis' own example.
    pub sentinel_masters: Vec<String>,
    /// Default: off, since some clients use the error of `CLUSTER` to detect a standalone server.
    pub cluster_mode: ClusterMode,
    /// Whether all nodes but one are replicas to every client, and not only to those that have asked
    /// `SENTINEL` for replicas. Default: no, since some clients with one address need a master there.
    pub shows_replicas_to_all: bool,
    /// Whether `CLIENT LIST` has the clients of all nodes. Default: no, since `CLIENT KILL` does not.
    pub lists_all_clients: bool,
}

impl Default for Discovery {
    fn default() -> Discovery {
        Discovery {
            sentinel_masters: vec!["mymaster".into()],
            cluster_mode: ClusterMode::Off,
            shows_replicas_to_all: false,
            lists_all_clients: false,
        }
    }
}

/// Who is told that this is a Redis Cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterMode {
    /// Nobody.
    Off,
    /// Clients that send `CLUSTER`.
    On,
    /// Also those that look for `cluster_enabled:1` in `INFO`.
    Announced,
}

/// Is told the group of each command and how many microseconds it took.
#[derive(Clone)]
pub struct CommandObserver(pub Arc<dyn Fn(Group, u64) + Send + Sync>);

impl std::fmt::Debug for CommandObserver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CommandObserver")
    }
}

/// What only the process around a gateway knows about the rules of users.
pub trait RuleCheck: std::fmt::Debug + Send + Sync {
    /// Says why the pattern of a `%S~` rule could never allow anything.
    fn check_service_pattern(&self, pattern: &[u8]) -> Result<(), String>;
}
