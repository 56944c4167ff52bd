//! `underpin outbox`.

use crate::database;
use crate::destination::{self, Destination};
use crate::relay::{self, Relay};
use crate::table::{self, Message, Outbox};
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand, value_parser};
use kit::cli::report::{Exit, Failed, put};
use kit::cli::table::Table as TextTable;
use kit::cli::{Command, Remote};
use participant::{Error, Table};
use serde_json::{Value, json};
use std::time::Duration;

/// The command's declaration.
pub const OUTBOX: Command = Command { grammar: Noun::command, connects: false, run };

/// Deliver the messages in an outbox table of MySQL, MariaDB or PostgreSQL
#[derive(Debug, Parser)]
#[command(name = "outbox")]
struct Noun {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create the outbox table
    Init {
        #[command(flatten)]
        source: Source,
        /// Print the SQL for your migrations, and do not connect
        #[arg(long)]
        print: bool,
    },
    /// Deliver messages until stopped; further relays on the same table stand by
    Relay(RelayArgs),
    /// Count the messages that are pending and those that are set aside
    Status {
        #[command(flatten)]
        source: Source,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List the oldest pending messages
    List {
        #[command(flatten)]
        source: Source,
        /// List the messages that are set aside instead
        #[arg(long)]
        set_aside: bool,
        /// The most messages to list
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Print JSON, which includes the payloads
        #[arg(long)]
        json: bool,
    },
    /// Deliver messages that are set aside or wait for a retry
    Retry {
        #[command(flatten)]
        source: Source,
        /// The ids of their rows
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        ids: Vec<i64>,
        /// All of them
        #[arg(long)]
        all: bool,
    },
    /// Delete messages that are set aside
    Discard {
        #[command(flatten)]
        source: Source,
        /// The ids of their rows
        #[arg(required = true)]
        ids: Vec<i64>,
    },
}

#[derive(Debug, Args)]
struct Source {
    /// The database, as mysql://USER:PASSWORD@HOST/NAME or postgresql://USER:PASSWORD@HOST/NAME
    #[arg(long, value_name = "URL", env = "UNDERPIN_OUTBOX_DATABASE", hide_env_values = true)]
    database: String,
    /// The outbox table
    #[arg(long, default_value = "underpin_outbox", value_parser = Table::new)]
    table: Table,
}

#[derive(Debug, Args)]
struct RelayArgs {
    #[command(flatten)]
    source: Source,
    /// An HTTP URL to post to, in which {topic} is replaced, or redis://HOST:PORT for a stream
    #[arg(long, value_name = "URL", env = "UNDERPIN_OUTBOX_TO", hide_env_values = true)]
    to: String,
    /// The key of the stream, in which {topic} is replaced
    #[arg(long, value_name = "KEY", default_value = "{topic}")]
    stream: String,
    /// The Authorization header of HTTP requests
    #[arg(
        long,
        value_name = "VALUE",
        env = "UNDERPIN_OUTBOX_AUTHORIZATION",
        hide_env_values = true
    )]
    authorization: Option<String>,
    /// A redis:// URL where senders publish on the table's name after they commit; for MySQL
    #[arg(long, value_name = "URL", env = "UNDERPIN_OUTBOX_WAKE", hide_env_values = true)]
    wake: Option<String>,
    /// How often to look for rows when no notification arrives
    #[arg(long, value_name = "MS", default_value_t = 200)]
    #[arg(value_parser = value_parser!(u64).range(1..=300_000))]
    poll_ms: u64,
    /// How long one delivery may take
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    #[arg(value_parser = value_parser!(u64).range(1..=300_000))]
    timeout_ms: u64,
    /// How long this relay may be frozen or cut off before another one takes over
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    #[arg(value_parser = value_parser!(u64).range(2_000..=600_000))]
    lease_ms: u64,
    /// How many keys are delivered at a time
    #[arg(long, value_name = "N", default_value_t = 8)]
    #[arg(value_parser = value_parser!(u8).range(1..=64))]
    workers: u8,
    /// How often the destination may fail on a message before it is set aside
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    max_failures: u32,
}

