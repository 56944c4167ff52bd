//! `underpin usage`: the sizes of what the cluster stores.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put};
use crate::status::list;
use crate::table::Table;
use cmdline::remote::Remote;
use kit::cli::units::size;
use kit::cli::{Remote as _, escape};
use serde_json::Value;

/// How many things of each kind are shown without `--all`.
const LARGEST: usize = 10;

/// Show the sizes of SQL's databases and tables, topics, buckets and caches
///
/// A size is what one replica stores before the disks' compression. `underpin status` shows what the
/// disks hold. The list has only what the user may see.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Show only these: sql-database, sql-table, topic, s3-bucket, redis-database, key-bucket or cache
    #[arg(value_name = "KIND")]
    kinds: Vec<String>,
    /// Show only this SQL database and its tables
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Show everything, not only the ten largest of each kind
    #[arg(long)]
    all: bool,
    /// Print everything as JSON, with sizes in bytes
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let of_sql = args.database.as_ref().map(|_| "sql-database,sql-table".to_owned());
    let kinds = Some(args.kinds.join(",")).filter(|it| !it.is_empty()).or(of_sql);
    let query = [("kind", &kinds), ("database", &args.database)].into_iter();
    let query = query.filter_map(|(name, it)| Some(format!("{name}={}", escape(it.as_ref()?))));
    let target = format!("/v1/usage?{}", Vec::from_iter(query).join("&"));
    let answer = Remote::new(Some(args.connect.clone())).http("GET", &target, None)?.json()?;
    let shown = if args.all { usize::MAX } else { LARGEST };
    put(&if args.json { answer.to_string() } else { text(&answer, shown) })?;
    let mut failures = list(&answer["failures"]).iter().peekable();
    if failures.peek().is_none() {
        return Ok(());
    }
    Err(failures.fold(Failed::new(Exit::Unavailable, "some sizes are missing"), |failed, it| {
        let kinds = Vec::from_iter(list(&it["kinds"]).iter().map(safe)).join(", ");
        failed.line("note", format!("{kinds}: {}", safe(&it["reason"])))
    }))
}

fn text(answer: &Value, shown: usize) -> String {
    let mut table = Table::new(["KIND", "SIZE", "NAME"]);
    let sum = |items: &[Value]| {
        let bytes: Option<u64> = items.iter().map(|item| item["bytes"].as_u64()).sum();
        format!("{:>10}", bytes.map_or("counting".into(), size))
    };
    for items in list(&answer["items"]).chunk_by(|one, other| one["kind"] == other["kind"]) {
        let (kind, (largest, rest)) = (&items[0]["kind"], items.split_at(shown.min(items.len())));
        for item in largest {
            let name = Vec::from_iter(item.get("database").into_iter().chain([&item["name"]]));
            let name = Vec::from_iter(name.into_iter().map(safe)).join(".");
            table.row([safe(kind), sum(std::slice::from_ref(item)), name]);
        }
        if !rest.is_empty() {
            table.row([safe(kind), sum(rest), format!("({} more, which --all shows)", rest.len())]);
        }
    }
    let table = if table.is_empty() { "There is nothing to show.\n".into() } else { table.text() };
    format!("{table}\n{}", safe(&answer["meaning"]))
}

/// Clients choose names, so those must not control the terminal.
fn safe(text: &Value) -> String {
    text.as_str().unwrap_or_default().replace(char::is_control, "\u{fffd}")
}
