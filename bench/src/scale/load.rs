//! Reads and writes at a fixed rate. Latency counts from when a request was due.

use crate::histogram::Histogram;
use crate::shards::BUCKET_NAME;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::resp::{Conn, Reply};

/// Connections to each node.
const CONNECTIONS: u32 = 4;
const PATIENCE: Duration = Duration::from_secs(30);

/// Half reads and half writes of 100 bytes.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Requests a second through each node.
    pub rate: u32,
    /// Nine in ten requests go to so many keys, and the rest to a hundred thousand.
    pub hot_keys: u64,
}

impl Load {
    /// Runs until `is_over`, and returns the latencies. A failed request is an error.
    pub fn run(
        self,
        nodes: &[SocketAddr],
        is_over: &(dyn Fn() -> bool + Sync),
    ) -> io::Result<Histogram> {
        let latencies = Mutex::new(Histogram::default());
        let count = nodes.len() as u32 * CONNECTIONS;
        thread::scope(|scope| {
            let spawn = |(number, node): (u32, &SocketAddr)| {
                let (node, latencies) = (*node, &latencies);
                scope.spawn(move || self.client(node, (number, count), is_over, latencies))
            };
            let clients: Vec<_> = (0..count).zip(nodes.iter().cycle()).map(spawn).collect();
            clients.into_iter().try_for_each(|client| client.join().expect("a client panicked"))
        })?;
        Ok(latencies.into_inner().expect("no client panicked"))
    }

    fn client(
        self,
        node: SocketAddr,
        (number, count): (u32, u32),
        is_over: &dyn Fn() -> bool,
        latencies: &Mutex<Histogram>,
    ) -> io::Result<()> {
        let mut conn = Conn::open(node, PATIENCE)?;
        conn.call(&["SELECT", BUCKET_NAME])?;
        let (period, value) = (Duration::from_secs(1) * CONNECTIONS / self.rate, "v".repeat(100));
        let (mut due, mut random) = (Instant::now() + period * number / count, u64::from(number));
        while !is_over() {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let keys = if (random >> 16) % 10 == 0 { 100_000 } else { self.hot_keys };
            let key = format!("key:{}", (random >> 32) % keys);
            let reply = match random >> 63 {
                0 => conn.call(&["GET", &key])?,
                _ => conn.call(&["SET", &key, &value])?,
            };
            if let Reply::Error(text) = reply {
                return Err(io::Error::other(text));
            }
            latencies.lock().expect("no client panicked").add(due.elapsed());
            due += period;
        }
        Ok(())
    }
}
