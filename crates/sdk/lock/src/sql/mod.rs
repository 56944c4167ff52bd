//! A lock in a SQL database: a row under a unique index, with the owner, its count of acquisitions,
//! and the lease's expiry.
//!
//! ```text
//! name     owner      entries  expires                     fence
//! reports  5f0c81…    1        2031-05-04 10:00:12.482011  318
//! ```
//!
//! The database's clock decides, so clients need not agree on the time. The table `underpin_locks` is made
//! when it is missing. A lock that was released keeps its row, so that its next fence is a higher one.
//!
//! Waiters queue for an advisory lock of the database, which the owner holds for as long as its
//! connection lasts, so they need not poll. That queue is only an optimisation, and the row decides
//! who has the lock. If the owner pauses or loses its connection, the next waiter takes over the
//! row when the lease expires.
//!
//! If the protected data is in the same database, [`Version`] can often replace the lock.

#[cfg(feature = "mariadb")]
mod mariadb;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(any(feature = "mariadb", feature = "postgres"))]
mod tls;
mod version;

#[cfg(feature = "mariadb")]
pub use mariadb::MariaDb;
#[cfg(feature = "postgres")]
pub use postgres::Postgres;
pub use version::Version;

use crate::{Backend, Error, Grant, end, owner};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A connection to a database, made when it is first needed and again after it was lost.
pub trait Database: Send + 'static {
    /// The statements in this database's dialect.
    const STATEMENTS: Statements;

    /// Executes one statement. Values are passed as text, whatever their columns' types.
    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure>;
}

/// What a database answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// The rows, as text. `NULL` is an empty string.
    pub rows: Vec<Vec<String>>,
    /// Rows that were changed.
    pub changed: u64,
}

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// There is no such table.
    Missing,
    /// A lock wait timed out, or the statement conflicted with another. Nothing happened.
    Busy,
    /// The connection is lost, and the outcome may be unknown.
    Lost(String),
    /// The database refused the statement.
    Refused(String),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        match failure {
            Failure::Missing => Error::Refused("the table is missing".into()),
            Failure::Busy => Error::Unreachable("other transactions were in the way".into()),
            Failure::Lost(why) => Error::Unreachable(why),
            Failure::Refused(why) => Error::Refused(why),
        }
    }
}

/// The statements for one kind of database. Each field lists its parameters in order.
#[derive(Clone, Copy, Debug)]
pub struct Statements {
    /// Creates the table.
    pub create: &'static str,
    /// Waits for the advisory lock; the last column is 1 if it was granted. Parameters: name,
    /// timeout in milliseconds.
    pub line: &'static str,
    /// Releases the advisory lock. Parameter: name.
    pub unline: &'static str,
    /// Takes the row if it is free. Parameters: name, owner, lease in microseconds.
    pub take: &'static str,
    /// Selects the owner, the fencing token and the remaining microseconds. Parameter: name.
    pub look: &'static str,
    /// Renews the lease unless it has expired. Parameters: lease in microseconds, count, name,
    /// owner.
    pub keep: &'static str,
    /// Ends the lease. Parameters: name, owner.
    pub leave: &'static str,
    /// The placeholder of the parameter with this number, such as `$1` or `?`.
    pub value: fn(usize) -> String,
}

/// The longest wait for the advisory lock before the row is checked, since its owner may have
/// paused.
const LINE: Duration = Duration::from_secs(1);
/// How often the first waiter polls the row, while its owner has lost its connection.
const LOOK: Duration = Duration::from_millis(20);
/// The longest name that the index takes.
const NAME_MAX: usize = 255;

/// A lock's row.
#[derive(Debug)]
pub struct Sql<D> {
    database: D,
    name: String,
    owner: String,
    /// Whether this connection holds the advisory lock.
    first: bool,
}

impl<D: Database> Sql<D> {
    /// The lock `name` for a new owner. It sends no request yet.
    pub fn new(database: D, name: &str) -> Sql<D> {
        Sql { database, name: name.to_owned(), owner: owner(), first: false }
    }

