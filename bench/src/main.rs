//! Side-by-side measurements of Underpin and its peers, at equal durability where they have it.
//!
//! | module | what it gives |
//! | --- | --- |
//! | [`options`], [`plan`], [`case`] | what is measured |
//! | [`subject`], [`servers`], [`echo`], [`floors`] | what it is measured on |
//! | [`op`], [`pace`], [`load`], [`wire`] | the load generator |
//! | [`run`], [`turn`], [`histogram`], [`machine`] | turns, and what they showed |
//! | [`report`], [`verdict`], [`table`], [`chart`] | what comes of it |
//! | [`services`] | one workload of each service beside its peer |
//! | [`cloud`] | keys, S3 and SQL across the modelled [`zones`] and on network volumes |
//! | [`recovery`] | how long nothing is acknowledged when a leader dies |
//! | [`jobs`] | word count and sort beside Spark, Dask and coreutils |
//! | [`encodings`] | Avro, Protobuf, Thrift and JSON in size and speed |
//! | [`ids`] | how fast ids are made |
//! | [`locks`] | locks in every kind of server, and which of them let two in |
//! | [`balance`] | the load balancer beside nginx, HAProxy and nsd |
//! | [`levels`] | levels of consistency, and buckets without a leader |
//! | [`redis`] | the commands of redis-benchmark beside Redis and Valkey |
//! | [`cold`] | a node whose data exceeds its caches |
//! | [`size`] | the bytes that tables write and keep, beside Kvrocks |
//! | [`replication`] | applying a backlog, and the delay of a commit, beside a MySQL replica |
//! | [`sql`] | sysbench and orders beside Galera and MySQL, large statements, commits on more nodes |
//! | [`queries`] | analytical and everyday queries beside MySQL |
//! | [`files`] | S3's API beside MinIO |
//! | [`tls`] | what TLS costs, beside Redis' own |
//! | [`shards`] | transactions over two shards beside PostgreSQL's, many shards beside one |
//! | [`scale`] | the cost of a request on 3, 5 and 9 nodes, and latency during rebalancing |
//! | [`topics`], [`sagas`] | services beside NATS and PostgreSQL, under the load of [`closed_loop`] |
//! | [`messages`] | half messages beside plain ones |
//! | [`one_commit`] | a message in a SQL transaction, beside MySQL with an outbox table |
//! | [`neighbours`] | quiet clients beside heavy requests |
//! | [`recipes`] | sessions, watches and locks beside ZooKeeper |
//!
//! CPU of servers and generator is counted apart, since on a small machine they take it from each
//! other.

#![allow(clippy::print_stdout, clippy::print_stderr)]

mod balance;
mod case;
mod chart;
mod closed_loop;
mod cloud;
mod cold;
mod echo;
mod encodings;
mod files;
mod floors;
mod histogram;
mod ids;
mod jobs;
mod levels;
mod load;
mod locks;
mod machine;
mod messages;
mod neighbours;
mod one_commit;
mod op;
mod options;
mod pace;
mod plain_http;
mod plan;
#[cfg(test)]
mod policies;
mod progress;
mod queries;
mod recipes;
mod recovery;
mod redis;
mod relay;
mod replication;
mod report;
mod run;
mod sagas;
mod scale;
mod servers;
mod services;
mod shards;
mod size;
mod spread;
mod sql;
mod subject;
mod table;
mod timer;
mod tls;
mod topics;
mod turn;
mod verdict;
mod wire;
mod zones;

