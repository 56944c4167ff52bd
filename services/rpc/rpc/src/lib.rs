//! The typed RPC API: keys, transactions, watches, locks, elections, ids, messages and functions.
//!
//! `api/underpin/v1/underpin.proto` defines the API, and `api/underpin.thrift` is generated from
//! it. Both protocols lead to the same methods, and a method speaks to this node's Redis gateway
//! as the calling user. Access rules, the audit log and consistency levels are therefore the same
//! for RPC clients and Redis clients.
//!
//! ```text
//! grpc ─────────────────┐
//!                       ├─▶ methods ─▶ call ─▶ gateway ─▶ the node
//! thrift ─▶ transcode ──┘                └─▶ request_ids ─▶ the system bucket _rpc
//! ```
//!
//! | module | its job |
//! | --- | --- |
//! | `grpc` | the gRPC service, with health checks and reflection |
//! | `thrift` | Thrift's two protocols and two transports |
//! | `methods` | what each method means, in Redis commands |
//! | `call` | one call's user, consistency level and token |
//! | `gateway` | pooled connections to the Redis gateway |
//! | `request_ids` | how a repeated write takes effect once |
//! | `error` | status codes that are safe under automatic retries |
//! | `http` | the IDL files and call counts, for the web page |

mod call;
mod error;
mod gateway;
mod grpc;
mod http;
mod limits;
mod methods;
mod metrics;
mod proto;
mod reply;
mod request_ids;
mod thrift;

pub use grpc::codec::Raw;

use kit::{Context, Listener, Service, Started, Tab};
use std::sync::Arc;

/// The service's declaration.
pub const SERVICE: Service = Service {
    name: "rpc",
    listeners: &[kit::GRPC, THRIFT],
    tab: Some(Tab {
        id: "rpc",
        title: "RPC",
        files: &[("rpc.js", include_str!("../page/rpc.js"))],
    }),
    openapi: include_str!("../openapi.json"),
    descriptors: proto::DESCRIPTORS,
    start,
    restore: request_ids::RESTORE,
    ..Service::EMPTY
};

const THRIFT: Listener = Listener {
    name: "thrift",
    protocol: "Thrift",
    default_port: 9190,
    refusal: b"",
    when_closed: b"",
    serves_over_limit: true,
};

/// What all calls on one node share.
struct Server {
    context: Context,
    pool: Arc<gateway::Pool>,
    sessions: request_ids::Sessions,
    metrics: metrics::Metrics,
}

fn start(context: &Context) -> Result<Started, String> {
    let server = Arc::new(Server {
        context: context.clone(),
        pool: Arc::new(gateway::Pool::new(context.clone())),
        sessions: request_ids::Sessions::default(),
        metrics: metrics::Metrics::new(context.metrics()),
    });
    Ok(Started {
        http: http::routes(&server),
        grpc: grpc::routes(&server)?,
        streams: vec![(THRIFT.name, thrift::handler(server))],
        ..Started::default()
    })
}
