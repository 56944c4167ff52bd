//! The nodes of a dev cluster: starting, killing, healing, stopping.

use super::Args;
use super::card::{Addresses, Card};
use super::environment::{self, Environment};
use super::events::{Lead, Watch};
use super::init::READINESS;
use super::links::Links;
use super::listen::{self, Listen};
use super::place::{NODES, Place};
use super::ports::{self, Bound};
use crate::report::{Exit, Failed};
use api::Status;
use base::NodeId;
use gateway::zookeeper;
use host::descriptors::Connections;
use host::local::{self, Local, Setup, Tuning};
use host::services::{Advertised, Threads};
use host::sizing::{self, Sharing, Sizes};
use kit::Listener;
use kit::settings::{Configured, Given, Origin};
use runtime::{Bind, ClockTest, Exit as End};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

/// A node of ours.
struct Member {
    resp: SocketAddr,
    zookeeper: SocketAddr,
    peer: SocketAddr,
    http: SocketAddr,
    services: Vec<(Listener, SocketAddr)>,
    /// `None` while it is dead.
    local: Option<Local>,
}

/// All of them.
pub struct Cluster {
    members: BTreeMap<NodeId, Member>,
    listen: Listen,
    /// Only with `--control`.
    links: Option<Links>,
    declarations: &'static [kit::Service],
    notes: Vec<String>,
    watch: Watch,
    tuning: Tuning,
    settings: Configured,
    connections: Connections,
    /// Last, so that the data goes after the nodes.
    place: Place,
}

/// How long until every shard has a leader. Several elections, on a busy machine.
const READY_MAX: Duration = Duration::from_secs(30);

impl Cluster {
    /// Binds ports, makes or opens the data, starts the nodes.
    pub fn start(args: &Args) -> Result<Cluster, Failed> {
        Cluster::start_with(args, crate::config::services::unconfigured())
    }

    /// The same with these settings.
    pub fn start_with(args: &Args, mut settings: Configured) -> Result<Cluster, Failed> {
        let (listen, peers) = (Listen::of(args)?, Peers::bind()?);
        if listen.password.is_none() {
            let open = Given { value: Some("open".into()), origin: Origin::Default };
            settings.insert("auth.metrics".into(), open);
        }
        let known = peers.addresses.clone();
        let place = Place::open(args.data.as_deref(), args.nodes, |nodes| {
            known.iter().take(nodes as usize).map(|(id, at)| (*id, at.to_string())).collect()
        })?;
        let nodes = place.ids().count() as u64;
        let sizes =
            Sizes::of(sizing::available_bytes(Sharing { on_machine: nodes, in_process: nodes }));
        let of_members = place.ids().map(|id| (id, known[&id])).collect();
        let declarations: &[kit::Service] = match args.database() {
            Some(_) => [crate::services::ALL, &[READINESS]].concat().leak(),
            None => crate::services::ALL,
        };
        let mut cluster = Cluster {
            members: BTreeMap::new(),
            listen,
            links: args.control.then(|| Links::start(&of_members)).transpose()?,
            declarations,
            notes: Vec::new(),
            watch: Watch::default(),
            tuning: Tuning::default().sized(sizes),
            settings,
            connections: Connections::of_process(nodes, crate::services::ALL),
            place,
        };
        let mut listeners = Vec::new();
        for ((id, peer), offset) in cluster.place.ids().zip(peers.listeners).zip(0..) {
            let resp = cluster.bind(args.resp_port, offset, id, "Redis clients", "--resp-port")?;
            let zookeeper = cluster.bind(
                args.zookeeper_port,
                offset,
                id,
                "ZooKeeper clients",
                "--zookeeper-port",
            )?;
            let http = cluster.bind(args.http_port, offset, id, "HTTP", "--http-port")?;
            let mut named = BTreeMap::from([("http", Bind::Listener(http.listener))]);
            let mut services = Vec::new();
            for (listener, first) in &args.service_ports.0 {
                let flag = format!("--{}-port", listener.name);
                let bound = cluster.bind(*first, offset, id, listener.protocol, &flag)?;
                services.push((*listener, bound.address));
                named.insert(listener.name, Bind::Listener(bound.listener));
            }
            let peer_address = peers.addresses[&id];
            let member = Member {
                resp: resp.address,
                zookeeper: zookeeper.address,
                peer: peer_address,
                http: http.address,
                services,
                local: None,
            };
            cluster.members.insert(id, member);
            let own = [resp.listener, zookeeper.listener, peer];
            listeners.push((id, own.map(Bind::Listener), named));
        }
        if args.init.is_none() {
            cluster.finish_setup()?;
        }
        for (id, binds, named) in listeners {
            cluster.start_node(id, binds, named)?;
        }
        Ok(cluster)
    }

