//! The options of a client.

use crate::level::Level;
use resp_client::Command;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How a client behaves.
#[derive(Clone, Debug)]
pub struct Options {
    /// The nodes' addresses, as `host:port`, or `rediss://host:port` for TLS. Any node accepts any
    /// request, so one is enough. With more, the client fails over between them. A client needs at
    /// least one.
    pub endpoints: Vec<String>,
    /// The user name. Default: `default`.
    pub user: Option<String>,
    /// The password, if the cluster has one. Default: none.
    pub password: Option<String>,
    /// For TLS: a PEM file with the certificate of the authority that signed the nodes'
    /// certificates. Default: none.
    pub ca_file: Option<PathBuf>,
    /// For TLS: this client's certificate and its key, in PEM files, if nodes ask for one. Default: none.
    pub certificate: Option<(PathBuf, PathBuf)>,
    /// The bucket, what Redis calls the database: 0 to 15. Default: 0.
    pub bucket: u8,
    /// The name or number of a bucket from `underpin bucket create`. It replaces `bucket`. Default:
    /// none.
    pub made: Option<String>,
    /// The name of a blocking client's connections, if the user may set one. Default: none.
    pub name: Option<String>,
    /// What reads must see. Default: strong, everything that was acknowledged.
    pub level: Level,
    /// How long a call may take, retries included. Default: 5 seconds, several elections long.
    pub timeout: Duration,
    /// How long one connection may take to come up. Default: 1 second, so that an endpoint that
    /// drops packets leaves time for the others. The login may take longer: each endpoint has an
    /// equal share of `timeout` for it.
    pub connect_timeout: Duration,
    /// A call gives up before its timeout when every endpoint was unreachable this many times in a
    /// row. Default: 2, so that a mistyped address is reported at once. A program that would rather
    /// wait for a restarting cluster raises it.
    pub rounds_max: u32,
}

impl Options {
    /// The defaults with these endpoints.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Options {
        Options {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            user: None,
            password: None,
            ca_file: None,
            certificate: None,
            bucket: 0,
            made: None,
            name: None,
            level: Level::Strong,
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_secs(1),
            rounds_max: 2,
        }
    }

    /// The TLS configuration for another port of the node `host`, and the name to expect there.
    pub fn tls_for(&self, host: &str) -> Result<(Arc<ClientConfig>, ServerName<'static>), String> {
        crate::stream::tls_settings(host, self.ca_file.as_deref(), self.certificate.as_ref())
    }

    /// How long one endpoint may take to connect and log in. A busy node can need seconds to hash a
    /// password, but a node that hangs must leave time for the others.
    pub(crate) fn login_timeout(&self) -> Duration {
        let endpoints = u32::try_from(self.endpoints.len()).unwrap_or(u32::MAX).max(1);
        (self.timeout / endpoints).max(self.connect_timeout)
    }

    /// The command with which a connection logs in, if it has to. A named user without a password
    /// logs in with an empty one, so that the connection never acts as `default` in its place.
    /// With a client certificate the server may already know the user, and nothing is sent.
    pub(crate) fn login(&self) -> Option<Command> {
        match (self.user.as_deref(), self.password.as_deref()) {
            (Some(user), Some(password)) => Some(Command::read(["AUTH", user, password])),
            (None, Some(password)) => Some(Command::read(["AUTH", password])),
            (Some(user), None) if self.certificate.is_none() => {
                Some(Command::read(["AUTH", user, ""]))
            }
            (_, None) => None,
        }
    }
}
