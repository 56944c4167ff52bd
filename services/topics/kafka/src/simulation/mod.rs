//! The coordinators in simulated clusters.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `groups` | whole brokers, a consumer group and its offsets |
//! | `pipeline` | the transaction coordinator and the partitions' logs |

mod groups;
mod pipeline;
