//! How a service's command reaches a node's HTTP port, given only the endpoints for Redis clients.

use super::session::Session;
use crate::connect::Connect;
use crate::report::Failed;
use client::Options;
use std::cell::OnceCell;
use std::sync::Arc;

/// The cluster that a command's connection flags name.
pub struct Remote {
    /// `None` for a command that takes no connection flags.
    connect: Option<Connect>,
    session: OnceCell<Arc<dyn kit::cli::Session>>,
}

impl Remote {
    pub fn new(connect: Option<Connect>) -> Remote {
        Remote { connect, session: OnceCell::new() }
    }

    fn options(&self) -> Result<Options, Failed> {
        self.connect.as_ref().expect("the command declares that it connects").options(0)
    }
}

impl kit::cli::Remote for Remote {
    fn session(&self) -> Result<Arc<dyn kit::cli::Session>, Failed> {
        if let Some(session) = self.session.get() {
            return Ok(Arc::clone(session));
        }
        let session = Arc::new(Session::new(self.options()?));
        Ok(Arc::clone(self.session.get_or_init(|| session)))
    }

    fn redis(&self) -> Result<handle::Cluster, Failed> {
        Ok(client::connect(self.options()?))
    }
}
