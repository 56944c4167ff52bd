//! Makes the change of an account hold on all nodes before its statement returns.
//!
//! Each node learns of a change by itself. The node that has made it asks the others for a digest
//! of the account until they have its own. A node that does not answer in time is passed over.

use super::{Users, own_connection};
use bytes::Bytes;
use futures_util::future::join_all;
use ring::digest::{Context, SHA256};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const SERVICE: &str = "sql-accounts";
const PATIENCE: Duration = Duration::from_secs(3);

/// Answers the other nodes.
pub(crate) fn serve(users: &Arc<Users>) {
    let weak = Arc::downgrade(users);
    users.context.peers().named(SERVICE).serve(move |_, user| {
        let users = weak.upgrade();
        async move {
            match users {
                Some(users) => digest(&users, &user).await,
                None => Bytes::new(),
            }
        }
    });
}

/// Returns when every node that answers knows a user as this one does.
pub async fn await_others(users: &Users, user: &str) {
    let (peers, user) = (&users.context.peers().named(SERVICE), &Bytes::from(user.to_owned()));
    let await_node = |node: u64| async move {
        let mut backoff = base::Backoff::new(Duration::from_millis(1), PATIENCE);
        while let Ok(theirs) = peers.call(node, user.clone(), PATIENCE).await
            && theirs != digest(users, user).await
        {
            sleep(backoff.advance()).await;
        }
    };
    let nodes = peers.nodes().await;
    let others = nodes.iter().filter(|node| node.alive && node.id != peers.node());
    let waits = Vec::from_iter(others.map(|node| await_node(node.id)));
    let _ = timeout(PATIENCE, join_all(waits)).await;
}

/// A digest of a user's rules and passwords. The node's sessions go by them from now on.
async fn digest(users: &Users, user: &[u8]) -> Bytes {
    let connection = own_connection(SocketAddr::from(([127, 0, 0, 1], 0)));
    let verifiers = users.context.users().verifiers(&connection, user).await;
    let mut digest = Context::new(&SHA256);
    for password in verifiers.iter().flat_map(|it| &it.passwords) {
        digest.update(password.encode().as_bytes());
    }
    if let Some(account) = users.read().get(&String::from_utf8_lossy(user)) {
        let kit::User { incarnation, enabled, administrator, grants, has_login, .. } =
            &account.user;
        let fields = (incarnation, enabled, administrator, grants, has_login);
        digest.update(&serde_json::to_vec(&fields).unwrap_or_default());
    }
    Bytes::copy_from_slice(digest.finish().as_ref())
}
