//! The statements that are neither queries nor changes of rows or definitions.
//!
//! | module | what it runs |
//! | --- | --- |
//! | `set` | SET |
//! | `show`, `show_programs` | SHOW and DESCRIBE |
//! | `accounts` | GRANT and REVOKE, and what the statements about accounts share |
//! | `users`, `roles` | CREATE USER, SET ROLE and their relatives |
//! | `show_accounts` | SHOW GRANTS and SHOW CREATE USER |
//! | `lock_tables` | LOCK TABLES |
//! | `trigger_tables` | nothing; it finds the tables that LOCK TABLES locks for triggers |
//! | `xa` | XA START, XA COMMIT and the others |
//! | `replication` | START REPLICA, PROMOTE REPLICA, CREATE CHANGEFEED and their relatives |

pub mod accounts;
pub mod lock_tables;
pub mod replication;
pub mod roles;
pub mod set;
pub mod show;
mod show_accounts;
mod show_programs;
mod trigger_tables;
mod users;
pub mod xa;
