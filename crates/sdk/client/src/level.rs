//! The consistency levels of reads.

use std::time::Duration;

/// What a client's reads must see. Writes are always strong. At the weaker levels, the connected
/// node answers if its replica is recent enough, and otherwise the leader does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    /// Every write that was acknowledged to any client before the read began.
    #[default]
    Strong,
    /// Like `Strong`, except for writes that are more recent than this duration.
    Within(Duration),
    /// Everything that this client has read or written before, also on earlier connections, and
    /// everything that a token for [`crate::Client::follow`] covers. This also gives sequential and
    /// causal consistency.
    Session,
    /// What this client has read before.
    MonotonicReads,
    /// Whatever the connected node has.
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

    /// Whether its guarantee must carry over to a new connection.
    pub(crate) fn remembers(self) -> bool {
        matches!(self, Level::Session | Level::MonotonicReads)
    }
}
