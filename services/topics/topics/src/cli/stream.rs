//! `underpin topic produce` and `consume`: records as lines.

use super::topic::path;
use super::{items, pair, usage};
use base::base64;
use handle::db::log::BODY_BYTES_MAX;
use kit::cli::Remote;
use kit::cli::report::{self, Exit, Failed};
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::time::Duration;

/// Lines that have arrived together are sent together, up to about this many bytes.
const REQUEST_BYTES: usize = 512 << 10;
const REQUEST_RECORDS: usize = 5_000;
/// How long `--follow` pauses when no partition had anything new.
const FOLLOW_PAUSE: Duration = Duration::from_millis(200);

/// Produce a value, or each line of stdin, as a record
#[derive(Debug, clap::Args)]
pub struct Produce {
    /// The topic's name
    name: String,
    /// The value; without it, lines are read from stdin
    value: Option<String>,
    /// Produce all of stdin as one record, whatever bytes it has
    #[arg(long, conflicts_with_all = ["value", "key_separator"])]
    binary: bool,
    /// The key of all records
    #[arg(long)]
    key: Option<String>,
    /// Take each line's key from the text before this separator
    #[arg(long, value_name = "TEXT", conflicts_with = "key")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    key_separator: Option<String>,
    /// A header of all records; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    header: Vec<(String, String)>,
    /// The partition [default: by the key, or any]
    #[arg(long)]
    partition: Option<u32>,
}

/// Print a topic's committed records, one a line, partition by partition
#[derive(Debug, clap::Args)]
pub struct Consume {
    /// The topic's name
    name: String,
    /// Only this partition
    #[arg(long)]
    partition: Option<u32>,
    /// Where to begin in each partition: earliest, latest or an offset
    #[arg(long, value_name = "WHERE", default_value = "earliest", value_parser = start)]
    from: Start,
    /// Stop after this many records
    #[arg(long)]
    count: Option<u64>,
    /// Wait for new records at the end
    #[arg(long, short)]
    follow: bool,
    /// Print each record as JSON, with its key, headers, offset and time
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug)]
enum Start {
    Offset(u64),
    Latest,
}

fn start(text: &str) -> Result<Start, &'static str> {
    match text {
        "earliest" => Ok(Start::Offset(0)),
        "latest" => Ok(Start::Latest),
        _ => text.parse().map(Start::Offset).or(Err("expected earliest, latest or an offset")),
    }
}

pub fn produce(args: &Produce, remote: &dyn Remote) -> Result<(), Failed> {
    let (mut sent, mut partition) = (0, args.partition);
    let mut send = |mut records: Vec<Value>| {
        records.iter_mut().for_each(|record| record["partition"] = partition.into());
        let body = json!({"records": records});
        let answer = remote.http("POST", &format!("{}/records", path(&args.name)), Some(&body));
        let answer = answer.and_then(|answer| answer.json());
        let answer = answer.map_err(|failed| match sent {
            0 => failed,
            _ => failed.line("note", format!("the first {sent} records were produced")),
        })?;
        if args.key.is_none() && args.key_separator.is_none() {
            // Records without keys stay in one partition, and so in order.
            partition = answer["records"][0]["partition"].as_u64().map(|index| index as u32);
        }
        sent += items(&answer["records"]).len();
        Ok(())
    };
    match &args.value {
        Some(value) => send(vec![args.record(value.as_bytes(), 1)?])?,
        None if args.binary => send(vec![args.record(&read_all()?, 1)?])?,
        None => args.read_lines(&mut send)?,
    }
    report::put(&format!("produced {sent} record{}", if sent == 1 { "" } else { "s" }))
}

fn read_all() -> Result<Vec<u8>, Failed> {
    let mut value = Vec::new();
    match io::stdin().take(BODY_BYTES_MAX as u64).read_to_end(&mut value).map_err(unreadable)? {
        BODY_BYTES_MAX => Err(usage("stdin is longer than a record may be (16 MiB)")),
        _ => Ok(value),
    }
}

fn unreadable(error: io::Error) -> Failed {
    Failed::new(Exit::No, format!("cannot read stdin: {error}"))
}

