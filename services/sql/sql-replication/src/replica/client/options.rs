//! How the source is reached, and what is taken from it.

use crate::replica::client::filter::Filter;
use kit::secrets::Keys;
use serde::{Deserialize, Serialize};
use sql_query::schema::Authors;
use sql_types::{Error, Result};

/// The options of `CHANGE REPLICATION SOURCE TO`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Source {
    /// Its name or address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// A user there that may read the binlog.
    pub user: String,
    /// That user's password as it is stored, which may be sealed.
    pub password: String,
    /// The keys that open it. They are added when the options are read.
    #[serde(skip)]
    pub keys: Keys,
    /// Whether to ask by GTIDs rather than by file and position.
    pub auto_position: bool,
    /// Whether to use TLS.
    pub ssl: bool,
    /// A PEM file on every node with the authorities of the source's certificate.
    pub ssl_ca: String,
    /// Whether the password may be encrypted with a key that the source sends.
    pub get_public_key: bool,
    /// The longest pause between attempts to connect.
    pub connect_retry_seconds: u64,
    /// How often an idle source is to send a heartbeat.
    pub heartbeat_ms: u64,
    /// How long the source may be unreachable before the replica is promoted, or 0 for ever.
    pub auto_promote_seconds: u64,
    /// Which of its tables are replicated.
    pub filter: Filter,
    /// Who has chosen it. They count as the authors of all that comes from it.
    #[serde(skip_serializing_if = "Authors::is_empty")]
    pub authors: Authors,
}

impl Default for Source {
    fn default() -> Source {
        Source {
            host: String::new(),
            port: 3306,
            user: String::new(),
            password: String::new(),
            keys: Keys::default(),
            auto_position: false,
            ssl: false,
            ssl_ca: String::new(),
            get_public_key: false,
            connect_retry_seconds: 60,
            heartbeat_ms: 10_000,
            auto_promote_seconds: 0,
            filter: Filter::default(),
            authors: Authors::new(),
        }
    }
}

pub const PASSWORD_PURPOSE: &str = "source password";

/// MySQL's number for a replica that cannot go on.
pub const FATAL: u16 = 1593;

impl Source {
    pub(crate) fn open_password(&self) -> Result<String> {
        let opened = self.keys.open(&self.password, PASSWORD_PURPOSE);
        opened.map_err(|why| Error::new(FATAL, format!("Cannot read the source's password: {why}")))
    }
}
