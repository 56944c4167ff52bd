//! Simulated clusters, and the simulator's own parts.

mod database;
mod drops;
mod every_step;
mod faults;
mod ids;
mod layer;
mod logs;
mod raft;
mod ranges;
mod scripts;
mod seeds;
mod shrink;
mod waits;
mod wires;
