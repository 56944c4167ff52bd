//! SM(m), the algorithm with signed messages.
//!
//! A general that sees a new value of a commander adds its signature and relays it. A value counts
//! in round `r` only with `r` signatures, so one that arrives in the last round has passed through
//! a loyal general, who told everybody. Two values prove that the commander is a traitor, so no
//! more than two are relayed (Dolev and Strong, 1983), which keeps the messages few.

use super::{Order, Party};
use base::Bytes;
use base::codec::Writer;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

/// One general's private key and everybody's public keys. Signatures must be bound to one run, or
/// a traitor can replay those of an earlier run.
pub trait Keys: Debug + Send + Sync {
    /// This general's signature of `text`.
    fn sign(&self, text: &[u8]) -> Bytes;
    /// Whether `signature` is `party`'s signature of `text`.
    fn verify(&self, party: Party, text: &[u8], signature: &[u8]) -> bool;
}

/// The keys of this general in a simulation. They are not cryptographic: they cannot be forged only
/// because each simulated general is given its own.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedKeys(pub Party);

impl Keys for SimulatedKeys {
    fn sign(&self, text: &[u8]) -> Bytes {
        [&[self.0][..], &crate::balance::hash::of(text).to_le_bytes()].concat().into()
    }

    fn verify(&self, party: Party, text: &[u8], signature: &[u8]) -> bool {
        SimulatedKeys(party).sign(text) == signature
    }
}

#[derive(Clone, Debug)]
pub(super) struct Signed {
    me: Party,
    keys: Arc<dyn Keys>,
    /// At most two values of each commander.
    values: BTreeMap<Party, Vec<Bytes>>,
    /// The orders that brought a new value in the last round.
    fresh: Vec<Order>,
}

impl Signed {
    pub(super) fn new(me: Party, keys: Arc<dyn Keys>) -> Signed {
        Signed { me, keys, values: BTreeMap::new(), fresh: Vec::new() }
    }

    /// Records an order with a well-formed path. Returns false if it is forged.
    pub(super) fn accept(&mut self, order: Order) -> bool {
        let known = self.values(order.path[0]);
        if known.len() == 2 || known.contains(&order.value) {
            return true;
        }
        let verifies = |(at, signature): (usize, &Bytes)| {
            self.keys.verify(order.path[at], &text(&order.path[..=at], &order.value), signature)
        };
        let genuine = order.signatures.len() == order.path.len()
            && order.signatures.iter().enumerate().all(verifies);
        if genuine {
            self.values.entry(order.path[0]).or_default().push(order.value.clone());
            self.fresh.push(order);
        }
        genuine
    }

    pub(super) fn relays(&mut self) -> Vec<Order> {
        std::mem::take(&mut self.fresh)
    }

    pub(super) fn sign(&self, order: &mut Order) {
        assert_eq!(order.path.last(), Some(&self.me), "a general signs at the end of the path");
        sign(&*self.keys, order);
    }

    pub(super) fn values(&self, commander: Party) -> &[Bytes] {
        self.values.get(&commander).map_or(&[], Vec::as_slice)
    }
}

/// Adds or replaces the signature of the last general of the path.
pub(super) fn sign(keys: &dyn Keys, order: &mut Order) {
    order.signatures.truncate(order.path.len() - 1);
    order.signatures.push(keys.sign(&text(&order.path, &order.value)));
}

fn text(path: &[Party], value: &[u8]) -> Bytes {
    let mut text = Writer::new();
    text.blob(path);
    text.blob(value);
    text.finish()
}
