//! The coordinators in simulated clusters.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `groups` | whole brokers, a consumer group and its offsets |
//! | `pipeline` | the transaction coordinator and the partitions' logs |
//! | `waits` | the syncs and round trips that a producer waits for |

mod groups;
mod pipeline;
mod waits;
