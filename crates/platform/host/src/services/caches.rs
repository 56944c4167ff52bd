//! The other nodes' parts of the caches, for `INFO`. Only the leader of a shard knows its part.

use super::other_nodes::{self, Question};
use base::Bytes;
use gateway::resp::CachePart;
use handle::peers::Peers;
use state::kv::Bucket;
use std::time::Duration;
use tokio::time::timeout;

/// A node that takes longer is left out, since clients send `INFO` whenever they connect.
const ANSWER_MAX: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct OtherCacheParts {
    peers: Peers,
    node: runtime::Cluster,
    question: Question,
}

impl OtherCacheParts {
    /// Also answers the other nodes, with a list of `[bucket, bytes, evicted keys]` in JSON.
    pub fn start(peers: Peers, node: runtime::Cluster) -> OtherCacheParts {
        let own = node.clone();
        peers.serve(move |_, _| {
            let node = own.clone();
            async move {
                let caches = node.summary(ANSWER_MAX).await.into_iter().flat_map(|it| it.caches);
                let parts = caches.map(|it| (it.bucket.0, it.used_bytes, it.evicted_keys));
                serde_json::json!(Vec::from_iter(parts)).to_string().into()
            }
        });
        OtherCacheParts { peers, node, question: Question::default() }
    }

    /// `None` while the nodes are asked.
    pub fn parts(&self) -> Option<Vec<CachePart>> {
        let (peers, node) = (self.peers.clone(), self.node.clone());
        let answers = self.question.answers(async move {
            if node.summary(ANSWER_MAX).await.is_none_or(|status| status.caches.is_empty()) {
                return Vec::new();
            }
            let asking = other_nodes::ask(peers, Bytes::new(), ANSWER_MAX);
            timeout(2 * ANSWER_MAX, asking).await.unwrap_or_default()
        })?;
        let decode = |text: &str| serde_json::from_str::<Vec<_>>(text).unwrap_or_default();
        let part = |(bucket, used_bytes, evicted_keys)| CachePart {
            bucket: Bucket(bucket),
            used_bytes,
            evicted_keys,
        };
        Some(answers.iter().flat_map(|(_, text)| decode(text)).map(part).collect())
    }
}
