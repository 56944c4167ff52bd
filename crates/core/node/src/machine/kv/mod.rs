//! What the leader of a `kv` shard keeps in memory beside the rows.

pub mod blocked;
pub mod key_samples;
pub mod locks;
pub mod row_map;
pub mod speculation;
