//! `underpin kv`: the key-value store from a shell.

mod watch;

use crate::cli::Done;
use crate::connect::duration;
use crate::report::{Exit, Failed, put, say};
use client::{Client, Command, Value};
use data_tools::kv::{Common, Pair, key_object, walk};
use std::io::{IsTerminal, Read, Write};
use std::time::Duration;

/// Read and write keys
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Print a key's value
    Get(Get),
    /// Store a value under a key
    Put(Put),
    /// Delete keys, and print how many there were
    Del(Del),
    /// Compare and set: store or delete a key if it has the given version, and print the new
    /// version
    ///
    /// `kv get -o json` shows a key's version. A conflict exits with 5 and names the version that
    /// the key has.
    Cas(Cas),
    /// List keys
    Scan(Scan),
    Watch(watch::Watch),
    /// Import keys from a file
    Import(data_tools::kv::Import),
    /// Export keys with their values
    Export(data_tools::kv::Export),
}

/// A client whose writes are carried out once, if that is wanted.
fn writer(common: &Common, once: bool) -> Result<Client, Failed> {
    let mut client = common.client()?;
    if once {
        client.open_session(SESSION).map_err(Failed::call)?;
    }
    Ok(client)
}

/// How long a session of ours is kept without use: longer than any request may take.
const SESSION: Duration = Duration::from_secs(300);

#[derive(Debug, clap::Args)]
pub struct Get {
    /// The key
    key: String,
    /// The output format: text adds a newline, raw does not, and json includes the key and version
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
    #[command(flatten)]
    common: Common,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Text,
    Raw,
    Json,
}