fn run(matches: &ArgMatches, _: &dyn Remote) -> Result<(), Failed> {
    match Noun::from_arg_matches(matches).map_err(|error| usage(error.to_string()))?.verb {
        Verb::Init { source, print: true } => {
            let dialect = database::dialect(&source.database).map_err(failed)?;
            put(&(table::schema(dialect, &source.table).join(";\n") + ";"))
        }
        Verb::Init { source, print: false } => {
            source.with(Outbox::create)?;
            put(&format!("the table {} is ready", source.table))
        }
        Verb::Relay(args) => relay(args)?.run(),
        Verb::Status { source, json } => {
            let table::Counts { pending, retrying, set_aside } = source.with(Outbox::counts)?;
            put(&if json {
                json!({"pending": pending, "retrying": retrying, "set_aside": set_aside})
                    .to_string()
            } else {
                format!("{pending} pending ({retrying} retrying), {set_aside} set aside")
            })
        }
        Verb::List { source, set_aside, limit, json } => {
            let messages = source.with(|outbox| outbox.list(set_aside, limit))?;
            put(&if json { list_json(&messages) } else { list_text(&messages) })
        }
        Verb::Retry { source, ids, .. } => {
            changed(source.with(|outbox| outbox.retry(&ids))?, "queued again")
        }
        Verb::Discard { source, ids } => {
            changed(source.with(|outbox| outbox.discard(&ids))?, "deleted")
        }
    }
}

impl Source {
    fn with<T>(
        &self,
        work: impl FnOnce(&mut Outbox) -> participant::Result<T>,
    ) -> Result<T, Failed> {
        work(&mut Outbox::open(&self.database, &self.table).map_err(failed)?).map_err(failed)
    }
}

fn relay(args: RelayArgs) -> Result<Relay, Failed> {
    let RelayArgs { source, to: url, stream, authorization, .. } = args;
    let timeout = Duration::from_millis(args.timeout_ms);
    let options = destination::Options { url, stream, authorization, timeout };
    let destinations = Destination::for_workers(&options, args.workers.into()).map_err(|why| {
        usage(format!("--to: {why}")).help("use a URL with http, https, redis or rediss")
    })?;
    let wake = args.wake.as_deref().map(destination::redis_options).transpose();
    let wake = wake.map_err(|why| usage(format!("--wake: {why}")))?;
    // A mistake in the command is reported at once. A database that is down is waited for.
    match source.with(|outbox| outbox.list(false, 1)) {
        Err(failed) if failed.exit != Exit::Unavailable => return Err(failed),
        _ => {}
    }
    Ok(Relay {
        wakeups: wake.map(|options| relay::subscribe(options, source.table.to_string())),
        database: source.database,
        table: source.table,
        destinations,
        poll_interval: Duration::from_millis(args.poll_ms),
        lease_duration: Duration::from_millis(args.lease_ms),
        failures_max: args.max_failures,
    })
}

fn list_json(messages: &[Message]) -> String {
    let one = |m: &Message| {
        json!({
            "id": m.id, "message_id": m.message_id, "topic": m.topic, "key": m.key,
            "payload": m.payload, "attempts": m.attempts, "last_error": m.last_error,
        })
    };
    messages.iter().map(one).collect::<Value>().to_string()
}

fn list_text(messages: &[Message]) -> String {
    let mut table = TextTable::new(["ID", "TOPIC", "KEY", "ATTEMPTS", "LAST ERROR"]);
    for Message { id, topic, key, attempts, last_error, .. } in messages {
        let [topic, key, error] =
            [topic, key, last_error].map(|text| text.replace(char::is_control, " "));
        table.row([id.to_string(), topic, key, attempts.to_string(), error]);
    }
    table.text().trim_end().to_owned()
}

fn changed(count: u64, what: &str) -> Result<(), Failed> {
    match count {
        0 => Err(Failed::new(Exit::No, "no such messages were found")
            .help("`underpin outbox list --set-aside` shows their ids")),
        1 => put(&format!("1 message was {what}")),
        _ => put(&format!("{count} messages were {what}")),
    }
}

fn usage(message: String) -> Failed {
    Failed::new(Exit::Usage, message)
}

fn failed(error: Error) -> Failed {
    let message = error.to_string();
    match error {
        Error::Invalid(_) => usage(message),
        Error::Database { code, .. } => match code.as_str() {
            // The table does not exist.
            "42P01" | "1146" => Failed::new(Exit::No, message).help("run `underpin outbox init`"),
            // The server is starting, stopping or full.
            "57P01" | "57P03" | "53300" | "1040" | "1053" => {
                Failed::new(Exit::Unavailable, message)
            }
            _ => Failed::new(Exit::No, message),
        },
        Error::Unavailable(_) | Error::Failure(_) | Error::Ongoing(_) => {
            Failed::new(Exit::Unavailable, format!("cannot reach the database: {message}"))
        }
    }
}
