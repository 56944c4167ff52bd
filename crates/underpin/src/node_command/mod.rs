//! `underpin node`: machines that come and go, and those that return with another disk.

mod bootstrap;
mod inherited;
mod join;
mod members;
mod replace;
mod stopping;
mod token;

pub use members::state;
pub use replace::read_identity;

use crate::cli::Done;

/// Add, remove or replace nodes
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// List the nodes, and show which of them vote
    #[command(visible_alias = "ls")]
    List(members::ListArgs),
    /// Print the secret token that a new machine needs to join
    Token(token::Args),
    /// Add this machine to a running cluster
    Join(join::Args),
    Bootstrap(bootstrap::Args),
    /// Check that stopping a node costs no quorum, and not the last copy of any data
    ///
    /// The exit code is 0 if it is safe, and 1 if it is not. Check and stop one node at a time.
    SafeToStop(stopping::Args),
    /// Move a node's votes and leaderships to other nodes, so that it can be stopped safely
    Drain(members::OneArgs),
    /// Let a drained node vote again
    Undrain(members::OneArgs),
    /// Assign nodes to a zone. Replicas and voters are spread over different zones
    Zone(members::ZoneArgs),
    /// Drain a node and remove it permanently
    #[command(visible_alias = "rm")]
    Remove(members::RemoveArgs),
    /// Replace a damaged data directory with an empty one. The damaged one is moved aside, not
    /// deleted
    Rebuild(replace::Args),
    /// Create a new data directory for a node whose disk is lost
    ///
    /// It is safe to run this again: if the new directory exists, only the cluster is told. A
    /// directory from a second `underpin format`, which the other nodes refuse, is moved aside.
    Replace(replace::Args),
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::List(args) => members::list(args),
        Verb::Token(args) => token::run(args),
        Verb::Join(args) => join::run(args),
        Verb::Bootstrap(args) => bootstrap::run(args),
        Verb::SafeToStop(args) => stopping::run(args),
        Verb::Drain(args) => members::drain(args),
        Verb::Undrain(args) => members::undrain(args),
        Verb::Zone(args) => members::zone(args),
        Verb::Remove(args) => members::remove(args),
        Verb::Rebuild(args) => replace::rebuild(args),
        Verb::Replace(args) => replace::replace(args),
    }
}
