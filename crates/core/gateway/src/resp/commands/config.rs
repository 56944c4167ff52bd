//! CONFIG: the Redis settings that have a meaning here, and those that have none but that programs
//! set anyway.
//!
//! The parameters that are [settings of the cluster](crate::settings) are stored there. Any other
//! change applies to this node until it stops. A setting that would make a false promise, such as one
//! limit for all databases or not writing the log, is refused with the reason.

use crate::resp::conn::subscriber;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, arity};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::server::shared::{KEYSPACE_EVENTS as EVENTS, Server};
use crate::settings::{Outcome, Parameter};
use api::{Call, channel};
use base::{Bytes, ConnId};
use state::keyspace::events::Events;
use state::kv::BUCKETS;
use state::redis::args::{is, matches};
use std::time::Duration;
use wire::resp::Out;

/// What a setting's value may be.
#[derive(Clone, Copy, Debug)]
enum Form {
    Text,
    YesNo,
    Number,
    /// A number, perhaps with a unit.
    Memory,
    OneOf(&'static [&'static str]),
    /// Letters of events.
    Letters,
}

use Form::{Letters, Memory, Number, OneOf, Text, YesNo};

/// Settings that change nothing in the gateway, with Redis' own values.
#[rustfmt::skip] // A table reads as a table.
const IDLE: &[(&str, &str, Form)] = &[
    ("acllog-max-len", "128", Number),
    ("active-expire-effort", "1", Number),
    ("activedefrag", "no", YesNo),
    ("activerehashing", "yes", YesNo),
    ("appendfsync", "always", OneOf(&["everysec", "always", "no"])),
    ("auto-aof-rewrite-min-size", "67108864", Memory),
    ("auto-aof-rewrite-percentage", "100", Number),
    ("busy-reply-threshold", "5000", Number),
    ("dynamic-hz", "yes", YesNo),
    ("hash-max-listpack-entries", "512", Number),
    ("hash-max-listpack-value", "64", Memory),
    ("hash-max-ziplist-entries", "512", Number),
    ("hash-max-ziplist-value", "64", Memory),
    ("hll-sparse-max-bytes", "3000", Memory),
    ("hz", "10", Number),
    ("lazyfree-lazy-eviction", "yes", YesNo),
    ("lazyfree-lazy-expire", "yes", YesNo),
    ("lazyfree-lazy-server-del", "yes", YesNo),
    ("lazyfree-lazy-user-del", "yes", YesNo),
    ("lazyfree-lazy-user-flush", "yes", YesNo),
    ("lfu-decay-time", "1", Number),
    ("lfu-log-factor", "10", Number),
    ("list-compress-depth", "0", Number),
    ("list-max-listpack-size", "-2", Number),
    ("list-max-ziplist-size", "-2", Number),
    ("loglevel", "notice", OneOf(&["debug", "verbose", "notice", "warning", "nothing"])),
    ("lua-time-limit", "5000", Number),
    ("maxmemory-samples", "5", Number),
    ("no-appendfsync-on-rewrite", "no", YesNo),
    (EVENTS, "", Letters),
    ("rdbchecksum", "yes", YesNo),
    ("rdbcompression", "yes", YesNo),
    ("save", "", Text),
    ("set-max-intset-entries", "512", Number),
    ("stop-writes-on-bgsave-error", "yes", YesNo),
    ("stream-node-max-bytes", "4096", Memory),
    ("stream-node-max-entries", "100", Number),
    ("tracking-table-max-keys", "1000000", Number),
    ("zset-max-listpack-entries", "128", Number),
    ("zset-max-listpack-value", "64", Memory),
    ("zset-max-ziplist-entries", "128", Number),
    ("zset-max-ziplist-value", "64", Memory),
];

/// Gives a setting its new value.
type Setter = fn(&mut Server, i64);

/// Numbers that say what is slow, each with the least that it may be.
const TIMING: [(&str, i64, Setter); 3] = [
    ("latency-monitor-threshold", 0, |server, ms| server.latency.threshold_ms = ms as u64),
    ("slowlog-log-slower-than", -1, |server, us| server.slowlog.slower_than_us = us),
    ("slowlog-max-len", 0, |server, count| server.slowlog.entries_max = count as usize),
];

