//! The cluster as it will be once all ordered moves have finished. Machines and shards are
//! numbered, and their bytes and load are summed up.

use super::shares::{Shares, split};
use super::{Limits, Move, Options, ShardInfo, View};
use base::{NodeId, ShardId};
use std::collections::BTreeMap;
use std::ops::Range;

/// More than any machine has, and few enough to add up.
const CAPACITY_MAX: u64 = 1 << 50;

/// Machines and shards go by their places in these lists.
pub(super) struct Projection<'a> {
    pub hosts: Vec<Host>,
    pub shards: Vec<Shard<'a>>,
    /// Who holds how much.
    pub bytes: Shares,
    /// Who leads how much.
    pub leads: Shares,
    /// Of each shard in turn, who has a replica.
    replicas: Vec<usize>,
    /// Replicas on their way, in bytes.
    pub moving: u64,
    /// Changes of leaders on their way.
    pub leading: usize,
    /// How many replicas a shard should have.
    pub wanted: usize,
    /// The machines that the view names; they come first, in order. Others with replicas are lost.
    known: Vec<NodeId>,
}

/// A machine.
pub(super) struct Host {
    pub node: NodeId,
    pub zone: String,
    /// The zone's number.
    area: usize,
    capacity: u64,
    pub lead_share: u64,
    pub is_strained: bool,
    pub takes: bool,
    pub leaving: bool,
    /// Replicas on their way to it.
    pub receiving: usize,
    /// Replicas that it sends, as their leader.
    pub sending: usize,
    /// Leaderships that it gains or hands on.
    pub leading: usize,
}

/// A shard.
pub(super) struct Shard<'a> {
    pub id: ShardId,
    pub info: &'a ShardInfo,
    /// Its size, as it counts here.
    pub bytes: u64,
    /// Its load, as it counts here.
    pub load: u64,
    replicas: Range<usize>,
    pub leader: Option<usize>,
    /// Whether a step is under way, or nobody could carry one out. It gets none then.
    pub busy: bool,
}

