//! Topics: the message queue behind Kafka's and RocketMQ's protocols.
//!
//! A topic is a row in a system bucket and one [log](handle::db::log) for each partition. Any node
//! serves any topic. The protocols use this crate through [`Topics`].
//!
//! | module | what it is about |
//! | --- | --- |
//! | `catalog` | which topics exist; creating, changing and deleting them |
//! | `config` | a topic's configuration |
//! | [`defaults`], `inherited` | the cluster's defaults for that configuration |
//! | [`records`] | records, batches and their compression |
//! | `partition` | producing to a partition and reading it |
//! | `pipeline` | several batches of one connection in flight to a partition |
//! | `lent_ids` | the producer ids with which a pipeline numbers batches that have none |
//! | `sequences` | producers that outlive the deletion of their topic |
//! | `groups` | consumer groups and their offsets |
//! | [`sender`] | exactly-once delivery of the messages that wait in rows |
//! | [`held`] | delayed messages and half messages |
//! | [`outbox`] | messages that commit with the rows of another service |
//! | [`commits`] | messages that SQL transactions have committed |
//! | [`queue`] | consuming single messages: invisibility, retries and dead letters |
//! | `quota` | keeping a topic within its `quota.bytes` |
//! | `validation` | checking records against the schema registry |
//! | `timestamps` | which timestamps a topic takes, and how they extend its retention |
//! | `compaction` | keeping only the last record of each key |
//! | `lag`, `lag_history` | how far groups are behind, now and over the last day |
//! | `janitor` | what runs in the background: compaction, the metrics of lag, unfinished changes |
//! | `purge` | deleting what a deleted topic has left behind |
//! | `probe`, `usage` | whether topics are available, and how large each is |
//! | [`permissions`] | what users can be allowed |
//! | `http`, `cli` | the HTTP API, and the commands that use it |
//! | `backup` | the records in `underpin backup` and `underpin restore` |
//! | `rounds` | restored batches that their senders must not send again |

mod backup;
mod catalog;
mod cli;
pub mod commits;
mod compaction;
mod config;
pub mod defaults;
mod error;
mod groups;
pub mod held;
mod http;
mod inherited;
mod janitor;
mod lag;
mod lag_history;
mod lent_ids;
pub mod outbox;
mod partition;
pub mod permissions;
mod pipeline;
mod probe;
mod purge;
pub mod queue;
mod quota;
pub mod records;
mod restore;
mod rounds;
pub mod sender;
mod sequences;
#[cfg(test)]
mod tests;
mod timestamps;
mod topics;
mod usage;
mod validation;

pub use catalog::{Catalog, Topic};
pub use config::{
    CONFIG_KEYS, Config, ConfigKey, ConfigKind, IMPORT_CAUGHT_UP, IMPORT_DEADLINE, IMPORT_ENDED,
    IMPORT_KEYS, IMPORT_SOURCE, REPLICAS, REPLICATION_FACTOR, TopicType,
};
pub use error::{Error, Result};
pub use groups::{Group, Groups, Offset, Offsets, Owner};
pub use partition::{Fetched, Partition};
pub use pipeline::{Pipeline, Turn};
pub use records::Record;
pub use timestamps::CENTURY_MS;
pub use topics::Topics;

use kit::{Context, Service, Started, Tab};
use rounds::Round;

/// What this service adds to the binary.
pub const SERVICE: Service = Service {
    name: defaults::SECTION,
    settings: defaults::SETTINGS,
    actions: permissions::ALL,
    tab: Some(Tab {
        id: "topics",
        title: "Topics",
        files: &[
            ("topics.js", include_str!("../page/topics.js")),
            ("topics-api.js", include_str!("../page/topics-api.js")),
            ("topics-groups.js", include_str!("../page/topics-groups.js")),
            ("topics-reader.js", include_str!("../page/topics-reader.js")),
            ("topics-records.js", include_str!("../page/topics-records.js")),
        ],
    }),
    openapi: include_str!("http/openapi.json"),
    commands: cli::COMMANDS,
    sections: &[&cli::apply::Topics],
    backup: Some(&backup::BACKUP),
    restore: restore::RULES,
    extract: Some(&backup::EXTRACT),
    start,
    ..Service::EMPTY
};

fn start(context: &Context) -> std::result::Result<Started, String> {
    let topics = Topics::new(context.database());
    topics.catalog().watch_outages();
    let history = lag_history::LagHistory::start(&context.peers());
    janitor::start(context, &topics, &history);
    let (own, inheriting) = (context.clone(), topics.clone());
    let follow = move || defaults::follow(own.clone(), inheriting.clone());
    context.database().spawn(kit::resources::tasks::supervise("topics-defaults", follow));
    probe::register(context, &topics);
    usage::register(context, &topics);
    let http = http::routes(context, &topics).layer(axum::Extension(history));
    context.at_reopening(move |_| {
        let topics = topics.clone();
        async move { topics.catalog().provision_all().await.map_err(|error| error.to_string()) }
    });
    Ok(Started { http, maintenance: http::maintenance(context), ..Started::default() })
}
