//! What a client may conclude when its request did not succeed. Three outcomes are told apart
//! everywhere: done (an answer), not done, unknown.

use std::fmt;

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Failure {
    /// It did not happen; sending it again is safe.
    NotDone(NotDone),
    /// It may have happened: ask, or send it again under the same request number.
    Unknown,
    /// It cannot succeed as asked. Every replica reaches this same answer.
    Refused(Refusal),
}

/// Why a request did not happen, as far as the client would act differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NotDone {
    /// A queue is at its limit; try again after the pause.
    Busy {
        /// A pause, in milliseconds, after which trying again makes sense.
        retry_after_ms: u64,
    },
    /// The leader changed before the request reached the log; try again.
    LeaderChanged,
    /// The shard has given the key to another one; ask there.
    Moved,
    /// No leader is known: a quorum of the shard's replicas can't be reached.
    NoQuorum,
    /// The request's deadline passed before it reached the log.
    Deadline,
    /// The disk is full: nothing that takes space is accepted until some is free again.
    DiskFull,
    /// The node is stopping; another node will take the request.
    Stopping,
}

/// Why a request can never succeed as asked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// Larger than a bound: what, bytes seen, bytes allowed.
    TooLarge {
        /// "key", "value" or "request".
        what: &'static str,
        /// Bytes seen.
        seen: u64,
        /// Bytes allowed.
        allowed: u64,
    },
    /// The stored value or the argument is not an integer that fits 64 bits.
    NotAnInteger,
    /// The stored value or the argument is not a decimal number within our bounds.
    NotANumber,
    /// The result would leave the range of its type.
    Overflow,
    /// An offset or a time lies outside what the command takes.
    OutOfRange(&'static str),
    /// The expiry time is not one that the command takes.
    InvalidExpiry,
    /// The key holds another type than the command works on.
    WrongType,
    /// The key does not exist, and the command needs it.
    NoSuchKey,
    /// The session is not open: it never was, it ended, or it expired.
    NoSuchSession,
    /// The request number lies below the session's window: whether it ran can no longer be told.
    NumberForgotten,
    /// The same request number was used before for a different request.
    NumberReused,
    /// The request ran under this number before, but its answer was too large to keep.
    AnswerForgotten,
    /// The command would cost more than one turn may spend: cost seen, cost allowed.
    TooCostly {
        /// The command's declared cost.
        seen: u64,
        /// The cost that is allowed.
        allowed: u64,
    },
    /// This version does not do that; the text says what does.
    Unsupported(&'static str),
    /// The command is malformed for the service that received it.
    Invalid(&'static str),
    /// The cluster's map does not allow it, for a reason that callers act on.
    Meta(MetaRefusal),
}

impl Refusal {
    /// The text of a refusal that passes between nodes as text: [`Refusal::Invalid`] and
    /// [`Refusal::Meta`].
    pub fn reason(&self) -> Option<&'static str> {
        match self {
            Refusal::Invalid(reason) => Some(reason),
            Refusal::Meta(refusal) => Some(refusal.text()),
            _ => None,
        }
    }

    /// The inverse of [`Refusal::reason`], for a text that has arrived from another node.
    pub fn from_reason(reason: &'static str) -> Refusal {
        MetaRefusal::from_text(reason).map_or(Refusal::Invalid(reason), Refusal::Meta)
    }
}

/// Declares [`MetaRefusal`] from one list, so that no variant can lack its text or be missing from
/// [`MetaRefusal::ALL`].
macro_rules! meta_refusals {
    ($($(#[$doc:meta])* $variant:ident => $text:literal,)+) => {
        /// The refusals about buckets and nodes that some caller acts on. Those that are only shown
        /// to a person are [`Refusal::Invalid`].
        ///
        /// Nodes and clients of other versions recognize these by their texts, which therefore must
        /// not change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum MetaRefusal {
            $($(#[$doc])* $variant,)+
        }

        impl MetaRefusal {
            /// Every variant.
            pub const ALL: &[MetaRefusal] = &[$(MetaRefusal::$variant),+];

            /// What users are shown, and what peers and clients are sent.
            pub const fn text(self) -> &'static str {
                match self {
                    $(MetaRefusal::$variant => $text,)+
                }
            }
        }
    };
}

meta_refusals! {
    /// A bucket of that name exists, with other settings.
    BucketExists => "bucket: there is one of that name, with other settings",
    /// No bucket has that name.
    UnknownBucket => "bucket: there is none of that name",
    /// The bucket's number is not in the node's map: it was dropped, or the map is stale.
    BucketDropped => "bucket: it has been dropped",
    /// The node cannot be removed until other nodes have taken over its replicas.
    ReplicasMoving => "node: its replicas are still moving to other nodes; try again in a moment",
    /// The node cannot be removed while it votes in a shard.
    NodeVotes => "node: it still has voting replicas; drain it first",
}

impl MetaRefusal {
    /// The inverse of [`MetaRefusal::text`].
    pub fn from_text(text: &str) -> Option<MetaRefusal> {
        MetaRefusal::ALL.iter().copied().find(|refusal| refusal.text() == text)
    }
}

/// As a person is told; a protocol with words of its own has those.
impl fmt::Display for NotDone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NotDone::Busy { retry_after_ms } => {
                return write!(f, "the node is busy; retry after {retry_after_ms} ms");
            }
            NotDone::LeaderChanged => "the leader changed; retry",
            NotDone::Moved => "the key is moving to another shard; retry",
            NotDone::NoQuorum => "there is no quorum: too few nodes can be reached",
            NotDone::Deadline => {
                "there was no leader in time: too few nodes can be reached, or they are busy"
            }
            NotDone::DiskFull => "the disk is full",
            NotDone::Stopping => "the node is stopping; use another one",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_keeps_its_type_when_it_travels_as_text() {
        let typed = MetaRefusal::ALL.iter().copied().map(Refusal::Meta);
        for refusal in typed.chain([Refusal::Invalid("node: drain it first")]) {
            assert_eq!(Refusal::from_reason(refusal.reason().unwrap()), refusal);
        }
    }
}
