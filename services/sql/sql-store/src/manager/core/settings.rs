//! The [`Options`] that the core decides by, as plain values.

use crate::Options;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    pub tick: Duration,
    /// How long the manager answers from memory after it has asked for its epoch.
    pub lease: Duration,
    pub client_timeout: Duration,
    pub call_timeout: Duration,
    pub resolve_timeout: Duration,
    pub step_bytes: usize,
    pub tail_bytes: usize,
    pub timestamps_ahead: u64,
    pub batch_spacing: Duration,
}

impl Settings {
    pub fn new(options: &Options) -> Settings {
        Settings {
            tick: options.tick(),
            lease: options.promised_lease(),
            client_timeout: options.client_timeout,
            call_timeout: options.call_timeout,
            resolve_timeout: options.resolve_timeout,
            step_bytes: options.step_bytes,
            tail_bytes: options.tail_bytes,
            timestamps_ahead: options.timestamps_ahead,
            batch_spacing: options.batch_spacing,
        }
    }
}
