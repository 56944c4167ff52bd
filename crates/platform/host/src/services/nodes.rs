//! The nodes of the cluster as services see them, and the calls between services.
//!
//! Membership and liveness come from the node's status. Each node is asked for the addresses of its
//! listeners, and says whether it is about to stop. Until it answers, it keeps its last known
//! addresses. Nothing runs until a service wants the list.
//!
//! The question also says whether Redis clients in Sentinel or Cluster mode have asked for the list,
//! so every node that they can be sent to knows that there are such clients.

use super::address_book::AddressBook;
use base::{Bytes, NodeId};
use handle::Later;
use handle::peers::{Address, CallError, Handler, Node, Transport};
use runtime::ServiceCalls;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::ready;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The name under which a node answers with its listeners.
const LISTENERS: &str = "node-listeners";
/// The name under which a node is told to refresh its list.
const REFRESH: &str = "node-refresh";
/// The request for the listeners, once Redis clients discover nodes.
const DISCOVERED: Bytes = Bytes::from_static(b"discovered");
/// An older list is not given to those clients, who ask because their node has just failed.
const DISCOVERABLE: Duration = Duration::from_millis(1_200);
/// An older list is refreshed in the background.
const FRESH: Duration = Duration::from_millis(500);
/// An older list is refreshed before it is returned.
const USABLE: Duration = Duration::from_secs(3);
/// How long a refresh waits for the status, and for the other nodes.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// How long it waits for a node whose answer is known already. A frozen node must not hold back
/// the news of its own failure.
const REPEATED_ANSWER_MAX: Duration = Duration::from_millis(300);

/// This node's listeners: where they are bound, and what the configuration advertises instead.
#[derive(Clone, Debug, Default)]
pub struct Listeners {
    /// Those without TLS, by name.
    pub plain: BTreeMap<&'static str, SocketAddr>,
    /// Those with TLS.
    pub tls: BTreeMap<&'static str, SocketAddr>,
    /// The settings.
    pub advertised: Advertised,
}

/// The settings `listen.NAME_advertised` and `tls.NAME_advertised`, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advertised {
    /// For listeners without TLS.
    pub plain: BTreeMap<&'static str, crate::Address>,
    /// For listeners with TLS.
    pub tls: BTreeMap<&'static str, crate::Address>,
}

/// The [`Transport`] of a real node.
#[derive(Clone)]
pub struct Nodes(Arc<Shared>);

struct Shared {
    node: runtime::Cluster,
    calls: ServiceCalls,
    addresses: AddressBook,
    list: Mutex<Option<(Arc<[Node]>, Instant)>>,
    refreshing: Arc<tokio::sync::Mutex<()>>,
    is_stopping: Arc<AtomicBool>,
    is_discovered: Arc<AtomicBool>,
}

impl Nodes {
    /// Call it inside the services' runtime.
    pub fn start(node: runtime::Cluster, listeners: &Listeners, directory: &Path) -> Nodes {
        let calls = ServiceCalls::start(node.clone());
        let answers = [false, true].map(|is_stopping| listeners.encode(is_stopping));
        let is_stopping = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_stopping);
        let describe = move || answers[usize::from(flag.load(SeqCst))].clone();
        let is_discovered = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_discovered);
        let answer = move |_, request: Bytes| {
            flag.fetch_or(request == DISCOVERED, SeqCst);
            Box::pin(ready(describe())) as Later<Bytes>
        };
        calls.serve(LISTENERS, Arc::new(answer));
        let (list, refreshing) = Default::default();
        let addresses = AddressBook::open(directory);
        let shared =
            Shared { node, calls, addresses, list, refreshing, is_stopping, is_discovered };
        let nodes = Nodes(Arc::new(shared));
        let own = nodes.clone();
        let refresh = move |_, _| {
            let refreshed = own.current_nodes();
            Box::pin(async move {
                refreshed.await;
                Bytes::new()
            }) as Later<Bytes>
        };
        nodes.serve(REFRESH, Arc::new(refresh));
        nodes
    }

    /// Tells all nodes that this one is about to stop. Those that are slow learn it a little later.
    pub async fn announce_stop(&self) {
        self.0.is_stopping.store(true, SeqCst);
        let Ok(nodes) = tokio::time::timeout(REPEATED_ANSWER_MAX, self.nodes()).await else {
            return;
        };
        let tell = |node: &Node| self.call(node.id, REFRESH, Bytes::new(), REPEATED_ANSWER_MAX);
        let calls = Vec::from_iter(nodes.iter().filter(|it| it.alive).map(tell).map(tokio::spawn));
        for call in calls {
            drop(call.await);
        }
    }

    /// The list for a Redis client that looks for a node, or `None` while it is being refreshed.
    pub fn for_discovery(&self) -> Option<Arc<[Node]>> {
        let is_first = !self.0.is_discovered.swap(true, SeqCst);
        if is_first || self.cached(FRESH).is_none() {
            self.clone().refresh_in_background();
        }
        self.cached(DISCOVERABLE)
    }

    /// Whether such a client has asked any node.
    pub fn has_discovering_clients(&self) -> bool {
        self.0.is_discovered.load(SeqCst)
    }

    /// How many nodes this one knows, with itself.
    pub fn count(&self) -> u32 {
        self.0.node.links().len() as u32 + 1
    }

    fn refresh_in_background(self) {
        if let Ok(turn) = Arc::clone(&self.0.refreshing).try_lock_owned() {
            tokio::spawn(async move {
                self.refresh().await;
                drop(turn);
            });
        }
    }

    fn cached(&self, age_max: Duration) -> Option<Arc<[Node]>> {
        let list = self.0.list();
        list.as_ref().filter(|(_, at)| at.elapsed() <= age_max).map(|(it, _)| Arc::clone(it))
    }

    async fn list(self) -> Arc<[Node]> {
        if let Some(list) = self.cached(FRESH) {
            return list;
        }
        if let Some(list) = self.cached(USABLE) {
            self.refresh_in_background();
            return list;
        }
        let _turn = self.0.refreshing.lock().await;
        match self.cached(USABLE) {
            Some(list) => list,
            None => self.refresh().await,
        }
    }

    async fn refresh(&self) -> Arc<[Node]> {
        let previous = self.cached(Duration::MAX).unwrap_or_default();
        // A node that is starting, stopping or very busy has no status to give.
        let status = self.0.node.summary(ANSWER_MAX).await;
        let Some(mut members) = status.map(|it| it.nodes).filter(|it| !it.is_empty()) else {
            let alone = || [Node { id: self.node(), alive: true, ..Node::default() }].into();
            return if previous.is_empty() { alone() } else { previous };
        };
        members.sort_by_key(|member| member.node);
        let ask = |member: &api::NodeStatus| {
            let has_answered = |it: &Node| !it.listeners.is_empty() && it.is_up();
            let is_known = previous.iter().any(|it| it.id == member.node.0 && has_answered(it));
            let patience = if is_known { REPEATED_ANSWER_MAX } else { ANSWER_MAX };
            let request = if self.has_discovering_clients() { DISCOVERED } else { Bytes::new() };
            let call = self.call(member.node.0, LISTENERS, request, patience);
            member.live.then(|| tokio::spawn(call))
        };
        let questions: Vec<_> = members.iter().map(ask).collect();
        let mut list = Vec::new();
        for (member, question) in members.into_iter().zip(questions) {
            let (id, alive, draining) = (member.node.0, member.live, member.draining);
            let known = previous.iter().find(|node| node.id == id).cloned();
            let known = known.unwrap_or_else(|| self.0.addresses.node(id));
            let mut node = Node { id, zone: member.zone, alive, draining, ..known };
            if let Some(question) = question
                && let Ok(Ok(answer)) = question.await
                && let Ok(answer) = serde_json::from_slice::<Value>(&answer)
            {
                let peer = crate::Address::parse(&member.address);
                let host = peer.map_or_else(|_| "localhost".into(), |peer| peer.host);
                node.listeners = decode(&answer["plain"], &host);
                node.tls_listeners = decode(&answer["tls"], &host);
                node.stopping = answer["stopping"] == true;
            }
            list.push(node);
        }
        self.0.addresses.replace(list.iter().filter(|node| node.id != self.node()));
        let list: Arc<[Node]> = list.into();
        *self.0.list() = Some((Arc::clone(&list), Instant::now()));
        list
    }
}

