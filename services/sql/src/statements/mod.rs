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
//! | `replication`, `replica_status` | START REPLICA, SHOW REPLICA STATUS and their relatives |
//! | `promotion` | PROMOTE REPLICA and SHOW FORMER SOURCE |
//! | `changefeeds` | CREATE, DROP and SHOW CHANGEFEED |

pub mod accounts;
pub mod changefeeds;
pub mod lock_tables;
pub mod promotion;
mod replica_status;
pub mod replication;
pub mod roles;
pub mod set;
pub mod show;
mod show_accounts;
mod show_programs;
mod trigger_tables;
mod users;
pub mod xa;
