//! The functions and system variables whose values depend on the session or the cluster.

pub mod functions;
pub mod variables;
