//! The barrier for services whose data is in Underpin itself.

use crate::barrier::{check_back, decide};
use crate::call::{Call, Error, Outcome, Result};
use client::{Client, Command, ErrorCode, Transaction};

/// A barrier in keys with a prefix, by default `barrier:`. The keys never expire, because a very
/// late try would pass a barrier that has forgotten its cancel.
#[derive(Clone, Debug)]
pub struct StoreBarrier {
    prefix: String,
}

impl Default for StoreBarrier {
    fn default() -> StoreBarrier {
        StoreBarrier::new("barrier:")
    }
}

impl StoreBarrier {
    /// A barrier in the keys with this prefix.
    pub fn new(prefix: &str) -> StoreBarrier {
        StoreBarrier { prefix: prefix.to_owned() }
    }

    /// Like [`Barrier::run`](crate::Barrier::run). After a conflict `work` runs again, so it must
    /// do nothing but read and write through the transaction.
    pub fn run(
        &self,
        client: &mut Client,
        call: &Call,
        mut work: impl FnMut(&mut Transaction<'_>) -> Result<()>,
    ) -> Result<Outcome> {
        transact(client, |txn| {
            // The barrier comes first, so a repeated debit is not refused for lack of money.
            let outcome = decide(call, |op, reason| self.claim(txn, call, op, reason))?;
            if outcome == Outcome::Applied {
                work(txn)?;
            }
            Ok(outcome)
        })
    }

    /// Like [`Barrier::query_prepared`](crate::Barrier::query_prepared).
    pub fn query_prepared(&self, client: &mut Client, gid: &str) -> Result<()> {
        let call = Call::message(gid)?;
        check_back(gid, transact(client, |txn| self.claim(txn, &call, "msg", "rollback"))?)
    }

    fn claim(
        &self,
        txn: &mut Transaction<'_>,
        call: &Call,
        op: &str,
        reason: &str,
    ) -> Result<Option<String>> {
        // The length keeps a gid with a colon from colliding with another one.
        let (prefix, gid, branch) = (&self.prefix, call.gid(), call.branch_id());
        let key = format!("{prefix}{}:{gid}:{branch}:{op}", gid.len());
        let found = txn.get(key.as_str())?;
        if found.is_none() {
            txn.write(Command::write(["SET", &key, reason]));
        }
        Ok(found.map(|reason| String::from_utf8_lossy(&reason).into_owned()))
    }
}

/// Runs a transaction whose work fails with this crate's error.
fn transact<T>(
    client: &mut Client,
    mut work: impl FnMut(&mut Transaction<'_>) -> Result<T>,
) -> Result<T> {
    let mut failure: Option<Error> = None;
    let result = client.transact(|txn| {
        failure = None;
        work(txn).map_err(|error| {
            let message = failure.insert(error).to_string();
            client::Error::Refused { code: "ERR".into(), message }
        })
    });
    match (result, failure) {
        (Err(error), Some(failure)) if error.code() == Some(ErrorCode::Err) => Err(failure),
        (result, _) => Ok(result?),
    }
}