use options::{Options, Recovery, Timed};
use run::Results;
use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use underpin_e2e::ids as unique;
use underpin_e2e::million::{self, Plan};

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.iter().any(|word| word == "--help" || word == "-h") {
        print!("{}", options::HELP);
        return ExitCode::SUCCESS;
    }
    let done = match words.split_first() {
        Some((verb, rest)) => match verb.as_str() {
            "services" => Timed::parse("services", 2, rest).map(|it| services::run(&it)),
            "cloud" => cloud::Options::parse(rest).map(|options| cloud::run(&options)),
            "kv" => Options::parse(rest).map(|options| kv(&options)),
            "tree" => of_tree(rest).map(|options| tree(&options)),
            "recipes" => of_tree(rest).map(|options| recipes::run(&options)),
            "recovery" => Recovery::parse(rest).map(|options| recovery::run(&options)),
            "plot" => folder(rest).map(plot),
            "echo" => echo_words(rest).map(|(address, value)| echo::serve(address, value)),
            "ids" => Timed::parse("ids", 5, rest).map(|options| ids::run(&options)),
            "jobs" => options::Jobs::parse(rest).map(|options| jobs::run(&options)),
            "encodings" => Timed::parse("encodings", 3, rest).map(|it| encodings::run(&it)),
            "locks" => options::Locks::parse(rest).map(|options| locks::run(&options)),
            "balance" => Timed::parse("balance", 3, rest).map(|options| balance::run(&options)),
            "levels" => Timed::parse("levels", 2, rest).map(|options| levels::run(&options)),
            "replication" => Timed::parse("replication", 3, rest).map(|it| replication::run(&it)),
            "cold" => Timed::parse("cold", 2, rest).map(|options| cold::run(&options)),
            "size" => size::Options::parse(rest).map(|options| size::run(&options)),
            "scale" => Timed::parse("scale", 15, rest).map(|options| scale::run(&options)),
            "sql" => sql::options::Sysbench::parse(rest).map(|it| sql::sysbench::run(&it)),
            "sql-orders" => sql::options::Orders::parse(rest).map(|it| sql::orders::run(&it)),
            "sql-large" => sql::options::Large::parse(rest).map(|it| sql::large::run(&it)),
            "sql-scale" => sql::options::Scale::parse(rest).map(|it| sql::scale::run(&it)),
            "queries" => options::Queries::parse(rest).map(|options| queries::run(&options)),
            "files" => files::Options::parse(rest).map(|options| files::run(&options)),
            "tls" => Timed::parse("tls", 3, rest).map(|options| tls::run(&options)),
            "topics" => Timed::parse("topics", 3, rest).map(|options| topics::run(&options)),
            "messages" => Timed::parse("messages", 3, rest).map(|options| messages::run(&options)),
            "one-commit" => Timed::parse("one-commit", 3, rest).map(|it| one_commit::run(&it)),
            "neighbours" => Timed::parse("neighbours", 1, rest).map(|it| neighbours::run(&it)),
            "sagas" => Timed::parse("sagas", 3, rest).map(|options| sagas::run(&options)),
            "redis" => options::Redis::parse(rest).map(|options| redis::run(&options)),
            "account" => options::Redis::parse(rest).map(|options| redis::account::run(&options)),
            "shards" => options::Shards::parse(rest).map(|options| shards::run(&options)),
            "sync-probe" => Ok(cloud::probe_syncs(rest)),
            "lock-holder" => Ok(locks::hold(rest)),
            "million" => return million(rest),
            "unique-ids" => return unique_ids(rest),
            _ => Err(format!("{verb}: there is no such benchmark")),
        },
        None => Err("which benchmark?".into()),
    };
    match done {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
        Err(mistake) => usage(&mistake),
    }
}

/// Measures, writes the results, and says which goals are met.
fn kv(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let results = run::measure(options, &folder)?;
    if options.recovery {
        let recovery = Recovery {
            peers: Recovery::PEERS.to_vec(),
            times: options.times,
            name: options.name.clone(),
            out: options.out.clone(),
        };
        recovery::measure(&recovery, &folder)?;
    }
    let page = report::write(&folder, &results)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}

fn of_tree(words: &[String]) -> Result<Options, String> {
    Options::parse(&[&["--suite".into(), "tree".into()], words].concat())
}

/// The tree beside ZooKeeper: first as a store, then what it is for.
fn tree(options: &Options) -> io::Result<()> {
    kv(options)?;
    recipes::run(options)
}

/// Writes the page and draws the plots of a folder's raw data again.
fn plot(folder: &Path) -> io::Result<()> {
    let page = report::write(folder, &Results::read(folder)?)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}

fn folder(words: &[String]) -> Result<&Path, String> {
    match words {
        [folder] => Ok(Path::new(folder)),
        _ => Err("plot needs a folder of results".into()),
    }
}

fn echo_words(words: &[String]) -> Result<(std::net::SocketAddr, usize), String> {
    let parsed = match words {
        [address, value] => address.parse().ok().zip(value.parse().ok()),
        _ => None,
    };
    parsed.ok_or_else(|| "echo needs an address and a size".into())
}

/// Many keys: figures, and turns within their bounds.
fn million(words: &[String]) -> ExitCode {
    let mut plan = Plan { control: Some(Duration::from_secs(20)), ..Plan::default() };
    match only_number("--keys", words) {
        Ok(keys) => plan.keys = keys.unwrap_or(plan.keys),
        Err(mistake) => return usage(&mistake),
    }
    let report = million::run(&plan);
    println!("{report}");
    let broken = report.broken();
    broken.iter().for_each(|line| println!("{line}"));
    if broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Ids of servers that are killed again and again; it ends here if one comes twice.
fn unique_ids(words: &[String]) -> ExitCode {
    let mut plan = unique::Plan::default();
    match only_number("--ids", words) {
        Ok(ids) => plan.ids = ids.unwrap_or(plan.ids),
        Err(mistake) => return usage(&mistake),
    }
    println!("{}", unique::run(&plan));
    ExitCode::SUCCESS
}

/// The number behind the only flag that may be there, if it is.
fn only_number(flag: &str, words: &[String]) -> Result<Option<u64>, String> {
    match words {
        [] => Ok(None),
        [word, number] if word == flag => match number.parse() {
            Ok(number) if number > 0 => Ok(Some(number)),
            _ => Err(format!("{flag} {number}: a number from 1 up is needed")),
        },
        _ => Err(format!("{}: only {flag} N is known here", words.join(" "))),
    }
}

fn usage(mistake: &str) -> ExitCode {
    eprint!("{mistake}\n\n{}", options::HELP);
    ExitCode::from(2)
}
