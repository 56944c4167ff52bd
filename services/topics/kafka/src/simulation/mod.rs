//! The coordinators and the produce path in simulated clusters.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `groups` | whole brokers, a consumer group and its offsets |
//! | `order` | producers with five batches in flight |
//! | `pipeline` | the transaction coordinator and the partitions' logs |
//! | `waits` | the syncs and round trips that a producer waits for |

mod groups;
mod order;
mod pipeline;
mod waits;
