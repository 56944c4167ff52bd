//! The nodes' side: job state in the cluster, behind an HTTP API. Nothing here runs a job's code.

mod api;
mod store;
#[cfg(test)]
mod tests;

pub use store::RESTORE;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kit::handle::db;
use kit::{Action, Context, Denied, Setting, Started};
use serde_json::json;

const SUBMIT: Action = Action {
    name: "submit",
    about: "Run jobs whose output is below BUCKET/KEY, which runs any command on every worker",
    audited: true,
};
const READ: Action =
    Action { name: "read", about: "See other users' jobs, by their output", audited: false };
const CANCEL: Action =
    Action { name: "cancel", about: "Cancel other users' jobs, by their output", audited: true };
const WORK: Action =
    Action { name: "work", about: "Run the tasks of jobs, by their output", audited: false };

pub const ACTIONS: &[Action] = &[SUBMIT, READ, CANCEL, WORK];

pub const SETTINGS: &[Setting] = &[
    Setting::number("lease_s", 3, 3600, "15").about(&[
        "After so many seconds without a heartbeat, a worker's tasks are given to others.",
    ]),
    Setting::number("history_days", 0, 3650, "7")
        .about(&["A finished job is deleted by a later submission after so many days."]),
];

pub fn start(context: &Context) -> Result<Started, String> {
    context.probe_bucket(store::JOBS);
    let http = api::routes(context.clone(), store::Store::new(context));
    Ok(Started { http, ..Started::default() })
}

#[derive(Debug)]
enum Error {
    Denied(Denied),
    Invalid(String),
    NoSuchJob(u64),
    Conflict(String),
    Database(db::Error),
}

type Result<T, E = Error> = std::result::Result<T, E>;

impl From<Denied> for Error {
    fn from(denied: Denied) -> Error {
        Error::Denied(denied)
    }
}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Error {
        Error::Database(error)
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let (status, message) = match self {
            Error::Denied(denied) => return denied.into_response(),
            Error::Invalid(why) | Error::Database(db::Error::Refused(why)) => {
                (StatusCode::BAD_REQUEST, why)
            }
            Error::NoSuchJob(id) => (StatusCode::NOT_FOUND, format!("there is no job {id}")),
            Error::Conflict(why) => (StatusCode::CONFLICT, why),
            // Every request may be repeated, also after an unknown outcome.
            Error::Database(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        };
        (status, axum::Json(json!({"message": message}))).into_response()
    }
}
