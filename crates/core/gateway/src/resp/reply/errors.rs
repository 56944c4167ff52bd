//! The error replies, with the texts that Redis clients know.
//!
//! Refusals have the texts of Redis 7 (`state::redis::errors`). A failure that a single Redis
//! server cannot have gets the code that Redis Cluster uses for it, because clients already handle
//! those correctly:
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

use crate::resp::table::Spec;
use base::{Failure, NotDone};
pub use state::redis::CommandError;
pub use state::redis::errors::{SYNTAX, arity, too_large};
use state::users::Denied;

pub const NO_AUTH: CommandError = CommandError::of("NOAUTH Authentication required.");
pub const WRONG_PASS: CommandError =
    CommandError::of("WRONGPASS invalid username-password pair or user is disabled.");

pub const NO_PASSWORD: CommandError = CommandError::of(
    "ERR AUTH <password> called without any password configured for the default user. Are you \
     sure your configuration is correct?",
);
pub const EXEC_ABORT: CommandError =
    CommandError::of("EXECABORT Transaction discarded because of previous errors.");

pub const NO_MORE: CommandError = CommandError::of(
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. \
     This command is no longer allowed.",
);

pub const NO_ROOM: CommandError = CommandError::of(
    "TRYAGAIN this node has reached its limit of unfinished requests; it was not done, send it \
     again",
);

pub const NO_ROOM_FOR_ANSWERS: CommandError = CommandError::of(
    "TRYAGAIN too many replies are unread, some of them by this client; read the pending replies, \
     then send it again",
);

pub const FENCED: CommandError = CommandError::of(
    "FENCED the lock is not held under this fence any more: nothing was written; acquire it again",
);

/// What a client gets that is one too many, in Redis' words.
pub const FULL: &[u8] = b"-ERR max number of clients reached\r\n";

/// EXEC itself was wrong.
pub fn exec_abort(wrong: &CommandError) -> CommandError {
    let reason = wrong.as_bytes();
    let reason = reason.strip_prefix(b"ERR ").unwrap_or(reason);
    [b"EXECABORT Transaction discarded because of: ", reason].concat().into()
}

/// What `failure` of the command `spec` reads like.
pub fn failure(spec: &Spec, failure: &Failure) -> CommandError {
    match failure {
        Failure::NotDone(reason) => not_done(reason),
        Failure::Unknown if spec.name.starts_with("id.") => CommandError::of(
            "TRYAGAIN the outcome is unknown; send it again, which at worst skips some numbers",
        ),
        Failure::Unknown => CommandError::of(
            "UNKNOWN the command may or may not have taken effect; read before sending it again, \
             or use UNDERPIN.ONCE",
        ),
        Failure::Refused(refused) => state::redis::errors::refusal(spec.name, refused),
    }
}

fn not_done(reason: &NotDone) -> CommandError {
    match reason {
        NotDone::Busy { retry_after_ms } => {
            format!("TRYAGAIN busy: not done, send it again after {retry_after_ms} ms").into()
        }
        NotDone::Moved => {
            CommandError::of("TRYAGAIN the key is moving to another shard: not done, send it again")
        }
        NotDone::LeaderChanged => {
            CommandError::of("TRYAGAIN the leader changed: not done, send it again")
        }
        NotDone::NoQuorum => CommandError::of(
            "CLUSTERDOWN no leader, as too few replicas can be reached: not done, send it again \
             later",
        ),
        NotDone::Deadline => CommandError::of(
            "TRYAGAIN the deadline passed before it began: not done, send it again",
        ),
        NotDone::DiskFull => CommandError::of(state::keyspace::cache::DISK_FULL),
        NotDone::Stopping => {
            CommandError::of("TRYAGAIN this node is stopping: not done, send it to another node")
        }
    }
}

/// What Redis says where a subcommand has more arguments than it takes.
pub fn wrong_argument_count(subcommand: &[u8], family: &str) -> CommandError {
    let after = format!("'. Try {family} HELP.");
    CommandError::quoting(
        "ERR unknown subcommand or wrong number of arguments for '",
        subcommand,
        &after,
    )
}

/// The error for a command that a RESP2 subscriber may not send.
pub fn not_for_subscribers(spec: &Spec) -> CommandError {
    format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
         allowed in this context",
        spec.name
    )
    .into()
}

/// The answer to a read whose result the client would cache for ever.
pub const ONLY_DATABASES: &str = "ERR only the databases 0 to 15 send invalidations; read \
                                         this bucket on a connection without CLIENT TRACKING";

/// The error for a denied request, with Redis' text.
pub fn refusal(denied: &Denied) -> CommandError {
    match denied {
        Denied::Command(name) => {
            format!("NOPERM this user has no permissions to run the '{name}' command").into()
        }
        Denied::Key(_) => CommandError::of(
            "NOPERM this user has no permissions to access one of the keys used as arguments",
        ),
        Denied::Channel(_) => CommandError::of(
            "NOPERM this user has no permissions to access one of the channels used as arguments",
        ),
        Denied::Sort(option) => {
            format!("ERR {option} option of SORT denied due to insufficient ACL permissions.")
                .into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::table;
    use base::{MetaRefusal, Refusal};
    use state::redis::errors::DB_RANGE;
    use wire::resp::ErrorReason;

    #[test]
    fn clients_decode_the_errors_that_they_act_on() {
        let spec = table::find(&["PING".into()]).unwrap();
        let refused = |refusal| failure(spec, &Failure::Refused(refusal));
        let mut errors = vec![
            (table::find(&["NOTHING".into()]).err().unwrap(), ErrorReason::UnknownCommand),
            (SYNTAX, ErrorReason::Syntax),
            (NO_PASSWORD, ErrorReason::NoPasswordConfigured),
            (DB_RANGE, ErrorReason::NoSuchBucket),
            (refused(Refusal::NoSuchSession), ErrorReason::NoSuchSession),
            (refused(Refusal::AnswerForgotten), ErrorReason::AnswerForgotten),
            (refused(Refusal::NumberForgotten), ErrorReason::NumberForgotten),
            (refused(Refusal::NumberReused), ErrorReason::NumberReused),
        ];
        for &refusal in MetaRefusal::ALL {
            errors.push((refused(Refusal::Meta(refusal)), ErrorReason::Meta(refusal)));
        }
        for (error, reason) in errors {
            let reply = String::from_utf8_lossy(error.as_bytes());
            assert_eq!(ErrorReason::of(&reply), Some(reason), "{reply}");
        }
    }
}
