//! Request ids: a write that is sent twice takes effect once.
//!
//! In the sixteen databases, an id stands for a [session](sessions) of the store. The store records
//! the result in the same log entry as the write, so a repeat always gets that result.
//!
//! Other buckets have no sessions. There, a [claim](claims) is recorded before the write and the
//! result after it. The write still never happens twice, but if its node dies in between, a repeat
//! can only report that the outcome is unknown.

mod claims;
mod sessions;

pub use sessions::Sessions;

use crate::call::Call;
use crate::error::{Error, Outcome, Result};
use crate::limits;
use crate::proto::RequestId;
use bytes::Bytes;
use handle::db::{self, Bucket};
use kit::restore::{Mixed, Role, Rule};
use resp_client::{Command, Value};
use std::time::Duration;
use tonic::Code;

/// Its keys are a kind, the user and the id: see [`key`].
const BUCKET: Bucket = Bucket::system("_rpc");
/// How long an id is remembered at least.
const RETENTION: Duration = Duration::from_secs(600);
const ID_BYTES_MAX: i64 = 256;

/// A backup has no sessions, and an older record must not replace that of a session in use.
pub const RESTORE: &[Rule] = &[Rule::Mixed(Mixed {
    bucket: BUCKET,
    role: |key| if key.starts_with(b"session/") { Role::Local } else { Role::Auxiliary },
    conflicts: None,
})];

/// Runs a write unless it has run under this id before, and returns its reply either way.
pub async fn write_once(call: &Call, bucket: &str, id: RequestId, write: Command) -> Result<Value> {
    limits::within("the length of request_id.id", id.id.len() as i64, 1..=ID_BYTES_MAX)?;
    let sequence = limits::natural("request_id.sequence", id.sequence)?;
    if Call::is_database(bucket) {
        sessions::write(call, bucket, key("session", call, &id.id), sequence, write).await
    } else {
        let key = key("claim", call, &format!("{sequence}/{}", id.id));
        claims::write(call, bucket, key, write).await
    }
}

/// Each user has its own ids, so that nobody can read or block another user's results.
fn key(kind: &str, call: &Call, id: &str) -> Bytes {
    let user = &call.caller.user;
    [format!("{kind}/{}/", user.len()).as_bytes(), user, b"/", id.as_bytes()].concat().into()
}

/// The id could not be looked up or stored, so the write was not sent.
fn bookkeeping_failed(error: db::Error) -> Error {
    let refused = matches!(error, db::Error::Refused(_));
    let code = if refused { Code::FailedPrecondition } else { Code::Unavailable };
    Error::not_done(code, format!("the request id could not be recorded: {error}"))
}

fn id_reused() -> Error {
    Error::invalid("this request id was used for a different request; give each request its own")
}

fn result_lost() -> Error {
    let message = "the write took effect earlier, but its result was too large to keep".into();
    Error { code: Code::AlreadyExists, outcome: Outcome::Done, message }
}
