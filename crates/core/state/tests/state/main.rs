//! The state machines, from outside of their crate.

mod bytes;
mod cluster;
mod common;
mod data;
mod delta;
mod field_expiry;
mod journal;
mod large;
mod model;
mod redis;
mod script;
