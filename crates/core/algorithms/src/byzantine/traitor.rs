//! Traitors, for tests and demonstrations. A traitor runs a loyal [`super::General`] and changes
//! its messages before they leave.

use super::{ATTACK, Keys, Message, Order, Party, RETREAT, signed};
use base::{Bytes, Random};
use std::sync::Arc;

/// How a traitor behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// It sends nothing.
    Silent,
    /// It says ATTACK in place of RETREAT, and RETREAT in place of anything else.
    Lying,
    /// It says ATTACK to generals with even numbers and RETREAT to the others.
    TwoFaced,
    /// For each order it draws whether to keep it, omit it, or say ATTACK or RETREAT.
    Random,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Strategy; 4] =
        [Strategy::Silent, Strategy::Lying, Strategy::TwoFaced, Strategy::Random];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Strategy::Silent => "silent",
            Strategy::Lying => "lying",
            Strategy::TwoFaced => "two-faced",
            Strategy::Random => "random",
        }
    }

    /// The strategy of that name.
    pub fn named(name: &str) -> Option<Strategy> {
        Strategy::ALL.into_iter().find(|strategy| strategy.name() == name)
    }
}

/// Falsifies one general's messages.
#[derive(Clone, Debug)]
pub struct Traitor {
    strategy: Strategy,
    random: Random,
    keys: Option<Arc<dyn Keys>>,
}

impl Traitor {
    /// A traitor. In SM(m) it signs its lies with its own `keys`.
    pub fn new(strategy: Strategy, seed: u64, keys: Option<Arc<dyn Keys>>) -> Traitor {
        Traitor { strategy, random: Random::new(seed), keys }
    }

    /// What the traitor sends to `to` in place of `message`.
    pub fn falsify(&mut self, to: Party, message: Message) -> Option<Message> {
        if self.strategy == Strategy::Silent {
            return None;
        }
        let orders = message.orders.into_iter().filter_map(|order| {
            let value = self.lie(to, &order.value)?;
            Some(with_value(order, value, self.keys.as_deref()))
        });
        Some(Message { round: message.round, orders: orders.collect() })
    }

    fn lie(&mut self, to: Party, truth: &Bytes) -> Option<Bytes> {
        match self.strategy {
            Strategy::Silent => None,
            Strategy::Lying => Some(if *truth == RETREAT { ATTACK } else { RETREAT }),
            Strategy::TwoFaced => Some(if to.is_multiple_of(2) { ATTACK } else { RETREAT }),
            Strategy::Random => {
                [truth.clone(), ATTACK, RETREAT].into_iter().nth(self.random.below(4) as usize)
            }
        }
    }
}

/// The order with another value. Only the sender's own signature can be made to match it.
pub(super) fn with_value(order: Order, value: Bytes, keys: Option<&dyn Keys>) -> Order {
    let mut order = Order { value, ..order };
    if let Some(keys) = keys {
        signed::sign(keys, &mut order);
    }
    order
}
