//! What a participant is asked, and what it can answer.

use serde_json::json;
use std::fmt;

/// The result of a participant's work.
pub type Result<T> = std::result::Result<T, Error>;

/// Why work was not done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// It is refused for a business reason, or the global transaction was rolled back.
    Failure(String),
    /// It has not finished. Ask again later.
    Ongoing(String),
    /// The request is malformed or not permitted. Sending it again does not help.
    Invalid(String),
    /// No clear answer arrived, so it may or may not have taken effect.
    Unavailable(String),
    /// The database reported an error.
    Database {
        /// PostgreSQL's SQLSTATE, or MySQL's error number.
        code: String,
        /// The database's message.
        message: String,
    },
}

/// What a barrier did with a call. Each of these is answered with SUCCESS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The work ran and was committed.
    Applied,
    /// An earlier call has done the work.
    Repeated,
    /// The call would undo a try or action that never committed, and now never will.
    NothingToUndo,
}

/// Identifies one call to a branch. The coordinator sends these fields in the query string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    trans_type: String,
    gid: String,
    branch_id: String,
    op: String,
}

impl Call {
    /// Checks that the fields fit the barrier's table.
    pub fn new(trans_type: &str, gid: &str, branch_id: &str, op: &str) -> Result<Call> {
        let [trans_type, gid, branch_id, op] = [trans_type, gid, branch_id, op].map(str::to_owned);
        let call = Call { trans_type, gid, branch_id, op };
        for ((name, value), limit) in call.fields().into_iter().zip([45, 128, 128, 45]) {
            if value.is_empty() || value.len() > limit {
                let size = value.len();
                return Err(Error::Invalid(format!(
                    "{name} has {size} bytes, expected 1 to {limit}"
                )));
            }
        }
        Ok(call)
    }

    /// Reads a call from a request's query parameters.
    pub fn from_query<'a>(parameter: impl Fn(&str) -> Option<&'a str>) -> Result<Call> {
        let field = |name| parameter(name).unwrap_or_default();
        Call::new(field("trans_type"), field("gid"), field("branch_id"), field("op"))
    }

    /// The call under which the sender of a two-phase message runs its local transaction.
    pub fn message(gid: &str) -> Result<Call> {
        Call::new("msg", gid, "00", "msg")
    }

    /// The global transaction's mode: `saga`, `tcc`, `xa`, `msg` or `workflow`.
    pub fn trans_type(&self) -> &str {
        &self.trans_type
    }

    /// The global transaction's id.
    pub fn gid(&self) -> &str {
        &self.gid
    }

    /// The branch's id within the transaction.
    pub fn branch_id(&self) -> &str {
        &self.branch_id
    }

    /// The operation, such as `action`, `compensate`, `try`, `confirm` or `cancel`.
    pub fn op(&self) -> &str {
        &self.op
    }

    pub(crate) fn fields(&self) -> [(&'static str, &str); 4] {
        let Call { trans_type, gid, branch_id, op } = self;
        [("trans_type", trans_type), ("gid", gid), ("branch_id", branch_id), ("op", op)]
    }

    pub(crate) fn with_op(&self, op: &str) -> Call {
        Call { op: op.to_owned(), ..self.clone() }
    }

    /// The operation that this one undoes, if it is a backward operation.
    pub(crate) fn undoes(&self) -> Option<&'static str> {
        match self.op.as_str() {
            "cancel" => Some("try"),
            "compensate" | "rollback" => Some("action"),
            _ => None,
        }
    }
}

/// The HTTP status and JSON body with which a participant reports how its work ended.
pub fn http_reply<T>(result: &Result<T>) -> (u16, String) {
    let (status, body) = match result {
        Ok(_) => (200, json!({"dtm_result": "SUCCESS"})),
        Err(Error::Failure(message)) => (409, json!({"dtm_result": "FAILURE", "message": message})),
        Err(Error::Ongoing(_)) => (425, json!({"dtm_result": "ONGOING"})),
        // The text of these may hold data, or one of the words that DTM looks for.
        Err(Error::Invalid(_)) => (400, json!({"message": "the request is malformed"})),
        Err(Error::Unavailable(_)) => (503, json!({"message": "a server is unavailable"})),
        Err(Error::Database { code, .. }) => {
            (503, json!({"message": format!("database error {code}")}))
        }
    };
    (status, body.to_string())
}

impl Error {
    pub(crate) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Error::Database { code, .. } if codes.contains(&code.as_str()))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Failure(message)
            | Error::Ongoing(message)
            | Error::Invalid(message)
            | Error::Unavailable(message) => f.write_str(message),
            Error::Database { code, message } => write!(f, "database error {code}: {message}"),
        }
    }
}

impl std::error::Error for Error {}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        Error::Unavailable(error.to_string())
    }
}
