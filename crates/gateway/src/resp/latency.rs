//! LATENCY: how long each command takes, and the worst of each second. Times are those of `slowlog`.
//!
//! Of Redis' events there are `command` and `fast-command`; the others are about forks and files of its own.

use super::Resp;
use super::conn::Conn;
use super::errors::Wrong;
use super::local::answer;
use super::table::{self, COMMANDS, Spec};
use base::time::SECOND;
use base::{Bytes, Time};
use bytes::BytesMut;
use state::redis::args::is;
use state::redis::table::{FAST, Group};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wire::resp::Out;

/// Samples of an event, as in Redis.
const SAMPLES_MAX: usize = 160;
/// The last power of two is more than half an hour, in microseconds.
const POWERS: usize = 32;
/// Characters of a graph's longest bar.
const BAR_MAX: u64 = 50;

/// Is told the group of each command and how many microseconds it took.
#[derive(Clone)]
pub struct CommandObserver(pub Arc<dyn Fn(Group, u64) + Send + Sync>);

impl std::fmt::Debug for CommandObserver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CommandObserver")
    }
}

/// What was measured, with its settings.
#[derive(Debug)]
pub(super) struct Latency {
    /// `latency-monitor-threshold`; 0: no events are kept.
    pub(super) threshold_ms: u64,
    /// `latency-tracking`: whether there are histograms.
    pub(super) tracking: bool,
    events: BTreeMap<&'static str, Event>,
    /// By the commands' numbers.
    commands: Vec<Option<Box<Calls>>>,
}

/// All calls of one command.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls {
    pub(super) count: u64,
    pub(super) took_us: u64,
    /// How many took up to 1, 2, 4 ... microseconds, and more than half of that.
    histogram: [u64; POWERS],
}

#[derive(Debug, Default)]
struct Event {
    /// A second since the Unix epoch, and its worst milliseconds; the latest last.
    samples: VecDeque<(u64, u64)>,
    worst_ms: u64,
}

impl Default for Latency {
    fn default() -> Latency {
        let commands = vec![None; COMMANDS.len()];
        Latency { threshold_ms: 0, tracking: true, events: BTreeMap::new(), commands }
    }
}

impl Latency {
    /// A request is over.
    pub(super) fn note(&mut self, now: Time, spec: &Spec, took_us: u64) {
        if let Some(calls) = self.commands.get_mut(table::number(spec)) {
            let calls = calls.get_or_insert_default();
            calls.count += 1;
            calls.took_us += took_us;
            let power = took_us.next_power_of_two().trailing_zeros() as usize;
            calls.histogram[power.min(POWERS - 1)] += u64::from(self.tracking);
        }
        if self.threshold_ms > 0 && took_us / 1000 >= self.threshold_ms {
            let name = if spec.has(FAST) { "fast-command" } else { "command" };
            self.events.entry(name).or_default().note(now.wall.0 / SECOND, took_us / 1000);
        }
    }

    /// The commands that were called, by name.
    pub(super) fn called(&self) -> impl Iterator<Item = (&'static str, &Calls)> {
        let all = COMMANDS.iter().zip(&self.commands);
        all.filter_map(|(spec, calls)| Some((spec.name, calls.as_deref()?)))
    }

    /// Calls count from zero again.
    pub(super) fn forget_calls(&mut self) {
        self.commands.fill(None);
    }

    fn event(&self, name: &[u8]) -> Option<&Event> {
        self.events.get(std::str::from_utf8(name).ok()?)
    }
}

