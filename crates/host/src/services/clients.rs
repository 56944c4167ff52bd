//! The Redis clients of the other nodes, for `CLIENT LIST`.

use base::Bytes;
use handle::locked;
use handle::peers::Peers;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A node that takes longer is left out.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long a list serves. That is enough for the commands that have waited for it.
const LIST_LASTS: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct OtherClients {
    peers: Peers,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Unknown,
    Asking,
    Known(Instant, String),
}

impl OtherClients {
    /// Also answers the other nodes.
    pub fn start(peers: Peers, node: runtime::Cluster) -> OtherClients {
        peers.serve(move |_, _| {
            let node = node.clone();
            async move { node.clients(ANSWER_MAX).await.unwrap_or_default().into() }
        });
        OtherClients { peers, state: Arc::default() }
    }

    /// Their lines, each with its node. `None` while the nodes are asked.
    pub fn lines(&self) -> Option<String> {
        let mut state = locked(&self.state);
        match &*state {
            State::Known(at, lines) if at.elapsed() < LIST_LASTS => return Some(lines.clone()),
            State::Asking => return None,
            State::Unknown | State::Known(..) => *state = State::Asking,
        }
        let (peers, state) = (self.peers.clone(), Arc::clone(&self.state));
        tokio::spawn(async move {
            let lines = ask(&peers).await;
            *locked(&state) = State::Known(Instant::now(), lines);
        });
        None
    }
}

async fn ask(peers: &Peers) -> String {
    let (nodes, mut lines) = (peers.nodes().await, String::new());
    let others = nodes.iter().filter(|node| node.alive && node.id != peers.node());
    let call = |id: u64| (id, tokio::spawn(peers.call(id, Bytes::new(), ANSWER_MAX)));
    for (id, call) in Vec::from_iter(others.map(|node| call(node.id))) {
        if let Ok(Ok(answer)) = call.await {
            let answer = String::from_utf8_lossy(&answer);
            lines.extend(answer.lines().map(|line| format!("{line} node={id}\n")));
        }
    }
    lines
}
