//! A map for the numbers that are looked up many times for each request.

/// A hash map whose order depends only on what was inserted and removed, so that it is the same in
/// every run. Its hash is not keyed: use it only for numbers that no client chooses.
pub type IdMap<K, V> = indexmap::IndexMap<K, V, rustc_hash::FxBuildHasher>;
