//! What went wrong, in the words that Redis clients know.
//!
//! Refusals read as Redis 7 words them (`state::redis::errors`). Failures that a single Redis server does not have get the words of a Redis Cluster
//! where the meaning is the same, because clients already act rightly on them:
//!
//! | what happened | word | what clients do |
//! | --- | --- | --- |
//! | not done: busy, leader changed, deadline, stopping | `TRYAGAIN` | many send it again, which is safe |
//! | not done: no quorum | `CLUSTERDOWN` | many send it again later, which is safe |
//! | not done: the disk is full | `OOM` | report that the database is full; reads and DEL go on |
//! | unknown whether it was done | `UNKNOWN` | none sends it again by itself, which is right |
//! | the same of ids | `TRYAGAIN` | many send it again, which leaves numbers out at worst |
//!
//! `OOM` rather than `MISCONF` for a full disk: both stop writes only, but clients have a name for
//! `OOM` ("the database is full") and none sends such a request again at once.

use super::table::Spec;
use base::{Failure, NotDone};
pub(super) use state::redis::errors::{SYNTAX, Wrong, arity, quotable, too_large};

pub(super) const NO_AUTH: Wrong = Wrong::of("NOAUTH Authentication required.");
pub(super) const WRONG_PASS: Wrong =
    Wrong::of("WRONGPASS invalid username-password pair or user is disabled.");
pub(super) const NO_PASSWORD: Wrong = Wrong::of(
    "ERR AUTH <password> called without any password configured for the default user. Are you \
     sure your configuration is correct?",
);
pub(super) const EXEC_ABORT: Wrong =
    Wrong::of("EXECABORT Transaction discarded because of previous errors.");
pub(super) const NO_MORE: Wrong = Wrong::of(
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. \
     This command is no longer allowed.",
);
pub(super) const NO_ROOM: Wrong = Wrong::of(
    "TRYAGAIN this node has reached its limit of unfinished requests; it was not done, send it \
     again",
);

pub(super) const NO_ROOM_FOR_ANSWERS: Wrong = Wrong::of(
    "TRYAGAIN too many replies are unread, some of them by this client; read the pending replies, \
     then send it again",
);

pub(super) const FENCED: Wrong = Wrong::of(
    "FENCED the lock is not held under this fence any more: nothing was written; acquire it again",
);

/// What a client gets that is one too many, in Redis' words.
pub(super) const FULL: &[u8] = b"-ERR max number of clients reached\r\n";

/// EXEC itself was wrong.
pub(super) fn exec_abort(wrong: &Wrong) -> Wrong {
    let reason = wrong.as_bytes();
    let reason = reason.strip_prefix(b"ERR ").unwrap_or(reason);
    [b"EXECABORT Transaction discarded because of: ", reason].concat().into()
}

/// What `failure` of the command `spec` reads like.
pub(super) fn failure(spec: &Spec, failure: &Failure) -> Wrong {
    match failure {
        Failure::NotDone(reason) => not_done(reason),
        Failure::Unknown if spec.name.starts_with("id.") => Wrong::of(
            "TRYAGAIN the outcome is unknown; send it again, which at worst skips some numbers",
        ),
        Failure::Unknown => Wrong::of(
            "UNKNOWN the command may or may not have taken effect; read before sending it again, \
             or use UNDERPIN.ONCE",
        ),
        Failure::Refused(refused) => state::redis::errors::refusal(spec.name, refused),
    }
}

fn not_done(reason: &NotDone) -> Wrong {
    match reason {
        NotDone::Busy { retry_after_ms } => {
            format!("TRYAGAIN busy: not done, send it again after {retry_after_ms} ms").into()
        }
        NotDone::Moved => {
            Wrong::of("TRYAGAIN the key is moving to another shard: not done, send it again")
        }
        NotDone::LeaderChanged => Wrong::of("TRYAGAIN the leader changed: not done, send it again"),
        NotDone::NoQuorum => Wrong::of(
            "CLUSTERDOWN no leader, as too few replicas can be reached: not done, send it again \
             later",
        ),
        NotDone::Deadline => {
            Wrong::of("TRYAGAIN the deadline passed before it began: not done, send it again")
        }
        NotDone::DiskFull => Wrong::of(
            "OOM the disk is full: not done; reads and deletes still work, and writes resume once \
             space is free",
        ),
        NotDone::Stopping => {
            Wrong::of("TRYAGAIN this node is stopping: not done, send it to another node")
        }
    }
}
