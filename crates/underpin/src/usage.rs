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
/// A size is what one replica stores before the disks' compression. The list has only what the user
/// may see. Without a KIND or --database, a second table shows what the nodes' disks hold: the data,
/// its replicas, the binlog, the log, garbage and reserves.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Show only these: sql-database, sql-table, sql-binlog, topic, s3-bucket, redis-database,
    /// key-bucket or cache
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
    let remote = Remote::new(Some(args.connect.clone()));
    let mut answer = remote.http("GET", &target, None)?.json()?;
    if kinds.is_none() {
        let disks = remote.http("GET", "/v1/usage/disks", None)?;
        // The user may not see the status, or the node runs the previous release.
        if !matches!(disks.status, 403 | 404) {
            answer["disks"] = disks.json()?;
        }
    }
    let shown = if args.all { usize::MAX } else { LARGEST };
    put(&if args.json { answer.to_string() } else { text(&answer, shown) })?;
    let failures = [&answer["failures"], &answer["disks"]["failures"]].map(list);
    let Some(failures) = failures.iter().find(|it| !it.is_empty()).map(|it| it.iter()) else {
        return Ok(());
    };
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
    let disks = answer.get("disks").map(|it| format!("\n\n{}", disks_text(it)));
    format!("{table}\n{}{}", safe(&answer["meaning"]), disks.unwrap_or_default())
}

fn disks_text(disks: &Value) -> String {
    let mut table = Table::new(["ON THE DISKS", "SIZE", "SHARE", ""]);
    let total = disks["total_bytes"].as_u64().unwrap_or(0);
    let mut row = |name, bytes: u64, meaning| {
        let percent = 100.0 * bytes as f64 / total.max(1) as f64;
        table.row([name, format!("{:>10}", size(bytes)), format!("{percent:>3.0} %"), meaning]);
    };
    for part in list(&disks["parts"]).iter().filter(|it| it["bytes"] != 0 || it["part"] == "rest") {
        row(safe(&part["part"]), part["bytes"].as_u64().unwrap_or(0), safe(&part["meaning"]));
    }
    let node = |it: &Value| {
        format!("n{} {}", it["node"], it["bytes"].as_u64().map_or("does not answer".into(), size))
    };
    row("total".into(), total, Vec::from_iter(list(&disks["nodes"]).iter().map(node)).join(", "));
    table.text().trim_end().to_owned()
}

/// Clients choose names, so those must not control the terminal.
fn safe(text: &Value) -> String {
    text.as_str().unwrap_or_default().replace(char::is_control, "\u{fffd}")
}
