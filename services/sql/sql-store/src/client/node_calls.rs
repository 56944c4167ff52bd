//! Answers the calls that every node gets, and asks the other nodes who they are.

use crate::client::holder_state::HolderState;
use crate::client::node::Client;
use crate::layout::{Field, HolderId};
use crate::lock::listing::{Listed, LockHolder, LockList};
use crate::message::nodes::{NodeRequest, SERVICE, ask_all};
use crate::message::{Reply, Request};
use crate::{Direction, Result};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

pub fn serve(client: &Arc<Client>) {
    let (Some(peers), client) = (&client.peers, Arc::downgrade(client)) else { return };
    peers.named(SERVICE).serve(move |_, request| {
        let client = client.upgrade().filter(|client| !client.route.stop.is_set());
        async move {
            match (client, NodeRequest::decode(request)) {
                (Some(client), Ok(NodeRequest::Identify)) => client.id.encode(),
                (Some(client), Ok(NodeRequest::Report { epoch })) => client.report(epoch).encode(),
                (Some(client), Ok(NodeRequest::Conflicts { holder, targets, mode, backward })) => {
                    let direction = if backward { Direction::Backward } else { Direction::Forward };
                    let conflicts =
                        |it: Arc<_>| HolderState::conflicts(&it, &targets, mode, direction);
                    let locks = client.holder_state(holder).and_then(conflicts);
                    locks.map(|locks| locks.encode()).unwrap_or_default()
                }
                _ => Bytes::new(),
            }
        }
    });
}

/// The manager's list of locks, with the node of each holder.
pub async fn list_locks(client: &Client) -> Result<LockList> {
    let Listed { holders, is_partial } = match client.call(Request::ListLocks).await? {
        Reply::Locks(listed) => listed,
        other => return Err(other.into_error()),
    };
    let is_remote = holders.iter().any(|(id, _)| id.client != client.id);
    let mut nodes = if is_remote { by_client(client).await } else { Default::default() };
    nodes.extend(client.peers.as_ref().map(|peers| (client.id, peers.node())));
    let with_node =
        |(id, holder): (HolderId, _)| LockHolder { node: nodes.get(&id.client).copied(), ..holder };
    Ok(LockList { holders: holders.into_iter().map(with_node).collect(), is_partial })
}

/// The nodes that answer, by the numbers of their clients.
async fn by_client(client: &Client) -> BTreeMap<u64, u64> {
    let Some(peers) = &client.peers else { return BTreeMap::new() };
    let answers = ask_all(peers, NodeRequest::Identify, client.options.tick()).await;
    answers.into_iter().filter_map(|(node, client)| Some((client?, node))).collect()
}
