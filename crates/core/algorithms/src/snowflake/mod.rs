//! Snowflake: unique numbers with the time in them, made without asking anybody.
//!
//! An id is a time, the number of the worker that made it, and a sequence number (Twitter's Snowflake,
//! 2010). Two workers with one number, or one whose clock went back, make the same id twice. Here
//! neither can happen, whatever clocks do, because a [`Generator`] may use only a [`Window`]: this
//! worker number, from this tick and before that one. Whoever hands out windows (`state::id`, in a
//! log) never gives out a tick of a worker twice. So clocks decide how an id looks, and never whether
//! it is unique.
//!
//! ```text
//! window of worker 7:   [ 1000 ........ 4000 )         ids of ticks 1000 to 3999
//! its owner is lost, another has worker 7:
//!                                        [ 4000 ...... 7000 )
//! the lost one comes back and goes on to 3999, or asks for more and is refused
//! ```
//!
//! Within a window the places are numbered through: tick times sequence numbers, plus the sequence
//! number. A generator hands out places in order, so its ids grow.
//!
//! A [`Stock`] is what those who make ids keep: a generator, or numbers of a range, and what to ask for
//! next.

mod generator;
mod layout;
mod recipe;
mod stock;
#[cfg(test)]
mod tests;
pub mod ulid;

pub use generator::{Generator, Places, Policy, Refused, Window};
pub use layout::{EPOCHS, Layout, Parts};
pub use recipe::Recipe;
pub use stock::{RANGE_MIN, Refill, Run, Short, Stock, Supply};
