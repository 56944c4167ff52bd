//! Describes the request that a connection waits for.

use super::Conn;
use crate::resp::table::Spec;
use api::Unanswered;
use base::{Bytes, Time};
use state::redis::args::is;
use std::time::Duration;

/// How much of a key is shown.
const KEY_BYTES_MAX: usize = 200;

/// The connection's oldest request without an answer.
pub fn oldest(conn: &Conn, now: Time) -> Option<Unanswered> {
    let slot = conn.pipeline.slots.iter().find(|slot| !slot.ready())?;
    let waiting = conn.ongoing.waiting.get(&slot.seq).map(|waiting| &waiting.args[..]);
    let (since, words) = match &slot.timed {
        Some((since, words)) => (*since, &words[..]),
        None => (conn.used, waiting.unwrap_or_default()),
    };
    Some(Unanswered {
        conn: conn.id,
        listener: "resp",
        address: conn.address.clone(),
        user: conn.state.admitted.then(|| conn.state.user.clone()),
        text: text(slot.spec, words),
        age: Duration::from_nanos(now.mono.since(since)),
        memory_bytes: conn.memory_bytes(),
    })
}

fn text(spec: &Spec, words: &[Bytes]) -> String {
    let command = spec.name.replace('|', " ").to_uppercase();
    // The words may be those of a wrapper such as UNDERPIN.ONCE, whose keys lie elsewhere.
    let are_its_own = words.first().is_some_and(|name| is(name, spec.name));
    match are_its_own.then(|| spec.keys_of(words).next()).flatten() {
        Some(key) => {
            format!("{command} {}", String::from_utf8_lossy(&key[..key.len().min(KEY_BYTES_MAX)]))
        }
        None => command,
    }
}
