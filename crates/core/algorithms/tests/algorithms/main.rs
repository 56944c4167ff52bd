//! Stories about Raft and about the support between nodes.

mod liveness;
mod raft_scripts;
