//! Starts the servers of each kind that stores locks, and creates the SDK's lock for them.

use super::clocks::Clocks;
use crate::machine;
use crate::servers::zookeeper::ZooKeeper;
use crate::zones::Site;
use lock::redis::Redis as RedisLock;
use lock::redlock::Redlock;
use lock::sql::{MariaDb, Postgres, Sql};
use lock::underpin::Underpin;
use lock::zookeeper::ZooKeeper as ZooKeeperLock;
use lock::{Backend, Lock, Options, Settings};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::database::{self, Database};
use underpin_e2e::redis::Redis;

/// A kind of server with its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Three servers; a lock is synced on two.
    Underpin,
    /// One.
    MariaDb,
    /// One.
    Postgres,
    /// One, with Debian's settings: nothing is synced.
    Redis,
    /// One that syncs before it answers.
    RedisSynced,
    /// Five, with Debian's settings.
    Redlock,
    /// Three servers; a lock is synced on two.
    ZooKeeper,
}

impl Kind {
    /// All of them.
    pub const ALL: [Kind; 7] = [
        Kind::Underpin,
        Kind::MariaDb,
        Kind::Postgres,
        Kind::Redis,
        Kind::RedisSynced,
        Kind::Redlock,
        Kind::ZooKeeper,
    ];

    /// Its name on the command line and in results.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Underpin => "underpin",
            Kind::MariaDb => "mariadb",
            Kind::Postgres => "postgresql",
            Kind::Redis => "redis",
            Kind::RedisSynced => "redis-synced",
            Kind::Redlock => "redlock",
            Kind::ZooKeeper => "zookeeper",
        }
    }

    /// The kind of a name.
    pub fn named(name: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// What runs.
    pub fn servers(self) -> &'static str {
        match self {
            Kind::Underpin => "3 servers, each lock synced on two",
            Kind::MariaDb | Kind::Postgres => "1 server, synced",
            Kind::Redis => "1 server, as Debian has it: not synced",
            Kind::RedisSynced => "1 server, `appendfsync always`",
            Kind::Redlock => "5 servers of Redis, not synced",
            Kind::ZooKeeper => "3 servers, each lock synced on two",
        }
    }

    /// A new owner's lock at servers that are reached here.
    pub fn lock(self, at: &[SocketAddr], name: &str, settings: Settings) -> Box<dyn Lock> {
        let texts: Vec<String> = at.iter().map(ToString::to_string).collect();
        match self {
            Kind::Underpin => Box::new(Underpin::new(&Options::new(texts), name).lock(settings)),
            Kind::MariaDb => {
                let url = database::url(database::Kind::MariaDb, at[0]);
                let database = MariaDb::new(&url).expect("a URL of ours");
                Box::new(Sql::new(database, name).lock(settings))
            }
            Kind::Postgres => {
                let url = database::url(database::Kind::Postgres, at[0]);
                let database = Postgres::new(&url).expect("a URL of ours");
                Box::new(Sql::new(database, name).lock(settings))
            }
            Kind::Redis | Kind::RedisSynced => {
                Box::new(RedisLock::new(&Options::new(texts), name).lock(settings))
            }
            Kind::Redlock => {
                let servers: Vec<_> = texts.into_iter().map(|at| Options::new([at])).collect();
                Box::new(Redlock::new(&servers, name).lock(settings))
            }
            Kind::ZooKeeper => Box::new(ZooKeeperLock::new(&texts, name).lock(settings)),
        }
    }
}

/// Running servers of a kind.
pub struct LockServers {
    /// Which.
    pub kind: Kind,
    running: Running,
}

enum Running {
    Underpin(Servers),
    Database(Database),
    Redis(Vec<Redis>),
    ZooKeeper(ZooKeeper),
}

/// Sessions may be as short as two ticks, and as long as twenty.
const ZOOKEEPER: [(&str, u32); 3] = [("tickTime", 500), ("initLimit", 40), ("syncLimit", 20)];

impl LockServers {
    /// Starts them, perhaps with clocks that can be moved.
    pub fn start(kind: Kind, clocks: Option<&Clocks>) -> LockServers {
        let environment = |server: usize| -> BTreeMap<String, OsString> {
            clocks
                .map(|clocks| clocks.environment(server).into_iter().collect())
                .unwrap_or_default()
        };
        let redis = |count: usize, options: &[&str]| {
            let start = |server| Redis::start_with(options, environment(server));
            Running::Redis((0..count).map(start).collect())
        };
        let database = |kind| Running::Database(Database::start_with(kind, environment(0)));
        let running = match kind {
            Kind::Underpin => {
                let mut servers = Servers::formatted(3);
                for node in 0..3 {
                    let paths = environment(node).into_iter();
                    servers.environment = paths.map(|(name, value)| (name, value.into())).collect();
                    Cluster::start(&mut servers, node);
                }
                cluster::ready(&servers);
                Running::Underpin(servers)
            }
            Kind::MariaDb => database(database::Kind::MariaDb),
            Kind::Postgres => database(database::Kind::Postgres),
            Kind::Redis => redis(1, &[]),
            Kind::RedisSynced => redis(1, &["--appendonly", "yes", "--appendfsync", "always"]),
            Kind::Redlock => redis(5, &[]),
            Kind::ZooKeeper => {
                Running::ZooKeeper(ZooKeeper::start_with(&Site::Local, &ZOOKEEPER, environment))
            }
        };
        LockServers { kind, running }
    }

    /// Where clients connect.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        match &self.running {
            Running::Underpin(servers) => servers.addresses(),
            Running::Database(database) => vec![database.address],
            Running::Redis(servers) => servers.iter().map(|redis| redis.address).collect(),
            Running::ZooKeeper(zookeeper) => zookeeper.addresses(),
        }
    }

    /// A new owner's lock.
    pub fn lock(&self, name: &str, settings: Settings) -> Box<dyn Lock> {
        self.kind.lock(&self.addresses(), name, settings)
    }

    /// All processes, with those below them.
    pub fn processes(&self) -> Vec<u32> {
        match &self.running {
            Running::Underpin(servers) => {
                (0..3).filter_map(|node| Some(servers.process(node)?.id())).collect()
            }
            Running::Database(database) => machine::family(database.process.id()),
            Running::Redis(servers) => servers.iter().map(|redis| redis.process.id()).collect(),
            Running::ZooKeeper(zookeeper) => zookeeper.processes(),
        }
    }

    /// The server on whose clock most depends: the leader, if there is one.
    pub fn first(&self) -> usize {
        match &self.running {
            Running::Underpin(servers) => cluster::leader(servers),
            Running::ZooKeeper(zookeeper) => zookeeper.leader(),
            Running::Database(_) | Running::Redis(_) => 0,
        }
    }

    /// `kill -9` of all, as when the power fails, and a start with what is left on their disks.
    pub fn kill_and_restart(&mut self) {
        match &mut self.running {
            Running::Underpin(servers) => {
                servers.kill_all();
                (0..3).for_each(|node| Cluster::start(servers, node));
                cluster::ready(servers);
            }
            Running::Database(database) => database.kill_and_restart(),
            Running::Redis(servers) => {
                servers.iter_mut().for_each(|redis| redis.process.kill());
                servers.iter_mut().for_each(Redis::kill_and_restart);
            }
            Running::ZooKeeper(zookeeper) => zookeeper.restart_all(),
        }
    }
}
