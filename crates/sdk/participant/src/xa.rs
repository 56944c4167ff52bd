//! XA branches in MySQL, MariaDB and PostgreSQL.
//!
//! A branch writes a barrier row inside its prepared transaction. The row keeps a rollback that
//! overtakes its prepare from leaving an orphan, and it proves that a commit really happened: a
//! database answers "unknown id" both for a repeated commit and for a branch that it cannot commit.

use crate::barrier::{Barrier, decide};
use crate::call::{Call, Error, Outcome, Result};
use crate::coordinator::Coordinator;
use crate::sql::{Connection, Dialect};

/// Marks our branches in MySQL.
const FORMAT_ID: u32 = 0x5550;
/// Marks our branches in PostgreSQL.
const PREFIX: &str = "underpin:";
/// MySQL's limit for each part of an id.
const ID_BYTES_MAX: usize = 64;
/// PostgreSQL's undefined_object, and MySQL's XAER_NOTA and XA_RBROLLBACK.
const UNKNOWN_ID: [&str; 3] = ["42704", "1397", "1402"];
/// MySQL's XAER_DUPID.
const DUPLICATE_ID: &str = "1440";
/// MySQL answers XA RECOVER with XAER_RMERR if the user lacks the privilege XA_RECOVER_ADMIN.
const MAY_NOT_LIST: [&str; 2] = ["1401", "1227"];
/// How long a repeated call waits for the connection that is still working on its branch.
const REPEAT_WAIT_SECONDS: u32 = 5;

/// Prepares, commits and rolls back XA branches. The barrier's table must exist.
#[derive(Clone, Debug, Default)]
pub struct Xa {
    barrier: Barrier,
}

/// What [`Xa::recover`] did with the prepared branches that it found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// It committed these.
    pub committed: Vec<Call>,
    /// It rolled these back.
    pub rolled_back: Vec<Call>,
    /// Their transactions are still prepared, so the coordinator will finish them.
    pub undecided: Vec<Call>,
    /// The coordinator does not know their transactions. An operator must decide.
    pub unknown: Vec<Call>,
}

impl Xa {
    /// XA branches that use this barrier.
    pub fn new(barrier: Barrier) -> Xa {
        Xa { barrier }
    }

    /// Runs `work` and prepares its transaction. The branch must be registered already.
    ///
    /// This takes the connection and drops it, because no other MySQL connection can finish the
    /// branch while it is open. To keep a PostgreSQL connection, pass a reference to it.
    pub fn prepare<C: Connection>(
        &self,
        mut db: C,
        call: &Call,
        work: impl FnOnce(&mut C) -> Result<()>,
    ) -> Result<Outcome> {
        let (call, postgres) = (&call.with_op("action"), db.dialect() == Dialect::Postgres);
        let xid = xid(db.dialect(), call)?;
        if !start(&mut db, call, &xid)? {
            return Ok(Outcome::Repeated);
        }
        let decided = decide(call, |op, reason| self.barrier.claim(&mut db, call, op, reason));
        let result = decided.and_then(|outcome| {
            if outcome != Outcome::Applied {
                return Ok(outcome);
            }
            work(&mut db)?;
            if postgres {
                // As with COMMIT, a failed transaction would be rolled back without an error.
                db.run(&format!("SELECT 1; PREPARE TRANSACTION {xid}"))?;
            } else {
                db.run(&format!("XA END {xid}"))?;
                db.run(&format!("XA PREPARE {xid}"))?;
            }
            Ok(outcome)
        });
        // MySQL rolls back what is not prepared when the connection closes.
        if postgres && result != Ok(Outcome::Applied) {
            drop(db.run("ROLLBACK"));
        }
        result
    }

    /// Carries out the coordinator's `commit` or `rollback`. A repeat does nothing.
    pub fn finish(&self, db: &mut impl Connection, call: &Call) -> Result<()> {
        let verb = match call.op() {
            "commit" => "COMMIT",
            "rollback" => "ROLLBACK",
            op => return Err(Error::Invalid(format!("op is {op:?}, expected commit or rollback"))),
        };
        let xid = match xid(db.dialect(), call) {
            // No branch can have been prepared under such an id.
            Err(Error::Invalid(_)) if verb == "ROLLBACK" => return Ok(()),
            xid => xid?,
        };
        let sql = match db.dialect() {
            Dialect::MySql => format!("XA {verb} {xid}"),
            Dialect::Postgres => format!("{verb} PREPARED {xid}"),
        };
        db.run(&sql)
            .or_else(|error| if error.has_code(&UNKNOWN_ID) { Ok(()) } else { Err(error) })?;
        let taken_by = match verb {
            "COMMIT" => self.barrier.reason(db, call, "action", "")?,
            _ => self.forbid(db, call)?,
        };
        let problem = match (verb, taken_by.as_deref() == Some("action")) {
            ("COMMIT", false) => "is not prepared, or its connection is still open",
            ("ROLLBACK", true) => "cannot be rolled back, because it has committed",
            _ => return Ok(()),
        };
        Err(Error::Unavailable(format!("branch {} of {} {problem}", call.branch_id(), call.gid())))
    }

