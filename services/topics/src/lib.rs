//! Topics: the message queue behind Kafka's and RocketMQ's protocols.
//!
//! A topic is a row in a system bucket and one [log](handle::db::log) for each partition. Any node
//! serves any topic. The protocols use this crate through [`Topics`].
//!
//! | module | what it is about |
//! | --- | --- |
//! | `catalog` | which topics exist; creating, changing and deleting them |
//! | `config` | a topic's configuration |
//! | [`records`] | records, batches and their compression |
//! | `partition` | producing to a partition and reading it |
//! | `groups` | consumer groups and their offsets |
//! | [`held`] | delayed messages and half messages |
//! | [`queue`] | consuming single messages: invisibility, retries and dead letters |
//! | [`permissions`] | what users can be allowed |

mod catalog;
mod config;
mod error;
mod groups;
pub mod held;
mod janitor;
mod partition;
pub mod permissions;
pub mod queue;
pub mod records;
#[cfg(test)]
mod tests;
mod topics;

pub use catalog::{Catalog, Topic};
pub use config::{CONFIG_KEYS, Config, ConfigKey, ConfigKind, TopicType};
pub use error::{Error, Result};
pub use groups::{Group, Groups, Offset, Offsets};
pub use partition::{Fetched, Partition};
pub use records::Record;
pub use topics::Topics;

use kit::{Context, Service, Started};

/// What this service adds to the binary.
pub const SERVICE: Service =
    Service { name: "topics", actions: permissions::ALL, start, ..Service::EMPTY };

fn start(context: &Context) -> std::result::Result<Started, String> {
    let topics = Topics::new(context.database());
    context.database().spawn(janitor::run(context.clone(), topics));
    Ok(Started::default())
}
