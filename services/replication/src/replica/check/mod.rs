//! Compares the cluster with its source or with a replica.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `compare` | compares tables, and names the rows that differ |
//! | `digest` | the checksums for that |
//! | `definitions` | the parts of a table's definition that are compared |
//! | `compare_programs` | compares stored programs and views |
//! | `downstream` | brings a MySQL replica of this cluster to the position of a comparison |

pub mod compare;
pub mod compare_programs;
pub mod definitions;
pub mod digest;
pub mod downstream;
