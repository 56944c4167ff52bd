//! Tells the host about each request of a client, for its metrics.

use std::time::Duration;

/// What counts the requests. Pings and the beginning of a session are none.
pub trait Observer: std::fmt::Debug + Send + Sync {
    /// A request was answered, with an error code such as `NoNode` or without one.
    fn answered(&self, took: Duration, is_error: bool);

    /// The cluster could not answer a request, so its connection was closed.
    fn failed(&self);
}
