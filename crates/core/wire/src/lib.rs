//! Bytes to frames and back: RESP, ZooKeeper's protocol and the one between nodes.

pub mod peer;
pub mod resp;
pub mod visitor;
pub mod zookeeper;
