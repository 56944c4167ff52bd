//! The declaration of a service.

use crate::backup::{Backup, Producers};
use crate::caller::Connection;
use crate::cli::report::Failed;
use crate::cli::{self, Remote};
use crate::context::Context;
use crate::restore::Rule;
use crate::settings::Setting;
use axum::Router;
use handle::Later;
use std::pin::Pin;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// Everything that a service adds to the binary. Begin with `..Service::EMPTY`.
#[derive(Clone, Copy, Debug)]
pub struct Service {
    /// Its name: the first part of its permissions, and the section of its settings.
    pub name: &'static str,
    /// Its settings.
    pub settings: &'static [Setting],
    /// The listeners that it serves besides HTTP. Several services may name [`GRPC`].
    pub listeners: &'static [Listener],
    /// What users can be allowed to do.
    pub actions: &'static [Action],
    /// Its tab on the web page.
    pub tab: Option<Tab>,
    /// An OpenAPI document in JSON that describes its HTTP routes, or an empty text.
    pub openapi: &'static str,
    /// An encoded `FileDescriptorSet` of its gRPC services, for reflection, or no bytes.
    pub descriptors: &'static [u8],
    /// Its commands of the `underpin` binary.
    pub commands: &'static [cli::Command],
    /// Its sections in the file of `underpin apply`.
    pub sections: &'static [&'static dyn crate::apply::Section],
    /// What it adds to backups besides its system buckets.
    pub backup: Option<&'static Backup>,
    /// How a restore treats those of its system buckets whose rows are not all independent data.
    pub restore: &'static [Rule],
    /// The rows in which it stores a secret.
    pub secrets: &'static [crate::secrets::Row],
    /// How far its producers have come in a backup's snapshot, if it appends to topics.
    pub producers: Option<Producers>,
    /// What of it `restore --only` brings back.
    pub extract: Option<&'static crate::extract::Kind>,
    /// What `underpin node remove` waits for, if the service keeps data on the nodes' disks.
    pub drain: Option<Drain>,
    /// Starts it on a node, inside the services' runtime. The cluster may have no quorum yet, so this
    /// must not wait: spawn a task for that. An error stops the node from starting.
    pub start: fn(&Context) -> Result<Started, String>,
}

impl Service {
    /// A service that declares nothing.
    pub const EMPTY: Service = Service {
        name: "",
        settings: &[],
        listeners: &[],
        actions: &[],
        tab: None,
        openapi: "",
        descriptors: &[],
        commands: &[],
        sections: &[],
        backup: None,
        restore: &[],
        secrets: &[],
        producers: None,
        extract: None,
        drain: None,
        start: |_| Ok(Started::default()),
    };
}

/// Waits until a service no longer needs the node with this number. It runs in the process of
/// `underpin node remove`, after the node has been marked as [draining](crate::Node) and before it
/// leaves the cluster. An error keeps the node in the cluster.
pub type Drain = fn(&dyn Remote, u64) -> Result<(), Failed>;

/// What a started service serves.
#[derive(Default)]
pub struct Started {
    /// Its routes on the HTTP port, without a fallback. The node refuses requests that a browser
    /// makes for another site.
    pub http: Router,
    /// Further ones, which are also served while the cluster is [closed](crate::standby).
    pub maintenance: Router,
    /// Its routes on the [`GRPC`] listener, without a fallback.
    pub grpc: Router,
    /// For each of its other listeners, by name: what serves one connection.
    pub streams: Vec<(&'static str, StreamHandler)>,
    /// For each listener whose protocol begins TLS in the middle of its own handshake, by name:
    /// what precedes TLS. It is used on the listener's port with TLS, in place of its stream handler.
    pub preambles: Vec<(&'static str, Arc<dyn Preamble>)>,
}

/// The unencrypted beginning of a protocol such as MySQL's, in which the server speaks first.
pub trait Preamble: Send + Sync {
    /// Talks to a client until its TLS handshake is due, without reading any byte of that. Returns
    /// what serves the encrypted stream. The node limits the time that both take together.
    fn exchange<'a>(
        &'a self,
        stream: &'a mut dyn Stream,
    ) -> Pin<Box<dyn Future<Output = std::io::Result<StreamHandler>> + Send + 'a>>;
}

/// Serves one accepted connection until it ends. TLS has already been taken care of.
pub type StreamHandler = Arc<dyn Fn(Box<dyn Stream>, Connection) -> Later<()> + Send + Sync>;

/// A client's connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A port for one protocol. It becomes the settings `listen.NAME` and `tls.NAME`, the flag
/// `underpin dev --NAME-port` and an entry of the card. A server opens it only if it is configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its name, such as `thrift`.
    pub name: &'static str,
    /// The protocol as people write it, such as `Thrift`.
    pub protocol: &'static str,
    /// The port that `underpin dev` gives its first node.
    pub default_port: u16,
    /// What a client is sent if the listener is full, before its connection is closed.
    pub refusal: &'static [u8],
    /// The same while the cluster is [closed](crate::standby).
    pub when_closed: &'static [u8],
    /// Whether the handler gets a few clients [beyond the limit](resources::Client::is_over_limit),
    /// to serve administrators and to refuse the others itself.
    pub serves_over_limit: bool,
}

/// The listener that all gRPC services share.
pub const GRPC: Listener = Listener {
    name: "grpc",
    protocol: "gRPC",
    default_port: 8081,
    // After a GOAWAY frame, gRPC's clients would connect again without a pause.
    refusal: b"",
    when_closed: b"",
    serves_over_limit: true,
};

/// Something that a user can be allowed to do. The rule `%S~schemas:write:orders-*` allows the action
/// `write` of the service `schemas` on the resources that begin with `orders-`. A user with
/// `+@all ~*` may do everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    /// Its name, such as `write`.
    pub name: &'static str,
    /// What it allows, and what its resources are.
    pub about: &'static str,
    /// Whether the audit log records it when it is allowed. Refusals are always recorded. It counts as
    /// an administrative change, unless [`authorize_as`](Context::authorize_as) says otherwise.
    pub audited: bool,
}

/// A tab of the web page, at `#/ID`.
#[derive(Clone, Copy, Debug)]
pub struct Tab {
    /// Its name in the address.
    pub id: &'static str,
    /// Its name in the navigation.
    pub title: &'static str,
    /// Its `.js` and `.css` files by name, served below `/page/`. `ID.js` is a module whose default
    /// export takes the address's `URLSearchParams` and returns an element. It may import the page's
    /// own modules (`./api.js`, `./dom.js`, `./view.js`). `ID.css` is loaded if it is there.
    pub files: &'static [(&'static str, &'static str)],
}
