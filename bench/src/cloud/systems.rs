//! Starts each system in the zones, and runs its lines of requests.

use super::clients::{Api, Target};
use super::latency::Latency;
use super::lines::{Request, Requests, System};
use super::nodes::{Listener, Nodes};
use super::semi_sync::SemiSync;
use crate::servers::etcd::Etcd;
use crate::servers::minio::{self, Minio};
use crate::servers::nats::Nats;
use crate::servers::valkey;
use crate::servers::zookeeper::{SAMPLE, ZooKeeper};
use crate::sql::subject;
use crate::wire::Protocol;
use crate::zones::{Site, Speed, ZONES, Zones};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::wait;

/// ZooKeeper compiles its code while it runs.
const ZOOKEEPER_WARM_UP: Duration = Duration::from_secs(10);
/// The leaders count as settled once none has changed for so long.
const SETTLED: Duration = Duration::from_secs(9);

/// What one line of requests has shown on one system.
#[derive(Clone, Copy, Debug)]
pub struct Served {
    pub system: System,
    pub line: Requests,
    pub latency: Latency,
    /// The syncs of all its servers for each request, if one client has written.
    pub syncs_per_write: Option<f64>,
}

/// One system's turn.
pub struct Turn<'a> {
    /// Fresh zones.
    pub zones: Arc<Zones>,
    /// That of the volumes while a line runs.
    pub speed: Speed,
    /// The measured time of each line.
    pub time: Duration,
    /// Gets each result as soon as it is there.
    pub report: &'a mut (dyn FnMut(Served) + Send),
}

impl Turn<'_> {
    /// Starts the system, runs the lines and stops it.
    pub fn take(&mut self, system: System, lines: &[Requests]) -> io::Result<()> {
        let site = &Site::Zones(Arc::clone(&self.zones));
        let keys = |addresses, protocol| Target { addresses, api: Api::Keys(protocol) };
        match system {
            System::Underpin => self.underpin(lines),
            System::ZooKeeper => {
                let servers = ZooKeeper::start_with(site, &SAMPLE, |_| BTreeMap::new());
                let target = keys(servers.addresses(), Protocol::ZooKeeper);
                target.prepare()?;
                target.run(Requests { clients: 24, ..lines[0] }, ZOOKEEPER_WARM_UP)?;
                self.run(system, &target, lines)
            }
            System::Etcd => {
                let servers = Etcd::start_at(site, &[]);
                self.prepare_and_run(system, &keys(servers.addresses(), Protocol::Etcd), lines)
            }
            System::Valkey => {
                let servers = valkey::start_replicated(site);
                let target = keys(self.zones.ways_to(servers[0].address), Protocol::RespWaitaof);
                self.prepare_and_run(system, &target, lines)
            }
            System::Nats => {
                let servers = Nats::start_at(site, true);
                self.prepare_and_run(system, &keys(servers.addresses(), Protocol::Nats), lines)
            }
            System::Minio => {
                let servers = Minio::start(site, ZONES as u16);
                let api = Api::S3((minio::KEY.0.into(), minio::KEY.1.into()));
                let target = Target { addresses: servers.addresses.clone(), api };
                self.prepare_and_run(system, &target, lines)
            }
            System::MySql | System::MySqlSyncingRelayLog => self.mysql(site, lines),
        }
    }

    fn underpin(&mut self, lines: &[Requests]) -> io::Result<()> {
        let nodes = Nodes::start(&self.zones);
        let listener = |line: &Requests| match line.request {
            Request::Set => None,
            Request::Put { .. } | Request::Get { .. } => Some(Listener::S3),
            Request::Update | Request::ReadWrite => Some(Listener::MySql),
        };
        for lines in lines.chunk_by(|a, b| listener(a) == listener(b)) {
            let listener = listener(&lines[0]);
            let api = match listener {
                None => Api::Keys(Protocol::Resp),
                Some(Listener::MySql) => Api::Sql(subject::System::Underpin),
                Some(_) => Api::S3(nodes.files.key.clone()),
            };
            let addresses = listener.map_or(nodes.servers().addresses(), |it| nodes.addresses(it));
            let target = Target { addresses, api };
            self.zones.volumes.release()?;
            target.prepare()?;
            if listener == Some(Listener::MySql) {
                settle_leaders(&nodes, &target, lines[0])?;
            }
            self.run(System::Underpin, &target, lines)?;
        }
        Ok(())
    }

    fn mysql(&mut self, site: &Site, lines: &[Requests]) -> io::Result<()> {
        let servers = SemiSync::start(site)?;
        let addresses = self.zones.ways_to(servers.source.address);
        let target = Target { addresses, api: Api::Sql(subject::System::MySql) };
        target.prepare()?;
        for system in [System::MySql, System::MySqlSyncingRelayLog] {
            self.zones.volumes.release()?;
            servers.catch_up()?;
            if system == System::MySqlSyncingRelayLog {
                servers.sync_relay_log()?;
            }
            self.run(system, &target, lines)?;
        }
        servers.check()
    }

    fn prepare_and_run(
        &mut self,
        system: System,
        target: &Target,
        lines: &[Requests],
    ) -> io::Result<()> {
        self.zones.volumes.release()?;
        target.prepare()?;
        self.run(system, target, lines)
    }

    fn run(&mut self, system: System, target: &Target, lines: &[Requests]) -> io::Result<()> {
        let volumes = &self.zones.volumes;
        for &line in lines {
            volumes.release()?;
            volumes.limit(self.speed)?;
            let before = volumes.usage()?.syncs;
            let latency = target.run(line, self.time)?;
            let syncs = (volumes.usage()?.syncs - before) as f64 / latency.requests as f64;
            let is_lone_write = line.clients == 1 && !matches!(line.request, Request::Get { .. });
            if is_lone_write && syncs < 1.0 {
                return Err(io::Error::other(format!(
                    "the volumes saw {syncs:.2} syncs for each write of `{}`, and at least 1 is \
                     expected: the servers do not sync, or bypass the model",
                    line.name
                )));
            }
            let syncs_per_write = is_lone_write.then_some(syncs);
            (self.report)(Served { system, line, latency, syncs_per_write });
        }
        Ok(())
    }
}

/// Runs a line until SQL's manager has the leaders of its commits, which a new cluster moves at first.
fn settle_leaders(nodes: &Nodes, target: &Target, line: Requests) -> io::Result<()> {
    let (started, elections) = (Instant::now(), || nodes.total("underpin_elections_won_total"));
    while started.elapsed() < wait::READY {
        let before = elections()?;
        target.run(line, SETTLED)?;
        if elections()? == before {
            return Ok(());
        }
    }
    Err(io::Error::other("the leaders have kept changing for a minute"))
}
