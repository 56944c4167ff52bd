//! MapReduce jobs over stored data.
//!
//! The nodes keep the state of jobs and lease their tasks to workers, but never run a job's code.
//! A worker is `underpin worker`, or the `underpin job run` that submitted the job. Everything
//! between tasks is an object below `OUTPUT/_temporary/`, so the death of a worker loses only its
//! running attempts. One rename publishes the parts.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `job` | a job's state, and the scheduling of its tasks |
//! | `server` | that state in the cluster, behind `/v1/jobs` |
//! | `messages`, `client` | the JSON of that API, and its client |
//! | `plan` | the program and the splits of a job |
//! | `formats` | inputs that are not lines of text |
//! | `warnings` | input that may have been read otherwise than its user expects |
//! | `locality` | which map tasks are near a worker |
//! | `engine` | sorting, shell commands and the built-in jobs, on streams of lines |
//! | `worker` | leases, heartbeats, and what an attempt reads and writes |
//! | `cli` | `underpin job` and `underpin worker` |

mod cli;
mod client;
mod engine;
mod formats;
mod job;
mod locality;
mod messages;
mod plan;
mod server;
mod warnings;
mod worker;

use kit::{Service, Tab};

/// What this crate adds to the binary.
pub const SERVICE: Service = Service {
    name: "jobs",
    settings: server::SETTINGS,
    actions: server::ACTIONS,
    tab: Some(Tab {
        id: "jobs",
        title: "Jobs",
        files: &[
            ("jobs.js", include_str!("../page/jobs.js")),
            ("jobs.css", include_str!("../page/jobs.css")),
        ],
    }),
    openapi: include_str!("server/openapi.json"),
    commands: cli::COMMANDS,
    start: server::start,
    restore: server::RESTORE,
    ..Service::EMPTY
};
