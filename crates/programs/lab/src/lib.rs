//! The lab: the cores of `algorithms` at work under a seed, for people to watch and to break.
//!
//! A scene is a few nodes that exchange messages on a simulated network. A request names a scene,
//! a seed and some faults. The whole run is computed at once and recorded as a trace, which the
//! page plays forwards and backwards. Adding a fault asks for a new run that has the same past.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `scenes` | one file for each scene; a new one also gets a line in `scenes::ALL` |
//! | `world`, `net`, `fault`, [`agenda`] | the simulation that scenes run in |
//! | `trace`, `json` | the record of a run, and its form for the page in `page/` |
//! | `http` | the routes, on a node or on a server of their own |
//! | `command` | `underpin lab` |
//! | [`placement`] | the comparison behind `underpin ring` and the ring scene |
//! | `multicast` | `underpin multicast` |
//! | `agree` | `underpin agree`: Byzantine agreement between real processes |

pub mod agenda;
pub mod agree;
pub mod command;
mod fault;
mod http;
mod json;
pub mod multicast;
mod net;
pub mod placement;
mod scenes;
#[cfg(test)]
mod tests;
mod trace;
mod world;

use clap::{ArgMatches, FromArgMatches};
use kit::cli::report::{Exit, Failed};
use kit::{Service, Started, Tab};

/// What the lab adds to the binary.
pub const SERVICE: Service = Service {
    name: "lab",
    tab: Some(Tab { id: "lab", title: "Lab", files: http::FILES }),
    openapi: include_str!("openapi.json"),
    commands: &[command::COMMAND, agree::COMMAND, multicast::COMMAND],
    start: |context| Ok(Started { http: http::api(Some(context.clone())), ..Started::default() }),
    ..Service::EMPTY
};

fn parse<A: FromArgMatches>(matches: &ArgMatches) -> Result<A, Failed> {
    A::from_arg_matches(matches).map_err(|error| Failed::new(Exit::Usage, error.to_string()))
}

fn runtime() -> Result<tokio::runtime::Runtime, Failed> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failed::new(Exit::No, format!("cannot start a runtime: {error}")))
}
