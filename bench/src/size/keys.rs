//! A load generator that knows what each key must hold.
//!
//! A value is a slice of one pool of random bytes, chosen by the key and its number of writes. So a
//! value costs one copy, no block of a table can be compressed, and a check needs one byte a key.

use super::watch::joined;
use crate::op::{Random, write_key};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::resp::{Conn, Outcome, Reply};

/// The usual size of a value.
pub const VALUE_BYTES: u64 = 1024;
/// How long a request may take before the scenario fails.
pub const PATIENCE: Duration = Duration::from_secs(300);
const CONNECTIONS: u64 = 8;
/// The writes that a connection sends at once.
const PIPELINE: u64 = 64;
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// The keys that a check reads.
const SAMPLE: u64 = 10_000;

static POOL: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut random = Random::new(1);
    (0..1 << 21).flat_map(|_| random.next().to_le_bytes()).collect()
});

/// Random bytes, which are the same for the same seed.
pub fn random_bytes(seed: u64, length: u64) -> &'static [u8] {
    let start = Random::new(seed << 1).below(POOL.len() as u64 - length);
    &POOL[start as usize..][..length as usize]
}

/// What the writers met.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writes {
    /// The replies `TRYAGAIN`. Each such write was sent again.
    pub refused: u64,
    /// The replies `UNKNOWN`, likewise.
    pub unknown: u64,
    /// The longest time from first sending a write to its acknowledgement.
    pub longest: Duration,
}

impl Writes {
    /// The sum of both.
    pub fn and(self, other: Writes) -> Writes {
        Writes {
            refused: self.refused + other.refused,
            unknown: self.unknown + other.unknown,
            longest: self.longest.max(other.longest),
        }
    }
}

/// The keys of one server, numbered from 0.
pub struct Keys {
    /// The database or bucket that holds them.
    pub database: &'static str,
    /// The size of each value.
    pub value_bytes: u64,
    /// The TTL that every tenth key gets with each write.
    pub ttl: Option<Duration>,
    address: SocketAddr,
    /// How often each key was written, modulo 256.
    versions: Vec<AtomicU8>,
}

impl Keys {
    /// Describes so many keys, and writes none yet.
    pub fn new(address: SocketAddr, count: u64) -> Keys {
        LazyLock::force(&POOL);
        let versions = (0..count).map(|_| AtomicU8::new(0)).collect();
        Keys { database: "0", value_bytes: VALUE_BYTES, ttl: None, address, versions }
    }

    /// How many there are.
    pub fn count(&self) -> u64 {
        self.versions.len() as u64
    }

    /// Writes each key once, in ascending order.
    pub fn load(&self) -> io::Result<Writes> {
        self.write(self.count(), |index, _, _| index)
    }

    /// Writes each key once, all over their range.
    pub fn load_scattered(&self) -> io::Result<Writes> {
        // Multiplying by a prime above the count permutes the keys.
        self.write(self.count(), |index, _, _| index * 2_654_435_761 % self.count())
    }

    /// Writes random keys. No two connections share a key, so its last write is known.
    pub fn overwrite(&self, writes: u64) -> io::Result<Writes> {
        self.write(writes, |_, connection, random| {
            random.below(self.count() / CONNECTIONS) * CONNECTIONS + connection
        })
    }

    /// Fails unless random keys have their last values. Keys with a TTL must have expired.
    pub fn check(&self) -> io::Result<()> {
        let (mut conn, mut random) = (self.connect()?, Random::new(7));
        for key in (0..SAMPLE.min(self.count())).map(|_| random.below(self.count())) {
            let expected = match self.ttl_of(key) {
                Some(_) => Reply::Nil,
                None => Reply::Bulk(self.value(key).to_vec()),
            };
            let seen = match conn.repeated(&get(key)) {
                reply if reply == expected => continue,
                Reply::Nil => "is missing",
                _ if expected == Reply::Nil => "has outlived its TTL",
                _ => "differs from its last acknowledged write",
            };
            return Err(io::Error::other(format!("key {key} {seen}")));
        }
        Ok(())
    }

