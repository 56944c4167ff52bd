//! Files, on S3's API.
//!
//! An object is a row in an ordered system bucket. The row holds a small body itself, and names
//! blobs in the chunk store for a larger one. An upload writes its blobs first. One transaction
//! then checks the request's conditions and stores the row, and from that moment the object exists
//! for every node.
//!
//! | module | what it does |
//! | --- | --- |
//! | `s3` | HTTP, signatures, permissions, and one function for each of S3's operations |
//! | `namespace` | buckets, objects, versions and multipart uploads as rows and transactions |
//! | `rules` | what users configure on a bucket: policy, CORS and lifecycle |
//! | `checksum` | S3's checksum algorithms |
//! | `leases` | what makes the file locks of different mounts exclude each other |
//! | `routes` | the HTTP port: S3 with the cluster's login, the status, quotas, leases, and blobs |
//! | `pins`, `mount_routes` | what keeps the open files of mounts readable, and finds their links |
//! | `degraded` | lists the objects that lack redundancy |
//! | `usage` | the sizes of buckets, for `underpin usage` |
//! | `peers`, `disks` | connect the chunk store to the other nodes and to this node's disks |
//! | `health` | its probe, and its objections to a stop and to readiness |
//! | `apply`, `backup`, `drain` | its parts of `underpin apply`, `underpin backup` and `underpin node remove` |

mod apply;
mod backup;
mod checksum;
mod degraded;
mod disks;
mod drain;
mod error;
mod health;
mod leases;
mod metrics;
mod mount_routes;
mod namespace;
mod peers;
mod pins;
mod routes;
mod rules;
mod s3;
mod settings;
#[cfg(test)]
mod simulation;
mod usage;

use kit::{Context, Listener, Service, Started, Tab};
use namespace::Namespace;

const S3: Listener = Listener {
    name: "s3",
    protocol: "S3",
    default_port: 9000,
    refusal: b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 89\r\n\r\n\
        <Error><Code>SlowDown</Code><Message>The node has too many connections.</Message></Error>",
    when_closed:
        b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 119\r\n\r\n\
        <Error><Code>ServiceUnavailable</Code>\
        <Message>This cluster is a standby or has been replaced by one.</Message></Error>",
    serves_over_limit: false,
};

const RESTORE: &[kit::restore::Rule] = &[namespace::quota::RESTORE, leases::RESTORE, pins::RESTORE];

/// What this service adds to the binary.
pub const SERVICE: Service = Service {
    name: "files",
    settings: settings::SETTINGS,
    listeners: &[S3],
    actions: s3::access::ACTIONS,
    tab: Some(Tab {
        id: "files",
        title: "Files",
        files: &[
            ("files.js", include_str!("../page/files.js")),
            ("files-s3.js", include_str!("../page/files-s3.js")),
            ("files-bucket.js", include_str!("../page/files-bucket.js")),
            ("files-versions.js", include_str!("../page/files-versions.js")),
            ("files-link.js", include_str!("../page/files-link.js")),
            ("files-upload.js", include_str!("../page/files-upload.js")),
        ],
    }),
    openapi: include_str!("openapi.json"),
    sections: &[&apply::Buckets],
    backup: Some(&backup::BACKUP),
    restore: RESTORE,
    extract: Some(&backup::EXTRACT),
    drain: Some(drain::wait_until_moved),
    start,
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    let settings = context.settings();
    let namespace = Namespace::new(
        context.database().clone(),
        peers::start_store(context, settings::store_options(settings))?,
        settings.live(settings::redundancy),
        namespace::events::Events::new(context.database(), context.metrics()),
    );
    let metrics = metrics::Metrics::start(context, &namespace.chunks);
    health::register(context, &namespace);
    usage::register(context, &namespace);
    pins::spawn_sweeper(context, &namespace);
    metrics::follow_quotas(context, &namespace);
    rules::lifecycle::spawn(context, &namespace);
    let front = s3::Front::new(s3::Api { context: context.clone(), namespace, metrics });
    Ok(Started {
        http: routes::routes(front.clone()),
        maintenance: routes::maintenance(front.clone()),
        streams: vec![(S3.name, s3::connection::handler(front))],
        ..Started::default()
    })
}
