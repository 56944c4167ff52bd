//! Finds the security settings in which the nodes differ, for the cluster's status.
//!
//! A client can choose its node, so a cluster is only as well protected as the weakest of them. Each
//! node answers a call with its settings as a JSON object, in which a secret is a keyed digest. A node
//! leaves out what does not apply to it, such as the proxies of a listener that it does not have.

use base::{Bytes, base64};
use handle::Later;
use kit::Peers;
use ring::hmac;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use web::{Problem, problem};

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// What a digest begins with. No value that is shown does.
const DIGEST: char = '#';

/// A node's security settings, by the names that the status shows.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Compared {
    /// The values that may be shown.
    pub shown: BTreeMap<String, String>,
    /// Those that may not.
    pub secret: BTreeMap<String, String>,
}

/// The check.
#[derive(Debug)]
pub(crate) struct Differences(Peers);

type Values = BTreeMap<String, String>;

impl Compared {
    /// What the node tells the others.
    pub(crate) fn message(self, cluster_secret: &str) -> Bytes {
        let key = crate::users::derive_key(cluster_secret, b"underpin compared settings 1");
        let digest = |text: &str| base64::encode(hmac::sign(&key, text.as_bytes()).as_ref());
        let digests =
            self.secret.into_iter().map(|(name, it)| (name, format!("{DIGEST}{}", digest(&it))));
        serde_json::Value::from_iter(self.shown.into_iter().chain(digests)).to_string().into()
    }
}

impl std::fmt::Debug for Compared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compared").field("shown", &self.shown).finish_non_exhaustive()
    }
}

impl Differences {
    /// Answers the other nodes with `message` from now on.
    pub(crate) fn start(peers: Peers, message: Bytes) -> Differences {
        peers.serve(move |_, _| std::future::ready(message.clone()));
        Differences(peers)
    }
}

impl web::Check for Differences {
    fn problems(&self) -> Later<Vec<Problem>> {
        let peers = self.0.clone();
        Box::pin(async move {
            let mut calls = JoinSet::new();
            let nodes = tokio::time::timeout(CALL_TIMEOUT / 2, peers.nodes()).await;
            for node in nodes.unwrap_or_default().iter().filter(|node| node.alive) {
                let (id, call) = (node.id, peers.call(node.id, Bytes::new(), CALL_TIMEOUT / 2));
                calls.spawn(
                    async move { Some((id, serde_json::from_slice(&call.await.ok()?).ok()?)) },
                );
            }
            let help =
                "give all nodes the same value, and restart those whose configuration you change";
            let found = describe(&calls.join_all().await.into_iter().flatten().collect());
            found.into_iter().map(|what| problem(false, what, help)).collect()
        })
    }
}

/// A sentence for each setting that differs.
fn describe(by_node: &BTreeMap<u64, Values>) -> Vec<String> {
    let mut groups = BTreeMap::<&str, BTreeMap<&str, Vec<u64>>>::new();
    for (node, values) in by_node {
        for (name, value) in values {
            groups.entry(name).or_default().entry(value).or_default().push(*node);
        }
    }
    let sentence = |(name, values): (&str, BTreeMap<&str, Vec<u64>>)| {
        let mut values = Vec::from_iter(values.into_iter().map(|(value, nodes)| (nodes, value)));
        values.sort();
        let parts = values.iter().zip(1..).map(|((nodes, value), number): (_, u32)| {
            let nodes = Vec::from_iter(nodes.iter().map(|node| format!("n{node}"))).join(", ");
            match value.starts_with(DIGEST) {
                true => format!("secret {number} on {nodes}"),
                false => format!("{value} on {nodes}"),
            }
        });
        format!("the nodes differ in {name}: {}", Vec::from_iter(parts).join("; "))
    };
    groups.into_iter().filter(|(_, values)| values.len() > 1).map(sentence).collect()
}