    /// Opens a connection to their database.
    pub fn connect(&self) -> io::Result<Conn> {
        let mut conn = Conn::open(self.address, PATIENCE)?;
        if self.database != "0" {
            conn.accepted(&["SELECT", self.database]);
        }
        Ok(conn)
    }

    /// `choose` gets the numbers of the write and of its connection, and returns the key.
    fn write(
        &self,
        writes: u64,
        choose: impl Fn(u64, u64, &mut Random) -> u64 + Sync,
    ) -> io::Result<Writes> {
        let next = AtomicU64::new(0);
        let writer = &|connection: u64| -> io::Result<Writes> {
            let (mut conn, mut met) = (self.connect()?, Writes::default());
            let mut random = Random::new((writes * CONNECTIONS + connection) << 1);
            loop {
                let first = next.fetch_add(PIPELINE, Relaxed);
                if first >= writes {
                    return Ok(met);
                }
                let indexes = first..writes.min(first + PIPELINE);
                let keys = Vec::from_iter(indexes.map(|it| choose(it, connection, &mut random)));
                for key in &keys {
                    self.versions[*key as usize].fetch_add(1, Relaxed);
                }
                met = met.and(self.write_pipeline(&mut conn, keys)?);
            }
        };
        thread::scope(|scope| {
            let threads =
                Vec::from_iter((0..CONNECTIONS).map(|it| scope.spawn(move || writer(it))));
            threads.into_iter().try_fold(Writes::default(), |sum, it| Ok(sum.and(joined(it)?)))
        })
    }

    /// Sends the keys' current values until all are acknowledged.
    fn write_pipeline(&self, conn: &mut Conn, mut keys: Vec<u64>) -> io::Result<Writes> {
        let (started, mut met) = (Instant::now(), Writes::default());
        while started.elapsed() < PATIENCE {
            let mut out = Vec::with_capacity(keys.len() * (self.value_bytes as usize + 80));
            keys.iter().try_for_each(|key| self.encode_set(*key, &mut out))?;
            conn.send_raw(&out)?;
            for key in std::mem::take(&mut keys) {
                match Outcome::of(conn.receive()?) {
                    Outcome::Done(_) => continue,
                    Outcome::NotDone(_) => met.refused += 1,
                    Outcome::Unknown(_) => met.unknown += 1,
                    Outcome::Refused(error) => return Err(io::Error::other(error)),
                }
                keys.push(key);
            }
            if keys.is_empty() {
                return Ok(Writes { longest: started.elapsed(), ..met });
            }
            thread::sleep(RETRY_PAUSE);
        }
        Err(io::Error::other(format!("a write was refused for {PATIENCE:?}")))
    }

    fn encode_set(&self, key: u64, out: &mut Vec<u8>) -> io::Result<()> {
        let ttl = self.ttl_of(key).map(|ttl| ttl.as_secs().to_string());
        write!(out, "*{}\r\n$3\r\nSET\r\n$16\r\n", if ttl.is_some() { 5 } else { 3 })?;
        write_key(out, key);
        write!(out, "\r\n${}\r\n", self.value_bytes)?;
        out.extend_from_slice(self.value(key));
        match ttl {
            Some(ttl) => write!(out, "\r\n$2\r\nEX\r\n${}\r\n{ttl}\r\n", ttl.len()),
            None => write!(out, "\r\n"),
        }
    }

    fn value(&self, key: u64) -> &'static [u8] {
        let version = self.versions[key as usize].load(Relaxed);
        random_bytes((key << 8) | u64::from(version), self.value_bytes)
    }

    fn ttl_of(&self, key: u64) -> Option<Duration> {
        self.ttl.filter(|_| key % 10 == 9)
    }
}

/// The command that reads a key.
pub fn get(key: u64) -> [Vec<u8>; 2] {
    let mut name = Vec::new();
    write_key(&mut name, key);
    [b"GET".to_vec(), name]
}
