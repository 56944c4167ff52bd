//! What reads must see.

use std::time::Duration;

/// What a client's reads must see. Writes are always strong. The weaker levels are answered by whatever
/// node the client is connected to, if its copy is good enough, and by the leader if not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    /// Everything that any client was told is done before the read began.
    #[default]
    Strong,
    /// The same, but for what came in the last moment: so long at most.
    Within(Duration),
    /// What this client has read and written before, also over other connections, and what
    /// [`crate::Client::follow`] was given. This is sequential and causal consistency, too.
    Session,
    /// What this client has read before.
    MonotonicReads,
    /// Whatever the node has.
    Eventual,
}

impl Level {
    pub(crate) fn words(self) -> Option<Vec<String>> {
        let words = match self {
            Level::Strong => return None,
            Level::Within(age) => {
                vec!["bounded".to_owned(), age.as_millis().max(1).to_string()]
            }
            Level::Session => vec!["session".to_owned()],
            Level::MonotonicReads => vec!["monotonic-reads".to_owned()],
            Level::Eventual => vec!["eventual".to_owned()],
        };
        Some(["UNDERPIN.CONSISTENCY".to_owned()].into_iter().chain(words).collect())
    }

    /// Whether it promises something over the end of a connection.
    pub(crate) fn remembers(self) -> bool {
        matches!(self, Level::Session | Level::MonotonicReads)
    }
}
