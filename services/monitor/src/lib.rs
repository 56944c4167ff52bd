//! Availability, as the cluster measures it itself, and the requests that it is running.
//!
//! Every node probes a read and a write, and notes when its probes succeeded. The cluster was
//! available whenever any node's did. The nodes therefore merge what they have noted, and the gaps
//! that remain are the outages, including those during which no node was running. The same is done
//! for each service that has registered a probe.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `uptime` | the spans of time in which probes succeeded |
//! | `file` | keeping them on the node's disk, since an outage cannot be stored in the cluster |
//! | `prober` | the probes, and the exchange with other nodes |
//! | `services` | the health and availability of each service, and who holds each role |
//! | `report` | the metrics and the HTTP route |
//! | `requests`, `top` | list and end the running requests, over HTTP and as `underpin top` |
//! | `slow` | `underpin slow`, which lists the slow SQL statements and Redis commands |

mod file;
mod prober;
mod report;
mod requests;
mod services;
mod slow;
mod top;
mod uptime;

use kit::{Context, Service, Setting, Started, Tab};

/// What this service adds to the binary.
pub const SERVICE: Service = Service {
    name: "monitor",
    settings: &[Setting::number("probe_seconds", 0, 60, "1").may_differ().about(&[
        "The time between two probes with which this node measures the cluster's availability.",
        "With 0 it sends none.",
    ])],
    actions: &[requests::TOP, requests::KILL, kit::metrics::READ],
    commands: &[top::TOP, slow::SLOW],
    tab: Some(Tab {
        id: "availability",
        title: "Availability",
        files: &[("availability.js", include_str!("../page/availability.js"))],
    }),
    openapi: include_str!("openapi.json"),
    start,
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    let context = &context.for_maintenance();
    let prober = prober::start(context);
    let services = services::Services::start(context, &prober);
    let maintenance = report::routes(context, prober, services).merge(requests::routes(context));
    Ok(Started { maintenance, ..Started::default() })
}
