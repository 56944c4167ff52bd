//! The requests that are measured. Each workload has a bounded amount of data of its own, under
//! names that begin with the run's name.

mod http;
mod redis;

use crate::load::Client;
use crate::{Kind, Run};
use client::Options;
use kit::cli::report::Failed;

/// Temporary keys expire by themselves if the command is killed.
pub const TTL_SECONDS: &str = "7200";

pub trait Workload {
    /// The names of its operations, in the order in which they are measured.
    fn operations(&self) -> &'static [&'static str];

    /// Creates its data.
    fn prepare(&self) -> Result<(), Failed> {
        Ok(())
    }

    /// One of the clients that send an operation.
    fn client(&self, operation: &str, number: usize) -> Client;

    /// Deletes its data, even if that was created only in part.
    fn clean_up(&self) -> Result<(), Failed> {
        Ok(())
    }
}

/// The workload of a kind, unless that is not measured by sending requests at a rate.
pub fn of<'a>(kind: Kind, run: &'a Run) -> Option<Box<dyn Workload + 'a>> {
    Some(match kind {
        Kind::Keys => Box::new(redis::Keys(run)),
        Kind::Locks => Box::new(redis::Locks(run)),
        Kind::Ids => Box::new(redis::Ids(run)),
        Kind::Topics => Box::new(http::Topics(run)),
        Kind::Files => Box::new(http::Files(run)),
        Kind::Sql => Box::new(http::Sql(run)),
        Kind::Staleness => return None,
    })
}

pub fn in_bucket(options: &Options, bucket: &str) -> Options {
    match bucket.parse() {
        Ok(bucket @ 0..16) => Options { bucket, ..options.clone() },
        _ => Options { made: Some(bucket.into()), ..options.clone() },
    }
}

fn value(run: &Run) -> String {
    "x".repeat(run.args.size)
}

/// How many keys, files or rows there are: at most `wanted`, and at most 16 MiB together.
fn count(run: &Run, wanted: usize) -> u64 {
    wanted.min((16 << 20) / run.args.size.max(1)) as u64
}
