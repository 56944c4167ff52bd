//! How a client connected: directly, or [through](wire::visitor) the TLS listener or the HTTP API.

use base::Bytes;
use wire::visitor::AnonymousAccess;

/// What the listener knows about a client. A direct connection has the defaults.
#[derive(Debug, Default)]
pub struct Origin {
    pub anonymous: AnonymousAccess,
    pub http: bool,
    /// Whom its certificate names.
    pub certified: Option<Bytes>,
    /// If a service has logged it in: the incarnation of that user.
    pub incarnation: Option<u64>,
    /// Requests that must succeed and have no reply yet.
    pub preface: u8,
    /// One of these is under way, so no other is read.
    pub awaited: bool,
    pub rehearsal: bool,
    /// Its requests stay out of the slow log.
    pub background: bool,
}

impl Origin {
    /// A request was taken.
    pub fn asked(&mut self) {
        self.awaited = self.preface > 0;
    }

    /// Looks at output that is about to be taken whole; whether the connection ends with it.
    pub fn fails_with(&mut self, output: &[u8]) -> bool {
        if !self.awaited || output.is_empty() {
            return false;
        }
        (self.awaited, self.preface) = (false, self.preface - 1);
        output[0] == b'-'
    }

    /// Whether the request at hand is only to be allowed or refused.
    pub fn is_dry_run(&self) -> bool {
        self.rehearsal && self.preface == 0
    }
}
