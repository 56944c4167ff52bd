//! Compares the cluster with its source or with a replica.

pub mod compare;
pub mod compare_programs;
pub mod definitions;
pub mod digest;
pub mod downstream;
