//! Decides which server a request goes to next, for both the plain relay and the full proxy.
//!
//! A request that no server has received is always offered to the next one, until none is left:
//! that adds no load and repeats nothing. A request that a server may have received is sent again
//! only if it has no body and an idempotent method, and only within the service's `retry` limits.
//! The response of a busy server (502 to 504) stands unless another server answers.

use crate::config;
use crate::registry::{Preference, Service, Ticket};
use hyper::StatusCode;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// What the client is told when no server's response can be passed on.
pub type Refusal = (StatusCode, &'static str);

const NO_SERVER: Refusal =
    (StatusCode::SERVICE_UNAVAILABLE, "no server of this service is available\n");
const NONE_REACHED: Refusal =
    (StatusCode::SERVICE_UNAVAILABLE, "no server of this service could be reached\n");
pub const SILENT: Refusal = (StatusCode::GATEWAY_TIMEOUT, "the server did not answer in time\n");
pub const LOST: &str = "the server closed the connection without an answer\n";
pub const UNREADABLE: &str =
    "the server's answer is not valid HTTP, or has a transfer coding other than chunked\n";

/// The attempts of one request.
pub struct Attempts<'a> {
    service: &'a Arc<Service>,
    rules: &'a config::Service,
    can_repeat: bool,
    /// The keys of the servers that failed.
    tried: Vec<u64>,
    /// How many of them may have received the request.
    received: u32,
    /// What the client is told if no server is left.
    refusal: Refusal,
}

impl<'a> Attempts<'a> {
    /// `can_repeat` says whether a server may safely receive the request twice.
    pub fn new(service: &'a Arc<Service>, rules: &'a config::Service, can_repeat: bool) -> Self {
        Attempts { service, rules, can_repeat, tried: Vec::new(), received: 0, refusal: NO_SERVER }
    }

    /// The next server for a client with this hash, which prefers the server with the key `preferred`.
    pub fn pick(&mut self, client: u64, preferred: Option<u64>) -> Result<Ticket, Refusal> {
        let counts = &self.service.counts;
        let ticket =
            self.service.pick(Preference { client, server: preferred, tried: &self.tried });
        match &ticket {
            None => drop(counts.without_server.fetch_add(1, Relaxed)),
            Some(_) if !self.tried.is_empty() => drop(counts.retries.fetch_add(1, Relaxed)),
            Some(_) => {}
        }
        ticket.ok_or(self.refusal)
    }

    /// The server answered with `status`. Returns whether to ask another one, since it is busy.
    pub fn answered(&mut self, ticket: &mut Ticket, status: u16) -> bool {
        match status {
            500..=599 => ticket.failed(),
            _ => ticket.answered(),
        }
        matches!(status, 502..=504) && self.may_repeat(ticket)
    }

    /// The server did not receive the request.
    pub fn unreached(&mut self, ticket: &mut Ticket, why: &str) {
        ticket.failed();
        tracing::debug!(server = %ticket.server.about.id, %why, "not reached");
        self.tried.push(ticket.server.key);
        if self.received == 0 {
            self.refusal = NONE_REACHED;
        }
    }

    /// The server may have received the request, and gave no usable response. Returns the refusal
    /// with the text `what` unless another server is to be asked.
    pub fn lost(
        &mut self,
        ticket: &mut Ticket,
        what: &'static str,
        why: &str,
    ) -> Result<(), Refusal> {
        ticket.failed();
        tracing::debug!(server = %ticket.server.about.id, %why, "no answer");
        self.refusal = (StatusCode::BAD_GATEWAY, what);
        if self.may_repeat(ticket) { Ok(()) } else { Err(self.refusal) }
    }

    fn may_repeat(&mut self, ticket: &Ticket) -> bool {
        self.tried.push(ticket.server.key);
        self.received += 1;
        self.can_repeat
            && self.received < self.rules.retry.attempts
            && self.service.has_untried(&self.tried)
            && self.service.may_retry()
    }
}
