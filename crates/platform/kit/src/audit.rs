//! What a service tells its node about logins, and for the audit log.

use crate::{Caller, Connection, Credentials};
use std::net::SocketAddr;

/// How long a line of the audit log is worth keeping. Routine lines never displace a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditKind {
    /// Something that clients do all day, such as a login, a read or a write of data.
    Routine,
    /// An administrative change, such as one of users, settings or definitions.
    Change,
}

/// A line of the audit log. It names resources, and never holds values or passwords.
#[derive(Clone, Copy, Debug)]
pub struct AuditEntry<'a> {
    /// The user's name. It is empty for a client without a login.
    pub user: &'a [u8],
    /// Who has logged in, if a stored program acts as `user` on that client's behalf.
    pub login: Option<&'a [u8]>,
    /// The client's address.
    pub address: SocketAddr,
    /// What it has asked for.
    pub action: &'static str,
    /// What that concerns.
    pub resources: &'a [&'a str],
    /// Whether it was allowed.
    pub allowed: bool,
    /// What it is if it was allowed. A refusal is always routine.
    pub kind: AuditKind,
}

impl<'a> AuditEntry<'a> {
    /// The entry for an administrative change that a caller was allowed to make.
    pub fn of(caller: &'a Caller, action: &'static str, resources: &'a [&'a str]) -> Self {
        let (user, address, kind) = (&caller.user[..], caller.address, AuditKind::Change);
        AuditEntry { user, login: None, address, action, resources, allowed: true, kind }
    }
}

/// How a protocol logs its clients in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginKind {
    /// Once for a session, on the protocol with this name. Each login is audited.
    Session(&'static str),
    /// With every request. A connection's repeated logins are audited once a minute.
    Request(&'static str),
}

/// A login whose verdict the node has to record, and perhaps to delay.
#[derive(Debug)]
pub struct LoginAttempt<'a> {
    /// The protocol.
    pub kind: LoginKind,
    /// The client.
    pub connection: &'a Connection,
    /// Who it claims to be.
    pub claim: Claim<'a>,
}

/// Who a client claims to be.
#[derive(Debug)]
pub enum Claim<'a> {
    /// The user of these credentials.
    Credentials(&'a Credentials),
    /// This user, with a proof that the service has checked.
    Proof(&'a [u8]),
}
