//! `underpin id`: unique ids from a shell.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put};
use api::IDS_MAX;
use client::{Client, Command, Value};
use node::snowflake::ulid;
use std::fmt::Display;
use std::io::{BufWriter, Write};
use uuid::Uuid;

/// Generate and decode unique IDs
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Print a new ID
    Next(Next),
    /// Print many new IDs, one per line
    Batch(Batch),
    /// Decode an ID, a UUID or a ULID
    Explain(Explain),
    /// Print the names of all namespaces
    Namespaces(Namespaces),
    /// Create a namespace, which defines the kind of its IDs
    ///
    /// For example `underpin id create orders ranges first 1000 strict`, or `underpin id create carts
    /// snowflake layout javascript`.
    Create(Create),
    /// Print new UUIDs; no cluster is needed
    Uuid(Uuids),
    /// Print new ULIDs; no cluster is needed
    Ulid(Ulids),
}

#[derive(Debug, clap::Args)]
pub struct Next {
    /// The namespace
    #[arg(default_value = "default")]
    namespace: String,
    /// Print each ID as a JSON string, which jq and JavaScript do not round
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Batch {
    /// How many
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// The namespace
    #[arg(default_value = "default")]
    namespace: String,
    /// Print each ID as a JSON string, which jq and JavaScript do not round
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Explain {
    /// The ID
    id: String,
    /// Its namespace, if the ID is a number
    #[arg(default_value = "default")]
    namespace: String,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Namespaces {
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// Its name
    namespace: String,
    /// ranges [first N] [strict], or snowflake [layout NAME] [bits TIME WORKER SEQUENCE] [start MS] [wait
    /// MS | borrow MS | fail]
    #[arg(required = true)]
    kind: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Uuids {
    /// How many
    #[arg(long, value_name = "N", default_value_t = 1)]
    count: u64,
    /// Generate random UUIDs (version 4), which contain no timestamp and do not sort by time
    #[arg(long)]
    random: bool,
}

#[derive(Debug, clap::Args)]
pub struct Ulids {
    /// How many
    #[arg(long, value_name = "N", default_value_t = 1)]
    count: u64,
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Next(args) => next(&mut args.connect.client(0)?, &args.namespace, 1, args.json),
        Verb::Batch(args) => {
            next(&mut args.connect.client(0)?, &args.namespace, args.count, args.json)
        }
        Verb::Explain(args) => explain(args),
        Verb::Namespaces(args) => {
            let names = Command::read(["ID.NAMES"]);
            let names = args.connect.client(0)?.call(&names).map_err(Failed::call)?;
            print(names.items().unwrap_or_default().iter().map(|name| name.text().unwrap_or("?")))
        }
        Verb::Create(args) => {
            let words = ["ID.CREATE".to_owned(), args.namespace.clone()];
            let words = words.into_iter().chain(args.kind.iter().cloned());
            // The same again changes nothing.
            args.connect.client(0)?.call(&Command::repeatable(words)).map_err(Failed::call)?;
            Ok(())
        }
        Verb::Uuid(args) => {
            let make = if args.random { Uuid::new_v4 } else { Uuid::now_v7 };
            print((0..args.count).map(|_| make()))
        }
        // A UUID of version 7 has its time where a ULID has it, and grows within the process.
        Verb::Ulid(args) => print((0..args.count).map(|_| ulid::encode(Uuid::now_v7().as_u128()))),
    }
}

/// One a line.
fn print(lines: impl Iterator<Item = impl Display>) -> Done {
    let mut out = BufWriter::new(std::io::stdout().lock());
    let mut lines = lines.map(|line| writeln!(out, "{line}"));
    lines.try_for_each(|written| written).map_err(|error| Failed::stdout(&error))?;
    drop(lines);
    out.flush().map_err(|error| Failed::stdout(&error))
}

fn next(client: &mut Client, namespace: &str, count: u64, json: bool) -> Done {
    let quote = if json { "\"" } else { "" };
    let mut left = count;
    while left > 0 {
        let some = left.min(IDS_MAX);
        let words = ["ID.NEXT", namespace, "COUNT", &some.to_string()].map(str::to_owned);
        // Asked again, ids are left out at worst.
        let ids = client.call(&Command::repeatable(words)).map_err(Failed::call)?;
        let ids = ids.items().unwrap_or_default().iter().filter_map(Value::integer);
        print(ids.map(|id| format!("{quote}{id}{quote}")))?;
        left -= some;
    }
    Ok(())
}

fn explain(args: &Explain) -> Done {
    if let Ok(uuid) = Uuid::try_parse(&args.id) {
        put(&format!("UUID of version {}", uuid.get_version_num()))?;
        let (seconds, nanos) = match uuid.get_timestamp() {
            Some(time) => time.to_unix(),
            None => return Ok(()),
        };
        return put(&format!("time      {}", utc(seconds * 1_000 + u64::from(nanos) / 1_000_000)));
    }
    if let Some(bits) = ulid::decode(&args.id) {
        put("ULID")?;
        return put(&format!("time      {}", utc((bits >> 80) as u64)));
    }
    if args.id.parse::<u64>().is_err() {
        let what = format!("`{}` is not a number, a UUID or a ULID", args.id);
        return Err(Failed::new(Exit::Usage, what));
    }
    let words = ["ID.EXPLAIN", &args.namespace, &args.id].map(str::to_owned);
    let parts = args.connect.client(0)?.call(&Command::read(words)).map_err(Failed::call)?;
    let part = |name| parts.get(name).and_then(Value::integer).unwrap_or_default();
    put(&format!("time      {}", utc(part("unix_ms") as u64)))?;
    put(&format!("worker    {}, epoch {}", part("worker"), part("epoch")))?;
    put(&format!("sequence  {}", part("sequence")))
}

/// Milliseconds since 1970 as a date and a time of day: `2026-12-01 07:30:00.250 UTC`.
pub fn utc(unix_ms: u64) -> String {
    let (days, ms) = (unix_ms / 86_400_000, unix_ms % 86_400_000);
    let leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let (mut year, mut day) = (1970, days);
    while day >= 365 + u64::from(leap(year)) {
        day -= 365 + u64::from(leap(year));
        year += 1;
    }
    let february = 28 + u64::from(leap(year));
    let mut month = 1;
    for length in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30] {
        if day < length {
            break;
        }
        day -= length;
        month += 1;
    }
    let (seconds, ms) = (ms / 1_000, ms % 1_000);
    let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    let day = day + 1;
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{ms:03} UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_date() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00.000 UTC"),
            (951_782_399_999, "2000-02-28 23:59:59.999 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00.000 UTC"),
            (1_735_689_599_000, "2024-12-31 23:59:59.000 UTC"),
            (1_796_110_200_250, "2026-12-01 07:30:00.250 UTC"),
        ] {
            assert_eq!(utc(ms), text);
        }
    }
}
