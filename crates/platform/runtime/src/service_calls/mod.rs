//! Calls between the services of different nodes.
//!
//! They use connections to the peer port with the link kind `Calls`. The node's thread only makes
//! the handshake, with the cluster's secret and peer TLS. It then hands the socket over to the
//! services' runtime, so that large messages never delay consensus. A node that does not know this
//! link kind refuses the handshake, and the call is not done.
//!
//! Each service has its own connection to each node, which its first call opens. Bulk transfers of
//! one service therefore do not queue in front of the small calls of another.
//!
//! The answers of a service whose name ends in `.unchecked` travel without a checksum of their
//! bodies, because its callers verify them end to end. Only versions that know this rule have such
//! services, so no earlier one is ever sent such an answer.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `socket` | the connection after the handshake, and its frames |
//! | `outgoing` | the side that calls |
//! | `incoming` | the side that runs the handler |

mod incoming;
mod outgoing;
mod socket;

pub(crate) use socket::Detached;

use crate::cluster::{Cluster, Command};
use base::{Bytes, NodeId};
use handle::locked;
use handle::peers::{CallError, Handler};
use outgoing::Outgoing;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// How the name of a service ends whose callers verify its answers themselves.
const UNCHECKED: &str = ".unchecked";

type Handlers = Arc<Mutex<BTreeMap<&'static str, Handler>>>;

/// One node's end of the calls.
pub struct ServiceCalls {
    node: Cluster,
    runtime: Handle,
    handlers: Handlers,
    outgoing: Mutex<BTreeMap<(NodeId, &'static str), Arc<Outgoing>>>,
}

impl ServiceCalls {
    /// Begins to accept calls. Connections and handlers run on the current tokio runtime.
    pub fn start(node: Cluster) -> ServiceCalls {
        let handlers = Handlers::default();
        tokio::spawn(accept(node.clone(), ClearOnDrop(Arc::clone(&handlers))));
        ServiceCalls { node, runtime: Handle::current(), handlers, outgoing: Mutex::default() }
    }

    /// Answers the calls to `service` with `handler`.
    pub fn serve(&self, service: &'static str, handler: Handler) {
        locked(&self.handlers).insert(service, handler);
    }

    /// Calls `service` on a node.
    pub async fn call(
        &self,
        to: NodeId,
        service: &'static str,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        if to != self.node.node() {
            return self.connection(to, service).call(request, timeout).await;
        }
        let handler = locked(&self.handlers).get(service).cloned();
        let handler = handler.ok_or_else(|| CallError::NotDone(no_handler(service)))?;
        match tokio::time::timeout(timeout, self.runtime.spawn(handler(to.0, request))).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(CallError::Unknown(HANDLER_FAILED.into())),
            Err(_) => Err(CallError::Unknown(format!("{to} did not answer in {timeout:?}"))),
        }
    }

    fn connection(&self, to: NodeId, service: &'static str) -> Arc<Outgoing> {
        let mut all = locked(&self.outgoing);
        if let Some(known) = all.get(&(to, service)).filter(|known| !known.needs_replacing()) {
            return Arc::clone(known);
        }
        let fresh = Arc::new(Outgoing::new(to));
        all.insert((to, service), Arc::clone(&fresh));
        self.runtime.spawn(Arc::clone(&fresh).run(self.node.clone(), service));
        fresh
    }
}

impl std::fmt::Debug for ServiceCalls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ServiceCalls").field(&self.node.node()).finish()
    }
}

/// Handlers hold their services, which hold the [`ServiceCalls`]. This breaks the cycle when the
/// node or the runtime stops.
struct ClearOnDrop(Handlers);

impl Drop for ClearOnDrop {
    fn drop(&mut self) {
        let handlers = std::mem::take(&mut *locked(&self.0));
        drop(handlers);
    }
}

async fn accept(node: Cluster, handlers: ClearOnDrop) {
    let (sender, mut accepted) = mpsc::unbounded_channel();
    if node.commands.send(Command::AcceptCalls(sender)).await.is_ok() {
        while let Some(connection) = accepted.recv().await {
            tokio::spawn(incoming::serve(connection, Arc::clone(&handlers.0)));
        }
    }
}

const HANDLER_FAILED: &str = "the handler panicked, or its node is stopping";

fn no_handler(service: &str) -> String {
    format!("the service {service} takes no calls on that node; is it starting, or older?")
}
