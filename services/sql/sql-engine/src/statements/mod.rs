//! The statements that change a session: SET, LOCK TABLES and XA.

pub(crate) mod lock_tables;
pub mod set;
mod trigger_tables;
pub(crate) mod xa;
