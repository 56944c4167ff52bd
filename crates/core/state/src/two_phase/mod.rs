//! A shard's part in two-phase commit.
//!
//! The client's node drives a transaction that spans shards (`node/tasks/transaction/`). It reads rows
//! from all participants, runs the request on them, and then has every participant apply its part of
//! the changes, or none. One participant, the *coordinator shard*, stores the outcome.
//!
//! ```text
//! step      sent to                  effect
//! Lock      every participant        returns the rows, and locks their keys until the transaction ends
//! Guard     the owners of a range    locks all keys of the range, and says whether one has changed
//! Check     read-only participants   confirms that the locks are still held
//! Prepare   other writers            writes a prepare record with the changes
//! Commit    the coordinator shard    applies its changes and writes the commit record
//! Resolve   those that prepared      applies or discards the prepared changes
//! Forget    the coordinator shard    deletes the commit record
//! ```
//!
//! Key locks exist only in the memory of a shard's leader. A new leader has none, so it votes no and
//! the transaction is retried. Prepare records and commit records are replicated rows. A prepare record
//! also names the keys that were read, so that a new leader lets nobody write them before the outcome
//! is known.
//!
//! If the client's node dies, a participant with a prepare record asks the coordinator shard for
//! the outcome ([`Step::Ask`], sent by `node/tasks/transaction/recovery.rs`). Without a commit
//! record the transaction has aborted for good, because that request also releases its locks on the
//! coordinator shard. Either way the prepare record is then resolved in `apply.rs`.

mod apply;
mod bounds;
mod ledger;
mod place;
mod prefix;
mod room;
mod step;
mod vote;

pub(crate) use apply::apply;
pub use bounds::{Bounds, is_bounds, position};
pub use ledger::{Ledger, Prepared, changed_key};
pub use place::{SPACE, TransactionId};
pub use prefix::Prefix;
pub use room::Shortage;
pub use step::Step;
pub use vote::Vote;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::changes::*;
    use base::{Bytes, KeyRange};

    fn range(start: &'static str, end: &'static str) -> KeyRange {
        let end = (!end.is_empty()).then_some(Bytes::from_static(end.as_bytes()));
        KeyRange { start: Bytes::from_static(start.as_bytes()), end }
    }

    #[test]
    fn what_one_shard_gives_bit_by_bit_another_has_whole() {
        let (mut gives, mut takes) = (Bounds(vec![KeyRange::all()]), Bounds::default());
        for part in [range("g", "k"), range("k", "p"), range("p", "")] {
            gives.give(&part);
            takes.take(part);
            let both = [b"a", b"g", b"k", b"p", b"z"]
                .map(|key| (gives.around(key).is_some(), takes.around(key).is_some()));
            assert!(both.iter().all(|(one, other)| one != other), "{both:?}");
            let rows = [&gives, &takes].map(|bounds| match bounds.put() {
                Change::Put(_, row) => Some(row),
                _ => None,
            });
            let mut together = Bounds::default();
            rows.into_iter().for_each(|row| together.add(row, &KeyRange::all()).unwrap());
            assert!(together.are_all());
        }
        assert_eq!(gives, Bounds(vec![range("", "g")]));
        assert_eq!(takes, Bounds(vec![range("g", "")]));
        assert_eq!(gives.next(&Bytes::from_static(b"g")), None);
    }
}
