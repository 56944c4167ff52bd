//! `underpin replicas`: how many replicas the shards of buckets and topics have.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Failed, put, say};
use crate::table::Table;
use client::{Client, Command, Value};

/// Show or change the number of replicas, for the cluster or for one bucket
///
/// The cluster's number applies to SQL, to topics without the setting replication.factor, and to
/// sharded buckets that are created without --replicas. Replicas are added and removed in the
/// background, which `underpin shard list` shows.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The new number: 1, 3 or 5 for the cluster, 1 to 9 for a bucket, or `default`
    #[arg(value_parser = count)]
    count: Option<String>,
    /// Change this sharded bucket or system bucket instead of the cluster's number
    #[arg(long, value_name = "NAME", requires = "count")]
    bucket: Option<String>,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let Some(count) = args.count.as_deref() else { return show(&mut client) };
    let words = match args.bucket.as_deref() {
        None => vec!["UNDERPIN.NODE", "COPIES", count],
        Some(name) if name.starts_with('_') => {
            vec!["UNDERPIN.BUCKET", "SYSTEM", "COPIES", name, count]
        }
        Some(name) => vec!["UNDERPIN.BUCKET", "COPIES", name, count],
    };
    client.call(&Command::repeatable(words)).map_err(Failed::call)?;
    if let Ok(count) = count.parse() {
        crate::bucket::warn_of_too_few_nodes(&mut client, args.bucket.as_deref(), count);
    }
    let of = args.bucket.as_deref().unwrap_or("the cluster");
    put(&format!("the number of replicas of {of} is now {count}"))
}

fn show(client: &mut Client) -> Done {
    let status = crate::status::ask(client)?;
    let own = client.call(&Command::read(["UNDERPIN.BUCKET", "LIST"])).map_err(Failed::call)?;
    let system = cmdline::remote::system_buckets(client)?;
    if system.is_none() {
        say("system buckets are not shown, since that needs the rules +@all ~*");
    }
    let mut table = Table::new(["OF", "REPLICAS"]);
    table.row(["(cluster)".to_owned(), status["default_replicas"].to_string()]);
    for bucket in [Some(own), system].iter().flatten().filter_map(Value::items).flatten() {
        table.row(["name", "copies"].map(|name| crate::bucket::field(bucket, name)));
    }
    put(table.text().trim_end())
}

fn count(text: &str) -> Result<String, String> {
    let is_valid = text == "default" || matches!(text.as_bytes(), [b'1'..=b'9']);
    is_valid.then(|| text.to_owned()).ok_or_else(|| "write 1 to 9, or `default`".to_owned())
}
