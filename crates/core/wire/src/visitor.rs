//! What a listener knows about a client whose connection it hands to a gateway.
//!
//! The TLS listeners and HTTP know a client's address and the name in its certificate, and the
//! gateways decide what the client may do. The runtime passes a [`Visitor`] to
//! [`Introduce::introduce`], and every byte of the connection is the client's own.

use base::{Bytes, ConnId, Time};
use std::net::SocketAddr;

/// The name of an administrator's connection that is served while the cluster is closed to clients.
pub const MAINTENANCE: &str = "underpin-maintenance";
/// The same for one that is served only then. A standby's follower that is late cannot write over the
/// data of clients.
pub const FOLLOWER: &str = "underpin-follower";

/// How a client without credentials is treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AnonymousAccess {
    /// It is `default`, if that user needs no password and the configuration has none.
    #[default]
    Usual,
    /// The same, whatever password the configuration has.
    Welcome,
    /// It stays outside, and users without a password do too.
    Barred,
}

/// A client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// Where it is.
    pub address: SocketAddr,
    /// False if that is the address of a proxy, so that no permission may depend on it.
    pub is_address_known: bool,
    /// Who it has proven to be.
    pub user: Option<Bytes>,
    /// The incarnation of its user, if it has logged in to a service, which then counts its quota.
    pub incarnation: Option<u64>,
    /// How it is treated without credentials.
    pub anonymous: AnonymousAccess,
    /// It came by HTTP.
    pub http: bool,
    /// So many requests come first that must succeed: nothing is read behind one that fails.
    pub preface: u8,
    /// Those behind them are allowed or refused, and not carried out.
    pub rehearsal: bool,
    /// Its requests are the web page's own, and stay out of the slow log.
    pub background: bool,
}

/// A gateway that can be told who a client is.
pub trait Introduce {
    /// Says who is at the other end of `conn`, which is open and has not sent anything yet.
    fn introduce(&mut self, now: Time, conn: ConnId, visitor: Visitor);
}

impl Visitor {
    /// One of which only the address is known.
    pub fn at(address: SocketAddr) -> Visitor {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let anonymous = AnonymousAccess::Usual;
        Visitor {
            address,
            is_address_known: true,
            user: None,
            incarnation: None,
            anonymous,
            http: false,
            preface: 0,
            rehearsal: false,
            background: false,
        }
    }
}
