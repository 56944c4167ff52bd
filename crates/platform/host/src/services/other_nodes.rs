//! Asks the other nodes a question for the Redis gateway, which cannot wait and so asks again.

use base::Bytes;
use handle::locked;
use handle::peers::Peers;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How long the answers serve. That is enough for the commands that have waited for them.
const ANSWERS_LAST: Duration = Duration::from_millis(100);

/// The text that each node has answered, by the node's number.
pub(super) type Answers = Vec<(u64, String)>;

/// The newest answers to one question.
#[derive(Debug, Default)]
pub(super) struct Question(Arc<Mutex<State>>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Unknown,
    Asking,
    Known(Instant, Answers),
}

impl Question {
    /// The answers, or `None` while `asking` gets new ones.
    pub fn answers(
        &self,
        asking: impl Future<Output = Answers> + Send + 'static,
    ) -> Option<Answers> {
        let mut state = locked(&self.0);
        match &*state {
            State::Known(at, answers) if at.elapsed() < ANSWERS_LAST => {
                return Some(answers.clone());
            }
            State::Asking => return None,
            State::Unknown | State::Known(..) => *state = State::Asking,
        }
        let state = Arc::clone(&self.0);
        tokio::spawn(async move {
            let answers = asking.await;
            *locked(&state) = State::Known(Instant::now(), answers);
        });
        None
    }
}

/// Sends a request to the other live nodes. One that takes longer than `patience` is left out.
pub(super) async fn ask(peers: Peers, request: Bytes, patience: Duration) -> Answers {
    let (nodes, mut answers) = (peers.nodes().await, Answers::new());
    let others = nodes.iter().filter(|node| node.alive && node.id != peers.node());
    let call = |id: u64| (id, tokio::spawn(peers.call(id, request.clone(), patience)));
    for (id, call) in Vec::from_iter(others.map(|node| call(node.id))) {
        if let Ok(Ok(answer)) = call.await {
            answers.push((id, String::from_utf8_lossy(&answer).into_owned()));
        }
    }
    answers
}
