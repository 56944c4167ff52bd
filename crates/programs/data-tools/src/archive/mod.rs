//! `underpin archive`: a continuous copy of a cluster, from which any of its points can be restored.
//!
//! A *point* is a [cut](crate::backup::cut), as a backup is. It writes only what has changed since
//! the point before: watches say which keys those are, and the snapshot has their values.
//! `docs/design/archive.md` has the format and the reasons.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `location`, `s3`, `credentials` | a directory or a bucket, as a set of immutable files |
//! | `secret`, `frames` | the key file; checksums, compression and encryption |
//! | `catalog`, `point` | what a point consists of, and its file |
//! | `store` | reading, publishing and pruning points |
//! | `intact` | choosing a point to restore without passing over damage |
//! | `packs` | writing and reading the files with the data |
//! | `layers`, `series` | a shard's keys, and a service's blocks, from one point to the next |
//! | `collections` | the unchanged pieces of a large collection |
//! | `tracker`, `shards` | which keys have changed, and copying those |
//! | `left_out` | the keys that a node would not give out |
//! | `archiver` | making one point |
//! | `metrics`, `status`, `scrub`, `run` | `archive run` |
//! | `restore`, `inspect` | `archive restore`; `list` and `verify` |
//! | `transactions` | listing transactions, and restoring to just before one |
//! | `pins`, `seal` | what a standby writes to an archive: what it still needs, and its promotion |
//! | [`standby`] | `underpin standby` |

mod archiver;
mod catalog;
mod collections;
mod credentials;
pub(crate) mod frames;
mod inspect;
mod intact;
mod layers;
mod left_out;
mod location;
mod metrics;
mod packs;
mod pins;
mod point;
mod restore;
mod run;
mod s3;
mod scrub;
mod seal;
pub(crate) mod secret;
mod series;
mod shards;
pub mod standby;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod tracker;
mod transactions;

pub use inspect::{list, verify};
pub use restore::restore;
pub use run::run;
pub use status::forget;
pub use transactions::{FindUnlogged, MakeReplay, Scan, TakeRow, TakeTransaction, TransactionLog};

use crate::backup::counters::Margin;
use crate::backup::{ConnectArgs, Only};
use cmdline::connect::duration;
use jiff::Timestamp;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

/// Copy the cluster to an archive, and keep adding what changes
///
/// It continues an existing archive. A second one for the same archive stands by until the first
/// ends. It needs an administrator.
#[derive(Debug, clap::Args)]
pub struct Run {
    #[command(flatten)]
    location: LocationArgs,
    /// How often a point is made while data changes
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = duration)]
    every: Duration,
    /// How far back a restore must be possible; older points are deleted [default: all stay]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    keep: Option<Duration>,
    /// How often all files of the newest point are read and checked, in the background
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = duration)]
    verify_every: Duration,
    /// Bring the archive up to date, and exit
    #[arg(long)]
    once: bool,
    /// Begin with a point that needs no earlier file, such as after `verify` has found damage
    #[arg(long)]
    new_base: bool,
    /// Begin an archive in S3 without --key-file. Whoever can read the bucket can then read all data
    /// and the hashes of all passwords
    #[arg(long, conflicts_with = "key_file")]
    unencrypted: bool,
    /// Serve metrics for Prometheus on this address
    #[arg(long, value_name = "IP:PORT")]
    metrics: Option<SocketAddr>,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Fill an empty cluster from a point, or restore one thing of it into any cluster
///
/// If it is interrupted, the same command continues it.
#[derive(Debug, clap::Args)]
pub struct Restore {
    #[command(flatten)]
    location: LocationArgs,
    /// Use the last point at or before this time: 2026-05-01T14:30:00Z, or `latest`
    #[arg(long, value_name = "TIME", value_parser = parse_time, required_unless_present = "before")]
    time: Option<u64>,
    /// Restore tables to just before the transaction with this number, which is looked for in the
    /// point of --time; `archive list --transactions` shows the numbers
    #[arg(long, value_name = "NUMBER", requires = "only")]
    before: Option<NonZeroU64>,
    /// Leave out access keys and the passwords of replication sources, as is needed if the cluster
    /// lacks the key that has sealed them
    #[arg(long, conflicts_with = "only")]
    without_secrets: bool,
    #[command(flatten)]
    margin: Margin,
    #[command(flatten)]
    only: Only,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Show an archive's points, what one of them contains, or its SQL transactions
#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    location: LocationArgs,
    /// Show what the last point at or before this time contains: 2026-05-01T14:30:00Z, or `latest`
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    time: Option<u64>,
    /// Show all points, not only the oldest and the newest twenty
    #[arg(long, conflicts_with = "time")]
    all: bool,
    /// Print each point as a line of JSON
    #[arg(long, conflicts_with = "time")]
    json: bool,
    /// Show the SQL transactions up to the point of --time, or only those that mention TEXT, such
    /// as shop.orders or DROP
    #[arg(long, value_name = "TEXT", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["all", "json"])]
    transactions: Option<String>,
    /// Begin with the transactions of this time [default: an hour before that point]
    #[arg(long, value_name = "TIME", value_parser = parse_time, requires = "transactions")]
    since: Option<u64>,
}

/// Read and check all of an archive, and name what any damage affects; no cluster is needed
#[derive(Debug, clap::Args)]
pub struct Verify {
    #[command(flatten)]
    location: LocationArgs,
}

/// Stop the cluster's warnings about an archive that is no longer written; its files stay
#[derive(Debug, clap::Args)]
pub struct Forget {
    /// The location, as `underpin status` shows it
    location: String,
    #[command(flatten)]
    connect: cmdline::connect::Connect,
}

/// Where an archive is.
#[derive(Debug, clap::Args)]
struct LocationArgs {
    /// A directory, or s3://BUCKET[/PREFIX] with credentials from AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY, a profile, or a role
    location: String,
    /// The S3 server, such as https://s3.example.com [default: AWS_ENDPOINT_URL_S3, or
    /// AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// A file with at least 32 random bytes, with which the archive is encrypted
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// The time that `latest` stands for.
const LATEST: u64 = u64::MAX;

/// Returns milliseconds since the Unix epoch.
fn parse_time(text: &str) -> Result<u64, String> {
    if text == "latest" {
        return Ok(LATEST);
    }
    let expected = "write `latest`, or a time with its zone such as 2026-05-01T14:30:00Z";
    let time: Timestamp = text.parse().map_err(|_| expected)?;
    Ok(time.as_millisecond().try_into().unwrap_or(0))
}

fn show_time(unix_ms: u64) -> String {
    let time = Timestamp::from_millisecond(unix_ms.cast_signed());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}