    /// Finishes the prepared branches whose global transactions are decided.
    ///
    /// Run this when a service starts, and from time to time. MySQL lists the branches of the whole
    /// server, so its databases must share one barrier table, named with its schema. MySQL 8 lists
    /// them only to a user with XA_RECOVER_ADMIN. Others get [`Error::Invalid`].
    pub fn recover(&self, db: &mut impl Connection, coordinator: &Coordinator) -> Result<Recovery> {
        let mut recovery = Recovery::default();
        for call in prepared(db)? {
            match coordinator.status(call.gid())?.as_deref() {
                Some("submitted" | "succeed") => {
                    self.finish(db, &call.with_op("commit"))?;
                    recovery.committed.push(call);
                }
                Some("aborting" | "failed") => {
                    self.finish(db, &call.with_op("rollback"))?;
                    recovery.rolled_back.push(call);
                }
                Some(_) => recovery.undecided.push(call),
                None => recovery.unknown.push(call),
            }
        }
        Ok(recovery)
    }

    /// Takes the row of the branch's action, so that it can no longer be prepared.
    fn forbid(&self, db: &mut impl Connection, call: &Call) -> Result<Option<String>> {
        // A branch that is being prepared right now keeps that row locked until it is rolled back.
        // So this gives up soon, and the coordinator's next call finds the branch prepared.
        let (setting, one_second) = match db.dialect() {
            Dialect::MySql => ("innodb_lock_wait_timeout", 1),
            Dialect::Postgres => ("lock_timeout", 1000),
        };
        db.run(&format!("SET {setting} = {one_second}"))?;
        let taken_by = self.barrier.claim(db, call, "action", "rollback");
        db.run(&format!("SET {setting} = DEFAULT"))?;
        taken_by
    }
}

/// The branch's id as an SQL literal. XA statements take no parameters.
fn xid(dialect: Dialect, call: &Call) -> Result<String> {
    let (gid, branch) = (call.gid(), call.branch_id());
    if gid.len().max(branch.len()) > ID_BYTES_MAX || branch.contains(':') {
        let message = "in XA, gid and branch_id have at most 64 bytes, and branch_id no colon";
        return Err(Error::Invalid(message.into()));
    }
    let hex = |text: &str| hex_simd::encode_to_string(text, hex_simd::AsciiCase::Lower);
    Ok(match dialect {
        Dialect::MySql => format!("X'{}', X'{}', {FORMAT_ID}", hex(gid), hex(branch)),
        Dialect::Postgres => {
            let text = format!("{PREFIX}{branch}:{gid}");
            format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
        }
    })
}

/// Begins the branch's transaction. Returns false if the branch is prepared already.
fn start(db: &mut impl Connection, call: &Call, xid: &str) -> Result<bool> {
    if db.dialect() == Dialect::Postgres {
        if prepared(db)?.contains(call) {
            return Ok(false);
        }
        return db.run("BEGIN").map(|()| true);
    }
    // MySQL refuses the id of a prepared branch just as that of a running one, which may still fail.
    // A connection keeps this lock until it closes, so whoever gets it knows that none is running.
    let running = || {
        let (branch, gid) = (call.branch_id(), call.gid());
        Error::Ongoing(format!("another connection is preparing branch {branch} of {gid}"))
    };
    let lock = format!("SELECT GET_LOCK(SHA2(?, 256), {REPEAT_WAIT_SECONDS})");
    if db.rows(&lock, &[xid])? != [["1"]] {
        return Err(running());
    }
    match db.run(&format!("XA START {xid}")) {
        // A running branch must never count as prepared, so the list confirms it if it may be read.
        Err(error) if error.has_code(&[DUPLICATE_ID]) => match prepared(db) {
            Ok(calls) if !calls.contains(call) => Err(running()),
            Ok(_) | Err(Error::Invalid(_)) => Ok(false),
            Err(error) => Err(error),
        },
        result => result.map(|()| true),
    }
}

/// The prepared branches that this crate or the Python package made.
fn prepared(db: &mut impl Connection) -> Result<Vec<Call>> {
    let sql = match db.dialect() {
        Dialect::MySql => "XA RECOVER",
        Dialect::Postgres => {
            "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()"
        }
    };
    let call = |row: &Vec<String>| {
        let (gid, branch) = match row.as_slice() {
            [name] => {
                name.strip_prefix(PREFIX)?.split_once(':').map(|(branch, gid)| (gid, branch))?
            }
            [format, gid_bytes, _, data] if format.parse() == Ok(FORMAT_ID) => {
                data.split_at_checked(gid_bytes.parse().ok()?)?
            }
            _ => return None,
        };
        Call::new("xa", gid, branch, "action").ok()
    };
    match db.rows(sql, &[]) {
        Err(error) if error.has_code(&MAY_NOT_LIST) => Err(Error::Invalid(format!(
            "MySQL refuses XA RECOVER ({error}); run GRANT XA_RECOVER_ADMIN ON *.* for this user"
        ))),
        rows => Ok(rows?.iter().filter_map(call).collect()),
    }
}
