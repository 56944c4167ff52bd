//! The partitions of a table: their definition, its checks, and the partition of a row.

pub use crate::bind::partition::{check_bound, check_function, constant};
pub use crate::ir::partition::Partitioner;
pub use crate::schema::partitioning::{Bound, Listing, Method, Partition, Partitioning, Source};
