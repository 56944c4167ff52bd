//! The fallback for opening a session while the leader still runs a version whose sessions have no
//! owners.

use api::Reply;
use base::{Bytes, Failure};
use state::kv::{Answer, Outcome};
use wire::resp::ErrorReason;

/// Whether the leader is of a version whose sessions have no owners, as during a rolling upgrade.
pub fn is_unknown_to_leader(result: &Result<Reply, Failure>) -> bool {
    let Ok(Reply::Kv(Outcome::Answers(answers))) = result else { return false };
    let Some(Answer::Error(reply)) = answers.first() else { return false };
    ErrorReason::of(&String::from_utf8_lossy(reply)) == Some(ErrorReason::UnknownCommand)
}

/// The request that opens a session.
pub fn open_request(ttl_ms: u64) -> Vec<Bytes> {
    vec!["UNDERPIN.SESSION".into(), "OPEN".into(), ttl_ms.to_string().into()]
}
