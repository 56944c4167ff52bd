//! RocketMQ 5's gRPC protocol on topics, and the same operations over HTTP.
//!
//! Delayed and half messages are [`topics::held`], and consumption is [`topics::queue`]. This crate
//! translates requests for them, and finds a producer to ask about a half message.
//!
//! | module | its job |
//! | --- | --- |
//! | `grpc` | the service `apache.rocketmq.v2.MessagingService`, with its logins |
//! | `http` | the routes below `/v1/messages`, for programs, the page and the command line |
//! | `broker` | what both have in common: permissions, limits, sending and deciding |
//! | `message` | how a message is stored as a record |
//! | `filter` | tag and SQL92 expressions |
//! | `check_back` | asks a connected producer on any node, or a URL |
//! | `renewals` | keeps a push consumer's messages invisible while it works on them |
//! | `cli` | `underpin message` |

mod broker;
mod check_back;
mod cli;
mod error;
mod filter;
mod grpc;
mod http;
mod message;
mod proto;
mod renewals;
mod settings;

use kit::{Context, Service, Started, Tab};

/// What this service adds to the binary. It uses the permissions of topics.
pub const SERVICE: Service = Service {
    name: "rocketmq",
    settings: settings::SETTINGS,
    listeners: &[kit::GRPC],
    tab: Some(Tab {
        id: "messages",
        title: "Messages",
        files: &[("messages.js", include_str!("../page/messages.js"))],
    }),
    openapi: include_str!("http/openapi.json"),
    commands: &[cli::MESSAGE],
    start,
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    let broker = broker::Broker::new(context);
    check_back::start(&broker);
    Ok(Started { grpc: grpc::routes(&broker), http: http::routes(&broker), ..Started::default() })
}
