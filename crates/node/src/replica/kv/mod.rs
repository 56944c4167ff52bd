//! What only the replica of a `kv` shard has.
//!
//! | file | responsibility |
//! | --- | --- |
//! | `participant` | this shard's part in a transaction across shards |
//! | `snapshot_read` | its part in a snapshot of all shards |
//! | `history` | the newest changes, and the watchers that wait for the next |
//! | `listings` | the keys that `SCAN` and `KEYS` find inside a script |

pub mod history;
pub mod listings;
pub mod participant;
pub mod snapshot_read;
