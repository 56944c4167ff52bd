//! Chooses the key that seals secrets, and keeps the stored ones sealed with it.
//!
//! A node seals with the first key of its file that all nodes have. It asks the others until they
//! have its very first one. While a node is down, the key of the stored secrets will do, since all
//! nodes had that when it was chosen. The live node with the lowest number seals again whatever is
//! stored in clear text or with another key. So a key is introduced, and rotated, by changing the
//! files and restarting the nodes one at a time.

mod lacking;
mod stored;

use axum::Router;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base::Bytes;
use gateway::book::Book;
use kit::Context;
use kit::secrets::{Sealing, key_of};
use resources::tasks::supervise;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause while new secrets wait for a decision.
const SHORT_PAUSE: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_secs(2);

/// The IDs of each node's keys, or `None` for a node that does not answer.
type KeysByNode = BTreeMap<u64, Option<Vec<String>>>;

#[derive(Clone, Debug)]
struct Keeper {
    context: Context,
    book: Arc<Book>,
    node: runtime::Cluster,
}

/// Starts that work, and returns the route that reports on it and the check for missing keys.
pub fn start(
    context: Context,
    book: Arc<Book>,
    node: runtime::Cluster,
    tasks: &mut JoinSet<()>,
) -> (Router, Arc<dyn web::Check>) {
    let own = Bytes::from(Vec::from_iter(context.secrets().keys().ids()).join(" "));
    context.peers().serve(move |_, _| std::future::ready(own.clone()));
    let keeper = Keeper { context, book, node };
    let supervised = keeper.clone();
    tasks.spawn(supervise("secrets", move || supervised.clone().run()));
    (Router::new().route("/v1/secrets", get(report)).with_state(keeper.clone()), Arc::new(keeper))
}

impl Keeper {
    async fn run(self) {
        let (secrets, mut reported) = (self.context.secrets(), BTreeSet::new());
        while self.book.generation() == 0 {
            sleep(SHORT_PAUSE).await;
        }
        loop {
            let used = self.keys_of_access_keys();
            for id in used.iter().filter(|id| secrets.keys().ids().all(|own| own != *id)) {
                if reported.insert(id.clone()) {
                    tracing::error!(
                        "this node refuses the access keys that are sealed with the key {id}; add \
                         that key to the file that `secrets.key_file` names, and restart the node"
                    );
                }
            }
            let preferred = secrets.keys().ids().next().map(|id| Sealing::With(id.to_owned()));
            if preferred.as_ref().is_some_and(|preferred| *preferred != secrets.sealing()) {
                secrets.set_sealing(self.choose(&used).await);
            }
            if let Sealing::With(id) = secrets.sealing()
                && self.is_first().await
                && let Err(why) = self.seal_stored(&id).await
            {
                tracing::debug!("the stored secrets could not be sealed yet: {why}");
            }
            let is_waiting = preferred.is_some() && secrets.sealing() == Sealing::Undecided;
            sleep(if is_waiting { SHORT_PAUSE } else { PAUSE }).await;
        }
    }

    async fn is_first(&self) -> bool {
        let first = self.context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
        first == Some(self.context.node())
    }

    /// `used` are the keys that stored secrets are sealed with.
    async fn choose(&self, used: &BTreeSet<String>) -> Sealing {
        let secrets = self.context.secrets();
        let first_that = |is_fit: &dyn Fn(&str) -> bool| {
            secrets.keys().ids().find(|id| is_fit(id)).map(|id| Sealing::With(id.to_owned()))
        };
        let so_far = match secrets.sealing() {
            sealing @ Sealing::With(_) => sealing,
            other => first_that(&|id| used.contains(id)).unwrap_or(other),
        };
        let is_sealing = matches!(so_far, Sealing::With(_));
        if !self.has_map().await {
            return so_far;
        }
        let nodes = self.keys_by_node().await;
        let is_common =
            |id: &str| nodes.values().flatten().all(|ids| ids.iter().any(|it| it == id));
        match first_that(&is_common) {
            Some(sealing) if nodes.values().all(Option::is_some) => sealing,
            None if !is_sealing => Sealing::Off,
            _ => so_far,
        }
    }

    /// A node that has not read the cluster's map lists only itself, without listeners.
    async fn has_map(&self) -> bool {
        self.context.nodes().await.iter().any(|node| !node.listeners.is_empty())
    }

    async fn keys_by_node(&self) -> KeysByNode {
        let (peers, mut calls) = (self.context.peers(), JoinSet::new());
        for node in peers.nodes().await.iter() {
            let id = node.id;
            let call = node.alive.then(|| peers.call(id, Bytes::new(), CALL_TIMEOUT));
            calls.spawn(async move {
                let Some(call) = call else { return (id, None) };
                let read = |ids: Bytes| {
                    String::from_utf8_lossy(&ids).split_whitespace().map(Into::into).collect()
                };
                (id, call.await.ok().map(read))
            });
        }
        calls.join_all().await.into_iter().collect()
    }

    fn keys_of_access_keys(&self) -> BTreeSet<String> {
        let users = self.book.users();
        let stored = users.values().flat_map(|user| user.access_keys.values());
        stored.filter_map(|it| key_of(it)).map(Into::into).collect()
    }

    async fn describe(&self) -> Result<Value, String> {
        let (mut clear, mut sealed) = (0, BTreeMap::<String, u64>::new());
        for stored in self.all_stored().await? {
            match key_of(&stored) {
                Some(id) => *sealed.entry(id.to_owned()).or_default() += 1,
                None => clear += 1,
            }
        }
        let sealing = match self.context.secrets().sealing() {
            Sealing::With(id) => Some(id),
            Sealing::Off | Sealing::Undecided => None,
        };
        let nodes = self.keys_by_node().await.into_iter();
        let nodes = Vec::from_iter(nodes.map(|(node, keys)| json!({"node": node, "keys": keys})));
        Ok(json!({
            "finalized": true,
            "sealing_key": sealing,
            "nodes": nodes,
            "clear": clear,
            "sealed": sealed,
        }))
    }
}

/// `GET /v1/secrets`.
async fn report(State(keeper): State<Keeper>, head: Parts) -> Result<Response, kit::Denied> {
    let context = keeper.context.with_authority("monitor");
    let caller = context.login_request(&head.headers, &head.extensions).await?;
    context.authorize(&caller, &kit::metrics::READ, "*")?;
    Ok(match keeper.describe().await {
        Ok(it) => ([(header::CONTENT_TYPE, "application/json")], format!("{it}\n")).into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n").into_response(),
    })
}
