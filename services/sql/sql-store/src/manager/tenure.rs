//! The reads and writes that rest on the manager's epoch.

use super::core::ReclaimRoster;
use crate::layout::{self, BUCKET, Field, HEAD, Head, TENURE, Tenure};
use crate::{Error, Result};
use handle::db::{Bucket, Database, Transaction};
use kit::restore::UNFINISHED;

/// Apart from the rows, since it describes the cluster and not its data.
pub const ELECTIONS: Bucket = Bucket::system("_elections");
const ROSTER: &str = "election/sql/roster";

/// Another manager has taken over, or must.
pub struct Replaced;

/// After this, no write of the head, the tenure or the roster by an earlier manager succeeds.
pub async fn raise_epoch(db: &Database) -> Result<(Head, Tenure, ReclaimRoster)> {
    db.transact(|txn| async move {
        let keys = vec![HEAD.into(), TENURE.into(), UNFINISHED.into()];
        let found = txn.get_many(&BUCKET, keys).await?;
        if found[2].is_some() {
            return Err(Error::Restoring);
        }
        let mut head = found[0].clone().map(Head::decode).transpose()?.unwrap_or_default();
        let mut tenure = found[1].clone().map(Tenure::decode).transpose()?.unwrap_or_default();
        head.epoch += 1;
        tenure.epoch = head.epoch;
        txn.set(&BUCKET, HEAD, head.encode());
        txn.set(&BUCKET, TENURE, tenure.encode());
        let stored =
            txn.get(&ELECTIONS, ROSTER).await?.and_then(|it| ReclaimRoster::decode(it).ok());
        let roster = ReclaimRoster::inherit(stored, head.epoch);
        txn.set(&ELECTIONS, ROSTER, roster.encode());
        Ok((head, tenure, roster))
    })
    .await
}

/// Whether this is the stored epoch.
pub async fn is_own(db: &Database, epoch: u64) -> Result<bool> {
    let tenure: Option<Tenure> = layout::read(db, TENURE).await?;
    Ok(tenure.is_some_and(|tenure| tenure.epoch == epoch))
}

/// Changes the stored tenure, if it still has this epoch.
pub async fn change(db: &Database, epoch: u64, change: impl Fn(&mut Tenure)) -> Result<()> {
    let change = &change;
    db.transact(|txn| async move {
        let mut tenure = read_own(&txn, epoch).await?;
        change(&mut tenure);
        txn.set(&BUCKET, TENURE, tenure.encode());
        Ok(())
    })
    .await
}

/// Succeeds only while this epoch is the newest.
pub async fn store_roster(db: &Database, epoch: u64, roster: &ReclaimRoster) -> Result<()> {
    db.transact(|txn| async move {
        read_own(&txn, epoch).await?;
        // This read keeps an earlier attempt with an unknown outcome from landing later.
        txn.get(&ELECTIONS, ROSTER).await?;
        txn.set(&ELECTIONS, ROSTER, roster.encode());
        Ok(())
    })
    .await
}

pub fn replaced() -> Error {
    Error::Unavailable("another node has become the transaction manager".into())
}

async fn read_own(txn: &Transaction, epoch: u64) -> Result<Tenure> {
    let stored = txn.get(&BUCKET, TENURE).await?.map(Tenure::decode).transpose()?;
    stored.filter(|tenure| tenure.epoch == epoch).ok_or_else(replaced)
}
