//! Copies the source's data before it is followed.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `target` | what it needs of the SQL engine |
//! | `plan` | what it is going to create |
//! | `copy` | copies that, and resumes after a failure |
//! | `literals` | writes copied rows as SQL |
//! | `programs` | stored programs |
//! | `mariadb` | MariaDB's own features of tables |
//! | `semantics` | what may give other results here although the rows are equal |
//! | `portable` | the definitions that mean the same everywhere |
//! | `renames` | notices what is renamed during the copy |
//! | `stale` | the databases whose rows do not belong to the replica's position |

pub mod copy;
pub mod literals;
pub mod mariadb;
pub mod plan;
pub mod portable;
pub mod programs;
pub mod renames;
pub mod semantics;
pub mod stale;
pub mod target;
