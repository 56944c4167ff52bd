//! Runs of all generals in one thread, and an exhaustive search over what one traitor can do.

use super::traitor::with_value;
use super::{
    ATTACK, Commanders, Effect, General, Input, Keys, Message, Options, Party, RETREAT,
    SimulatedKeys,
};
use base::{Bytes, Mono, Time};
use std::collections::VecDeque;
use std::sync::Arc;

/// Runs all rounds and returns each general's decision. `values` has a value for every general.
/// Every message passes through `tamper(from, to, message)`, which may change or withhold it.
pub fn run(
    options: Options,
    signed: bool,
    values: &[Bytes],
    mut tamper: impl FnMut(Party, Party, Message) -> Option<Message>,
) -> Vec<Vec<Bytes>> {
    let general = |me: Party| {
        General::new(options, me, values[usize::from(me)].clone(), keys(signed, me), Mono(0))
    };
    let mut generals: Vec<General> = (0..options.parties).map(general).collect();
    let mut decisions = vec![Vec::new(); generals.len()];
    for round in 0..=u64::from(options.rounds()) {
        // The messages that a round's deadline causes arrive at that same time, after all ticks.
        let now = Time { mono: Mono(round * options.round_ns), ..Time::default() };
        let mut inputs: VecDeque<(Party, Input)> =
            (0..options.parties).map(|party| (party, Input::Tick)).collect();
        while let Some((from, input)) = inputs.pop_front() {
            let mut effects = Vec::new();
            generals[usize::from(from)].step(now, input, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Send { to, message } => inputs.extend(
                        tamper(from, to, message)
                            .map(|it| (to, Input::Message { from, message: it })),
                    ),
                    Effect::Decided(vector) => decisions[usize::from(from)] = vector,
                    Effect::RoundEnded { .. } => {}
                }
            }
        }
    }
    decisions
}

/// The simulated keys of a general, if messages are signed.
pub fn keys(signed: bool, party: Party) -> Option<Arc<dyn Keys>> {
    signed.then(|| Arc::new(SimulatedKeys(party)) as Arc<dyn Keys>)
}

/// A run in which the loyal lieutenants disagree, or disobey a loyal commander.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The traitor. General 0 is the commander.
    pub traitor: Party,
    /// The commander's order.
    pub order: Bytes,
    /// What the traitor sent to whom.
    pub lies: Vec<(Party, Vec<Bytes>)>,
    /// What each loyal lieutenant decided.
    pub decisions: Vec<(Party, Bytes)>,
}

/// The result of [`search`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    /// How many runs were tried.
    pub runs: u64,
    /// The runs that failed.
    pub counterexamples: Vec<Counterexample>,
}

/// Tries OM(1) or SM(1) with every traitor, both orders, and every behavior of the traitor: in
/// place of each order it may send ATTACK, RETREAT, both or nothing. The number of runs grows as
/// four to the power of `parties`.
pub fn search(parties: u8, signed: bool) -> Search {
    let mut found = Search::default();
    for traitor in 0..parties {
        // The commander sends to every lieutenant, a lieutenant to every other one.
        let orders = u32::from(parties) - if traitor == 0 { 1 } else { 2 };
        for order in [ATTACK, RETREAT] {
            for behavior in 0..4u64.pow(orders) {
                found.runs += 1;
                found.counterexamples.extend(attempt(parties, signed, traitor, &order, behavior));
            }
        }
    }
    found
}

/// One run. Each digit of `behavior`, in base 4, says what becomes of one of the traitor's orders.
fn attempt(
    parties: u8,
    signed: bool,
    traitor: Party,
    order: &Bytes,
    mut behavior: u64,
) -> Option<Counterexample> {
    let options = Options { parties, traitors: 1, commanders: Commanders::One(0), round_ns: 1 };
    let keys = keys(signed, traitor);
    let mut lies = Vec::new();
    let values = vec![order.clone(); parties.into()];
    let vectors = run(options, signed, &values, |from, to, message| {
        let Some(truth) = message.orders.first().filter(|_| from == traitor) else {
            return Some(message);
        };
        let said = match behavior % 4 {
            0 => vec![ATTACK],
            1 => vec![RETREAT],
            2 => vec![ATTACK, RETREAT],
            _ => vec![],
        };
        behavior /= 4;
        let forge = |value: &Bytes| with_value(truth.clone(), value.clone(), keys.as_deref());
        let orders: Vec<_> = said.iter().map(forge).collect();
        lies.push((to, said));
        (!orders.is_empty()).then_some(Message { round: message.round, orders })
    });
    let loyal = (1..parties).filter(|party| *party != traitor);
    let decisions: Vec<_> = loyal.map(|it| (it, vectors[usize::from(it)][0].clone())).collect();
    let expected = if traitor == 0 { &decisions.first()?.1 } else { order };
    let failed = decisions.iter().any(|(_, decision)| decision != expected);
    failed.then(|| Counterexample { traitor, order: order.clone(), lies, decisions })
}
