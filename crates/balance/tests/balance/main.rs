//! A whole balancer on loopback, with servers and clients of our own.

#![allow(clippy::print_stdout)]

mod bad_input;
mod both_ways;
mod changes;
mod compared;
mod forward;
mod http;
mod registry;
mod secure;
mod support;
mod tcp;
mod upgrades;
