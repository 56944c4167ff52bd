//! Whether hashes, sets and sorted sets have answered as a plain map does.
//!
//! Clients share two keys of one kind. Each transaction that writes also appends its ID to a list, and
//! each one reads that list's length. The list thus says which writes took effect and in which order,
//! even if their clients got no answer. The checker repeats them on a model, and compares every answer.

use std::collections::{BTreeMap, BTreeSet};

/// A kind of collection that can have a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Each member has a value.
    Hash,
    /// Each member counts as having the value 1.
    Set,
    /// Each member has a score.
    SortedSet,
}

impl Kind {
    /// All of them.
    pub const ALL: [Kind; 3] = [Kind::Hash, Kind::Set, Kind::SortedSet];
}

/// A command on one of the two keys. Values are never 0, which stands for a missing member.
#[derive(Clone, Debug)]
pub enum Op {
    /// Adds or changes members.
    Put(Vec<(u64, u64)>),
    /// Removes members.
    Remove(Vec<u64>),
    /// Removes the members of a sorted set from one rank to another.
    RemoveRanks(u64, u64),
    /// Replaces the other key with a copy.
    Copy,
    /// Replaces the other key.
    Rename,
    /// Deletes the key.
    Delete,
    /// Increments a counter on another shard.
    Increment,
    /// Reads that counter.
    Counter,
    /// Reads the values of members.
    Get(Vec<u64>),
    /// Counts the members.
    Len,
    /// Reads all members with their values: those of a sorted set by rank, and others by name.
    All,
}

/// One transaction as its client saw it.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// What it appends to the list, if it writes.
    pub id: Option<u64>,
    /// When it was sent.
    pub invoked: u64,
    /// Its commands, each with the number of its key.
    pub ops: Vec<(usize, Op)>,
    /// Its answer, unless its outcome is unknown.
    pub answer: Option<Answer>,
}

/// What a transaction was answered.
#[derive(Clone, Debug)]
pub struct Answer {
    /// When the answer came.
    pub returned: u64,
    /// The length of the list before it.
    pub after: usize,
    /// The numbers in the reply to each command.
    pub replies: Vec<Vec<u64>>,
}

/// What the clients of one kind saw.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// All transactions, except those that were answered as not done.
    pub transactions: Vec<Transaction>,
    /// The list, as it was read after the last answer.
    pub order: Vec<u64>,
}

/// Returns how many answers were compared.
pub fn check(kind: Kind, history: &History) -> Result<u64, String> {
    check_order(history)?;
    let (mut writes, mut reads) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for transaction in &history.transactions {
        match (transaction.id, &transaction.answer) {
            (Some(id), _) => _ = writes.insert(id, transaction),
            (None, Some(answer)) => reads.entry(answer.after).or_default().push(transaction),
            (None, None) => {}
        }
    }
    let mut model = Model { kind, keys: Default::default(), counter: 0 };
    for place in 0..=history.order.len() {
        reads.remove(&place).into_iter().flatten().try_for_each(|read| model.compare(read))?;
        if let Some(id) = history.order.get(place) {
            let surplus = || format!("write {id} took effect twice, or although it was refused");
            model.compare(writes.remove(id).ok_or_else(surplus)?)?;
        }
    }
    Ok(history.transactions.iter().filter(|it| it.answer.is_some()).count() as u64)
}

/// Every answer has its place in the list, behind all that were answered before it was sent.
fn check_order(History { transactions, order }: &History) -> Result<(), String> {
    let mut points = Vec::new();
    for Transaction { id, invoked, answer, .. } in transactions {
        let Some(Answer { returned, after, .. }) = *answer else { continue };
        if after > order.len() || id.is_some() && order.get(after) != id.as_ref() {
            return Err(format!("what was acknowledged at {returned} is lost"));
        }
        points.push((*invoked, false, after as u64 + 1));
        points.push((returned, true, after as u64 + u64::from(id.is_some())));
    }
    match super::out_of_order(points) {
        None => Ok(()),
        Some((at, ..)) => Err(format!("the transaction sent at {at} missed an earlier write")),
    }
}

