//! How a connection came: by itself, or [introduced](wire::visitor) by a TLS listener or by HTTP.

use super::conn::Conn;
use super::{Resp, access, audit};
use base::{Bytes, Time};
use state::users::DEFAULT;
use wire::visitor::{AnonymousAccess, Visitor};

/// What its introduction said; all is off for a connection without one.
#[derive(Debug, Default)]
pub(super) struct Arrival {
    pub(super) anonymous: AnonymousAccess,
    pub(super) http: bool,
    /// Whom its certificate names.
    certified: Option<Bytes>,
    /// Requests that must succeed and have no reply yet.
    preface: u8,
    /// One of these is under way, so no other is read.
    pub(super) awaited: bool,
    rehearsal: bool,
    /// Its requests stay out of the slow log.
    pub(super) background: bool,
}

impl Arrival {
    /// A request was taken.
    pub(super) fn asked(&mut self) {
        self.awaited = self.preface > 0;
    }

    /// Looks at output that is about to be taken whole; whether the connection ends with it.
    pub(super) fn fails_with(&mut self, output: &[u8]) -> bool {
        if !self.awaited || output.is_empty() {
            return false;
        }
        (self.awaited, self.preface) = (false, self.preface - 1);
        output[0] == b'-'
    }

    /// Whether the request at hand is only to be allowed or refused.
    pub(super) fn rehearses(&self) -> bool {
        self.rehearsal && self.preface == 0
    }
}

/// Notes who the client is, and logs it in if its certificate names a user.
pub(super) fn introduce(conn: &mut Conn, resp: &Resp, now: Time, visitor: Visitor) {
    if visitor.user.is_some() && !resp.guard.knows() {
        // A client that is here before the users are known comes again, which it would not after NOAUTH.
        return conn.kill();
    }
    conn.address = visitor.address.to_string();
    conn.arrival = Arrival {
        anonymous: visitor.anonymous,
        http: visitor.http,
        certified: visitor.user,
        preface: visitor.preface,
        awaited: false,
        rehearsal: visitor.rehearsal,
        background: visitor.background,
    };
    let_in(conn, resp);
    if let Some(name) = &conn.arrival.certified {
        audit::login(conn, resp, now, name, conn.state.proven);
    }
}

/// Makes a connection who it is before it has said anything.
pub(super) fn let_in(conn: &mut Conn, resp: &Resp) {
    match &conn.arrival.certified {
        Some(name) if resp.guard.is_on(name) => access::enter(&mut conn.state, name),
        _ => conn.state.known = resp.guard.is_open(DEFAULT, conn.arrival.anonymous),
    }
}
