//! The producer ids that a node lends to connections whose batches have none.
//!
//! A log remembers each id for a week. So an id returns to the node when its connection ends, and is
//! lent again with a higher epoch. A log then has only as many as connections write to it at once.

use handle::db::Database;
use handle::db::log::{LENT_PRODUCERS, LogId, Producer};
use handle::locked;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The spare ids are dropped when so many logs have some.
const LOGS_MAX: usize = 20_000;

/// The ids that no connection has now, by the log that knows them.
#[derive(Clone, Debug, Default)]
pub struct SpareIds(Arc<Mutex<BTreeMap<LogId, Vec<Identity>>>>);

/// An id that one pipeline has.
#[derive(Debug)]
pub struct Loan {
    lender: SpareIds,
    log: LogId,
    identity: Identity,
}

#[derive(Clone, Copy, Debug)]
struct Identity {
    id: u64,
    /// The highest epoch that has been used.
    epoch: u16,
}

impl SpareIds {
    /// The first position of an epoch that no batch has had. It lends an id if `loan` has none that
    /// fits.
    pub fn next_epoch(&self, loan: &mut Option<Loan>, log: LogId, db: &Database) -> Producer {
        drop(loan.take_if(|it| it.log != log || it.identity.epoch == u16::MAX));
        let Loan { identity, .. } = loan.get_or_insert_with(|| {
            let spare = locked(&self.0).get_mut(&log).and_then(Vec::pop);
            let count = LENT_PRODUCERS.end - LENT_PRODUCERS.start;
            let new = || Identity { id: LENT_PRODUCERS.start + db.random() % count, epoch: 0 };
            Loan { lender: self.clone(), log, identity: spare.unwrap_or_else(new) }
        });
        identity.epoch += 1;
        Producer { id: identity.id, epoch: identity.epoch, sequence: 0, transaction: None }
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let mut spare = locked(&self.lender.0);
        if spare.len() >= LOGS_MAX {
            spare.clear();
        }
        if self.identity.epoch < u16::MAX {
            spare.entry(self.log).or_default().push(self.identity);
        }
    }
}
