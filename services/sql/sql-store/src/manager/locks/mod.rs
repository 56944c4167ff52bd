//! Who holds which locks, and who waits. It is a part of the [core](crate::manager::core), and as pure.

mod granted;
mod holders;
mod intervals;
mod outlines;
mod table;

pub use granted::{Granted, Owner};
pub use holders::{Admission, CallId, Holders, StoredLocks};
pub use outlines::{Answers, Question, Spill, Wanted};
