//! The barrier makes a branch safe against calls that are repeated or arrive out of order.
//!
//! Every call writes a row with its (gid, branch, operation) in the same local transaction as its
//! work. A repeated call finds its row and does nothing. A cancel or compensation first writes the
//! row of the operation that it undoes. If that succeeds, the operation never committed: there is
//! nothing to undo, and if it arrives later it finds its row taken and is refused.

use crate::call::{Call, Error, Outcome, Result};
use crate::sql::{self, Connection, Dialect, Table};

const STARTED: &str = "started";

/// A barrier in a table of MySQL, MariaDB or PostgreSQL. The default is `underpin_barrier`.
///
/// The table has the columns of DTM's, so a service can continue with an existing one. A connection
/// must be in autocommit mode, and have no open transaction, when it is passed in.
#[derive(Clone, Debug)]
pub struct Barrier {
    table: Table,
}

impl Default for Barrier {
    fn default() -> Barrier {
        Barrier::new(Table::known("underpin_barrier"))
    }
}

impl Barrier {
    /// A barrier in this table.
    pub fn new(table: Table) -> Barrier {
        Barrier { table }
    }

    /// Creates the table if it does not exist.
    pub fn create_table(&self, db: &mut impl Connection) -> Result<()> {
        let (table, key) = (&self.table, db.dialect().key_type());
        db.run(&format!(
            "CREATE TABLE IF NOT EXISTS {table} (gid {key}(128) NOT NULL, \
             branch_id {key}(128) NOT NULL, op {key}(45) NOT NULL, barrier_id {key}(45) NOT NULL, \
             trans_type VARCHAR(45) NOT NULL, reason VARCHAR(45) NOT NULL, \
             create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP, \
             PRIMARY KEY (gid, branch_id, op, barrier_id))"
        ))
    }

    /// Runs `work` in a local transaction, unless the call is a repeat or has nothing to undo.
    ///
    /// `work` must neither commit nor roll back. It returns [`Error::Failure`] to refuse. A try or
    /// action that arrives after its cancel or compensation gets that error too.
    pub fn run<C: Connection>(
        &self,
        db: &mut C,
        call: &Call,
        work: impl FnOnce(&mut C) -> Result<()>,
    ) -> Result<Outcome> {
        let claim = |db: &mut C| decide(call, |op, reason| self.claim(db, call, op, reason));
        sql::transaction(db, claim, |db, outcome| {
            if outcome == Outcome::Applied {
                work(db)?;
            }
            Ok(outcome)
        })
    }

    /// Answers the check-back of a two-phase message. It succeeds if the sender's local transaction
    /// has committed. Otherwise it makes sure that the transaction never will, and fails.
    pub fn query_prepared(&self, db: &mut impl Connection, gid: &str) -> Result<()> {
        check_back(gid, self.claim_alone(db, &Call::message(gid)?, "msg", "rollback")?)
    }

    /// Records durably that a try or action is about to have effects outside the database.
    ///
    /// Call this before [`run`](Self::run), and cause the effects inside the work. If the work then
    /// fails, its barrier row is rolled back and the cancel has nothing to undo in the database,
    /// but [`was_started`](Self::was_started) tells the cancel to undo the outside effects.
    pub fn mark_started(&self, db: &mut impl Connection, call: &Call) -> Result<()> {
        self.claim_alone(db, call, STARTED, STARTED).map(drop)
    }

    /// Whether this branch was marked as started. Ask after the cancel's [`run`](Self::run).
    pub fn was_started(&self, db: &mut impl Connection, call: &Call) -> Result<bool> {
        Ok(self.reason(db, call, STARTED, "")?.is_some())
    }

    /// Takes the row of one of the branch's operations, or returns the reason in the existing row.
    pub(crate) fn claim(
        &self,
        db: &mut impl Connection,
        call: &Call,
        op: &str,
        reason: &str,
    ) -> Result<Option<String>> {
        let [mode, gid, branch, _] = call.fields();
        let row = [mode, gid, branch, ("op", op), ("barrier_id", "01"), ("reason", reason)];
        if sql::insert_new(db, &self.table, &row)? {
            return Ok(None);
        }
        // In MySQL, only a locking read is sure to see a row that has just been committed.
        let lock = if db.dialect() == Dialect::MySql { " LOCK IN SHARE MODE" } else { "" };
        let gone = || Error::Unavailable(format!("a row of {} was deleted in use", self.table));
        self.reason(db, call, op, lock)?.ok_or_else(gone).map(Some)
    }

    /// The reason in the row of one of the branch's operations, if that row exists.
    pub(crate) fn reason(
        &self,
        db: &mut impl Connection,
        call: &Call,
        op: &str,
        lock: &str,
    ) -> Result<Option<String>> {
        let sql = format!(
            "SELECT reason FROM {} \
             WHERE gid = ? AND branch_id = ? AND op = ? AND barrier_id = '01'{lock}",
            self.table
        );
        Ok(db.rows(&sql, &[call.gid(), call.branch_id(), op])?.into_iter().flatten().next())
    }

    fn claim_alone<C: Connection>(
        &self,
        db: &mut C,
        call: &Call,
        op: &str,
        reason: &str,
    ) -> Result<Option<String>> {
        sql::transaction(db, |db| self.claim(db, call, op, reason), |_, taken_by| Ok(taken_by))
    }
}

/// Takes a call's rows with `claim`, and says what to do. `Applied` means that the work must run.
pub fn decide(
    call: &Call,
    mut claim: impl FnMut(&str, &str) -> Result<Option<String>>,
) -> Result<Outcome> {
    let nothing_to_undo = match call.undoes() {
        Some(undone) => claim(undone, call.op())?.is_none(),
        None => false,
    };
    match claim(call.op(), call.op())? {
        None if nothing_to_undo => Ok(Outcome::NothingToUndo),
        None => Ok(Outcome::Applied),
        Some(taken_by) if taken_by == call.op() => Ok(Outcome::Repeated),
        Some(_) => {
            let (branch, gid) = (call.branch_id(), call.gid());
            Err(Error::Failure(format!("branch {branch} of {gid} has already been rolled back")))
        }
    }
}

/// The answer to a check-back, from the reason in the row that it tried to take.
pub fn check_back(gid: &str, taken_by: Option<String>) -> Result<()> {
    match taken_by.as_deref() {
        Some("msg") => Ok(()),
        _ => Err(Error::Failure(format!("the local transaction of {gid} did not commit"))),
    }
}
