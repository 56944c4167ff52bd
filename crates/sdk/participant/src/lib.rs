//! For services that take part in transactions across services.
//!
//! The coordinator calls a branch at least once, and calls may arrive in any order. A [`Barrier`]
//! makes that harmless. It runs a branch's work in one local transaction together with a row that
//! records the call:
//!
//! ```
//! use underpin_participant::{Barrier, Call, Connection, Error, http_reply};
//!
//! /// Handles `POST /debit?gid=…&trans_type=saga&branch_id=01&op=action`.
//! fn debit(db: &mut impl Connection, call: &Call) -> (u16, String) {
//!     let result = Barrier::default().run(db, call, |db| {
//!         let sql = "UPDATE accounts SET balance = balance - 30 WHERE name = ? AND balance >= 30";
//!         match db.change(sql, &["bob"])? {
//!             0 => Err(Error::Failure("bob has too little money".into())),
//!             _ => Ok(()),
//!         }
//!     });
//!     http_reply(&result)
//! }
//! ```
//!
//! | type | what it is for |
//! | --- | --- |
//! | [`Barrier`], [`StoreBarrier`] | saga, TCC and message branches, in SQL or in Underpin |
//! | [`Xa`] | XA branches, and recovery of those that were left prepared |
//! | [`Outbox`], [`Inbox`] | the two ends of the local message table |
//! | [`Coordinator`] | starting global transactions |
//!
//! The features `mariadb` and `postgres` implement [`Connection`] for the crates `mysql` and
//! `postgres`. The work gets the driver's own connection, so it can use the driver's whole API. All
//! calls block. The tables are the same as those of the Python package.

mod barrier;
mod call;
mod coordinator;
pub mod http;
mod messages;
mod sql;
mod store_barrier;
mod xa;

pub use barrier::Barrier;
pub use call::{Call, Error, Outcome, Result, http_reply};
pub use coordinator::{Branches, Coordinator, HalfMessage, Step};
pub use messages::{Inbox, Outbox};
pub use sql::{Connection, Dialect, Table};
pub use store_barrier::StoreBarrier;
pub use xa::{Recovery, Xa};
