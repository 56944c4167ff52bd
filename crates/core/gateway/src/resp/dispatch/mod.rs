//! Runs requests: it parses a connection's input, checks each command, calls its handler and sends
//! the result to the node or the client.
//!
//! This is the only folder that changes a whole connection and the server together. A request
//! passes through `input`, `request` and `execute`, and leaves through `send`.

mod admit;
mod exec;
mod execute;
mod handlers;
pub mod input;
pub mod request;
pub mod send;
mod wrappers;