    fn bind(
        &mut self,
        first: u16,
        offset: u16,
        id: NodeId,
        what: &str,
        flag: &str,
    ) -> Result<Bound, Failed> {
        // From 0 there is no next port: 0 is any free one.
        let wanted = if first == 0 { 0 } else { first.saturating_add(offset) };
        let bound = ports::bind((self.listen.ip, wanted).into(), &format!("{id} ({what})"), flag)?;
        self.notes.extend(bound.note.clone());
        Ok(bound)
    }

    fn start_node(
        &mut self,
        id: NodeId,
        [resp, zookeeper, peer]: [Bind; 3],
        listeners: BTreeMap<&'static str, Bind>,
    ) -> Result<(), Failed> {
        let peers = self.members.iter().map(|(peer, member)| {
            let forwarder = self.links.as_ref().and_then(|links| links.address(id, *peer));
            (*peer, forwarder.unwrap_or(member.peer).to_string())
        });
        let own = &self.members[&id];
        let built_in = [("resp", own.resp), ("zookeeper", own.zookeeper), ("http", own.http)];
        let bound = own.services.iter().map(|(listener, at)| (listener.name, *at)).chain(built_in);
        let plain = bound.map(|(name, at)| (name, self.listen.public(at))).collect();
        let setup = Setup {
            data: self.place.data(id),
            resp,
            zookeeper,
            peer,
            listeners,
            tls: None,
            advertised: Advertised { plain, ..Advertised::default() },
            dev: true,
            declarations: self.declarations,
            settings: self.settings.clone(),
            peers: peers.collect(),
            client_address: self.listen.public(own.resp).to_string(),
            secret: self.place.secret.clone(),
            peer_tls: None, // All in one process.
            password: self.listen.password.clone(),
            login_required: self.listen.is_exposed(),
            security: local::Security::default(),
            audit: None,
            certificates: Vec::new(),
            traces: None,
            tree: match self.listen.is_exposed() {
                true => zookeeper::Options::default(),
                // Only this machine can ask.
                false => zookeeper::Options {
                    words: vec!["*".into()],
                    names: true,
                    ..zookeeper::Options::default()
                },
            },
            tuning: self.tuning.clone(),
            // Its own, so that killing the node also ends its services.
            connections: self.connections.clone(),
            threads: Threads::start()?,
            clock: ClockTest::default(),
        };
        let local = local::start(setup)?;
        self.members.get_mut(&id).expect("a node of this cluster").local = Some(local);
        Ok(())
    }

