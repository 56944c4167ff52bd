//! The binlog in a point of an archive, for `archive list --transactions` and `restore --before`.

/// The kind of things that its transactions change.
pub const KIND: &str = super::KIND.name;
