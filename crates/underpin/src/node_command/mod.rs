//! `underpin node`: machines that come and go, and those that return with another disk.

mod bootstrap;
mod join;
mod members;
mod replace;
mod token;

pub use members::state;
pub use replace::read_identity;

use crate::cli::Done;

/// Add a machine to the cluster, take one out, or bring one back whose disk is damaged or lost
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Show the nodes, and which of them vote
    #[command(visible_alias = "ls")]
    List(members::ListArgs),
    /// Print what a new machine needs to join: a secret
    Token(token::Args),
    /// Make this machine a node of a cluster that runs
    Join(join::Args),
    Bootstrap(bootstrap::Args),
    /// Take a node's votes and leaderships, so that it can be stopped without harm
    Drain(members::OneArgs),
    /// Let a drained node have votes again
    Undrain(members::OneArgs),
    /// Say in which zone nodes are: copies and votes are kept in different ones
    Zone(members::ZoneArgs),
    /// Drain a node, and take it out of the cluster for good
    #[command(visible_alias = "rm")]
    Remove(members::OneArgs),
    /// Replace a damaged data directory by a fresh one; the damaged one is moved aside, not deleted
    Rebuild(replace::Args),
    /// Make a fresh data directory for a node whose disk is lost
    ///
    /// Running it again is safe: if the directory is there and fresh, only the cluster is told. One that
    /// was made by a second `underpin format`, which the other nodes refuse, is moved aside.
    Replace(replace::Args),
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::List(args) => members::list(args),
        Verb::Token(args) => token::run(args),
        Verb::Join(args) => join::run(args),
        Verb::Bootstrap(args) => bootstrap::run(args),
        Verb::Drain(args) => members::drain(args),
        Verb::Undrain(args) => members::undrain(args),
        Verb::Zone(args) => members::zone(args),
        Verb::Remove(args) => members::remove(args),
        Verb::Rebuild(args) => replace::rebuild(args),
        Verb::Replace(args) => replace::replace(args),
    }
}