#[derive(Debug, clap::Args)]
pub struct Put {
    /// The key
    key: String,
    /// The value; - reads it from stdin
    value: String,
    /// Expire the key after this time, such as 10s or 5m
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    /// Only if the key does not exist
    #[arg(long, conflicts_with = "if_present")]
    if_absent: bool,
    /// Only if the key exists
    #[arg(long)]
    if_present: bool,
    /// Retry until the outcome is known. The request is still executed only once
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
pub struct Del {
    /// The keys
    #[arg(required = true)]
    keys: Vec<String>,
    /// Retry until the outcome is known. The request is still executed only once
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
pub struct Cas {
    /// The key
    key: String,
    /// The version that the key must have; 0 if it must not exist
    version: u64,
    /// The new value; - reads it from stdin
    #[arg(required_unless_present = "delete")]
    value: Option<String>,
    /// Delete the key instead
    #[arg(long, conflicts_with = "value")]
    delete: bool,
    /// Expire the key after this time, such as 10s or 5m
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    /// Retry until the outcome is known. The request is still executed only once
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
pub struct Scan {
    /// A pattern: * matches anything, ? one character, and [abc] one of these
    #[arg(default_value = "*")]
    pattern: String,
    /// List at most this many keys
    #[arg(long)]
    limit: Option<u64>,
    /// The output format: text prints one key per line, with \x.. for unprintable bytes, and json
    /// one object per line
    #[arg(short, long, value_enum, default_value = "text")]
    output: ScanOutput,
    #[command(flatten)]
    common: Common,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum ScanOutput {
    Text,
    Json,
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Get(args) => get(args),
        Verb::Put(args) => store(args),
        Verb::Del(args) => delete(args),
        Verb::Cas(args) => compare_and_set(args),
        Verb::Scan(args) => scan(args),
        Verb::Watch(args) => watch::run(args),
        Verb::Import(args) => data_tools::kv::import(args),
        Verb::Export(args) => data_tools::kv::export(args),
    }
}

fn get(args: &Get) -> Done {
    let mut client = args.common.client()?;
    if args.output == Output::Json {
        return get_json(args, &mut client);
    }
    let value = client.call(&Command::read(["GET".to_owned(), args.key.clone()]));
    let value = value.map_err(Failed::call)?;
    let bytes = value.bytes().ok_or_else(|| absent(&args.key))?;
    let mut out = std::io::stdout().lock();
    let end: &[u8] = if args.output == Output::Text { b"\n" } else { b"" };
    out.write_all(bytes).and_then(|()| out.write_all(end)).map_err(|error| Failed::stdout(&error))
}

fn get_json(args: &Get, client: &mut Client) -> Done {
    let answer = client.call(&Command::read(["UNDERPIN.GET".to_owned(), args.key.clone()]));
    let answer = answer.map_err(Failed::call)?;
    let [version, value] = answer.items().unwrap_or_default() else {
        return Err(absent(&args.key));
    };
    let value = value.bytes().ok_or_else(|| absent(&args.key))?;
    let pair = Pair { key: args.key.clone().into(), value: value.to_vec(), ttl_ms: None };
    let mut object = pair.object();
    // A text, since many readers of JSON round numbers of this size.
    let version = version.integer().unwrap_or_default().to_string();
    object.insert("version".into(), version.into());
    put(&serde_json::Value::Object(object).to_string())
}

fn absent(key: &str) -> Failed {
    Failed::new(Exit::No, format!("there is no key `{key}`"))
}

fn store(args: &Put) -> Done {
    let mut words = vec!["SET".into(), args.key.clone().into(), given(&args.value)?.into()];
    words.extend(expiry(args.ttl));
    match (args.if_absent, args.if_present) {
        (true, _) => words.push("NX".into()),
        (_, true) => words.push("XX".into()),
        _ => {}
    }
    let answer =
        writer(&args.common, args.once)?.call(&Command::write(words)).map_err(Failed::call)?;
    if answer == Value::Null {
        let why = if args.if_absent { "exists already" } else { "does not exist" };
        return Err(Failed::new(Exit::Conflict, format!("key `{}` {why}", args.key)));
    }
    if std::io::stderr().is_terminal() {
        say("stored");
    }
    Ok(())
}

fn delete(args: &Del) -> Done {
    let words = std::iter::once("DEL".to_owned()).chain(args.keys.iter().cloned());
    let answer =
        writer(&args.common, args.once)?.call(&Command::write(words)).map_err(Failed::call)?;
    let deleted = answer.integer().unwrap_or_default();
    put(&deleted.to_string())?;
    if deleted == 0 { Err(Failed::silent(Exit::No)) } else { Ok(()) }
}

fn compare_and_set(args: &Cas) -> Done {
    let version = args.version.to_string();
    let mut words = vec!["UNDERPIN.CAS".into(), args.key.clone().into(), version.into()];
    match &args.value {
        Some(value) => {
            words.extend(["SET".into(), given(value)?.into()]);
            words.extend(expiry(args.ttl));
        }
        None => words.push("DEL".into()),
    }
    let answer =
        writer(&args.common, args.once)?.call(&Command::write(words)).map_err(Failed::call)?;
    put(&answer.integer().unwrap_or_default().to_string())
}

fn expiry(ttl: Option<Duration>) -> Vec<bytes::Bytes> {
    ttl.map(|ttl| vec!["PX".into(), ttl.as_millis().to_string().into()]).unwrap_or_default()
}

/// A value from the command line, or stdin's bytes.
pub fn given(value: &str) -> Result<Vec<u8>, Failed> {
    if value != "-" {
        return Ok(value.as_bytes().to_vec());
    }
    let mut bytes = Vec::new();
    let read = std::io::stdin().read_to_end(&mut bytes);
    read.map_err(|error| Failed::new(Exit::No, format!("cannot read stdin: {error}")))?;
    Ok(bytes)
}

fn scan(args: &Scan) -> Done {
    let mut client = args.common.client()?;
    let mut left = args.limit.unwrap_or(u64::MAX);
    let mut out = std::io::stdout().lock();
    walk(&mut client, &args.pattern, |_, keys| {
        for key in keys {
            if left == 0 {
                return Ok(false);
            }
            left -= 1;
            let line = match args.output {
                ScanOutput::Text => printable(key),
                ScanOutput::Json => key_object(key).to_string(),
            };
            writeln!(out, "{line}").map_err(|error| Failed::stdout(&error))?;
        }
        Ok(left > 0)
    })
}

/// A key on one line: what is not printable text as `\x..`, so that a terminal stays safe.
fn printable(bytes: &[u8]) -> String {
    let mut out = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => out.push_str("\\\\"),
                c if c.is_control() => {
                    c.to_string().bytes().for_each(|byte| out.push_str(&format!("\\x{byte:02x}")));
                }
                c => out.push(c),
            }
        }
        chunk.invalid().iter().for_each(|byte| out.push_str(&format!("\\x{byte:02x}")));
    }
    out
}