    /// Waits until `meta`, the databases and the tree have leaders.
    pub fn await_ready(&mut self) -> Result<(), Failed> {
        let started = Instant::now();
        while started.elapsed() < READY_MAX {
            let statuses = self.statuses();
            drop(self.watch.look(Instant::now(), &statuses));
            let led = |shard: &api::ShardStatus| self.watch.leader(shard.kind).is_some();
            let ready =
                |status: &Status| !status.shards.is_empty() && status.shards.iter().all(led);
            if statuses.len() == self.members.len() && statuses.iter().all(ready) {
                return Ok(());
            }
            if let Some(line) = self.bury().pop() {
                return Err(Failed::new(Exit::No, line));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        let what = format!("no leader after {} s", READY_MAX.as_secs());
        Err(Failed::new(Exit::Unavailable, what).help("--log debug shows what the nodes wait for"))
    }

    /// Waits for the moment after its first election in which a cluster reaches this release's
    /// version. Until then it refuses some settings.
    pub fn await_version(&self) {
        let started = Instant::now();
        let is_behind = |it: &Status| it.cluster_version != Some(base::ClusterVersion::LATEST);
        while self.statuses().iter().any(is_behind) && started.elapsed() < READY_MAX {
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Whether it was made by this start, and still waits for the files of `--init`.
    pub fn is_new(&self) -> bool {
        self.place.is_new()
    }

    /// From now on, a kept folder outlives this process.
    pub fn finish_setup(&mut self) -> Result<(), Failed> {
        self.place.finish()
    }

    /// How many nodes it has.
    pub fn size(&self) -> u64 {
        self.place.nodes
    }

    /// The nodes that are not dead.
    pub fn running(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, member)| member.local.is_some()).map(|(id, _)| *id)
    }

    /// Where this machine reaches each node.
    pub fn addresses(&self) -> Vec<Addresses> {
        let addresses = |(id, member): (&NodeId, &Member)| Addresses {
            node: id.0,
            resp: listen::local(member.resp),
            zookeeper: listen::local(member.zookeeper),
            http: listen::local(member.http),
            services: member.services.iter().map(|(it, at)| (*it, listen::local(*at))).collect(),
        };
        self.members.iter().map(addresses).collect()
    }

    /// The variables for the programs that use it.
    pub fn environment(&self, database: &str) -> Environment {
        environment::of(&self.addresses(), self.listen.password.as_deref(), database)
    }

    /// What there is to say about it now that it is ready.
    pub fn card(&self, ready: Duration, keys: bool) -> Card {
        Card {
            ready,
            nodes: self.addresses(),
            data: self.place.path.clone(),
            kept: self.place.kept,
            listen: self.listen.clone(),
            notes: self.notes.clone(),
            leader: self.leader().map(|lead| (lead.node, lead.term)),
            keys,
        }
    }

    /// Kills the leader of the keys, or any node that lives.
    pub fn kill_leader(&mut self) -> Vec<String> {
        let leader = self.leader().map(|lead| NodeId(lead.node));
        let lives = |id: &NodeId| self.members[id].local.is_some();
        let victim = leader.filter(lives).or_else(|| self.members.keys().copied().find(lives));
        let Some(id) = victim else { return vec!["there is no node left to kill".into()] };
        vec![self.kill(id)]
    }

    /// Kills a node, and says what that means.
    pub fn kill(&mut self, id: NodeId) -> String {
        let local = self.members.get_mut(&id).and_then(|member| member.local.take());
        if let Some(local) = local {
            local.server.kill();
        }
        self.gone(id, "killed")
    }

    /// Cuts the link between two nodes.
    pub fn cut(&self, one: NodeId, other: NodeId) {
        self.links.as_ref().expect("only --control cuts links").cut(one, other);
    }

    /// Restores all links, and starts every node that is dead.
    pub fn heal(&mut self) -> Vec<String> {
        self.links.iter().for_each(Links::restore);
        let dead: Vec<NodeId> = self
            .members
            .iter()
            .filter(|(_, member)| member.local.is_none())
            .map(|(id, _)| *id)
            .collect();
        if dead.is_empty() {
            return vec!["every node is running".into()];
        }
        let mut lines = Vec::new();
        for id in dead {
            match self.restart(id, &mut lines) {
                Ok(()) => lines.push(format!("{id} started again")),
                Err(failed) => lines.push(format!("{id} does not start: {}", failed.what)),
            }
        }
        lines
    }

    /// Starts a dead node on its old ports. Another `dev` may have taken a default port meanwhile, so
    /// ZooKeeper and the services fall back to a free one, and `notes` says so.
    fn restart(&mut self, id: NodeId, notes: &mut Vec<String>) -> Result<(), Failed> {
        let member = self.members.get_mut(&id).expect("a node of this cluster");
        let mut rebind = |address: &mut SocketAddr, name: &str, protocol: &str| {
            let (what, flag) = (format!("{id} ({protocol})"), format!("--{name}-port"));
            let bound = ports::bind(*address, &what, &flag)?;
            notes.extend(bound.note);
            *address = bound.address;
            Ok::<_, Failed>(Bind::Listener(bound.listener))
        };
        let zookeeper = rebind(&mut member.zookeeper, "zookeeper", "ZooKeeper clients")?;
        let mut named = BTreeMap::from([("http", Bind::Address(member.http))]);
        for (listener, address) in &mut member.services {
            named.insert(listener.name, rebind(address, listener.name, listener.protocol)?);
        }
        let binds = [Bind::Address(member.resp), zookeeper, Bind::Address(member.peer)];
        self.start_node(id, binds, named)
    }

    /// Looks for what changed.
    pub fn look(&mut self) -> Vec<String> {
        let mut lines = self.bury();
        let statuses = self.statuses();
        lines.extend(self.watch.look(Instant::now(), &statuses));
        lines
    }

    /// Ends all nodes, removes temporary data, and says so. What was acknowledged is on disk, so
    /// there is nothing to wait for.
    pub fn stop(mut self) -> String {
        for member in self.members.values_mut() {
            if let Some(local) = member.local.take() {
                local.server.kill();
            }
        }
        match self.place.kept {
            false => "stopped · temporary data removed".to_owned(),
            true => {
                let path = self.place.path.display();
                format!("stopped · data kept, continue with:  underpin dev --data {path}")
            }
        }
    }

    /// Finds nodes that ended by themselves.
    fn bury(&mut self) -> Vec<String> {
        let ended = |member: &Member| member.local.as_ref()?.server.wait_for(Duration::ZERO);
        let dead: Vec<(NodeId, End)> =
            self.members.iter().filter_map(|(id, member)| Some((*id, ended(member)?))).collect();
        let mut lines = Vec::new();
        for (id, end) in dead {
            self.members.get_mut(&id).expect("it was just found").local = None;
            let why = match end {
                End::Fatal(text) => format!("stopped: {text}"),
                End::Stopped | End::Killed => "stopped".to_owned(),
            };
            lines.push(self.gone(id, &why));
        }
        lines
    }

    /// A node is gone: what that means.
    fn gone(&mut self, id: NodeId, how: &str) -> String {
        let led = self.watch.killed(Instant::now(), id.0);
        let led = match led.is_empty() {
            true => String::new(),
            false => format!(" (leader of {})", led.join(" and ")),
        };
        let all = self.members.len();
        let live = self.running().count();
        let left = match live {
            0 => " · no node is left: `h` heals".to_owned(),
            _ if 2 * live > all => String::new(),
            _ => format!(" · {live} of {all} left is no quorum: nothing is done until `h` heals"),
        };
        format!("{id} {how}{led}{left}")
    }

    /// The leader of the keys.
    pub fn leader(&self) -> Option<Lead> {
        self.watch.leader("kv")
    }

    fn statuses(&self) -> Vec<Status> {
        let locals = self.members.values().filter_map(|member| member.local.as_ref());
        locals.filter_map(|local| local.server.summary()).collect()
    }
}

/// Free ports for the nodes to reach each other, bound before anything is formatted with them.
struct Peers {
    addresses: BTreeMap<NodeId, SocketAddr>,
    listeners: Vec<TcpListener>,
}

impl Peers {
    fn bind() -> Result<Peers, Failed> {
        let mut peers = Peers { addresses: BTreeMap::new(), listeners: Vec::new() };
        for id in (1..=NODES_MAX).map(NodeId) {
            let listener = ports::any()?;
            let address = listener.local_addr().map_err(|error| {
                Failed::new(Exit::No, format!("a socket without an address: {error}"))
            })?;
            peers.addresses.insert(id, address);
            peers.listeners.push(listener);
        }
        Ok(peers)
    }
}

/// The most nodes that `--nodes` takes.
const NODES_MAX: u64 = 9;
const _: () = assert!(NODES <= NODES_MAX);
