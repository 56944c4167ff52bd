//! The Redis clients that some node has lately given a list of replicas.
//!
//! Such a client checks the role of a node from that list at once. So the node that gives the list tells
//! all others first.

use super::other_nodes;
use base::Bytes;
use handle::locked;
use handle::peers::Peers;
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How long a client is remembered after it has asked. One that finds another role asks again.
const REMEMBERED: Duration = Duration::from_secs(60);
/// The nodes are told again after this long, since one of them may have restarted.
const REPEATED: Duration = Duration::from_millis(500);
/// A node that takes longer is not waited for.
const ANSWER_MAX: Duration = Duration::from_millis(300);
const CLIENTS_MAX: usize = 16_384;

#[derive(Clone, Debug)]
pub(super) struct ReplicaClients {
    peers: Peers,
    clients: Arc<Mutex<BTreeMap<u64, Client>>>,
}

#[derive(Debug)]
struct Client {
    asked_at: Instant,
    /// When this node has last told the others.
    told_at: Option<Instant>,
    is_being_told: bool,
}

impl ReplicaClients {
    /// Also listens to the other nodes.
    pub fn start(peers: Peers) -> ReplicaClients {
        let clients = Arc::<Mutex<BTreeMap<u64, Client>>>::default();
        let known = Arc::clone(&clients);
        peers.serve(move |_, request: Bytes| {
            if let Ok(client) = request[..].try_into() {
                remember(&mut locked(&known), u64::from_be_bytes(client));
            }
            ready(Bytes::new())
        });
        ReplicaClients { peers, clients }
    }

    pub fn contains(&self, client: u64) -> bool {
        locked(&self.clients).get(&client).is_some_and(|it| it.asked_at.elapsed() < REMEMBERED)
    }

    /// Notes that a client asks this node. Returns false until the other nodes have been told.
    pub fn add(&self, id: u64) -> bool {
        let mut clients = locked(&self.clients);
        let client = remember(&mut clients, id);
        let told_ago = client.told_at.map_or(Duration::MAX, |at| at.elapsed());
        if told_ago >= REPEATED && !std::mem::replace(&mut client.is_being_told, true) {
            tokio::spawn(self.clone().tell(id));
        }
        told_ago < REMEMBERED / 2
    }

    async fn tell(self, id: u64) {
        other_nodes::ask(self.peers, Bytes::copy_from_slice(&id.to_be_bytes()), ANSWER_MAX).await;
        if let Some(client) = locked(&self.clients).get_mut(&id) {
            (client.told_at, client.is_being_told) = (Some(Instant::now()), false);
        }
    }
}

fn remember(clients: &mut BTreeMap<u64, Client>, id: u64) -> &mut Client {
    if clients.len() >= CLIENTS_MAX && !clients.contains_key(&id) {
        let oldest = clients.iter().min_by_key(|(_, client)| client.asked_at).map(|(id, _)| *id);
        clients.retain(|id, client| Some(*id) != oldest && client.asked_at.elapsed() < REMEMBERED);
    }
    let asked_at = Instant::now();
    let client =
        clients.entry(id).or_insert(Client { asked_at, told_at: None, is_being_told: false });
    client.asked_at = asked_at;
    client
}
