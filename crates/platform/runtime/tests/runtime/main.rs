//! Nodes on real sockets, disks and threads.

mod common;
mod hostile;
mod io_threads;
mod service_calls;
mod streams;
mod three_nodes;
