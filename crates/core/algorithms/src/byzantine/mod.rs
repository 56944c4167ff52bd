//! Agreement among parties of which some lie: the Byzantine generals.
//!
//! A commander gives an order to its lieutenants. Up to `m` of the `n` generals, perhaps including
//! the commander, are traitors and may say anything. The algorithms guarantee two things:
//!
//! * **Agreement**: all loyal lieutenants obey the same order.
//! * **Validity**: if the commander is loyal, they obey the order that it gave.
//!
//! Both algorithms take `m + 1` rounds, in which the generals tell each other what they were told
//! (Lamport, Shostak and Pease, "The Byzantine Generals Problem", 1982). OM(m), in `oral.rs`, needs
//! `n > 3m` and a number of messages that is exponential in `m`. SM(m), in `signed.rs`, uses
//! signatures that a traitor cannot forge, and tolerates any number of traitors.
//!
//! ```text
//! OM(1), and general 3 is a traitor
//! round 1   0 -> 1, 2, 3   ATTACK
//! round 2   2 -> 1         "0 said ATTACK"
//!           3 -> 1         "0 said RETREAT"
//! general 1 obeys majority(ATTACK, ATTACK, RETREAT) = ATTACK
//! ```
//!
//! When every general is also a commander ([`Commanders::All`]), the loyal ones end with the same
//! vector of everybody's values. This is called interactive consistency.
//!
//! # What the driver must guarantee
//!
//! The receiver of a message knows who sent it, and a message between loyal generals arrives before
//! its round ends. Round `r` ends `r` round lengths after a general started, or as soon as it has
//! heard from everybody. A round must therefore be longer than the difference between two loyal
//! generals' start times plus the delay of a message. A missing order counts as [`RETREAT`].

mod message;
mod oral;
pub mod search;
mod signed;
#[cfg(test)]
mod tests;
mod traitor;

pub use message::{Message, Order, SIGNATURE_BYTES_MAX, VALUE_BYTES_MAX};
pub use signed::{Keys, SimulatedKeys};
pub use traitor::{Strategy, Traitor};

use base::{Bytes, Mono, Time};
use oral::Oral;
use signed::Signed;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A general's number, from 0.
pub type Party = u8;

/// The default order, which stands for one that is missing or has no majority.
pub const RETREAT: Bytes = Bytes::from_static(b"RETREAT");
/// The other order of the classic example. An order may be any bytes.
pub const ATTACK: Bytes = Bytes::from_static(b"ATTACK");

/// The largest number of generals.
pub const PARTIES_MAX: u8 = 64;
/// The largest number of orders that one general may have to keep in memory.
pub const ORDERS_MAX: u64 = 200_000;

/// Who gives an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commanders {
    /// One general commands, and the others are its lieutenants.
    One(Party),
    /// Every general has a value of its own.
    All,
}

/// The parameters of a run, which all generals must share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The number of generals, `n`.
    pub parties: u8,
    /// The number of traitors to tolerate, `m`.
    pub traitors: u8,
    /// Who gives an order.
    pub commanders: Commanders,
    /// The length of a round.
    pub round_ns: u64,
}

/// Why a run cannot guarantee agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// There are more than [`PARTIES_MAX`] generals.
    TooManyParties,
    /// Fewer than two generals would be loyal.
    TooManyTraitors,
    /// Without signatures, `n` must be greater than `3m`.
    NeedsSignatures,
    /// Without signatures each general would receive this many orders, more than [`ORDERS_MAX`].
    TooManyOrders(u64),
}

impl Options {
    /// Checks that agreement is guaranteed and that the messages fit in memory.
    pub fn check(&self, signed: bool) -> Result<(), Unfit> {
        let (n, m) = (u64::from(self.parties), u64::from(self.traitors));
        match self.oral_orders() {
            _ if self.parties > PARTIES_MAX => Err(Unfit::TooManyParties),
            _ if n < m + 2 => Err(Unfit::TooManyTraitors),
            _ if signed => Ok(()),
            _ if n <= 3 * m => Err(Unfit::NeedsSignatures),
            orders if orders > ORDERS_MAX => Err(Unfit::TooManyOrders(orders)),
            _ => Ok(()),
        }
    }

