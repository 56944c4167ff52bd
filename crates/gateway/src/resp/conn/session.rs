//! The fallback for opening a session while the leader still runs a version whose sessions have no
//! owners.

use api::Reply;
use base::{Bytes, Failure};
use state::kv::{Answer, Outcome};

/// Whether the leader is of a version whose sessions have no owners, as during a rolling upgrade.
pub fn is_unknown_to_leader(result: &Result<Reply, Failure>) -> bool {
    matches!(result, Ok(Reply::Kv(Outcome::Answers(answers)))
        if matches!(answers.first(), Some(Answer::Error(text)) if text == "ERR unknown command"))
}

/// The request that opens a session.
pub fn open_request(ttl_ms: u64) -> Vec<Bytes> {
    vec!["UNDERPIN.SESSION".into(), "OPEN".into(), ttl_ms.to_string().into()]
}
