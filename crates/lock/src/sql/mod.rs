//! A lock in a database: a row under a unique index, with its owner, how often that has it, and when the
//! lease ends.
//!
//! ```text
//! name     owner      entries  expires                     fence
//! reports  5f0c81…    1        2031-05-04 10:00:12.482011  318
//! ```
//!
//! The database's clock decides, so clients need not agree on the time. The table `underpin_locks` is made
//! when it is missing. A lock that was released keeps its row, so that its next fence is a higher one.
//!
//! Who waits stands in line for one of the database's own advisory locks, which the owner keeps as long as
//! its connection lasts: nobody asks again and again. That line is for comfort only; the row says who has
//! the lock. If an owner stands still, or its connection breaks, the next one takes the row over when the
//! lease is over.
//!
//! Where the data that the lock protects lie in the same database, [`Version`] often does without a lock.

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
    /// What it is told.
    const STATEMENTS: Statements;

    /// Carries out one statement. Values are texts, whatever they become there.
    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure>;
}

/// What a database answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Rows of texts; nothing is an empty one.
    pub rows: Vec<Vec<String>>,
    /// Rows that were changed.
    pub changed: u64,
}

/// Why it did not do it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// There is no such table.
    Missing,
    /// Others were in its way for too long. Nothing happened.
    Busy,
    /// The connection is lost, and the outcome may be unknown.
    Lost(String),
    /// It can't be done.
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

/// The statements of a kind of database, each with its values.
#[derive(Clone, Copy, Debug)]
pub struct Statements {
    /// Makes the table.
    pub create: &'static str,
    /// Stands in line, for so many milliseconds; the last cell is 1 if its turn came. Name, milliseconds.
    pub line: &'static str,
    /// Leaves the line. Name.
    pub unline: &'static str,
    /// Takes the row if it is free. Name, owner, microseconds.
    pub take: &'static str,
    /// Owner, fence, and for how many microseconds. Name.
    pub look: &'static str,
    /// Has the lease begin again if it is not over. Microseconds, count, name, owner.
    pub keep: &'static str,
    /// Ends it. Name, owner.
    pub leave: &'static str,
    /// How a value is written in a statement: by its number, or always the same.
    pub value: fn(usize) -> String,
}

/// Nobody stands in line for longer without a look at the row: its owner may stand still.
const LINE: Duration = Duration::from_secs(1);
/// How often the first in line looks, if the owner has a row and no connection.
const LOOK: Duration = Duration::from_millis(20);
/// The longest name that the index takes.
const NAME_MAX: usize = 255;

/// A lock's row.
#[derive(Debug)]
pub struct Sql<D> {
    database: D,
    name: String,
    owner: String,
    /// Whether this connection is the first in line.
    first: bool,
}

impl<D: Database> Sql<D> {
    /// The lock `name` for a new owner. Nothing is asked yet.
    pub fn new(database: D, name: &str) -> Sql<D> {
        Sql { database, name: name.to_owned(), owner: owner(), first: false }
    }

    /// Carries out a statement that may be carried out twice: a connection may have ended with its server
    /// long ago. The table is made if there is none.
    fn run(&mut self, statement: &str, values: &[&str]) -> Result<Answer, Failure> {
        let mut answer = self.database.run(statement, values);
        if matches!(answer, Err(Failure::Lost(_))) {
            self.first = false;
            answer = self.database.run(statement, values);
        }
        if answer == Err(Failure::Missing) {
            let made = self.database.run(D::STATEMENTS.create, &[]);
            // Two that make it at the same time disturb each other in some databases.
            answer = self.database.run(statement, values);
            if answer == Err(Failure::Missing) {
                made?;
            }
        }
        answer
    }

    /// Stands in line. Who can't, because a connection broke or the database's own timeout came late (it
    /// does when a clock was moved), looks at the row all the same.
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
            // If that fails, the connection is lost, and the place with it.
            let _ = self.run(D::STATEMENTS.unline, &[&name]);
        }
    }

    /// Tries to take the row: the fence if it is this owner's now, else how long the other one has it.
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
