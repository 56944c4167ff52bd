//! Finds the settings in which the nodes differ and must not, for the cluster's status.
//!
//! A client can choose its node, so a cluster is only as well protected as the weakest of them, and
//! keeps data only as long as the hastiest. Each node answers a call with its settings as a JSON object,
//! in which a secret is a keyed digest. A node leaves out what does not apply to it, such as the
//! proxies of a listener that it does not have.

use base::{Bytes, base64};
use handle::Later;
use kit::settings::{Entry, Scope, Value};
use kit::{Live, Peers, Settings};
use ring::hmac;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use web::{Problem, problem};

const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How a setting without a value is shown.
pub const UNSET: &str = "not set";
/// What a digest begins with. No value that is shown does.
const DIGEST: char = '#';

/// A node's compared settings, by the names that the status shows.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Compared {
    /// The values that may be shown.
    pub shown: BTreeMap<String, String>,
    /// Those that may not.
    pub secret: BTreeMap<String, String>,
    /// The names of declared settings, whose values are looked up at each comparison.
    pub declared: Vec<&'static str>,
}

/// The check.
#[derive(Debug)]
pub(crate) struct Differences(Peers, Settings);

type Values = BTreeMap<String, String>;

impl Compared {
    /// What the node tells the others.
    pub(crate) fn message(self, cluster_secret: &str, settings: Settings) -> Live<Bytes> {
        let key = crate::users::derive_key(cluster_secret, b"underpin compared settings 1");
        let digest = move |text: &str| {
            format!("{DIGEST}{}", base64::encode(hmac::sign(&key, text.as_bytes()).as_ref()))
        };
        Live::new(move || {
            let mut values = self.shown.clone();
            values.extend(self.secret.iter().map(|(name, it)| (name.clone(), digest(it))));
            for entry in settings.all().iter().filter(|it| self.declared.contains(&&*it.name)) {
                let is_secret = entry.setting.is_some_and(|setting| setting.is_secret);
                let text = text(entry).map(|text| if is_secret { digest(&text) } else { text });
                values.insert(entry.name.clone(), text.unwrap_or_else(|| UNSET.into()));
            }
            serde_json::Value::from_iter(values).to_string().into()
        })
    }
}

impl std::fmt::Debug for Compared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compared").field("shown", &self.shown).finish_non_exhaustive()
    }
}

impl Differences {
    /// Answers the other nodes with `message` from now on.
    pub(crate) fn start(peers: Peers, message: Live<Bytes>, settings: Settings) -> Differences {
        peers.serve(move |_, _| std::future::ready(message.get()));
        Differences(peers, settings)
    }
}

impl web::Check for Differences {
    fn problems(&self) -> Later<Vec<Problem>> {
        let (peers, all) = (self.0.clone(), self.1.all());
        Box::pin(async move {
            let mut calls = JoinSet::new();
            let nodes = tokio::time::timeout(CALL_TIMEOUT / 2, peers.nodes()).await;
            for node in nodes.unwrap_or_default().iter().filter(|node| node.alive) {
                let (id, call) = (node.id, peers.call(node.id, Bytes::new(), CALL_TIMEOUT / 2));
                calls.spawn(
                    async move { Some((id, serde_json::from_slice(&call.await.ok()?).ok()?)) },
                );
            }
            let found = describe(&calls.join_all().await.into_iter().flatten().collect());
            found.into_iter().map(|(name, what)| problem(false, what, help(&name, &all))).collect()
        })
    }
}

fn help(name: &str, all: &[Entry]) -> String {
    match all.iter().find(|entry| entry.name == name && entry.scope() != Scope::Node) {
        Some(entry) if entry.stored.is_some() => {
            format!(
                "restart the nodes that override it with --set; see: underpin config get {name}"
            )
        }
        Some(_) => format!("store one value for all nodes: underpin config set {name} VALUE"),
        None => {
            "give all nodes the same value, and restart those whose configuration you change".into()
        }
    }
}

/// A value as it is compared, unless there is none. The order of a list does not count.
fn text(entry: &Entry) -> Option<String> {
    let mut value = entry.value.clone()?;
    if let Value::List(items) = &mut value {
        items.sort();
    }
    (value != Value::List(Vec::new())).then(|| value.to_string())
}

/// The name of each setting that differs, with a sentence about it.
fn describe(by_node: &BTreeMap<u64, Values>) -> Vec<(String, String)> {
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
        let parts = Vec::from_iter(parts).join("; ");
        (name.to_owned(), format!("the nodes differ in {name}: {parts}"))
    };
    groups.into_iter().filter(|(_, values)| values.len() > 1).map(sentence).collect()
}