impl Event {
    fn note(&mut self, at_s: u64, took_ms: u64) {
        self.worst_ms = self.worst_ms.max(took_ms);
        match self.samples.back_mut() {
            Some((second, worst_ms)) if *second == at_s => *worst_ms = took_ms.max(*worst_ms),
            _ => self.samples.push_back((at_s, took_ms)),
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
    }

    fn summary(&self, name: &str) -> String {
        let times = self.samples.iter().map(|(_, ms)| *ms);
        let (high, low) = (times.clone().max().unwrap_or(0), times.min().unwrap_or(0));
        format!("{name} - high {high} ms, low {low} ms (all time high {} ms)\n", self.worst_ms)
    }
}

/// LATENCY LATEST
pub(super) fn latest(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    let mut out = Out::new(buffer, conn.state.three);
    out.array(resp.latency.events.len());
    for (name, event) in &resp.latency.events {
        let (at_s, took_ms) = event.samples.back().copied().unwrap_or_default();
        out.array(4);
        out.bulk(name.as_bytes());
        [at_s, took_ms, event.worst_ms].into_iter().for_each(|number| out.integer(number as i64));
    }
}

/// LATENCY HISTORY event
pub(super) fn history(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let mut out = Out::new(buffer, conn.state.three);
    let Some(event) = resp.latency.event(&args[2]) else { return out.array(0) };
    out.array(event.samples.len());
    for (at_s, took_ms) in &event.samples {
        out.array(2);
        out.integer(*at_s as i64);
        out.integer(*took_ms as i64);
    }
}

/// LATENCY RESET [event ...]
pub(super) fn reset(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let (events, named) = (&mut resp.latency.events, &args[2..]);
    let before = events.len();
    events.retain(|name, _| !named.is_empty() && !named.iter().any(|word| is(word, name)));
    Out::new(buffer, conn.state.three).integer((before - events.len()) as i64);
}

/// LATENCY GRAPH event: a bar for each sample.
pub(super) fn graph(
    conn: &mut Conn,
    resp: &mut Resp,
    now: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let Some(event) = resp.latency.event(&args[2]) else {
        let wrong = Wrong::quoting("ERR No samples available for event '", &args[2], "'");
        return answer(conn, buffer, Err(wrong));
    };
    let mut text = event.summary(&String::from_utf8_lossy(&args[2]));
    for (at_s, took_ms) in &event.samples {
        let ago = (now.wall.0 / SECOND).saturating_sub(*at_s);
        let bar = "#".repeat((took_ms * BAR_MAX).div_ceil(event.worst_ms) as usize);
        text += &format!("{ago:>6} s ago {took_ms:>6} ms {bar}\n");
    }
    Out::new(buffer, conn.state.three).verbatim(text.as_bytes());
}

/// LATENCY DOCTOR
pub(super) fn doctor(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    let Latency { events, threshold_ms, .. } = &resp.latency;
    let text = match (events.is_empty(), threshold_ms) {
        (true, 0) => {
            "No events are kept until CONFIG SET latency-monitor-threshold MILLISECONDS.\n"
                .to_owned()
        }
        (true, _) => format!("No request took {threshold_ms} ms or longer.\n"),
        (false, _) => {
            let found: String = events.iter().map(|(name, event)| event.summary(name)).collect();
            found + "SLOWLOG GET names slow requests; UNDERPIN.TRACE shows where one waits.\n"
        }
    };
    Out::new(buffer, conn.state.three).verbatim(text.as_bytes());
}

/// LATENCY HISTOGRAM [command ...]: how many calls took up to each power of two.
pub(super) fn histogram(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let wanted = |(name, calls): &(&str, &Calls)| {
        let family = name.split('|').next().unwrap_or_default();
        let named = args[2..].iter().any(|word| is(word, name) || is(word, family));
        (named || args.len() == 2) && calls.histogram != [0; POWERS]
    };
    let mut out = Out::new(buffer, conn.state.three);
    out.map(resp.latency.called().filter(wanted).count());
    for (name, calls) in resp.latency.called().filter(wanted) {
        out.bulk(name.as_bytes());
        out.map(2);
        out.bulk(b"calls");
        out.integer(calls.histogram.iter().sum::<u64>() as i64);
        out.bulk(b"histogram_usec");
        let filled = calls.histogram.iter().enumerate().filter(|(_, count)| **count > 0);
        out.map(filled.clone().count());
        let mut so_far = 0;
        for (power, count) in filled {
            so_far += count;
            out.integer(1 << power);
            out.integer(so_far as i64);
        }
    }
}