    /// Executes a statement that is safe to repeat. It retries once on a new connection, since the
    /// old one may have died while idle. It creates the table if that is missing.
    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure> {
        let mut answer = self.database.run(statement, values);
        if matches!(answer, Err(Failure::Lost(_))) {
            self.first = false;
            answer = self.database.run(statement, values);
        }
        if answer == Err(Failure::Missing) {
            let made = self.database.run(D::STATEMENTS.create, &[]);
            // In some databases, concurrent attempts to create it fail although the table then
            // exists.
            answer = self.database.run(statement, values);
            if answer == Err(Failure::Missing) {
                made?;
            }
        }
        answer
    }

    /// Waits for the advisory lock. A broken connection or a late timeout in the database, which a
    /// clock change can cause, is no error: the caller checks the row anyway.
    fn join_queue(&mut self, limit: Duration) -> Result<(), Failure> {
        let ms = limit.as_millis().max(1).to_string();
        self.first = match self.database.run(D::STATEMENTS.line, &[&self.name, &ms]) {
            Ok(answer) => {
                answer.rows.first().and_then(|row| row.last()).is_some_and(|is| is == "1")
            }
            Err(Failure::Busy | Failure::Lost(_)) => false,
            Err(failure) => return Err(failure),
        };
        Ok(())
    }

    fn leave_queue(&mut self) {
        if std::mem::take(&mut self.first) {
            let name = self.name.clone();
            // If this fails, the connection is lost, which releases the advisory lock too.
            let _ = self.run(D::STATEMENTS.unline, &[&name]);
        }
    }

    /// Tries to take the row. Returns the fencing token on success, and otherwise the rest of the
    /// other owner's lease.
    fn attempt(&mut self, lease: Duration) -> Result<Result<u64, Duration>, Failure> {
        let (name, owner, us) = (self.name.clone(), self.owner.clone(), micros(lease));
        match self.run(D::STATEMENTS.take, &[&name, &owner, &us]) {
            Ok(_) | Err(Failure::Busy) => {}
            Err(failure) => return Err(failure),
        }
        let answer = self.run(D::STATEMENTS.look, &[&name])?;
        let number = |cell: &String| cell.parse::<u64>().unwrap_or(0);
        Ok(match answer.rows.first().map(Vec::as_slice) {
            Some([holder, fence, left]) if *holder == owner && number(left) > 0 => {
                Ok(number(fence))
            }
            Some([_, _, left]) => Err(Duration::from_micros(number(left))),
            _ => Err(Duration::ZERO),
        })
    }
}

fn micros(lease: Duration) -> String {
    lease.as_micros().to_string()
}

impl<D: Database> Backend for Sql<D> {
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error> {
        if self.name.is_empty() || self.name.chars().count() > NAME_MAX {
            let length = self.name.chars().count();
            let why = format!("a name of {length} characters: it has from 1 to {NAME_MAX}");
            return Err(Error::Refused(why));
        }
        let left = || deadline.saturating_duration_since(Instant::now());
        loop {
            if !self.first {
                self.join_queue(left().min(LINE))?;
            }
            let asked = Instant::now();
            match self.attempt(lease)? {
                Ok(fence) => {
                    return Ok(Some(Grant { until: end(asked, lease), fence: Some(fence) }));
                }
                Err(_) if left().is_zero() => {
                    self.leave_queue();
                    return Ok(None);
                }
                Err(other) if self.first => sleep(other.min(LOOK).min(left())),
                Err(_) => {}
            }
        }
    }

    fn keep(&mut self, lease: Duration, count: u32) -> Result<Option<Instant>, Error> {
        let (name, owner) = (self.name.clone(), self.owner.clone());
        let asked = Instant::now();
        let (us, count) = (micros(lease), count.to_string());
        let kept = self.run(D::STATEMENTS.keep, &[&us, &count, &name, &owner])?.changed > 0;
        Ok(kept.then(|| end(asked, lease)))
    }

    fn leave(&mut self) -> Result<bool, Error> {
        let (name, owner) = (self.name.clone(), self.owner.clone());
        let left = match self.database.run(D::STATEMENTS.leave, &[&name, &owner]) {
            // It may have been carried out, and then there is nothing left to change.
            Err(Failure::Lost(_)) => {
                self.first = false;
                self.run(D::STATEMENTS.leave, &[&name, &owner]).map(|_| true)
            }
            answer => answer.map(|answer| answer.changed > 0),
        };
        self.leave_queue();
        Ok(left?)
    }
}
