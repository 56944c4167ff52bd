//! The limits of a user's quota, which the gateways and the services report alike.

use std::fmt;
use std::time::Duration;

/// One part of a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Connections at a time.
    Connections,
    /// Requests a second.
    Requests,
    /// Bytes a second, received and sent.
    Bytes,
}

/// Why a connection or a request is refused. It has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exceeded {
    /// Which limit is reached.
    pub limit: Limit,
    /// Its value.
    pub value: u64,
    /// When another attempt may succeed.
    pub retry_after: Duration,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = match self.limit {
            Limit::Connections => "connections",
            Limit::Requests => "requests a second",
            Limit::Bytes => "bytes a second",
        };
        write!(
            f,
            "the user has reached its quota of {} {unit} on this node; try again later",
            self.value
        )
    }
}

impl std::error::Error for Exceeded {}
