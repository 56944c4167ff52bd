//! Leases on the names of objects, by which mounts make their file locks exclude each other.
//!
//! One row lists the holders of a name. A lease that has expired stays there until somebody needs
//! its place, so a holder that was cut off learns whether anybody has had the lock meanwhile.
//! Leases are advisory: they restrict no read and no write.

use crate::error::{Code, Error, Result, ensure};
use handle::db::{Bucket, Database, Transaction, Write};
use kit::restore::{Mixed, Role, Rule};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

const LEASES: Bucket = Bucket::system("_file_leases");
/// For how long an expired lease can be taken up again.
const KEPT: Duration = Duration::from_secs(86_400);
const HOLDERS_MAX: usize = 1_000;

/// The holders are gone when a backup is needed.
pub const RESTORE: Rule =
    Rule::Mixed(Mixed { bucket: LEASES, role: |_| Role::Local, conflicts: None });

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Shared,
    Exclusive,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Only asks whether another holder is in the way.
    Test(Mode),
    Acquire(Mode),
    /// Gives another mode to a lease that the holder has.
    Convert(Mode),
    Renew,
    Release,
}

#[derive(Debug, Deserialize)]
pub struct Request {
    pub key: String,
    holder: String,
    /// It grows with each request of a holder, so that a delayed one changes nothing.
    sequence: u64,
    step: Step,
    ttl_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Done,
    /// Another holder has it in this mode.
    Busy(Mode),
    /// The holder no longer has its lease.
    Lost,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    mode: Mode,
    sequence: u64,
    expires_ms: u64,
}

type Holders = BTreeMap<String, Lease>;

/// Carries a request out. Repeating one does no harm.
pub async fn serve(db: &Database, bucket: &str, request: &Request) -> Result<Outcome> {
    let is_valid = request.holder.len() <= 64 && (1..=3_600_000).contains(&request.ttl_ms);
    let why = "A holder's name may have 64 bytes, and ttl_ms must be from 1 to 3600000.";
    ensure(is_valid, Code::InvalidArgument, why)?;
    let key = &format!("{bucket}\0{}", request.key);
    let change = |txn: Transaction| async move {
        let row = txn.get(&LEASES, key.clone()).await?;
        let before = row.map(|row| serde_json::from_slice::<Holders>(&row)).transpose();
        let unreadable = |why| Error::new(Code::InternalError, format!("Unreadable leases: {why}"));
        let before = before.map_err(unreadable)?.unwrap_or_default();
        let mut holders = before.clone();
        let outcome = request.apply(&mut holders, db.time().await?.as_millis() as u64);
        let why = "A file may be locked by 1,000 mounts at once.";
        ensure(holders.len() <= HOLDERS_MAX, Code::InvalidRequest, why)?;
        if holders != before {
            let row = Write::set_with_ttl(serde_json::json!(holders).to_string(), KEPT);
            txn.write(&LEASES, key.clone(), if holders.is_empty() { Write::Delete } else { row });
        }
        Ok(outcome)
    };
    db.transact(change).await
}

impl Request {
    fn apply(&self, holders: &mut Holders, now_ms: u64) -> Outcome {
        let own = holders.get(&self.holder).cloned();
        let is_late = own.as_ref().is_some_and(|own| own.sequence > self.sequence);
        let expires_ms = now_ms + self.ttl_ms;
        let mode = match (self.step, own) {
            (Step::Convert(_) | Step::Renew, None) => return Outcome::Lost,
            (Step::Renew, Some(own)) => {
                let expires_ms = expires_ms.max(own.expires_ms);
                holders.insert(self.holder.clone(), Lease { expires_ms, ..own });
                return Outcome::Done;
            }
            _ if is_late => return Outcome::Lost,
            (Step::Release, _) => {
                holders.remove(&self.holder);
                return Outcome::Done;
            }
            (Step::Test(mode) | Step::Acquire(mode) | Step::Convert(mode), _) => mode,
        };
        let conflicts = |holder: &String, lease: &Lease| {
            *holder != self.holder && (mode == Mode::Exclusive || lease.mode == Mode::Exclusive)
        };
        let mut valid = holders.iter().filter(|(_, lease)| lease.expires_ms > now_ms);
        if let Some((_, other)) = valid.find(|(holder, lease)| conflicts(holder, lease)) {
            return Outcome::Busy(other.mode);
        }
        if !matches!(self.step, Step::Test(_)) {
            let is_full = holders.len() >= HOLDERS_MAX;
            holders.retain(|holder, lease| {
                lease.expires_ms > now_ms || !(is_full || conflicts(holder, lease))
            });
            let lease = Lease { mode, sequence: self.sequence, expires_ms };
            holders.insert(self.holder.clone(), lease);
        }
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::Mode::{Exclusive, Shared};
    use super::Outcome::{Busy, Done, Lost};
    use super::Step::{Acquire, Convert, Release, Renew};
    use super::*;

    #[test]
    fn a_lease_ends_only_when_it_is_released_or_needed_after_its_time() {
        let mut holders = Holders::new();
        for (now_ms, holder, sequence, step, expected) in [
            (0, "a", 1, Acquire(Shared), Done),
            (0, "b", 1, Acquire(Shared), Done),
            (0, "a", 2, Convert(Exclusive), Busy(Shared)),
            (0, "b", 2, Release, Done),
            (0, "a", 4, Convert(Exclusive), Done),
            (0, "a", 3, Release, Lost),
            (50, "a", 5, Renew, Done),
            (59, "b", 3, Acquire(Shared), Busy(Exclusive)),
            (60, "b", 4, Acquire(Shared), Done),
            (60, "a", 6, Renew, Lost),
        ] {
            let request =
                Request { key: "k".into(), holder: holder.into(), sequence, step, ttl_ms: 10 };
            assert_eq!(request.apply(&mut holders, now_ms), expected, "{request:?}");
        }
    }
}
