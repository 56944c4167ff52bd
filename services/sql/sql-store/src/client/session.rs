//! A connection: it begins transactions, and locks names.

use crate::client::node::Client;
use crate::client::owner::{NamedLock, Owner};
use crate::lock::Target;
use crate::{Isolation, Mode, Result, Transaction, Wait};
use handle::Pending;
use std::sync::Arc;

/// The locks of one session never conflict with each other. Clones are the same session.
#[derive(Clone)]
pub struct Session(Owner);

impl Session {
    pub(crate) fn new(client: Arc<Client>) -> Session {
        Session(Owner::new(client))
    }

    /// Sets the number that [`Session::name_holder`] reports for this session's locks.
    #[must_use]
    pub fn with_label(mut self, label: u64) -> Session {
        self.0.label = label;
        self
    }

    /// Begins a transaction. It sends no request until it reads or locks.
    pub fn begin(&self, isolation: Isolation) -> Transaction {
        Transaction::new(self.0.clone(), isolation)
    }

    /// Locks a name. Names and keys never conflict. A deadlock fails only this call.
    pub fn lock_name<'a>(
        &'a self,
        name: &'a [u8],
        mode: Mode,
        wait: Wait,
    ) -> Pending<'a, Result<NamedLock>> {
        Box::pin(async move {
            let holder = Arc::new(self.0.new_holder());
            let granted = holder.lock(&[Target::name(name)], mode, wait.without_skip()).await?;
            Ok(NamedLock { holder, catalog_version: granted.applied.catalog_version })
        })
    }

    /// The label of a session that holds a name.
    pub fn name_holder<'a>(&'a self, name: &'a [u8]) -> Pending<'a, Result<Option<u64>>> {
        Box::pin(self.0.name_holder(name))
    }
}
