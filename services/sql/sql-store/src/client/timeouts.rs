//! A second timeout for locks, which counts while certain names are held.
//!
//! The lock table does not say why a key is locked. So a session that locks a whole table also holds
//! a name, and a request looks at those names only when it has waited for the shorter timeout.

use crate::client::holder::{Granted, Holder};
use crate::client::owner::Owner;
use crate::lock::Target;
use crate::{Error, Mode, Result, Wait};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// The least time between two looks at the names.
const PERIOD_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
pub struct WhileHeld {
    pub names: BTreeSet<Bytes>,
    pub timeout: Duration,
}

impl WhileHeld {
    async fn applies(&self, session: &Owner) -> Result<bool> {
        for name in &self.names {
            if session.name_holder(name).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Does [`Holder::lock`] with the timeout that applies.
pub async fn lock(
    (session, holder): (&Owner, &Holder),
    (targets, mode): (&[Target], Mode),
    wait: Wait,
    other: Option<&WhileHeld>,
) -> Result<Granted> {
    let other = other.filter(|_| !targets.iter().any(Target::is_name));
    let (Wait::For(usual), Some(other)) = (wait, other) else {
        return holder.lock(targets, mode, wait).await;
    };
    let (began, mut period) = (session.client.db.now(), usual.min(other.timeout));
    loop {
        match holder.lock(targets, mode, Wait::For(period)).await {
            Err(Error::LockTimeout) => {}
            done => return done,
        }
        let limit = if other.applies(session).await? { other.timeout } else { usual };
        let left = limit.saturating_sub(session.client.db.now() - began);
        if left.is_zero() {
            return Err(Error::LockTimeout);
        }
        period = left.min(usual.max(PERIOD_MIN));
    }
}
