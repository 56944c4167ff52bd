//! A request's preference for a server, and the ticket that counts it as in flight there.

use super::{Server, Service};
use algorithms::balance::{Micros, Outcome};
use std::sync::Arc;

/// Which server a request would like.
#[derive(Clone, Copy, Debug, Default)]
pub struct Preference<'a> {
    /// The hash of what should stay together.
    pub client: u64,
    /// The key of the server that a cookie names.
    pub server: Option<u64>,
    /// Keys of servers that were tried.
    pub tried: &'a [u64],
}

/// A request's hold on a server.
#[derive(Debug)]
pub struct Ticket {
    pub(super) service: Arc<Service>,
    /// The server.
    pub server: Arc<Server>,
    pub(super) began: Micros,
    pub(super) outcome: Outcome,
}

impl Ticket {
    /// The server answered just now; what follows of the body says nothing about its speed.
    pub fn answered(&mut self) {
        self.outcome = Outcome::Answered(self.service.shared.now().saturating_sub(self.began));
    }

    /// The server failed the request.
    pub fn failed(&mut self) {
        self.outcome = Outcome::Failed;
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.server.counts.ended(self.outcome == Outcome::Failed);
        self.service.ended(&self.server, self.outcome);
    }
}
