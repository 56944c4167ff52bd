//! What each node has on its disks.

use crate::Site;
use crate::health::ANSWER_MAX;
use crate::overview::disk_used;
use base::Bytes;
use futures_util::future::join_all;
use kit::Context;
use runtime::{Cluster, usage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

const SERVICE: &str = "disk-usage";
/// How long a node has to walk its data directory.
const WALK_MAX: Duration = Duration::from_secs(3);

/// One node's bytes.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeBytes {
    /// Its data directory, and its further disks for files.
    pub total: u64,
    /// Whether the other fields are known.
    pub is_itemized: bool,
    pub has_databases: bool,
    /// The rows in table files that are not garbage.
    pub rows: u64,
    pub segments: u64,
    /// The fragments of objects that are not garbage.
    pub fragments: u64,
    /// Of table files and of volumes.
    pub garbage: u64,
    pub log: u64,
    pub reserves: u64,
    pub audit: u64,
}

pub(crate) fn answer_other_nodes(node: &Cluster, context: &Context) {
    let (node, own) = (node.clone(), context.clone());
    context.peers().named(SERVICE).serve(move |_, _| {
        let (node, context) = (node.clone(), own.clone());
        async move { serde_json::json!(measure(&node, &context).await).to_string().into() }
    });
}

/// The bytes of every member, or `None` for one that does not answer.
pub async fn collect(
    site: &Site,
    context: &Context,
    status: &api::Status,
) -> BTreeMap<u64, Option<NodeBytes>> {
    let answers = Vec::from_iter(status.nodes.iter().map(|member| ask(site, context, member)));
    let answers = join_all(answers).await;
    status.nodes.iter().map(|it| it.node.0).zip(answers).collect()
}

async fn ask(site: &Site, context: &Context, member: &api::NodeStatus) -> Option<NodeBytes> {
    let node = member.node.0;
    if node == context.node() {
        return measure(&site.nodes[0], context).await;
    } else if !member.live {
        return None;
    }
    let answer = context.peers().named(SERVICE).call(node, Bytes::new(), WALK_MAX).await.ok();
    match answer.and_then(|answer| serde_json::from_slice(&answer).ok()) {
        Some(bytes) => Some(bytes),
        // The previous release and a slow node still have the total of their last walk.
        None => Some(NodeBytes { total: disk_used(site, node).await?, ..NodeBytes::default() }),
    }
}

async fn measure(node: &Cluster, context: &Context) -> Option<NodeBytes> {
    let (directory, status, files) =
        tokio::join!(usage::directory_bytes(node), node.summary(ANSWER_MAX), context.own_files());
    let (directory, status) = (directory?, status?);
    // The directory also has the files of earlier generations, and those that a merge is writing.
    let rows = status.disk.tables_bytes.saturating_sub(status.disk.garbage_bytes);
    let rows = rows.min(directory.tables);
    Some(NodeBytes {
        total: directory.total + files.iter().map(|it| it.elsewhere).sum::<u64>(),
        is_itemized: true,
        has_databases: status.shards.iter().any(|shard| shard.kind == "tree"),
        rows,
        segments: directory.segments,
        fragments: files.iter().map(|it| it.live).sum(),
        garbage: directory.tables - rows + files.iter().map(|it| it.garbage).sum::<u64>(),
        log: directory.log,
        reserves: directory.reserves,
        audit: directory.audit,
    })
}
