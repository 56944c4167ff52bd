//! How a service's command reaches a node's HTTP port, given only the endpoints for Redis clients.

use crate::connect::Connect;
use crate::session::Session;
use client::{Client, Command, Error, Options, Value};
use kit::cli::report::Failed;
use kit::handle::db::Bucket;
use std::cell::OnceCell;
use std::sync::Arc;

/// The cluster that a command's connection flags name.
pub struct Remote {
    target: Target,
    session: OnceCell<Arc<dyn kit::cli::Session>>,
}

enum Target {
    /// They are read when the cluster is first needed. `None` for a command that takes none.
    Flags(Option<Connect>),
    Options(Options),
}

impl Remote {
    /// The cluster that these flags name; `None` for a command that does not connect.
    pub fn new(connect: Option<Connect>) -> Remote {
        Remote { target: Target::Flags(connect), session: OnceCell::new() }
    }

    /// The cluster that a client with these options reaches.
    pub fn with_options(options: Options) -> Remote {
        Remote { target: Target::Options(options), session: OnceCell::new() }
    }

    fn options(&self) -> Result<Options, Failed> {
        match &self.target {
            Target::Flags(flags) => {
                flags.as_ref().expect("the command declares that it connects").options(0)
            }
            Target::Options(options) => Ok(options.clone()),
        }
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

    fn separate_session(&self) -> Result<Arc<dyn kit::cli::Session>, Failed> {
        Ok(Arc::new(Session::new(self.options()?)))
    }

    fn has_bucket(&self, bucket: &Bucket) -> Result<bool, Failed> {
        let listed = system_buckets(&mut Client::new(self.options()?))?;
        let mut all = listed.as_ref().and_then(Value::items).unwrap_or_default().iter();
        Ok(all.any(|facts| facts.get("name").and_then(Value::text) == Some(bucket.name())))
    }

    fn redis(&self) -> Result<kit::handle::Cluster, Failed> {
        Ok(client::connect(self.options()?))
    }
}

/// The list of system buckets, or `None` if the user may not see them.
pub fn system_buckets(client: &mut Client) -> Result<Option<Value>, Failed> {
    match client.call(&Command::read(["UNDERPIN.BUCKET", "SYSTEM", "LIST"])) {
        Err(Error::Denied { .. }) => Ok(None),
        listed => listed.map(Some).map_err(Failed::call),
    }
}
