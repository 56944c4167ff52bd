//! A coordinator for transactions across services, on the wire of DTM.
//!
//! It runs sagas, TCC, XA, two-phase messages and workflows. Each global transaction is one row in
//! a sharded system bucket, so any node takes any request, and any node finishes what another began.
//!
//! A saga's `submit` goes through these modules:
//!
//! | module | what it does |
//! | --- | --- |
//! | `api` | parses HTTP, JSON-RPC or gRPC, and checks permissions |
//! | `coordinator` | checks the addresses, and chooses the change to the transaction |
//! | `transaction` | the pure state machine: applies the change, and says which calls are due |
//! | `driver` | commits the row, makes the calls, records their outcomes, and repeats |
//! | `store` | the layout of rows, timers and indexes |
//! | `participants` | the allowed hosts, and the clients that make the calls |
//! | `scanner` | wakes transactions whose timers are due: retries, timeouts, crashed nodes |
//!
//! A call is made at least once, and may arrive late or twice. Participants make that harmless
//! with a barrier, which the crate `underpin-participant` and the Python package provide.

mod api;
mod check_back;
mod cli;
mod coordinator;
mod driver;
mod error;
mod limits;
mod listing;
mod metrics;
mod participants;
mod restore;
mod scanner;
mod settings;
#[cfg(test)]
mod simulation;
mod store;
mod topics;
mod transaction;

use coordinator::Coordinator;
use driver::Driver;
use kit::{Context, Service, Started, Tab};
use participants::connect::Guard;
use participants::network::Network;
use std::sync::Arc;

/// The coordinator's declaration.
pub const SERVICE: Service = Service {
    name: "coordinator",
    settings: settings::SETTINGS,
    listeners: &[kit::GRPC],
    actions: api::ACTIONS,
    tab: Some(Tab {
        id: "transactions",
        title: "Transactions",
        files: &[
            ("transactions.js", include_str!("../page/transactions.js")),
            ("transactions.css", include_str!("../page/transactions.css")),
        ],
    }),
    openapi: include_str!("api/openapi.json"),
    commands: &[cli::TXN],
    start,
    restore: restore::RULES,
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    let settings = context.settings();
    let allowed = settings.live(settings::allowed_hosts);
    let calls_max =
        settings.live(|it| usize::try_from(it.number("calls_per_destination")).unwrap_or(1));
    let network = Arc::new(Network::new(Guard::new(allowed, context.clone()), calls_max));
    check_back::serve(context, network.clone());
    let (db, options) = (context.database().clone(), settings.live(settings::options));
    let coordinator = Coordinator::new(Driver::new(db, options, network, context.metrics()));
    let (settings, scanning) = (settings.clone(), coordinator.clone());
    context.database().spawn(async move {
        // A node that may call nobody leaves due transactions to the others, and costs nothing idle.
        settings.until(|it| !settings::allowed_hosts(it).is_empty()).await;
        scanning.scan();
    });
    context.probe_bucket(store::BUCKET);
    let node = api::Node { context: context.clone(), coordinator };
    Ok(Started {
        grpc: api::grpc::routes(node.clone()),
        http: api::http_routes(node),
        ..Started::default()
    })
}
