//! A whole balancer on loopback, with servers and clients of our own.

#![allow(clippy::print_stdout)]

mod bad_input;
mod both_ways;
mod changes;
mod compared;
mod early_responses;
mod forward;
mod http;
mod http2_servers;
mod messages;
mod private_connections;
mod registry;
mod reloads;
mod retries;
mod rules;
mod secure;
mod support;
mod tcp;
mod upgrades;
