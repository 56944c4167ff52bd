//! Who is at the other end of a connection.

use crate::proxy::Proxies;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::Bytes;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

/// What is known of a client before it logs in. Every HTTP and gRPC request has it as an extension.
#[derive(Clone, Debug)]
pub struct Connection {
    /// The client's address, or else that of the nearest proxy. It is for logs and for the delay
    /// after failed logins; permissions use [`Connection::client_ip`].
    pub address: SocketAddr,
    /// False behind a proxy that is not trusted, or that has named no client.
    pub is_address_known: bool,
    /// The user that it has proven to be without a password: by its TLS certificate, by a session
    /// of the web page, or at a trusted proxy.
    pub certified_user: Option<Bytes>,
    /// The [incarnation](Caller::incarnation) of that user, if the proof holds for only one.
    pub certified_incarnation: Option<u64>,
    /// The proxies in front of its listener, for [`Connection::forwarded`].
    pub proxies: Option<Arc<Proxies>>,
    /// Whether other machines can reach the listener. Users without a password are refused then.
    pub exposed: bool,
    /// Whether it came to a listener with TLS.
    pub tls: bool,
    /// Its share of the node, with which a service begins each of its requests.
    pub client: resources::Client,
}

/// What a client presents to log in.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// Nothing. It is the user of its certificate, or else `default` if that needs no password.
    None,
    /// A user's name and password. An empty name means `default`.
    Password {
        /// The name.
        user: Bytes,
        /// The password.
        password: Bytes,
    },
    /// The cluster's password, or `USER:PASSWORD`.
    Token(Bytes),
}

impl Credentials {
    /// Reads the `Authorization` header of an HTTP or gRPC request: `Basic` or `Bearer`.
    pub fn of_headers(headers: &HeaderMap) -> Result<Credentials, Denied> {
        let Some(value) = headers.get(header::AUTHORIZATION) else { return Ok(Credentials::None) };
        let read = |value: &str| match value.split_once(' ')? {
            (scheme, token) if scheme.eq_ignore_ascii_case("bearer") => {
                Some(Credentials::Token(Bytes::copy_from_slice(token.as_bytes())))
            }
            (scheme, pair) if scheme.eq_ignore_ascii_case("basic") => {
                Credentials::of_pair(&base::base64::decode(pair)?.into())
            }
            _ => None,
        };
        value.to_str().ok().and_then(read).ok_or(Denied::Login)
    }

    /// Reads `USER:PASSWORD`.
    pub fn of_pair(pair: &Bytes) -> Option<Credentials> {
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(Credentials::Password { user: pair.slice(..colon), password: pair.slice(colon + 1..) })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(..)")
    }
}

/// A client that has logged in. Its rights are looked up at each use, so a revocation applies at once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Caller {
    /// The user's name.
    pub user: Bytes,
    /// Tells the user from earlier and later ones of that name. It means something only on this node.
    pub incarnation: u64,
    /// The client's address.
    pub address: SocketAddr,
}

impl Caller {
    /// Refuses a login whose proof was checked against the credentials of a deleted user.
    pub fn of_incarnation(self, incarnation: u64) -> Result<Caller, Denied> {
        if self.incarnation == incarnation { Ok(self) } else { Err(Denied::Login) }
    }
}

/// Why a client may not go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denied {
    /// The login is missing or wrong.
    Login,
    /// The proof was not accepted, and the user has a password that this protocol cannot check.
    NoVerifier,
    /// The user lacks a permission.
    Permission {
        /// The user's name.
        user: String,
        /// `SERVICE:ACTION:RESOURCE`.
        permission: String,
    },
    /// The node has just started and does not know the users yet.
    Unavailable,
}

impl Denied {
    /// The HTTP status for it.
    pub fn status(&self) -> StatusCode {
        match self {
            Denied::Login | Denied::NoVerifier => StatusCode::UNAUTHORIZED,
            Denied::Permission { .. } => StatusCode::FORBIDDEN,
            Denied::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Denied::Login => f.write_str(
                "the login is missing or wrong: give the name and password of a user of the cluster",
            ),
            Denied::NoVerifier => f.write_str(
                "the password is wrong, or it was stored without the verifier that this protocol \
                 needs: set it again with `underpin user set NAME --new-password-file FILE`",
            ),
            Denied::Permission { user, permission } => write!(
                f,
                "the user {user} lacks the permission {permission}; an administrator can grant it \
                 with the rule %S~{permission}"
            ),
            Denied::Unavailable => {
                f.write_str("the node has not read the users yet; try again or use another node")
            }
        }
    }
}

impl std::error::Error for Denied {}

impl IntoResponse for Denied {
    fn into_response(self) -> Response {
        let body = (self.status(), format!("{self}\n"));
        match self {
            // Not Basic: a browser would prompt, and then send the password for other sites too.
            Denied::Login | Denied::NoVerifier => {
                ([(header::WWW_AUTHENTICATE, "Bearer realm=\"underpin\"")], body).into_response()
            }
            Denied::Permission { .. } | Denied::Unavailable => body.into_response(),
        }
    }
}
