//! Clients of a bucket without a leader in which one copy is enough: nothing is promised but that copies
//! become the same.

use sim::check::levels::{Event, Story, What};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::resp::{Conn, Outcome, Reply};

pub const BUCKET: &str = "any";
/// Each writer has so many keys.
pub const KEYS: u64 = 8;
const PATIENCE: Duration = Duration::from_secs(1);

/// The names of a writer's keys.
pub fn names(writer: u64) -> Vec<String> {
    (0..KEYS).map(|key| format!("writer{writer}:{key}")).collect()
}

fn open(address: SocketAddr) -> Option<Conn> {
    let mut conn = Conn::open(address, PATIENCE).ok()?;
    matches!(conn.once(&["SELECT", BUCKET]), Outcome::Done(_)).then_some(conn)
}

/// Writes rising numbers from the first on to its keys in turn, each through another node; the numbers are the
/// versions.
pub fn write(
    (writer, first): (u64, u64),
    addresses: &[SocketAddr],
    started: Instant,
    ends: &AtomicBool,
) -> Story {
    let mut conns: Vec<Option<Conn>> = addresses.iter().map(|_| None).collect();
    let mut story = Story::new();
    let names = names(writer);
    for number in first.. {
        if ends.load(Ordering::Relaxed) {
            break;
        }
        let (node, key) = (number as usize % addresses.len(), number % KEYS);
        let began = started.elapsed().as_nanos() as u64;
        conns[node] = conns[node].take().or_else(|| open(addresses[node]));
        let Some(conn) = &mut conns[node] else { continue };
        match conn.once(&["SET", &names[key as usize], &number.to_string()]) {
            Outcome::Done(_) => {
                let ended = started.elapsed().as_nanos() as u64;
                let key = writer * KEYS + key;
                story.push(Event { what: What::Wrote, key, version: number, began, ended });
            }
            _ => conns[node] = None,
        }
        thread::sleep(Duration::from_millis(10));
    }
    story
}

/// Reads all keys of a writer at one node, again and again.
pub fn read(writer: u64, address: SocketAddr, started: Instant, ends: &AtomicBool) -> Story {
    let (mut story, mut conn) = (Story::new(), None);
    let words = [vec!["MGET".to_owned()], names(writer)].concat();
    while !ends.load(Ordering::Relaxed) {
        thread::sleep(Duration::from_millis(10));
        let began = started.elapsed().as_nanos() as u64;
        if conn.is_none() {
            conn = open(address);
            story.push(Event { what: What::Moved, key: 0, version: 0, began, ended: began });
        }
        let Some(Outcome::Done(Reply::Array(values))) = conn.as_mut().map(|it| it.once(&words))
        else {
            conn = None;
            continue;
        };
        let ended = started.elapsed().as_nanos() as u64;
        let version = |value: &Reply| value.number().unwrap_or(0) as u64;
        let mut seen: Vec<(u64, u64)> = values.iter().map(version).zip(0..).collect();
        // They are of one moment: the newest says what is due of the others.
        seen.sort_unstable();
        story.extend(seen.into_iter().rev().map(|(version, key)| {
            let key = writer * KEYS + key;
            Event { what: What::Read, key, version, began, ended }
        }));
    }
    story
}
