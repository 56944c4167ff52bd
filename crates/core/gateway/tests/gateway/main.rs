//! The Redis and ZooKeeper gateways, without a node behind them.

mod beside;
mod current;
mod discovery;
mod host;
mod limits;
mod parsed_ahead;
mod runs;
mod stories;
mod zookeeper;
