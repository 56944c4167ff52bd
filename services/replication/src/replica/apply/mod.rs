//! From the relay log to the tables.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `session` | what it needs of the SQL engine |
//! | `applier` | applies transactions in batches, with their position |
//! | `actions` | turns events into what the applier has to do |
//! | `schema_change` | runs a schema change, or has its tables copied again |
//! | `recopier` | copies such tables while the applier follows the rest |
//! | `verifier` | compares a table's definition with the source's before it gets rows |
//! | `probe` | looks at a table of the source |

pub mod actions;
pub mod applier;
pub mod probe;
pub mod recopier;
pub mod schema_change;
pub mod session;
pub mod verifier;