impl Produce {
    fn read_lines(
        &self,
        send: &mut dyn FnMut(Vec<Value>) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let mut input = BufReader::with_capacity(REQUEST_BYTES, io::stdin());
        let (mut records, mut bytes, mut line) = (Vec::new(), 0, Vec::new());
        for number in 1.. {
            line.clear();
            let read = input.by_ref().take(BODY_BYTES_MAX as u64).read_until(b'\n', &mut line);
            match read.map_err(unreadable)? {
                0 => break,
                BODY_BYTES_MAX => {
                    return Err(usage(format!(
                        "line {number} is longer than a record may be (16 MiB)"
                    )));
                }
                _ => {}
            }
            let text = line
                .strip_suffix(b"\n")
                .map_or(&line[..], |text| text.strip_suffix(b"\r").unwrap_or(text));
            if bytes + text.len() > REQUEST_BYTES && !records.is_empty() {
                send(std::mem::take(&mut records))?;
                bytes = 0;
            }
            records.push(self.record(text, number)?);
            bytes += text.len();
            if input.buffer().is_empty() || records.len() == REQUEST_RECORDS {
                send(std::mem::take(&mut records))?;
                bytes = 0;
            }
        }
        Ok(())
    }

    fn record(&self, line: &[u8], number: u64) -> Result<Value, Failed> {
        let (mut key, mut value) = (self.key.as_deref().map(str::as_bytes), line);
        if let Some(separator) = &self.key_separator {
            let at = line.windows(separator.len()).position(|part| part == separator.as_bytes());
            let at = at.ok_or_else(|| {
                usage(format!("line {number} has no {separator:?} behind its key"))
            })?;
            (key, value) = (Some(&line[..at]), &line[at + separator.len()..]);
        }
        let data = |bytes| json!({"base64": base64::encode(bytes)});
        Ok(json!({"key": key.map(data), "value": data(value), "headers": self.header}))
    }
}

pub fn consume(args: &Consume, remote: &dyn Remote) -> Result<(), Failed> {
    let topic = remote.http("GET", &path(&args.name), None)?.json()?;
    // For each partition: its number, the next offset, and where to stop.
    let mut cursors = Vec::new();
    for (index, log) in (0..).zip(items(&topic["logs"])) {
        let [stable, end] = ["stable", "end"].map(|key| log[key].as_u64().unwrap_or(0));
        let offset = if let Start::Offset(offset) = args.from { offset.min(end) } else { stable };
        let is_wanted = args.partition.is_none_or(|wanted| wanted == index);
        cursors.extend(is_wanted.then_some((
            index,
            offset,
            if args.follow { u64::MAX } else { stable },
        )));
    }
    if cursors.is_empty() {
        return Err(usage(format!(
            "{} has {} partitions, numbered from 0",
            args.name, topic["partitions"]
        )));
    }
    let mut left = args.count.unwrap_or(u64::MAX);
    loop {
        for (index, offset, until) in &mut cursors {
            while *offset < *until && left > 0 {
                let query =
                    format!("partitions/{index}/records?offset={offset}&limit={}", left.min(1_000));
                let page =
                    remote.http("GET", &format!("{}/{query}", path(&args.name)), None)?.json()?;
                print(items(&page["records"]), args.json)
                    .map_err(|error| Failed::stdout(&error))?;
                left -= items(&page["records"]).len() as u64;
                *offset = page["next"].as_u64().unwrap_or(*until);
                if page["stable"].as_u64() <= Some(*offset) {
                    break;
                }
            }
        }
        if !args.follow || left == 0 {
            return Ok(());
        }
        std::thread::sleep(FOLLOW_PAUSE);
    }
}

/// A value with a schema is printed as JSON. A terminal gets no control characters.
fn print(records: &[Value], as_json: bool) -> io::Result<()> {
    let (mut out, is_terminal) =
        (io::BufWriter::new(io::stdout().lock()), io::stdout().is_terminal());
    for record in records {
        let (value, decoded) = (&record["value"], record.get("decoded_value"));
        let mut line = match (value.as_str(), decoded) {
            _ if as_json => record.to_string().into_bytes(),
            (_, Some(decoded)) => decoded["json"].to_string().into_bytes(),
            (Some(text), None) => text.into(),
            (None, None) => value["base64"].as_str().and_then(base64::decode).unwrap_or_default(),
        };
        if is_terminal {
            line =
                String::from_utf8_lossy(&line).replace(char::is_control, "\u{fffd}").into_bytes();
        }
        line.push(b'\n');
        out.write_all(&line)?;
    }
    out.flush()
}
