//! The cluster as a replica of MySQL, MariaDB or another cluster.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `control` | what the statements do: change the source, start, stop, reset, promote |
//! | `filter` | which of the source's tables are replicated |
//! | `inventory`, `columns` | the tables and columns that another server has |
//! | `obstacles`, `plan` | what an import would meet, and what it is going to create |
//! | `meanings`, `plain` | what may give other results here although the rows are equal |
//! | `copy`, `progress` | copies the source's data before it is followed, and resumes that |
//! | `stale` | the databases whose rows do not belong to the position that an import has set |
//! | `snapshot` | a snapshot of the source at a known position, without stalling its writers |
//! | `hold` | keeps the applier at that position |
//! | `compare`, `digest` | compares tables with the source's, and names the rows that differ |
//! | `compare_programs` | compares stored programs and views |
//! | `downstream` | brings a MySQL replica of this cluster to the position of a comparison |
//! | `coverage` | whether the source shows all of its tables, and logs all of their changes |
//! | `definitions` | the parts of a table's definition that are compared |
//! | `literals` | writes copied rows as SQL |
//! | `documents` | copies JSON documents with the types of their values |
//! | `state` | the stored configuration and positions |
//! | `password` | keeps the source's password sealed |
//! | `supervisor` | runs the receiver and the applier on one elected node |
//! | `connection`, `login` | a client of MySQL's protocol |
//! | `receiver`, `assembler` | from the source's events to transactions in the relay log |
//! | `annotation`, `functions` | which of MariaDB's row events do not stand for a REPLACE |
//! | `programs` | the stored programs that an import copies |
//! | `missing` | those that could not be created here |
//! | `facts`, `triggers`, `zone` | what the source's statements depend on and its binlog does not tell |
//! | `probe` | lets the applier look at a table of the source |
//! | `dialect` | spells out what a definition means on another server |
//! | `relay` | the relay log |
//! | `pieces`, `stream` | storing and reading a large transaction a part at a time |
//! | `replay` | a saved binlog as a relay log |
//! | `applier`, `actions` | from the relay log to tables |
//! | `session` | what the applier needs of the SQL engine |
//! | `schema_change` | runs a schema change, or has its tables copied again |
//! | `recopy`, `recopier` | the tables that are copied again, and the task that copies them |
//! | `subject` | what a statement of the source is about |
//! | `verifier` | compares a table's definition with the source's before it gets rows |
//! | `xa` | keeps prepared XA transactions until they end |
//! | `exclusion` | lets one promotion run at a time, and nothing interfere with it |
//! | `failover` | automatic promotion |
//! | `parting` | ends forwarding before a promotion, so that no acknowledged write is left behind |
//! | `switchover` | makes the source read-only, and waits for its last transaction |
//! | `fence`, `unreplicated` | keeps the former source read-only, and finds what only it has |
//! | `tail`, `renames` | reads the end of a binlog, and finds what is renamed during a copy |
//! | `upstream` | running clients' statements on the source |

mod actions;
mod annotation;
mod applier;
mod assembler;
mod columns;
mod compare;
mod compare_programs;
mod connection;
mod control;
mod copy;
mod coverage;
mod definitions;
pub mod dialect;
mod digest;
pub mod documents;
mod downstream;
mod exclusion;
mod facts;
mod failover;
mod features;
mod fence;
mod filter;
mod functions;
mod handle;
mod hold;
mod inventory;
mod literals;
mod login;
mod meanings;
mod missing;
mod obstacles;
mod options;
mod parting;
mod password;
mod pieces;
mod plain;
mod plan;
mod position;
mod probe;
mod programs;
mod progress;
mod receiver;
mod recopier;
mod recopy;
mod relay;
mod renames;
pub mod replay;
mod reset;
mod schema_change;
mod session;
mod snapshot;
mod stale;
mod state;
mod stream;
mod subject;
mod supervisor;
mod switchover;
mod tail;
mod target;
mod triggers;
mod unreplicated;
mod upstream;
mod verifier;
mod xa;
mod zone;

pub use compare::Comparison;
pub use control::{Roles, Status};
pub use copy::{Copied, Copier};
pub use downstream::compare_with_replica;
pub use exclusion::Exclusion;
pub use fence::{FormerSource, FormerState};
pub use filter::Filter;
pub use handle::Replica;
pub use meanings::is_compared;
pub use missing::{MissingProgram, program_name, warn_of_index};
pub use obstacles::Obstacle;
pub use options::Source;
pub use parting::Farewell;
pub use password::SECRETS;
pub use position::{Coordinates, Mark};
pub use probe::Probe;
pub use programs::Aspects;
pub use recopy::{ForeignKey, PendingCopy, warn_of_virtual_column};
pub use session::{Changes, Claim, Session};
pub use state::{BUCKET, Fault, Role};
pub use subject::Trigger;
pub use target::{RowVisitor, Target, ViewFindings};
pub use triggers::Triggers;
pub use upstream::{Answer, Upstream};
