//! The settings that commands change on a connection: protocol version, database, user and names.
//! An aborted transaction restores them.

use api::Consistency;
use api::leaderless::Quorum;
use base::Bytes;
use state::kv::Bucket;
use state::users::{DEFAULT, database_name};

/// What commands change about a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// It uses RESP3.
    pub resp3: bool,
    pub db: Bucket,
    /// What that is called, unless it is one of the databases.
    pub db_name: Bytes,
    pub name: Bytes,
    pub lib_name: Bytes,
    pub lib_version: Bytes,
    /// It has logged in, or does not need to.
    pub admitted: bool,
    /// It has logged in.
    pub authenticated: bool,
    /// Its user.
    pub user: Bytes,
    /// Which of the users that have had this name it is.
    pub incarnation: u64,
    pub consistency: Consistency,
    /// How many replicas must answer, in leaderless buckets.
    pub quorum: Quorum,
    pub no_evict: bool,
}

impl State {
    /// The selected bucket, as rules name it.
    pub fn bucket(&self) -> &[u8] {
        database_name(self.db).unwrap_or(&self.db_name)
    }

    pub fn new() -> State {
        State {
            resp3: false,
            db: Bucket(0),
            db_name: Bytes::new(),
            name: Bytes::new(),
            lib_name: Bytes::new(),
            lib_version: Bytes::new(),
            admitted: false,
            authenticated: false,
            user: Bytes::from_static(DEFAULT),
            incarnation: 0,
            consistency: Consistency::Strong,
            quorum: Quorum::default(),
            no_evict: false,
        }
    }

    /// Logs the connection in as this user.
    pub fn log_in(&mut self, name: &[u8], incarnation: u64) {
        (self.user, self.incarnation) = (Bytes::copy_from_slice(name), incarnation);
        (self.admitted, self.authenticated) = (true, true);
    }
}
