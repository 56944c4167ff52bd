//! The Redis clients of the other nodes, for `CLIENT LIST`.

use super::other_nodes::{self, Question};
use base::Bytes;
use handle::peers::Peers;
use std::time::Duration;

/// A node that takes longer is left out.
const ANSWER_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct OtherClients {
    peers: Peers,
    question: Question,
}

impl OtherClients {
    /// Also answers the other nodes.
    pub fn start(peers: Peers, node: runtime::Cluster) -> OtherClients {
        peers.serve(move |_, _| {
            let node = node.clone();
            async move { node.clients(ANSWER_MAX).await.unwrap_or_default().into() }
        });
        OtherClients { peers, question: Question::default() }
    }

    /// Their lines, each with its node. `None` while the nodes are asked.
    pub fn lines(&self) -> Option<String> {
        let asking = other_nodes::ask(self.peers.clone(), Bytes::new(), ANSWER_MAX);
        let mut lines = String::new();
        for (id, answer) in self.question.answers(asking)? {
            lines.extend(answer.lines().map(|line| format!("{line} node={id}\n")));
        }
        Some(lines)
    }
}
