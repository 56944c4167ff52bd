//! `underpin kv watch`: changes as they happen.

use super::Common;
use crate::cli::Done;
use crate::report::{Failed, list, say};
use client::{Client, Command, Value};
use std::time::Duration;

/// Print changes to keys as they happen, one per line: version, key, value
///
/// A deleted key has no value. Stop with Ctrl-C, and resume with `--from` and the last version that
/// was printed. In a hashed or ordered bucket, `--from` takes the version that UNDERPIN.WATCH
/// returns as its first element.
#[derive(Debug, clap::Args)]
pub struct Watch {
    /// The key, or a prefix followed by *
    key: String,
    /// Start with the changes after this version
    #[arg(long, value_name = "VERSION")]
    from: Option<String>,
    /// Exit after this many changes
    #[arg(long, value_name = "N")]
    count: Option<usize>,
    #[command(flatten)]
    common: Common,
}

/// How long one request waits for a change.
const WAIT: Duration = Duration::from_secs(20);

pub fn run(args: &Watch) -> Done {
    let mut options = args.common.options()?;
    options.timeout += WAIT;
    let mut client = Client::new(options);
    let (kind, name) = match args.key.strip_suffix('*') {
        Some(prefix) => ("PREFIX", prefix),
        None => ("KEY", &args.key[..]),
    };
    let (mut after, mut printed) = (args.from.clone(), 0);
    loop {
        let mut command = Command::read(["UNDERPIN.WATCH", kind, name].map(str::to_owned));
        if let Some(after) = &after {
            command = command.word("AFTER").word(after.clone());
        }
        // First it learns where it begins, or it would start over if this node died.
        let wait = if after.is_some() { WAIT.as_millis() } else { 0 };
        let command = command.word("WAIT").word(wait.to_string());
        let answer = client.call(&command).map_err(Failed::call)?;
        let Value::Array(parts) = &answer else { continue };
        if parts.get(2).and_then(Value::integer) == Some(1) {
            say("changes are missing: read the keys again");
        }
        if let Some(Value::Array(changes)) = parts.get(1) {
            for change in changes {
                list(&line(change))?;
                printed += 1;
                if args.count == Some(printed) {
                    return Ok(());
                }
            }
        }
        after = parts.first().and_then(Value::text).map(str::to_owned);
    }
}

fn line(change: &Value) -> String {
    let Value::Array(parts) = change else { return String::new() };
    let text = |at: usize| {
        let bytes = parts.get(at).and_then(Value::bytes).unwrap_or_default();
        String::from_utf8_lossy(bytes).into_owned()
    };
    match parts.get(2) {
        Some(Value::Null) | None if text(3) == "none" => format!("{}\t{}", text(1), text(0)),
        Some(Value::Null) | None => format!("{}\t{}\t({})", text(1), text(0), text(3)),
        Some(_) => format!("{}\t{}\t{}", text(1), text(0), text(2)),
    }
}
