//! A session in the cluster that gets the restored tables.

use super::SETTINGS;
use crate::import::STATEMENT_TIMEOUT;
use crate::{cell, failure, items};
use axum::http::{Request, header};
use kit::cli::report::Failed;
use kit::cli::{Response, Session, escape};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The route for large statements keeps its session, so this one is used again and ended.
pub struct Live {
    http: Arc<dyn Session>,
    session: Option<String>,
}

impl Live {
    pub fn new(http: Arc<dyn Session>) -> Live {
        Live { http, session: None }
    }

    /// Runs statements, and returns the result of the last one.
    pub fn run(&mut self, statements: &str) -> Result<Value, Failed> {
        let query = self.session.take().map(|name| format!("?session={}", escape(&name)));
        let request = Request::post(format!("/v1/sql/bytes{}", query.unwrap_or_default()))
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .body(format!("{SETTINGS}; {statements}").into());
        let request = request.expect("the target is valid");
        let (head, body) = self.http.send(request, STATEMENT_TIMEOUT)?.into_parts();
        let answer = Response { status: head.status.as_u16(), body: body.into() }.json()?;
        self.session = answer["session"].as_str().map(str::to_owned);
        if !answer["error"].is_null() {
            return Err(failure(&answer["error"]));
        }
        Ok(items(&answer["results"]).last().cloned().unwrap_or_default())
    }

    /// The first value of a query's result.
    pub fn value(&mut self, query: &str) -> Result<String, Failed> {
        Ok(cell(&self.run(query)?["rows"][0][0]))
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        if let Some(session) = &self.session {
            // It would also end by itself.
            let body = json!({"sql": "DO 0", "session": session});
            let _ = self.http.json("POST", "/v1/sql", Some(&body), Duration::ZERO);
        }
    }
}
