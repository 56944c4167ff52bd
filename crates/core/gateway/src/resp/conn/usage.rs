//! A connection's part in its user's quota.

use crate::quota::Seat;
use base::Mono;

/// How a connection is counted.
#[derive(Debug, Default)]
pub struct Usage {
    /// It carries requests that HTTP or a service has counted already.
    pub is_counted_elsewhere: bool,
    /// Its place among its user's connections.
    pub seat: Option<Seat>,
    /// The request at hand has been charged for. It comes by again whenever it was stalled.
    pub is_charged: bool,
    /// That request may run from then on.
    pub due: Mono,
}
