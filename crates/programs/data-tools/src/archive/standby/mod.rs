//! `underpin standby`: a [closed](kit::standby) cluster that keeps restoring an archive.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `cluster` | the state of a cluster, and the record of a standby's progress |
//! | `plan` | the steps from one point to the next |
//! | `changes` | the keys in which two states of a shard differ |
//! | `writer` | carrying out a step |
//! | `follower` | going from point to point |
//! | `promotion`, `opening` | deciding on a promotion; storing the rest, and admitting clients |
//! | `primary` | fencing a primary, and its switchover |

mod changes;
mod cluster;
mod follower;
mod opening;
mod plan;
mod primary;
mod promotion;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use cluster::refuse_standby;
pub(super) use primary::Fencing;

use super::LocationArgs;
use crate::backup::Hooks;
use crate::backup::counters::Margin;
use cmdline::Done;
use cmdline::connect::Connect;

/// Keep a second cluster ready to take the place of this one, with all services at one point
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Fill an empty cluster from an archive, and keep applying its new points
    ///
    /// The cluster serves no clients from then on. After an interruption, the same command
    /// continues. It ends when the standby is promoted, and needs an administrator.
    Follow(Follow),
    /// Make a standby the primary, or open it as a separate copy for a drill
    ///
    /// It seals the archive, so that the old primary stops serving clients once its archiver runs
    /// again. It refuses while points still arrive. After an interruption, repeat the command.
    Promote(Promote),
    /// Stop a primary's clients and seal its archive, so that a standby loses nothing
    ///
    /// Run it on the primary, and then `underpin standby promote` on the standby.
    Switchover(Switchover),
    /// Let a primary serve clients again, although a standby may have taken its place
    Unfence(Unfence),
}

/// The arguments of `standby follow`.
#[derive(Debug, clap::Args)]
pub struct Follow {
    #[command(flatten)]
    location: LocationArgs,
    #[command(flatten)]
    connect: Connect,
}

/// The arguments of `standby promote`.
#[derive(Debug, clap::Args)]
pub struct Promote {
    #[command(flatten)]
    location: LocationArgs,
    /// Confirm that the primary is out of use, and that its writes since the last point are given up
    #[arg(long)]
    primary_is_lost: bool,
    /// Open a separate copy. The primary and the archive stay as they are, and the work that acts on
    /// other systems is paused
    #[arg(long, conflicts_with = "primary_is_lost")]
    drill: bool,
    #[command(flatten)]
    margin: Margin,
    /// If a later point is damaged, give it up with all that follow it
    #[arg(long)]
    skip_damaged: bool,
    /// Leave out access keys, as is needed if the standby lacks the key that has sealed them
    #[arg(long)]
    without_secrets: bool,
    #[command(flatten)]
    connect: Connect,
}

/// The arguments of `standby switchover`.
#[derive(Debug, clap::Args)]
pub struct Switchover {
    /// The archive that the standby follows, as its archiver was given it
    location: String,
    #[command(flatten)]
    connect: Connect,
}

/// The arguments of `standby unfence`.
#[derive(Debug, clap::Args)]
pub struct Unfence {
    /// After a switchover, its archive. The seal is withdrawn, unless a standby has been promoted
    location: Option<String>,
    /// The S3 server of that archive [default: AWS_ENDPOINT_URL_S3, or AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL", requires = "location")]
    s3_endpoint: Option<String>,
    /// The file with which that archive is encrypted
    #[arg(long, value_name = "FILE", requires = "location")]
    key_file: Option<std::path::PathBuf>,
    #[command(flatten)]
    connect: Connect,
}

/// Runs a command.
pub fn run(verb: &Verb, hooks: &Hooks) -> Done {
    match verb {
        Verb::Follow(args) => follower::follow(args, hooks),
        Verb::Promote(args) => promotion::promote(args, hooks),
        Verb::Switchover(args) => primary::switchover(args),
        Verb::Unfence(args) => primary::unfence(args),
    }
}
