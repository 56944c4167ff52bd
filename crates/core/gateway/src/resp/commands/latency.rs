//! The LATENCY commands, which show the statistics of `server/latency.rs`.

use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::CommandError;
use crate::resp::server::latency::{Calls, Latency, POWERS};
use base::time::SECOND;
use base::{Bytes, Time};
use state::redis::args::is;
use wire::resp::Out;

/// Characters of a graph's longest bar.
const BAR_MAX: u64 = 50;

/// LATENCY LATEST
pub fn latest(latency: &Latency, out: &mut Out) {
    out.array(latency.events.len());
    for (name, event) in &latency.events {
        let (at_s, took_ms) = event.samples.back().copied().unwrap_or_default();
        out.array(4);
        out.bulk(name.as_bytes());
        [at_s, took_ms, event.worst_ms].into_iter().for_each(|number| out.integer(number as i64));
    }
}

/// LATENCY HISTORY event
pub fn history(latency: &Latency, args: &[Bytes], out: &mut Out) {
    let Some(event) = latency.event(&args[2]) else { return out.array(0) };
    out.array(event.samples.len());
    for (at_s, took_ms) in &event.samples {
        out.array(2);
        out.integer(*at_s as i64);
        out.integer(*took_ms as i64);
    }
}

/// LATENCY RESET [event ...]
pub fn reset(latency: &mut Latency, args: &[Bytes], out: &mut Out) {
    let (events, named) = (&mut latency.events, &args[2..]);
    let before = events.len();
    events.retain(|name, _| !named.is_empty() && !named.iter().any(|word| is(word, name)));
    out.integer((before - events.len()) as i64);
}

/// LATENCY GRAPH event: a bar for each sample.
pub fn graph(latency: &Latency, now: Time, args: &[Bytes], out: &mut Out) {
    let Some(event) = latency.event(&args[2]) else {
        let wrong = CommandError::quoting("ERR No samples available for event '", &args[2], "'");
        return write_status(out, Err(wrong));
    };
    let mut text = event.summary(&String::from_utf8_lossy(&args[2]));
    for (at_s, took_ms) in &event.samples {
        let ago = (now.wall.0 / SECOND).saturating_sub(*at_s);
        let bar = "#".repeat((took_ms * BAR_MAX).div_ceil(event.worst_ms) as usize);
        text += &format!("{ago:>6} s ago {took_ms:>6} ms {bar}\n");
    }
    out.verbatim(text.as_bytes());
}

/// LATENCY DOCTOR
pub fn doctor(latency: &Latency, out: &mut Out) {
    let Latency { events, threshold_ms, .. } = latency;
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
    out.verbatim(text.as_bytes());
}

/// LATENCY HISTOGRAM [command ...]: how many calls took up to each power of two.
pub fn histogram(latency: &Latency, args: &[Bytes], out: &mut Out) {
    let wanted = |(name, calls): &(&str, &Calls)| {
        let family = name.split('|').next().unwrap_or_default();
        let named = args[2..].iter().any(|word| is(word, name) || is(word, family));
        (named || args.len() == 2) && calls.histogram != [0; POWERS]
    };
    out.map(latency.called().filter(wanted).count());
    for (name, calls) in latency.called().filter(wanted) {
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
