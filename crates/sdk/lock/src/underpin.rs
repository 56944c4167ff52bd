//! A native lock of an Underpin cluster. It is durable on a majority of replicas, has a queue of
//! waiters, and gives a fencing token that the cluster itself can check
//! (`LOCK.FENCED name fence SET …`).

use crate::{Backend, Error, Grant};
use client::{Claim, Options};
use std::time::{Duration, Instant};

/// A lock of a cluster.
#[derive(Debug)]
pub struct Underpin {
    options: Options,
    name: String,
    shared: bool,
    /// This owner, with the lease that it asks for.
    claim: Option<(Duration, Claim)>,
}

impl Underpin {
    /// The lock `name` for a new owner. It sends no request yet.
    pub fn new(options: &Options, name: &str) -> Underpin {
        Underpin { options: options.clone(), name: name.to_owned(), shared: false, claim: None }
    }

    /// Like [`Underpin::new`], in shared mode.
    pub fn shared(options: &Options, name: &str) -> Underpin {
        Underpin { shared: true, ..Underpin::new(options, name) }
    }

    fn claim(&mut self, lease: Duration) -> &mut Claim {
        if self.claim.as_ref().is_none_or(|(asked, _)| *asked != lease) {
            let claim = Claim::new(&self.options, &self.name, lease);
            self.claim = Some((lease, if self.shared { claim.shared() } else { claim }));
        }
        &mut self.claim.as_mut().expect("it was just made").1
    }
}

impl Backend for Underpin {
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error> {
        let wait = deadline.saturating_duration_since(Instant::now());
        let grant = self.claim(lease).acquire(wait)?;
        Ok(grant.map(|grant| Grant { until: grant.until, fence: Some(grant.fence) }))
    }

    fn keep(&mut self, lease: Duration, _: u32) -> Result<Option<Instant>, Error> {
        Ok(self.claim(lease).renew()?)
    }

    fn leave(&mut self) -> Result<bool, Error> {
        self.claim.as_mut().map_or(Ok(false), |(_, claim)| Ok(claim.release()?))
    }
}
