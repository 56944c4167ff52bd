//! What is measured, on which systems, and the bounds that Underpin is held to.

use crate::table::Bounds;

/// One measurement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Line {
    /// Requests on an otherwise idle system.
    Requests(Requests),
    /// `SET`s at a fixed rate beside bulk work.
    Beside(Bulk),
}

/// Clients that each wait for an answer before their next request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Requests {
    /// Its name in `--only`.
    pub name: &'static str,
    /// Its name on the page.
    pub title: &'static str,
    /// What each client sends.
    pub request: Request,
    /// One client is in each zone in turn. More are spread over the zones, and run at once.
    pub clients: usize,
    /// Those of Underpin's median: in MySQL's medians for SQL, and otherwise in floors.
    pub bounds: Bounds,
}

/// What a client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Set,
    Put { bytes: usize },
    Get { bytes: usize },
    Update,
    ReadWrite,
}

/// Work that fills the volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bulk {
    Producer,
    Upload,
    Merge,
    Backup,
    Move,
}

/// A system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    Underpin,
    ZooKeeper,
    Etcd,
    Valkey,
    Nats,
    Minio,
    MySql,
    /// The servers of [`System::MySql`], once the replica syncs its relay log.
    MySqlSyncingRelayLog,
}

impl Line {
    /// In the order in which they run. SQL puts work off, so no line follows it on its cluster.
    pub const ALL: [Line; 13] = [
        Line::Requests(Requests {
            name: "set",
            title: "one client's `SET`",
            request: Request::Set,
            clients: 1,
            bounds: Bounds::at_most(None, Some(1.35)),
        }),
        Line::Requests(Requests {
            name: "set-24",
            title: "24 clients' `SET`",
            request: Request::Set,
            clients: 24,
            bounds: Bounds::at_most(None, Some(1.7)),
        }),
        Line::Requests(Requests {
            name: "put-4k",
            title: "one client's `PUT` of 4 KiB",
            request: Request::Put { bytes: 4 << 10 },
            clients: 1,
            bounds: Bounds::at_most(Some(2.8), Some(2.0)),
        }),
        Line::Requests(Requests {
            name: "put-100k",
            title: "one client's `PUT` of 100 KiB",
            request: Request::Put { bytes: 100 << 10 },
            clients: 1,
            bounds: Bounds::at_most(Some(7.0), Some(4.0)),
        }),
        Line::Requests(Requests {
            name: "get-4k",
            title: "one client's `GET` of 4 KiB",
            request: Request::Get { bytes: 4 << 10 },
            clients: 1,
            bounds: Bounds::at_most(Some(0.8), Some(0.6)),
        }),
        Line::Requests(Requests {
            name: "update",
            title: "one client's `UPDATE`",
            request: Request::Update,
            clients: 1,
            bounds: Bounds::at_most(Some(0.9), Some(0.7)),
        }),
        Line::Requests(Requests {
            name: "update-12",
            title: "12 clients' `UPDATE`",
            request: Request::Update,
            clients: 12,
            bounds: Bounds::at_most(Some(0.9), Some(0.6)),
        }),
        Line::Requests(Requests {
            name: "read-write",
            title: "6 clients' read-write transactions",
            request: Request::ReadWrite,
            clients: 6,
            bounds: Bounds::at_most(Some(1.0), Some(0.6)),
        }),
        Line::Beside(Bulk::Producer),
        Line::Beside(Bulk::Upload),
        Line::Beside(Bulk::Merge),
        Line::Beside(Bulk::Backup),
        Line::Beside(Bulk::Move),
    ];

    /// Its name in `--only`.
    pub fn name(self) -> String {
        match self {
            Line::Requests(requests) => requests.name.into(),
            Line::Beside(bulk) => format!("{bulk:?}").to_lowercase(),
        }
    }
}

impl Request {
    /// Whether it is sent in MySQL's protocol.
    pub fn is_sql(self) -> bool {
        matches!(self, Request::Update | Request::ReadWrite)
    }
}

impl Bulk {
    /// Its name on the page.
    pub fn title(self) -> &'static str {
        match self {
            Bulk::Producer => "a producer",
            Bulk::Upload => "a large upload",
            Bulk::Merge => "a large merge",
            Bulk::Backup => "a backup",
            Bulk::Move => "the move of a replica",
        }
    }
}

impl System {
    /// Those that `--peers` can name.
    pub const PEERS: [System; 6] =
        [Self::ZooKeeper, Self::Etcd, Self::Valkey, Self::Nats, Self::Minio, Self::MySql];

    /// Its name on the page. `--peers` takes it in lower case.
    pub fn name(self) -> &'static str {
        match self {
            System::Underpin => "Underpin",
            System::ZooKeeper => "ZooKeeper",
            System::Etcd => "etcd",
            System::Valkey => "Valkey",
            System::Nats => "NATS",
            System::Minio => "MinIO",
            System::MySql => "MySQL",
            System::MySqlSyncingRelayLog => "MySQL with `sync_relay_log = 1`",
        }
    }

    /// Whether it has such a request, or one that does the same.
    pub fn serves(self, request: Request) -> bool {
        match self {
            System::Underpin => true,
            System::ZooKeeper | System::Etcd | System::Valkey | System::Nats => {
                request == Request::Set
            }
            System::Minio => matches!(request, Request::Put { .. } | Request::Get { .. }),
            System::MySql | System::MySqlSyncingRelayLog => request.is_sql(),
        }
    }
}