fn settings(server: &Server) -> Vec<(String, String)> {
    let options = &server.options;
    let limits = format!(
        "normal 0 0 0 slave 0 0 0 pubsub {} {} {}",
        subscriber::UNREAD_MAX,
        subscriber::UNREAD_LONG_MAX,
        subscriber::UNREAD_LONG.as_secs()
    );
    let mut all: Vec<(String, String)> = [
        ("appendonly", "yes".to_owned()),
        ("client-output-buffer-limit", limits),
        ("databases", BUCKETS.to_string()),
        ("latency-monitor-threshold", server.latency.threshold_ms.to_string()),
        ("latency-tracking", if server.latency.tracking { "yes" } else { "no" }.to_owned()),
        ("maxclients", options.connections_max.to_string()),
        ("maxmemory", "0".to_owned()),
        ("maxmemory-policy", "noeviction".to_owned()),
        ("port", options.port.to_string()),
        ("proto-max-bulk-len", options.value_bytes_max.to_string()),
        ("slowlog-log-slower-than", server.slowlog.slower_than_us.to_string()),
        ("slowlog-max-len", server.slowlog.entries_max.to_string()),
        ("tcp-keepalive", options.keepalive.as_secs().to_string()),
        ("timeout", options.timeout.as_secs().to_string()),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value))
    .collect();
    all.extend(options.config.iter().cloned());
    all.extend(IDLE.iter().map(|(name, value, _)| {
        let set = server.settings.get(name).map_or(*value, String::as_str);
        ((*name).to_owned(), set.to_owned())
    }));
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all.dedup_by(|later, earlier| later.0 == earlier.0);
    all
}

/// CONFIG GET pattern [pattern ...]
pub fn get(server: &Server, args: &[Bytes], out: &mut Out) {
    let shown = shown(&settings(server), &args[2..]);
    out.map(shown.len());
    for (name, value) in shown {
        out.bulk(&name);
        out.bulk(value.as_bytes());
    }
}

/// The settings that are asked for, each once. As in Redis, one that is named comes under the name as
/// it was written, and one that matches a pattern in small letters.
fn shown(all: &[(String, String)], asked: &[Bytes]) -> Vec<(Bytes, String)> {
    let mut shown: Vec<(Bytes, String)> = Vec::new();
    for asked in asked {
        let pattern = asked.iter().any(|byte| b"*?[".contains(byte));
        for (name, value) in all.iter().filter(|(name, _)| matches(asked, name)) {
            let name = if pattern { Bytes::from(name.clone()) } else { asked.clone() };
            if !shown.iter().any(|(known, _)| known.eq_ignore_ascii_case(&name)) {
                shown.push((name, value.clone()));
            }
        }
    }
    shown
}

/// The first step of CONFIG SET: has the cluster store those parameters that are its settings. Returns
/// false while that is under way.
pub fn store(server: &mut Server, conn: ConnId, args: &[Bytes]) -> bool {
    server.config_outcome = None;
    let (Some(cluster), true) = (&server.options.settings, args.len().is_multiple_of(2)) else {
        return true;
    };
    let Ok(changes) = changes(server, &args[2..]) else { return true };
    let text = |word: &Bytes| String::from_utf8_lossy(word).into_owned();
    let parameter = |(pair, change): (&[Bytes], Change)| {
        let name = text(&pair[0]);
        let value = match change {
            Change::Nothing => return None,
            Change::Stored(value) => value,
            _ => text(&pair[1]),
        };
        cluster.has_parameter(&name).then_some(Parameter { name, value })
    };
    let parameters = Vec::from_iter(args[2..].chunks(2).zip(changes).filter_map(parameter));
    if parameters.is_empty() {
        return true;
    }
    server.config_outcome = cluster.store(conn, &parameters);
    server.config_outcome.is_some()
}

/// CONFIG SET name value [name value ...]: all of them or none.
pub fn set(server: &mut Server, args: &[Bytes]) -> Plan {
    if !args.len().is_multiple_of(2) {
        return Err(arity("config|set"));
    }
    let mut changes = changes(server, &args[2..])?;
    let mut events = None;
    match server.config_outcome.take() {
        Some(Outcome::Failed { name, why }) => return Err(failed(name.as_bytes(), &why)),
        Some(Outcome::Stored) => {
            server.take_settings();
            changes.retain(|it| !matches!(it, Change::Idle(EVENTS, _) | Change::Timeout(_)));
        }
        Some(Outcome::NotFinalized) | None => events = unstored_events(&changes),
    }
    changes.into_iter().for_each(|change| change.make(server));
    Ok((Call::Channel(Box::new(channel::Call::Events(events))), Format::Done))
}

/// Where no settings are stored, the nodes tell each other which notifications to publish, and keep
/// that in memory.
fn unstored_events(changes: &[Change]) -> Option<Events> {
    changes.iter().find_map(|change| match change {
        Change::Idle(EVENTS, letters) => Events::of(letters.as_bytes()),
        _ => None,
    })
}

fn failed(name: &[u8], why: &str) -> CommandError {
    let before = "ERR CONFIG SET failed (possibly related to argument '";
    CommandError::quoting(before, name, &format!("') - {why}"))
}

