//! The configuration of a node: one file, every setting in one table, and four places a setting can
//! come from.
//!
//! A flag beats an environment variable, which beats the file, which beats the default. A value
//! that the cluster [stores](kit::settings) comes between the flag and the variable. The table
//! in [`settings`] says for each setting its name, what it takes, its default and what it is for;
//! the commented file that `underpin init` writes, the names of the environment variables,
//! `config show` and every complaint about a wrong value are made from it, so they can't disagree.
//!
//! ```text
//! [listen]                             UNDERPIN_LISTEN__RESP=0.0.0.0:6379
//! resp = "127.0.0.1:6379"              --set listen.resp=0.0.0.0:6379
//! ```
//!
//! A key that isn't in the table is an error that points at its place and says what was probably
//! meant: a misspelt `fsync` that is silently ignored costs more than a refusal. All that is wrong
//! is reported at once. A path in a file is relative to the file. A section may appear several
//! times, but a key only once.

mod changed_defaults;
mod layers;
mod parts;
mod problem;
mod proxies;
pub mod scope;
pub mod services;
pub mod settings;
mod template;
mod together;
mod value;

pub use changed_defaults::changed_defaults;
pub use layers::{Loaded, Sources, not_toml};
pub use problem::Problem;
pub use template::template;
pub use together::conflicts;
pub use value::{Address, Value, bytes, quoted};

/// A setting by `section.key=value`, as a file would have it: its full name and its value.
pub fn parse_override(flag: &str) -> Result<(&'static str, Value), String> {
    let (name, text) = flag.split_once('=').ok_or("write SECTION.KEY=VALUE")?;
    let setting =
        name.trim().split_once('.').and_then(|(section, key)| settings::find(section, key));
    let setting = setting.ok_or_else(|| {
        format!("there is no setting `{}`; `underpin config show` lists all", name.trim())
    })?;
    Ok((setting.full_name, Value::from_text(setting.kind, text.trim())?))
}

use crate::traces::Collector;
use base::{ClusterId, NodeId};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// What a node is told, complete and valid.
#[derive(Clone, PartialEq, Eq)]
pub struct Config {
    /// The node's id.
    pub node: NodeId,
    /// Its data directory.
    pub data: PathBuf,
    /// Where Redis clients connect.
    pub resp: Address,
    /// Where Redis clients reach it, as others are told; `None` if nobody can say.
    pub resp_advertised: Option<Address>,
    /// Where ZooKeeper's clients connect.
    pub zookeeper: Address,
    /// Where the other nodes connect.
    pub peer: Address,
    /// Health and metrics.
    pub http: Address,
    /// The optional listeners without TLS, by name.
    pub listeners: BTreeMap<&'static str, Address>,
    /// The addresses that clients are told instead of those of the listeners.
    pub advertised: host::services::Advertised,
    /// Every setting's value and origin, for the services and the host.
    pub settings: kit::settings::Configured,
    /// The cluster.
    pub cluster: ClusterId,
    /// Every node's peer address, this one's included.
    pub peers: BTreeMap<NodeId, Address>,
    /// What the nodes prove to each other.
    pub secret: String,
    /// Where it is written who does what.
    pub audit: Option<host::Audit>,
    /// Where the steps of traced requests go.
    pub collector: Option<Collector>,
    /// TLS listeners.
    pub tls: Option<Tls>,
    /// TLS between nodes.
    pub peer_tls: Option<PeerTls>,
    /// What clients must say.
    pub password: Option<String>,
    /// Whether every client of every listener needs a password or a certificate.
    pub login_required: bool,
    /// Proxies, the keys for secrets, and logins over HTTP.
    pub security: host::local::Security,
    /// Passwords of ZooKeeper's clients that say who they are by SASL.
    pub zookeeper_users: BTreeMap<String, String>,
    /// Whether ZooKeeper's clients do without `password`.
    pub zookeeper_open_to_anyone: bool,
    /// Whether all four letter words are answered.
    pub zookeeper_words: bool,
    /// Whether HTTP names the tree's clients, and the paths that they watch.
    pub zookeeper_names: bool,
    /// Who may do everything in the tree.
    pub zookeeper_super: Option<String>,
    /// Whether strong reads may rest on a leader's lease.
    pub lease_reads: bool,
    /// Whether new tables are compressed.
    pub compresses_tables: bool,
    /// Settings without a field of their own here: limits and tuning, by their full name.
    pub numbers: BTreeMap<&'static str, u64>,
    /// How much is logged.
    pub log_level: tracing::Level,
}

/// The names of the listeners that are open only if they are set.
fn optional_listeners() -> impl Iterator<Item = &'static str> {
    crate::services::listeners().into_iter().chain([host::services::SENTINEL]).map(|it| it.name)
}

/// TLS listeners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Certificates and keys.
    pub files: host::tls::Files,
    /// Whether a client is the user that its certificate names.
    pub names_users: bool,
    /// The listeners by name: `resp`, `zookeeper`, `http` and those of services.
    pub listeners: BTreeMap<&'static str, Address>,
}

/// TLS between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTls {
    /// This node's certificate and key, and who vouches for the others.
    pub files: host::tls::Files,
    /// Whether links without it are refused.
    pub required: bool,
}

impl Config {
    /// The value of a numeric setting.
    ///
    /// # Panics
    ///
    /// If the table has no such setting.
    pub fn number(&self, name: &str) -> u64 {
        *self.numbers.get(name).unwrap_or_else(|| panic!("no numeric setting is called {name}"))
    }

    /// What is allowed and yet worth a word.
    pub fn warnings(&self) -> Vec<String> {
        let mut names = vec![
            ("resp", &self.resp),
            ("zookeeper", &self.zookeeper),
            ("peer", &self.peer),
            ("http", &self.http),
        ];
        names.extend(self.listeners.iter().map(|(name, address)| (*name, address)));
        let secured =
            |name: &str| name == "peer" && self.peer_tls.as_ref().is_some_and(|tls| tls.required);
        let open = names.iter().filter(|(name, at)| !at.is_loopback() && !secured(name));
        let mut warnings: Vec<String> = open.map(|(name, address)| {
            format!("`listen.{name}` is {address}, which other machines reach, and without TLS whoever is in between can read and change what passes")
        })
        .collect();
        if self.resp_advertised.is_none() {
            warnings.push(format!(
                "`listen.resp` is {}, which is no address to connect to: set \
                 `listen.resp_advertised`, so that status can say where clients reach this node",
                self.resp
            ));
        }
        let told = self.peers.get(&self.node).map(|address| address.port);
        if told.is_some_and(|port| port != self.peer.port && self.peer.port != 0) {
            warnings.push(format!(
                "`cluster.peers` advertises port {}, but `listen.peer` is {}: this works only \
                 behind a port mapping",
                told.unwrap_or_default(),
                self.peer
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests;