struct Model {
    kind: Kind,
    keys: [BTreeMap<u64, u64>; 2],
    counter: u64,
}

impl Model {
    fn compare(&mut self, transaction: &Transaction) -> Result<(), String> {
        for (place, (key, op)) in transaction.ops.iter().enumerate() {
            let expected = self.run(*key, op);
            let seen = transaction.answer.as_ref().map_or(&expected, |it| &it.replies[place]);
            if *seen != expected {
                return Err(format!(
                    "the transaction sent at {} got another answer than the model\n    {op:?} on key \
                     {key}\n    seen {seen:?}\n    expected {expected:?}",
                    transaction.invoked
                ));
            }
        }
        Ok(())
    }

    fn run(&mut self, key: usize, op: &Op) -> Vec<u64> {
        let members = &mut self.keys[key];
        let before = members.len() as u64;
        let ranked = |all: &BTreeMap<u64, u64>| {
            BTreeSet::from_iter(all.iter().map(|(name, score)| (*score, *name))).into_iter()
        };
        match op {
            Op::Put(pairs) => members.extend(pairs.iter().copied()),
            Op::Remove(names) => names.iter().for_each(|name| _ = members.remove(name)),
            Op::RemoveRanks(first, last) => {
                let gone = ranked(members).take(*last as usize + 1).skip(*first as usize);
                gone.for_each(|(_, name)| _ = members.remove(&name));
            }
            Op::Copy | Op::Rename if before > 0 => {
                let is_kept = matches!(op, Op::Copy);
                self.keys[1 - key] =
                    if is_kept { members.clone() } else { std::mem::take(members) };
            }
            Op::Delete => members.clear(),
            Op::Increment => self.counter += 1,
            _ => {}
        }
        let members = &self.keys[key];
        match op {
            Op::Put(_) | Op::Remove(_) | Op::RemoveRanks(..) => {
                vec![before.abs_diff(members.len() as u64)]
            }
            Op::Copy | Op::Rename | Op::Delete => vec![before.min(1)],
            Op::Increment | Op::Counter => vec![self.counter],
            Op::Get(names) => names.iter().map(|it| members.get(it).map_or(0, |it| *it)).collect(),
            Op::Len => vec![before],
            Op::All => match self.kind {
                Kind::Hash => members.iter().flat_map(|(name, value)| [*name, *value]).collect(),
                Kind::Set => members.keys().copied().collect(),
                Kind::SortedSet => ranked(members).flat_map(|(score, it)| [it, score]).collect(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(invoked: u64, after: usize, op: Op, reply: u64) -> Transaction {
        let answer = Some(Answer { returned: invoked + 1, after, replies: vec![vec![reply]] });
        Transaction { id: None, invoked, ops: vec![(0, op)], answer }
    }

    fn write() -> Transaction {
        Transaction { id: Some(9), ..answered(0, 0, Op::Put(vec![(4, 7)]), 1) }
    }

    fn holds(write: Transaction, (after, value): (usize, u64), order: &[u64]) -> bool {
        let transactions = vec![write, answered(5, after, Op::Get(vec![4]), value)];
        check(Kind::Hash, &History { transactions, order: order.into() }).is_ok()
    }

    #[test]
    fn an_acknowledged_write_takes_effect_once_and_is_read() {
        assert!(holds(write(), (1, 7), &[9]));
        assert!(!holds(write(), (1, 0), &[9]), "its edit is lost");
        assert!(!holds(write(), (0, 0), &[9]), "the read is stale");
        assert!(!holds(write(), (0, 0), &[]) && !holds(write(), (2, 7), &[9, 9]));
    }

    #[test]
    fn an_unanswered_write_takes_effect_wholly_or_not_at_all() {
        let open = || Transaction { answer: None, ..write() };
        assert!(holds(open(), (1, 7), &[9]) && holds(open(), (0, 0), &[]));
        assert!(!holds(open(), (0, 7), &[]) && !holds(open(), (1, 0), &[9]));
    }
}
