//! How the leader of a `kv` shard executes commands before it logs their changes, and what it does
//! for transactions and watches.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `compute`, `together` | commands that run at the leader, alone or as a group |
//! | `participant` | this shard's part in a transaction across shards |
//! | `snapshot_read` | its part in a snapshot of all shards |
//! | `history` | the newest changes, and the watchers that wait for the next |
//! | `listings` | the keys that `SCAN` and `KEYS` find inside a script |
//! | `sweep` | deleting expired keys |

mod compute;
pub mod history;
pub mod listings;
mod participant;
mod snapshot_read;
mod sweep;
mod together;
