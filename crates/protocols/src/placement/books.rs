//! The view, numbered and added up, with every step counted as done once it is ordered.

use super::scale::{Scale, split};
use super::{Limits, Move, Options, Piece, View};
use base::{NodeId, ShardId};
use std::collections::BTreeMap;
use std::ops::Range;

/// More than any machine has, and few enough to add up.
const CAPACITY_MAX: u64 = 1 << 50;

/// Machines and shards go by their places in these lists.
pub(super) struct Books<'a> {
    pub homes: Vec<Home>,
    pub shards: Vec<Shard<'a>>,
    /// Who holds how much.
    pub bytes: Scale,
    /// Who leads how much.
    pub leads: Scale,
    /// Of each shard in turn, who has a copy.
    copies: Vec<usize>,
    /// Copies on their way, in bytes.
    pub moving: u64,
    /// Changes of leaders on their way.
    pub leading: usize,
    /// How many copies a shard should have.
    pub wanted: usize,
    /// The machines that the view names; they come first, in order. Others with copies are lost.
    known: Vec<NodeId>,
}

/// A machine.
pub(super) struct Home {
    pub node: NodeId,
    pub zone: String,
    /// The zone's number.
    area: usize,
    capacity: u64,
    pub lead_share: u64,
    pub is_strained: bool,
    pub takes: bool,
    pub leaving: bool,
    /// Copies on their way to it.
    pub receiving: usize,
    /// Copies that it sends, as their leader.
    pub sending: usize,
    /// Leaderships that it gains or hands on.
    pub leading: usize,
}

/// A shard.
pub(super) struct Shard<'a> {
    pub id: ShardId,
    pub piece: &'a Piece,
    /// Its size, as it counts here.
    pub bytes: u64,
    /// Its load, as it counts here.
    pub load: u64,
    copies: Range<usize>,
    pub leader: Option<usize>,
    /// Whether a step is under way, or nobody could carry one out. It gets none then.
    pub busy: bool,
}