/// A setting's new value.
enum Change {
    Idle(&'static str, String),
    Timeout(u64),
    Timing(Setter, i64),
    Tracking(bool),
    /// Only the cluster's settings can take this one.
    Stored(String),
    Nothing,
}

impl Change {
    fn make(self, server: &mut Server) {
        match self {
            Change::Idle(name, value) => drop(server.settings.insert(name, value)),
            Change::Timeout(seconds) => server.options.timeout = Duration::from_secs(seconds),
            Change::Timing(set, number) => set(server, number),
            Change::Tracking(on) => server.latency.tracking = on,
            Change::Stored(_) | Change::Nothing => {}
        }
    }
}

fn changes(server: &Server, pairs: &[Bytes]) -> Result<Vec<Change>, CommandError> {
    let mut changes = Vec::new();
    for (at, pair) in pairs.chunks(2).enumerate() {
        let (name, value) = (&pair[0], &pair[1]);
        let twice = pairs[..2 * at].iter().step_by(2).any(|other| other.eq_ignore_ascii_case(name));
        let change = match twice {
            true => Err("duplicate parameter".to_owned()),
            false => change(server, name, value)?,
        };
        changes.push(change.map_err(|why| failed(name, &why))?);
    }
    Ok(changes)
}

/// What setting it comes to, or why it can't be set. The outer error: there is no such setting.
fn change(
    server: &Server,
    name: &Bytes,
    value: &Bytes,
) -> Result<Result<Change, String>, CommandError> {
    if let Some((name, _, form)) = IDLE.iter().find(|(known, ..)| is(name, known)) {
        return Ok(read(value, *form).map(|value| Change::Idle(name, value)));
    }
    if let Some((_, least, set)) = TIMING.iter().find(|(known, ..)| is(name, known)) {
        return Ok(read(value, Number).and_then(|number| match number.parse::<i64>() {
            Ok(number) if number >= *least => Ok(Change::Timing(*set, number)),
            _ => Err(format!("argument must be between {least} and {} inclusive", i64::MAX)),
        }));
    }
    if is(name, "latency-tracking") {
        return Ok(read(value, YesNo).map(|word| Change::Tracking(word == "yes")));
    }
    if is(name, "timeout") {
        return Ok(read(value, Number).and_then(|seconds| match seconds.parse() {
            Ok(seconds) => Ok(Change::Timeout(seconds)),
            Err(_) => Err("argument must be between 0 and 2147483647 inclusive".to_owned()),
        }));
    }
    let all = settings(server);
    let Some((name, now)) = all.iter().find(|(known, _)| is(name, known)) else {
        let before = "ERR Unknown option or number of arguments for CONFIG SET - '";
        return Err(CommandError::quoting(before, name, "'"));
    };
    if is(value, now) {
        return Ok(Ok(Change::Nothing));
    }
    if server.options.settings.as_ref().is_some_and(|cluster| cluster.has_parameter(name)) {
        return Ok(read(value, Memory).map(Change::Stored));
    }
    Ok(Err(match &name[..] {
        "maxmemory" | "maxmemory-policy" => {
            "each database has its own limit here; use UNDERPIN.BUCKET LIMIT db size policy"
                .to_owned()
        }
        "appendonly" => "every write is always synced to disk here".to_owned(),
        "port" => "can't set immutable config; change `listen.resp` in the node's configuration \
                   and restart the node"
            .to_owned(),
        _ => "can't set immutable config; it is fixed here".to_owned(),
    }))
}

fn read(value: &Bytes, form: Form) -> Result<String, String> {
    let text = String::from_utf8_lossy(value).into_owned();
    match form {
        Text => Ok(text),
        YesNo if is(value, "yes") || is(value, "no") => Ok(text.to_ascii_lowercase()),
        YesNo => Err("argument must be 'yes' or 'no'".to_owned()),
        Number => match text.parse::<i64>() {
            Ok(number) => Ok(number.to_string()),
            Err(_) => Err("argument couldn't be parsed into an integer".to_owned()),
        },
        Memory => match memory(&text) {
            Some(bytes) => Ok(bytes.to_string()),
            None => Err("argument must be a memory value".to_owned()),
        },
        Letters => match Events::of(value) {
            Some(events) => Ok(events.letters()),
            None => Err("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.".to_owned()),
        },
        OneOf(words) => match words.iter().find(|word| is(value, word)) {
            Some(word) => Ok((*word).to_owned()),
            None => Err(format!("argument(s) must be one of the following: {}", words.join(", "))),
        },
    }
}

/// Bytes, as Redis reads them: `100mb`, `1k`.
pub fn memory(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let unit: u64 = match &text[digits..].to_ascii_lowercase()[..] {
        "" | "b" => 1,
        "k" => 1000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    text[..digits].parse::<u64>().ok()?.checked_mul(unit)
}

/// CONFIG RESETSTAT
pub fn resetstat(server: &mut Server, out: &mut Out) {
    server.stats.reset(server.usage());
    server.latency.forget_calls();
    write_status(out, Ok("OK"));
}

/// CONFIG REWRITE
pub fn rewrite(out: &mut Out) {
    write_status(out, Err("ERR The server is running without a config file".into()));
}
