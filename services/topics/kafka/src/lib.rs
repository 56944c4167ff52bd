//! Kafka's protocol on [topics].
//!
//! Every node with a `kafka` listener is a broker, and any of them serves any partition. A Produce
//! request goes through `frames`, `connection`, `wire` and `api::produce` to the partition's log.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `wire` | the encoding, the messages, and the table of APIs and versions |
//! | `frames`, `connection` | one client's requests, and the order of their answers |
//! | `sasl` | logins with PLAIN and SCRAM |
//! | `api` | what each request means, and which permission it needs |
//! | `permissions` | which of a user's rules allow which operation |
//! | `errors` | which code a failure gets |
//! | `groups` | the group coordinator, for the classic protocol and that of KIP-848 |
//! | `members` | the HTTP route that says which client has which partitions |
//! | `transactions` | the transaction coordinator |
//! | `sweeper` | timeouts and expiry |
//! | `broker`, `brokers` | what a node's connections share, and which nodes are brokers |
//! | `import` | `underpin import kafka://…`, which is a client of another cluster |

mod api;
mod broker;
mod brokers;
mod connection;
mod errors;
mod frames;
mod groups;
mod import;
mod members;
mod metrics;
mod permissions;
mod sasl;
mod settings;
#[cfg(test)]
mod simulation;
mod stored;
mod sweeper;
#[cfg(test)]
mod tests;
mod transactions;
mod wire;

pub use import::{Import, Socket};

use broker::Broker;
use kit::resources::tasks::supervise;
use kit::{Context, Listener, Service, Started, StreamHandler};
use std::sync::Arc;

const LISTENER: Listener = Listener {
    name: "kafka",
    protocol: "Kafka",
    default_port: 9092,
    // The protocol has no answer without a request.
    refusal: b"",
    when_closed: b"",
    serves_over_limit: false,
};

/// What this service adds to the binary.
pub const SERVICE: Service = Service {
    name: "kafka",
    settings: settings::SETTINGS,
    listeners: &[LISTENER],
    actions: permissions::ACTIONS,
    openapi: include_str!("openapi.json"),
    start,
    restore: stored::RESTORE,
    producers: Some(transactions::saved::producers),
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    for (tls, listener) in [(false, "listen.kafka"), (true, "tls.kafka")] {
        if let Some(user) = settings::anonymous_user(context.settings(), tls) {
            tracing::warn!(
                "kafka.open_to_anyone_as gives anyone who reaches {listener} all rights of the user \
                 {user:?} without a login; an administrator's include changing every password"
            );
        }
    }
    let broker = Arc::new(Broker::new(context));
    broker.topics.catalog().watch_outages();
    let (db, one, other) = (context.database(), broker.clone(), broker.clone());
    db.spawn(supervise("kafka-transactions", move || sweeper::transactions(one.clone())));
    db.spawn(supervise("kafka-groups", move || sweeper::groups(other.clone())));
    let observer = broker.clone();
    db.spawn(supervise("kafka-outages", move || sweeper::outages(observer.clone())));
    let own = db.clone();
    context.at_reopening(move |margin| stored::skip_producer_ids(own.clone(), margin));
    let http = members::routes(broker.clone());
    let serve: StreamHandler =
        Arc::new(move |stream, client| Box::pin(connection::serve(broker.clone(), stream, client)));
    Ok(Started { http, streams: vec![(LISTENER.name, serve)], ..Started::default() })
}
