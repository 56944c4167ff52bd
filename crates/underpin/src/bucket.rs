//! `underpin bucket`: buckets with shards of their own, and buckets without a leader.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Failed, put, say};
use crate::table::Table;
use client::{Client, Command, Value};

/// Create, list and delete key buckets: key spaces in addition to the sixteen databases
///
/// With --shards or --ordered, a bucket is sharded and strongly consistent. Without them it is
/// leaderless, and accepts writes even without a quorum. A client selects a bucket by its number or
/// name: `redis-cli -n 5000`, `SELECT orders`.
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Create a bucket and print its number
    Create(Create),
    /// List the buckets
    #[command(visible_alias = "ls")]
    List(List),
    /// Delete a bucket and all of its keys
    #[command(visible_alias = "rm")]
    Drop(Drop),
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// The bucket's name
    name: String,
    /// Create a leaderless bucket. This is the default without --shards, --ordered and --paxos
    #[arg(long, conflicts_with_all = ["shards", "ordered"])]
    leaderless: bool,
    /// How many replicas each key has [default: 3, or for a sharded bucket what `underpin replicas`
    /// has set]
    #[arg(long, visible_alias = "copies", value_name = "N",
        value_parser = clap::value_parser!(u8).range(1..=9))]
    replicas: Option<u8>,
    /// How many replicas must answer a read [default: a majority]
    #[arg(long, value_name = "R", value_parser = clap::value_parser!(u8).range(1..=9))]
    read: Option<u8>,
    /// How many replicas must store a write [default: a majority]
    #[arg(long, value_name = "W", value_parser = clap::value_parser!(u8).range(1..=9))]
    write: Option<u8>,
    /// Create a Paxos bucket: commands on one key are linearizable, and work while a majority of
    /// its replicas is reachable
    #[arg(long, conflicts_with_all = ["read", "write"])]
    paxos: bool,
    /// Create a hashed bucket with this many shards. It supports all commands, and transactions
    /// across shards
    #[arg(long, group = "spread", value_name = "N", conflicts_with_all = ["read", "write", "paxos"],
        value_parser = clap::value_parser!(u16).range(1..=4096))]
    shards: Option<u16>,
    /// Create an ordered bucket. It supports range reads (UNDERPIN.RANGE), and its shards are split
    /// as they grow
    #[arg(long, group = "spread", conflicts_with_all = ["read", "write", "paxos", "shards"])]
    ordered: bool,
    /// Split a shard when it reaches this size, such as 64MiB
    #[arg(long, value_name = "SIZE", requires = "spread", value_parser = size)]
    split_at: Option<u64>,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Drop {
    /// The bucket's name or number
    name: String,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Create(args) => create(args),
        Verb::List(args) => list(&mut args.connect.client(0)?),
        Verb::Drop(args) => {
            let words = ["UNDERPIN.BUCKET", "DROP", &args.name];
            args.connect.client(0)?.call(&Command::repeatable(words)).map_err(Failed::call)?;
            put(&format!("{} is gone", args.name))
        }
    }
}

fn create(args: &Create) -> Done {
    let mut words = vec!["UNDERPIN.BUCKET".to_owned(), "CREATE".into(), args.name.clone()];
    let small = [("COPIES", args.replicas), ("READ", args.read), ("WRITE", args.write)];
    let small = small.map(|(word, number)| (word, number.map(u16::from)));
    for (word, number) in small.into_iter().chain([("SHARDS", args.shards)]) {
        words.extend(number.into_iter().flat_map(|number| [word.into(), number.to_string()]));
    }
    words.extend(args.paxos.then(|| "PAXOS".to_owned()));
    words.extend(args.ordered.then(|| "ORDERED".to_owned()));
    words.extend(args.split_at.iter().flat_map(|size| ["SPLIT".to_owned(), size.to_string()]));
    let mut client = args.connect.client(0)?;
    let answer = client.call(&Command::repeatable(words)).map_err(Failed::call)?;
    if !(args.leaderless || args.paxos || args.ordered || args.shards.is_some()) {
        say(&format!(
            "`{}` is a leaderless bucket: any node accepts writes, but it has no transactions or \
             conditional writes.\nFor all commands and transactions, create a bucket with --shards \
             N or --ordered. --leaderless selects this kind without this message.",
            args.name
        ));
    }
    let copies = args.replicas.unwrap_or(state::meta::DEFAULT_REPLICAS);
    warn_of_too_few_nodes(&mut client, Some(&args.name), copies);
    put(&answer.integer().unwrap_or_default().to_string())
}

/// Warns if a bucket, or the cluster's default, asks for more copies than there are nodes.
pub fn warn_of_too_few_nodes(client: &mut Client, bucket: Option<&str>, copies: u8) {
    // The change is made, so a user who may not read the status only misses the warning.
    let status = crate::status::ask(client).ok();
    let nodes = status.and_then(|status| status["nodes"].as_array().map(Vec::len));
    if let Some(nodes) = nodes.filter(|nodes| *nodes < usize::from(copies)) {
        say(&format!(
            "warning: {} asks for {copies} copies, but the cluster has {nodes} node{}, and a node \
             holds at most one copy",
            bucket.map_or("the default".to_owned(), |name| format!("`{name}`")),
            if nodes == 1 { "" } else { "s" },
        ));
    }
}

fn list(client: &mut Client) -> Done {
    let answer = client.call(&Command::read(["UNDERPIN.BUCKET", "LIST"])).map_err(Failed::call)?;
    let mut table = Table::new(["NUMBER", "NAME", "KIND", "COPIES", "READ", "WRITE", "SHARDS"]);
    let Value::Array(buckets) = &answer else { return Ok(()) };
    for bucket in buckets {
        table.row(
            ["number", "name", "kind", "copies", "read", "write", "shards"]
                .map(|name| field(bucket, name)),
        );
    }
    put(table.text().trim_end())
}

/// A field of a listed bucket, as text.
pub fn field(bucket: &Value, name: &str) -> String {
    let Value::Array(pairs) = bucket else { return String::new() };
    let pair = pairs.as_chunks::<2>().0.iter().find(|pair| pair[0].text() == Some(name));
    let value = pair.map(|pair| &pair[1]);
    let number = value.and_then(Value::integer).map(|number| number.to_string());
    number.or_else(|| value.and_then(Value::text).map(str::to_owned)).unwrap_or_default()
}

fn size(text: &str) -> Result<u64, String> {
    let bytes = crate::config::bytes(text).filter(|bytes| *bytes > 0);
    bytes.ok_or_else(|| "a size, such as 64MiB".to_owned())
}