impl<'a> Projection<'a> {
    pub fn new(view: &View<'a>, options: &Options) -> Projection<'a> {
        Projection::awaiting(view, options, 0)
    }

    /// The same where so many new shards are to come, for which there should be room everywhere.
    pub fn awaiting(view: &View<'a>, options: &Options, new: u64) -> Projection<'a> {
        let mut areas: BTreeMap<&str, usize> = BTreeMap::new();
        let mut hosts = Vec::new();
        for machine in view.machines.values() {
            let next = areas.len();
            hosts.push(Host {
                area: *areas.entry(&machine.zone).or_insert(next),
                zone: machine.zone.clone(),
                capacity: machine.capacity.min(CAPACITY_MAX),
                lead_share: machine.lead_share.max(1),
                is_strained: machine.is_strained,
                takes: machine.takes && !machine.leaving && machine.capacity > 0,
                leaving: machine.leaving,
                ..Host::lost(machine.node)
            });
        }
        let mut projection = Projection {
            shards: Vec::with_capacity(view.shard_infos.len()),
            replicas: Vec::with_capacity(view.shard_infos.len() * view.replicas),
            bytes: Shares::new(Vec::new(), Vec::new(), 0, 0),
            leads: Shares::new(Vec::new(), Vec::new(), 0, 0),
            hosts,
            moving: 0,
            leading: 0,
            wanted: view.replicas,
            known: view.machines.keys().copied().collect(),
        };
        for info in view.shard_infos.values() {
            projection.add(info, options);
        }
        projection.bytes = projection.weigh_bytes(&options.replicas, new * options.replicas.floor);
        projection.leads = projection.weigh_leads(&options.leads, new * options.leads.floor);
        projection
    }

    fn add(&mut self, info: &'a ShardInfo, options: &Options) {
        let first = self.replicas.len();
        for node in &info.replicas {
            let host = self.host(*node).unwrap_or_else(|| {
                self.hosts.push(Host::lost(*node));
                self.hosts.len() - 1
            });
            self.replicas.push(host);
        }
        let replicas = first..self.replicas.len();
        let leader = info.replicas.iter().position(|node| info.leader == Some(*node));
        self.shards.push(Shard {
            id: info.shard,
            info,
            bytes: info.bytes + options.replicas.floor,
            load: info.load + options.leads.floor,
            leader: leader.map(|place| self.replicas[first + place]),
            replicas,
            busy: leader.is_none(),
        });
    }

    fn weigh_bytes(&self, limits: &Limits, new: u64) -> Shares {
        let mut held = vec![0; self.hosts.len()];
        for shard in &self.shards {
            self.replicas[shard.replicas.clone()]
                .iter()
                .for_each(|host| held[*host] += shard.bytes);
        }
        let once: u64 = self.shards.iter().map(|shard| shard.bytes).sum::<u64>() + new;
        let fair = self.fair_bytes(once, &held);
        Shares::new(held, fair, limits.band_percent, once / (2 * self.shards.len() as u64).max(1))
    }

    /// What each machine should hold once all shards have their replicas: in proportion to its capacity, as far as
    /// replicas can be kept apart. The only machine of one of three zones has a replica of every shard, whatever its
    /// capacity.
    fn fair_bytes(&self, once: u64, held: &[u64]) -> Vec<Option<u64>> {
        let mut zones: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (host, _) in self.takers(&[]) {
            zones.entry(self.hosts[host].area).or_default().push(host);
        }
        let room = |each: usize| zones.values().map(|hosts| hosts.len().min(each)).sum::<usize>();
        let replicas = self.wanted.min(room(self.wanted));
        let each = (1..replicas).find(|each| room(*each) >= replicas).unwrap_or(replicas);
        let part = |host: &usize| (self.hosts[*host].capacity, once);
        let zone = |hosts: &Vec<usize>| {
            (hosts.iter().map(|host| part(host).0).sum(), once * hosts.len().min(each) as u64)
        };
        let apart = |host: &usize| !self.hosts[*host].takes && !self.hosts[*host].leaving;
        let elsewhere: u64 = (0..self.hosts.len()).filter(apart).map(|host| held[host]).sum();
        let bytes = (once * replicas as u64).saturating_sub(elsewhere);
        let parts: Vec<(u64, u64)> = zones.values().map(zone).collect();
        let mut fair = vec![None; self.hosts.len()];
        for (hosts, bytes) in zones.values().zip(split(bytes, &parts)) {
            let parts: Vec<(u64, u64)> = hosts.iter().map(part).collect();
            for (host, bytes) in hosts.iter().zip(split(bytes, &parts)) {
                fair[*host] = Some(bytes);
            }
        }
        fair
    }

    /// The machines that take lead by their shares, and those that leave should lead nothing.
    fn weigh_leads(&self, limits: &Limits, new: u64) -> Shares {
        let mut held = vec![0; self.hosts.len()];
        for shard in &self.shards {
            shard.leader.into_iter().for_each(|host| held[host] += shard.load);
        }
        let some = |host: &Host| host.takes || host.leaving;
        let loads = self.hosts.iter().zip(&held).filter(|(host, _)| some(host));
        let load: u64 = loads.map(|(_, load)| load).sum::<u64>() + new;
        let shares: u64 = self.takers(&[]).map(|(host, _)| self.hosts[host].lead_share).sum();
        let share = |host: &Host| load * host.lead_share / shares.max(1);
        let fair = |host: &Host| some(host).then(|| if host.takes { share(host) } else { 0 });
        let fair = self.hosts.iter().map(fair).collect();
        Shares::new(held, fair, limits.band_percent, load / (2 * self.shards.len() as u64).max(1))
    }

    /// Who has a replica of a shard.
    pub fn replicas(&self, shard: usize) -> &[usize] {
        &self.replicas[self.shards[shard].replicas.clone()]
    }

    /// Those that could take another replica beside these, each with how many of these are in its zone.
    pub fn takers(&self, replicas: &[usize]) -> impl Iterator<Item = (usize, usize)> {
        let free = |(place, host): &(usize, &Host)| host.takes && !replicas.contains(place);
        let hosts = self.hosts.iter().enumerate().filter(free);
        hosts.map(|(place, _)| (place, self.neighbours(replicas, place)))
    }

    /// How many of these are in a machine's zone.
    pub fn neighbours(&self, replicas: &[usize], host: usize) -> usize {
        let area = self.hosts[host].area;
        replicas.iter().filter(|copy| self.hosts[**copy].area == area).count()
    }

    /// Whether a machine's disk has room for so much more.
    pub fn has_room(&self, host: usize, bytes: u64) -> bool {
        self.bytes.held(host) + bytes <= self.hosts[host].capacity / 10 * 9
    }

    /// Counts a step as done. One about a shard that is no more counts for nothing.
    pub fn order(&mut self, step: &Move) {
        let Ok(place) = self.shards.binary_search_by_key(&step.shard(), |shard| shard.id) else {
            return;
        };
        match *step {
            Move::Copy { from, to, .. } => {
                let [from, to] = [from, to].map(|node| node.and_then(|node| self.host(node)));
                self.order_replica(place, from, to);
            }
            Move::Lead { to, .. } => {
                if let Some(to) = self.host(to) {
                    self.order_lead(place, to);
                }
            }
        }
        self.shards[place].busy = true;
    }

    fn order_replica(&mut self, place: usize, from: Option<usize>, to: Option<usize>) {
        let shard = &self.shards[place];
        let (bytes, load, leader) = (shard.bytes, shard.load, shard.leader);
        let has = |host: &usize| self.replicas(place).contains(host);
        // Either end may have been reported already.
        let (loses, gains) = (from.filter(has), to.filter(|host| !has(host)));
        self.bytes.shift(loses, gains, bytes);
        if leader.is_some() && leader == loses {
            self.leads.shift(leader, to, load);
        }
        if let Some(to) = to {
            self.moving += bytes;
            self.hosts[to].receiving += 1;
            if let Some(leader) = leader {
                self.hosts[leader].sending += 1;
            }
        }
    }

    fn order_lead(&mut self, place: usize, to: usize) {
        let (leader, load) = (self.shards[place].leader, self.shards[place].load);
        self.leads.shift(leader, Some(to), load);
        self.leading += 1;
        self.hosts[to].leading += 1;
        if let Some(leader) = leader {
            self.hosts[leader].leading += 1;
        }
    }

    fn host(&self, node: NodeId) -> Option<usize> {
        // Numbers are given out in turn, so most are where one would guess.
        let guess = (node.0 as usize).wrapping_sub(1);
        if self.known.get(guess) == Some(&node) {
            return Some(guess);
        }
        let known = self.known.len();
        let lost = || self.hosts[known..].iter().position(|host| host.node == node);
        self.known.binary_search(&node).ok().or_else(|| Some(lost()? + known))
    }
}

impl Host {
    fn lost(node: NodeId) -> Host {
        Host {
            node,
            zone: String::new(),
            area: usize::MAX,
            capacity: 0,
            lead_share: 0,
            is_strained: false,
            takes: false,
            leaving: true,
            receiving: 0,
            sending: 0,
            leading: 0,
        }
    }
}
