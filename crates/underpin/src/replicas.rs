//! `underpin replicas`: how many replicas the shards of buckets and topics have.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use crate::table::Table;
use client::{Client, Command, Value};
use data_tools::backup::Replicas;

/// Show or change the number of replicas, for the cluster or for one bucket
///
/// The cluster's number applies to SQL, to topics without the setting replication.factor, and to
/// sharded buckets that are created without --replicas. Replicas are added and removed in the
/// background, which `underpin shard list` shows. A lower number needs --yes.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The new number: 1, 3 or 5 for the cluster, 1 to 9 for a bucket, or `default`
    #[arg(value_parser = count)]
    count: Option<String>,
    /// Change this sharded bucket or system bucket instead of the cluster's number
    #[arg(long, value_name = "NAME", requires = "count")]
    bucket: Option<String>,
    /// Go ahead although the data will have fewer replicas, and survive fewer failures
    #[arg(long, requires = "count")]
    yes: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let Some(count) = args.count.as_deref() else { return show(&mut client) };
    if !args.yes {
        check_not_fewer(&Replicas::read(&mut client)?, args, count)?;
    }
    client.call(&Replicas::command(args.bucket.as_deref(), count)).map_err(Failed::call)?;
    if let Ok(count) = count.parse() {
        crate::bucket::warn_of_too_few_nodes(&mut client, args.bucket.as_deref(), count);
    }
    let of = args.bucket.as_deref().unwrap_or("the cluster");
    put(&format!("the number of replicas of {of} is now {count}"))
}

/// It lets pass what the cluster will refuse anyway.
fn check_not_fewer(replicas: &Replicas, args: &Args, count: &str) -> Done {
    let bucket = args.bucket.as_deref();
    let new = count.parse().unwrap_or_else(|_| replicas.default_of(bucket));
    let is_valid = bucket.is_some() || matches!(new, 1 | 3 | 5);
    let Some(old) = replicas.of(bucket).filter(|old| is_valid && new < *old) else { return Ok(()) };
    let (of, flag) = match bucket {
        Some(name) => (format!("the bucket {name}"), format!(" --bucket {name}")),
        None => ("all SQL tables and topics without a number of their own".into(), String::new()),
    };
    let risk = match (new - 1) / 2 {
        0 => "the loss of one node can then stop or destroy their data".to_owned(),
        nodes => format!("their data then survives the loss of only {nodes} of its nodes"),
    };
    let what = format!("this would lower the replicas of {of} from {old} to {new}");
    Err(Failed::new(Exit::Usage, what).line("note", risk).help(format!(
        "nothing was changed; to go ahead: underpin replicas {count}{flag} --yes{}",
        args.connect.flags()
    )))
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