    /// The number of rounds.
    pub fn rounds(&self) -> u8 {
        self.traitors + 1
    }

    /// How many orders one lieutenant receives in OM(m), saturating at `u64::MAX`.
    pub fn oral_orders(&self) -> u64 {
        let n = u64::from(self.parties);
        let mut in_round = match self.commanders {
            Commanders::One(_) => 1,
            Commanders::All => n.saturating_sub(1),
        };
        let mut total = in_round;
        for relays in 1..=u64::from(self.traitors) {
            in_round = in_round.saturating_mul(n.saturating_sub(relays + 1));
            total = total.saturating_add(in_round);
        }
        total
    }

    fn commanders(&self) -> std::ops::Range<Party> {
        match self.commanders {
            Commanders::One(party) => party..party + 1,
            Commanders::All => 0..self.parties,
        }
    }
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline came. The first tick starts round 1.
    Tick,
    /// A message arrived over an authenticated connection.
    Message {
        /// The general at its other end.
        from: Party,
        /// What it said.
        message: Message,
    },
    /// This general will send nothing more, so no round needs to wait for it.
    Disconnected(Party),
}

/// What must follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message. There is one for every other general in every round, even if it is empty.
    Send {
        /// The receiver.
        to: Party,
        /// The message.
        message: Message,
    },
    /// A round ended.
    RoundEnded {
        /// Its number, from 1.
        round: u8,
        /// The generals whose message did not arrive.
        missing: Vec<Party>,
        /// The generals that sent a forged or malformed order.
        rejected: Vec<Party>,
    },
    /// The run is over. This is the order of each commander, by the commanders' numbers.
    Decided(Vec<Bytes>),
}

/// One loyal general. A [`Traitor`] turns its messages into lies.
#[derive(Clone, Debug)]
pub struct General {
    options: Options,
    me: Party,
    value: Bytes,
    algorithm: Algorithm,
    started: Mono,
    /// The current round: 0 before the first tick, and past the last round once decided.
    round: u8,
    /// The first message of each general for the current round and for later ones.
    inbox: BTreeMap<(u8, Party), Vec<Order>>,
    disconnected: BTreeSet<Party>,
}

#[derive(Clone, Debug)]
enum Algorithm {
    Oral(Oral),
    Signed(Signed),
}

impl General {
    /// A general that runs SM(m) if it has `keys`, and OM(m) otherwise. `value` is its order if it
    /// is a commander. Sizes that [`Options::check`] refuses as unsafe are allowed, so that their
    /// failure can be shown.
    pub fn new(
        options: Options,
        me: Party,
        value: Bytes,
        keys: Option<Arc<dyn Keys>>,
        now: Mono,
    ) -> General {
        assert!(me < options.parties, "general {me} is not among {}", options.parties);
        assert!(options.traitors < options.parties, "all generals are traitors");
        let algorithm = match keys {
            Some(keys) => Algorithm::Signed(Signed::new(me, keys)),
            None => Algorithm::Oral(Oral::new(options, me)),
        };
        let (inbox, disconnected) = Default::default();
        General { options, me, value, algorithm, started: now, round: 0, inbox, disconnected }
    }

