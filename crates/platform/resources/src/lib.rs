//! Shares a node's threads, memory and connections among the requests of its services.
//!
//! A listener gives each connection a [`Client`]. The service begins a [`Request`] for whatever that
//! client asks, and runs its future with [`Request::scope`]. Code inside finds the request in a
//! thread-local variable, so a function deep in SQL needs no argument to report its work or its
//! memory. Outside of a request, as in background tasks and in the simulator, those calls do nothing.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `request` | a running request: its user, its text, and how it is interrupted |
//! | `node` | a node's list of requests, and its clients |
//! | `stop` | lets clients finish their requests before a planned stop |
//! | [`compute`] | moves long work off the threads that serve sockets |
//! | [`memory`] | the budget for whatever grows with a request |
//! | [`connections`] | the pool from which all listeners take their connections |
//! | [`tasks`] | restarts background tasks that panic |

pub mod compute;
pub mod connections;
pub mod memory;
mod node;
mod request;
mod stop;
pub mod tasks;

pub use node::{Client, Resources, Usage};
pub use request::{Interrupt, Line, Request, Running, Scoped};
pub use stop::StopGuard;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// What requests share stays usable when one of them has panicked.
fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