impl Shared {
    fn list(&self) -> MutexGuard<'_, Option<(Arc<[Node]>, Instant)>> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transport for Nodes {
    fn node(&self) -> u64 {
        self.0.node.node().0
    }

    fn nodes(&self) -> Later<Arc<[Node]>> {
        Box::pin(self.clone().list())
    }

    fn current_nodes(&self) -> Later<Arc<[Node]>> {
        let this = self.clone();
        Box::pin(async move {
            let _turn = this.0.refreshing.lock().await;
            this.refresh().await
        })
    }

    fn serve(&self, service: &'static str, handler: Handler) {
        self.0.calls.serve(service, handler);
    }

    fn call(
        &self,
        node: u64,
        service: &'static str,
        request: Bytes,
        timeout: Duration,
    ) -> Later<Result<Bytes, CallError>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move { shared.calls.call(NodeId(node), service, request, timeout).await })
    }
}

impl Listeners {
    /// `{"plain": {NAME: [HOST, PORT]}, "tls": …, "stopping": false}`. The host of an unspecified
    /// address is null.
    fn encode(&self, is_stopping: bool) -> Bytes {
        let section = |bound: &BTreeMap<&str, SocketAddr>,
                       advertised: &BTreeMap<&str, crate::Address>| {
            let entry = |(name, at): (&&str, &SocketAddr)| match advertised.get(name) {
                Some(told) => (name.to_string(), json!([told.host, told.port])),
                None if at.ip().is_unspecified() => (name.to_string(), json!([null, at.port()])),
                None => (name.to_string(), json!([at.ip().to_string(), at.port()])),
            };
            Value::Object(bound.iter().map(entry).collect())
        };
        let plain = section(&self.plain, &self.advertised.plain);
        let tls = section(&self.tls, &self.advertised.tls);
        json!({"plain": plain, "tls": tls, "stopping": is_stopping}).to_string().into()
    }
}

/// A listener on all interfaces gets the host under which the other nodes reach its node.
fn decode(section: &Value, peer_host: &str) -> BTreeMap<String, Address> {
    let entry = |(name, at): (&String, &Value)| {
        let host = at[0].as_str().unwrap_or(peer_host).to_owned();
        Some((name.clone(), Address { host, port: at[1].as_u64()?.try_into().ok()? }))
    };
    section.as_object().into_iter().flatten().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_advertised_by_its_setting_its_address_or_the_peer_host() {
        let plain = [("http", "10.0.0.1:80"), ("kafka", "0.0.0.0:9092"), ("s3", "[::]:9000")];
        let plain = plain.map(|(name, at)| (name, at.parse().unwrap())).into();
        let mut listeners = Listeners { plain, ..Listeners::default() };
        let outside = crate::Address::parse("files.example:443").unwrap();
        listeners.advertised.plain.insert("s3", outside);
        let answer: Value = serde_json::from_slice(&listeners.encode(false)).unwrap();
        let told: Vec<_> =
            decode(&answer["plain"], "db1").values().map(Address::to_string).collect();
        assert_eq!(told, ["10.0.0.1:80", "db1:9092", "files.example:443"]);
    }
}