    /// Something happened at `now`; whatever must follow is pushed onto `effects`.
    pub fn step(&mut self, now: Time, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Tick => {}
            Input::Message { from, message } => {
                let open = self.round.max(1)..=self.options.rounds();
                if open.contains(&message.round) && self.others().any(|party| party == from) {
                    self.inbox.entry((message.round, from)).or_insert(message.orders);
                }
            }
            Input::Disconnected(party) => drop(self.disconnected.insert(party)),
        }
        while self.deadline().is_some_and(|end| end <= now.mono || self.has_heard_all()) {
            self.next_round(effects);
        }
    }

    /// When to call [`General::step`] with [`Input::Tick`] if nothing else happens first.
    pub fn deadline(&self) -> Option<Mono> {
        let elapsed = self.options.round_ns.saturating_mul(self.round.into());
        (self.round <= self.options.rounds()).then(|| Mono(self.started.0.saturating_add(elapsed)))
    }

    /// The values from which this general chooses a commander's order: in OM(m) the inputs of the
    /// last majority vote, in SM(m) the values that the commander has signed.
    pub fn evidence(&self, commander: Party) -> Vec<Bytes> {
        match &self.algorithm {
            _ if commander == self.me => vec![self.value.clone()],
            Algorithm::Oral(oral) => oral.votes(&mut vec![commander]),
            Algorithm::Signed(signed) => signed.values(commander).to_vec(),
        }
    }

    fn others(&self) -> impl Iterator<Item = Party> + use<> {
        let me = self.me;
        (0..self.options.parties).filter(move |party| *party != me)
    }

    fn has_heard_all(&self) -> bool {
        let heard = |party| self.inbox.contains_key(&(self.round, party));
        self.others().all(|party| heard(party) || self.disconnected.contains(&party))
    }

    fn next_round(&mut self, effects: &mut Vec<Effect>) {
        if self.round > 0 {
            self.end_round(effects);
        }
        self.round += 1;
        if self.round > self.options.rounds() {
            // Two signed values have no majority, so the same vote serves both algorithms.
            let decide = |commander| majority(&self.evidence(commander));
            effects.push(Effect::Decided(self.options.commanders().map(decide).collect()));
            return;
        }
        let orders = self.orders();
        for to in self.others() {
            let orders = orders.iter().filter(|order| !order.path.contains(&to)).cloned().collect();
            effects.push(Effect::Send { to, message: Message { round: self.round, orders } });
        }
    }

    /// What this general says in the current round, to everybody who is not on an order's path.
    fn orders(&mut self) -> Vec<Order> {
        let mut orders = match &mut self.algorithm {
            _ if self.round == 1 && !self.options.commanders().contains(&self.me) => Vec::new(),
            _ if self.round == 1 => vec![Order::unsigned(Vec::new(), self.value.clone())],
            Algorithm::Oral(oral) => oral.relays(self.round - 1),
            Algorithm::Signed(signed) => signed.relays(),
        };
        for order in &mut orders {
            order.path.push(self.me);
            if let Algorithm::Signed(signed) = &self.algorithm {
                signed.sign(order);
            }
        }
        orders
    }

    fn end_round(&mut self, effects: &mut Vec<Effect>) {
        let (mut missing, mut rejected) = (Vec::new(), Vec::new());
        for from in self.others() {
            match self.inbox.remove(&(self.round, from)) {
                None => missing.push(from),
                // The first bad order proves treason, so the rest of the message is not examined.
                Some(orders) => {
                    if !orders.into_iter().all(|order| self.accept(from, order)) {
                        rejected.push(from);
                    }
                }
            }
        }
        effects.push(Effect::RoundEnded { round: self.round, missing, rejected });
    }

    fn accept(&mut self, from: Party, order: Order) -> bool {
        let path = &order.path;
        let is_new = |(at, party): (usize, &Party)| {
            *party < self.options.parties && *party != self.me && !path[..at].contains(party)
        };
        let well_formed = path.len() == usize::from(self.round)
            && path.last() == Some(&from)
            && self.options.commanders().contains(&path[0])
            && path.iter().enumerate().all(is_new);
        well_formed
            && match &mut self.algorithm {
                Algorithm::Oral(oral) => oral.accept(order),
                Algorithm::Signed(signed) => signed.accept(order),
            }
    }
}

/// The value that more than half of `values` have, or [`RETREAT`] if there is none.
pub fn majority(values: &[Bytes]) -> Bytes {
    let wins = |value: &&Bytes| values.iter().filter(|it| it == value).count() * 2 > values.len();
    values.iter().find(wins).cloned().unwrap_or(RETREAT)
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unfit::TooManyParties => write!(f, "at most {PARTIES_MAX} parties can take part"),
            Unfit::TooManyTraitors => f.write_str("at least two parties must be loyal"),
            Unfit::NeedsSignatures => f.write_str(
                "without signatures, agreement needs more than three times as many parties as \
                 traitors",
            ),
            Unfit::TooManyOrders(orders) => write!(
                f,
                "without signatures, each party would receive {}{orders} relayed values, and the \
                 limit is {ORDERS_MAX}",
                if *orders == u64::MAX { "more than " } else { "" }
            ),
        }
    }
}

impl std::error::Error for Unfit {}
