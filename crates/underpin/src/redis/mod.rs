//! `underpin import` and `underpin export`: from Redis, and back.

mod address;
mod changes;
mod ends;
mod export;
mod import;
mod input;
pub mod ordered;
pub mod pieces;
mod primary;
mod spool;
mod store;

pub use address::Address;
pub use export::{Export, run as export};
pub use import::{Import, run as import};
