//! Topics as SQL tables, and one commit for a row and a message.
//!
//! An INSERT into a topic checks its message and adds it to a [queue](sql_store::Queue) of the SQL
//! store, one for each partition. The queue gets it in the same write as the transaction's rows.
//! The node of the transaction manager then moves it into the partition, exactly once and in the
//! order of the commits. A consumer's offset is a row, whose changes travel to its group through
//! another queue. `docs/design/one-commit.md` has the reasons.
//!
//! | module | what it is about |
//! | --- | --- |
//! | [`delivery`] | from a transaction to the partitions and groups |
//! | [`tables`] | the databases `underpin_topics` and `underpin_groups` |

pub mod delivery;
pub mod tables;
