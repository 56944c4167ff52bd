//! The functions and system variables whose values depend on the session or the cluster.
//!
//! | module | what it does |
//! | --- | --- |
//! | `functions` | computes functions such as `USER()` and `GET_LOCK()` |
//! | `variables` | reads `@@name` |
//! | `gtids` | loads and sets the variables of replication, such as `gtid_executed` |

pub mod functions;
pub mod gtids;
pub mod variables;
