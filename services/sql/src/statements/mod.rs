//! The statements that are neither queries nor changes of rows or definitions.
//!
//! | module | what it runs |
//! | --- | --- |
//! | `set` | SET |
//! | `show` | SHOW and DESCRIBE |
//! | `accounts` | CREATE USER, GRANT and their relatives |
//! | `lock_tables` | LOCK TABLES |
//! | `xa` | XA START, XA COMMIT and the others |
//! | `replication`, `replica_status` | START REPLICA, SHOW REPLICA STATUS and their relatives |
//! | `promotion` | PROMOTE REPLICA and SHOW FORMER SOURCE |
//! | `changefeeds` | CREATE, DROP and SHOW CHANGEFEED |

pub mod accounts;
mod changefeeds;
pub mod lock_tables;
pub mod promotion;
mod replica_status;
pub mod replication;
pub mod set;
pub mod show;
pub mod xa;
