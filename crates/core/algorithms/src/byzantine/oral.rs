//! OM(m), the algorithm with oral messages.
//!
//! The paper defines it by recursion: each lieutenant passes on what it was told by acting as the
//! commander of OM(m - 1), and then takes the majority. Here the recursion is unrolled into rounds.
//! A general records each value under its path, and the paths form a tree that is evaluated from
//! the leaves up at the end (exponential information gathering).

use super::{Options, Order, Party, RETREAT, majority};
use base::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub(super) struct Oral {
    options: Options,
    me: Party,
    heard: BTreeMap<Vec<Party>, Bytes>,
}

impl Oral {
    pub(super) fn new(options: Options, me: Party) -> Oral {
        Oral { options, me, heard: BTreeMap::new() }
    }

    /// Records an order with a well-formed path. Returns false if that path has a value already.
    pub(super) fn accept(&mut self, order: Order) -> bool {
        let is_first = !self.heard.contains_key(&order.path);
        self.heard.entry(order.path).or_insert(order.value);
        is_first
    }

    /// What this general was told, or should have been told, in `round`.
    pub(super) fn relays(&self, round: u8) -> Vec<Order> {
        let commanders = self.options.commanders().filter(|party| *party != self.me);
        let mut paths: Vec<Vec<Party>> = commanders.map(|party| vec![party]).collect();
        for _ in 1..round {
            let longer = |path: &Vec<Party>| {
                self.relayers(path).into_iter().map(|next| [path, &[next][..]].concat()).collect()
            };
            paths = paths.iter().flat_map::<Vec<_>, _>(longer).collect();
        }
        paths.into_iter().map(|path| Order::unsigned(path.clone(), self.value(&path))).collect()
    }

    /// The value received over `path`, and then the outcome of each other lieutenant's relay of it.
    pub(super) fn votes(&self, path: &mut Vec<Party>) -> Vec<Bytes> {
        let mut votes = vec![self.value(path)];
        if path.len() < usize::from(self.options.rounds()) {
            for next in self.relayers(path) {
                path.push(next);
                votes.push(majority(&self.votes(path)));
                path.pop();
            }
        }
        votes
    }

    fn value(&self, path: &[Party]) -> Bytes {
        self.heard.get(path).cloned().unwrap_or(RETREAT)
    }

    fn relayers(&self, path: &[Party]) -> Vec<Party> {
        (0..self.options.parties).filter(|it| *it != self.me && !path.contains(it)).collect()
    }
}