impl<'a> Books<'a> {
    pub fn new(view: &View<'a>, options: &Options) -> Books<'a> {
        Books::awaiting(view, options, 0)
    }

    /// The same where so many new shards are to come, for which there should be room everywhere.
    pub fn awaiting(view: &View<'a>, options: &Options, new: u64) -> Books<'a> {
        let mut areas: BTreeMap<&str, usize> = BTreeMap::new();
        let mut homes = Vec::new();
        for machine in view.machines.values() {
            let next = areas.len();
            homes.push(Home {
                area: *areas.entry(&machine.zone).or_insert(next),
                zone: machine.zone.clone(),
                capacity: machine.capacity.min(CAPACITY_MAX),
                lead_share: machine.lead_share.max(1),
                is_strained: machine.is_strained,
                takes: machine.takes && !machine.leaving && machine.capacity > 0,
                leaving: machine.leaving,
                ..Home::lost(machine.node)
            });
        }
        let mut books = Books {
            shards: Vec::with_capacity(view.pieces.len()),
            copies: Vec::with_capacity(view.pieces.len() * view.copies),
            bytes: Scale::new(Vec::new(), Vec::new(), 0, 0),
            leads: Scale::new(Vec::new(), Vec::new(), 0, 0),
            homes,
            moving: 0,
            leading: 0,
            wanted: view.copies,
            known: view.machines.keys().copied().collect(),
        };
        for piece in view.pieces.values() {
            books.add(piece, options);
        }
        books.bytes = books.weigh_bytes(&options.copies, new * options.copies.floor);
        books.leads = books.weigh_leads(&options.leads, new * options.leads.floor);
        books
    }

    fn add(&mut self, piece: &'a Piece, options: &Options) {
        let first = self.copies.len();
        for node in &piece.copies {
            let home = self.home(*node).unwrap_or_else(|| {
                self.homes.push(Home::lost(*node));
                self.homes.len() - 1
            });
            self.copies.push(home);
        }
        let copies = first..self.copies.len();
        let leader = piece.copies.iter().position(|node| piece.leader == Some(*node));
        self.shards.push(Shard {
            id: piece.shard,
            piece,
            bytes: piece.bytes + options.copies.floor,
            load: piece.load + options.leads.floor,
            leader: leader.map(|place| self.copies[first + place]),
            copies,
            busy: leader.is_none(),
        });
    }

    fn weigh_bytes(&self, limits: &Limits, new: u64) -> Scale {
        let mut held = vec![0; self.homes.len()];
        for shard in &self.shards {
            self.copies[shard.copies.clone()].iter().for_each(|home| held[*home] += shard.bytes);
        }
        let once: u64 = self.shards.iter().map(|shard| shard.bytes).sum::<u64>() + new;
        let fair = self.fair_bytes(once, &held);
        Scale::new(held, fair, limits.band_percent, once / (2 * self.shards.len() as u64).max(1))
    }

    /// What each machine should hold once all shards have their copies: in proportion to its capacity, as far as
    /// copies can be kept apart. The only machine of one of three zones has a copy of every shard, whatever its
    /// capacity.
    fn fair_bytes(&self, once: u64, held: &[u64]) -> Vec<Option<u64>> {
        let mut zones: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (home, _) in self.takers(&[]) {
            zones.entry(self.homes[home].area).or_default().push(home);
        }
        let room = |each: usize| zones.values().map(|homes| homes.len().min(each)).sum::<usize>();
        let copies = self.wanted.min(room(self.wanted));
        let each = (1..copies).find(|each| room(*each) >= copies).unwrap_or(copies);
        let part = |home: &usize| (self.homes[*home].capacity, once);
        let zone = |homes: &Vec<usize>| {
            (homes.iter().map(|home| part(home).0).sum(), once * homes.len().min(each) as u64)
        };
        let apart = |home: &usize| !self.homes[*home].takes && !self.homes[*home].leaving;
        let elsewhere: u64 = (0..self.homes.len()).filter(apart).map(|home| held[home]).sum();
        let bytes = (once * copies as u64).saturating_sub(elsewhere);
        let parts: Vec<(u64, u64)> = zones.values().map(zone).collect();
        let mut fair = vec![None; self.homes.len()];
        for (homes, bytes) in zones.values().zip(split(bytes, &parts)) {
            let parts: Vec<(u64, u64)> = homes.iter().map(part).collect();
            for (home, bytes) in homes.iter().zip(split(bytes, &parts)) {
                fair[*home] = Some(bytes);
            }
        }
        fair
    }

    /// The machines that take lead by their shares, and those that leave should lead nothing.
    fn weigh_leads(&self, limits: &Limits, new: u64) -> Scale {
        let mut held = vec![0; self.homes.len()];
        for shard in &self.shards {
            shard.leader.into_iter().for_each(|home| held[home] += shard.load);
        }
        let some = |home: &Home| home.takes || home.leaving;
        let loads = self.homes.iter().zip(&held).filter(|(home, _)| some(home));
        let load: u64 = loads.map(|(_, load)| load).sum::<u64>() + new;
        let shares: u64 = self.takers(&[]).map(|(home, _)| self.homes[home].lead_share).sum();
        let share = |home: &Home| load * home.lead_share / shares.max(1);
        let fair = |home: &Home| some(home).then(|| if home.takes { share(home) } else { 0 });
        let fair = self.homes.iter().map(fair).collect();
        Scale::new(held, fair, limits.band_percent, load / (2 * self.shards.len() as u64).max(1))
    }

    /// Who has a copy of a shard.
    pub fn copies(&self, shard: usize) -> &[usize] {
        &self.copies[self.shards[shard].copies.clone()]
    }

    /// Those that could take another copy beside these, each with how many of these are in its zone.
    pub fn takers(&self, copies: &[usize]) -> impl Iterator<Item = (usize, usize)> {
        let free = |(place, home): &(usize, &Home)| home.takes && !copies.contains(place);
        let homes = self.homes.iter().enumerate().filter(free);
        homes.map(|(place, _)| (place, self.neighbours(copies, place)))
    }

    /// How many of these are in a machine's zone.
    pub fn neighbours(&self, copies: &[usize], home: usize) -> usize {
        let area = self.homes[home].area;
        copies.iter().filter(|copy| self.homes[**copy].area == area).count()
    }

    /// Whether a machine's disk has room for so much more.
    pub fn has_room(&self, home: usize, bytes: u64) -> bool {
        self.bytes.held(home) + bytes <= self.homes[home].capacity / 10 * 9
    }

    /// Counts a step as done. One about a shard that is no more counts for nothing.
    pub fn order(&mut self, step: &Move) {
        let Ok(place) = self.shards.binary_search_by_key(&step.shard(), |shard| shard.id) else {
            return;
        };
        match *step {
            Move::Copy { from, to, .. } => {
                let [from, to] = [from, to].map(|node| node.and_then(|node| self.home(node)));
                self.order_copy(place, from, to);
            }
            Move::Lead { to, .. } => {
                if let Some(to) = self.home(to) {
                    self.order_lead(place, to);
                }
            }
        }
        self.shards[place].busy = true;
    }

    fn order_copy(&mut self, place: usize, from: Option<usize>, to: Option<usize>) {
        let shard = &self.shards[place];
        let (bytes, load, leader) = (shard.bytes, shard.load, shard.leader);
        let has = |home: &usize| self.copies(place).contains(home);
        // Either end may have been reported already.
        let (loses, gains) = (from.filter(has), to.filter(|home| !has(home)));
        self.bytes.shift(loses, gains, bytes);
        if leader.is_some() && leader == loses {
            self.leads.shift(leader, to, load);
        }
        if let Some(to) = to {
            self.moving += bytes;
            self.homes[to].receiving += 1;
            if let Some(leader) = leader {
                self.homes[leader].sending += 1;
            }
        }
    }

    fn order_lead(&mut self, place: usize, to: usize) {
        let (leader, load) = (self.shards[place].leader, self.shards[place].load);
        self.leads.shift(leader, Some(to), load);
        self.leading += 1;
        self.homes[to].leading += 1;
        if let Some(leader) = leader {
            self.homes[leader].leading += 1;
        }
    }

    fn home(&self, node: NodeId) -> Option<usize> {
        // Numbers are given out in turn, so most are where one would guess.
        let guess = (node.0 as usize).wrapping_sub(1);
        if self.known.get(guess) == Some(&node) {
            return Some(guess);
        }
        let known = self.known.len();
        let lost = || self.homes[known..].iter().position(|home| home.node == node);
        self.known.binary_search(&node).ok().or_else(|| Some(lost()? + known))
    }
}

impl Home {
    fn lost(node: NodeId) -> Home {
        Home {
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
