//! Requests to the HTTP API of the cluster that is filled.

use kit::cli::Session;
use kit::cli::report::{Exit, Failed};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// How long a request may take beyond `--timeout`.
const EXTRA_TIME: Duration = Duration::from_secs(60);

pub struct Target(pub Arc<dyn Session>);

impl Target {
    /// The answer, or `None` if what the path names does not exist.
    pub fn find(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, Failed> {
        match self.0.json(method, path, body, EXTRA_TIME)? {
            answer if answer.status == 404 => Ok(None),
            answer => answer.json().map(Some),
        }
    }

    pub fn call(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value, Failed> {
        self.find(method, path, body)?.ok_or_else(|| {
            Failed::new(Exit::No, format!("this cluster has nothing at {path}"))
                .help("it was deleted during the import")
        })
    }
}
