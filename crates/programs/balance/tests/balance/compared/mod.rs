//! The hand-made relay against hyper: both get the same mutated bytes, cut into the same pieces, and
//! must make the same of them.
//!
//! One balancer has two ports. That with a rate limit leaves everything to hyper; the services' counts
//! show that it did, and that the relay had its share at the other. `UNDERPIN_RELAY_CASES` says how many
//! seeds are tried in each direction, `UNDERPIN_RELAY_SEED` which is the first.

mod answers;
mod heard;
mod mutate;
mod requests;

use crate::support::{BY_HYPER, Server, free, start};
use base::Random;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use underpin_balance::Balance;
use underpin_balance::registry::Service;

const BODY_MAX: usize = 200;

fn seeds() -> Range<u64> {
    let number = |name: &str, otherwise| match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}, not a number")),
        Err(_) => otherwise,
    };
    let first = number("UNDERPIN_RELAY_SEED", 0);
    first..first + number("UNDERPIN_RELAY_CASES", 400)
}

/// A port and its service.
struct Way {
    at: SocketAddr,
    service: Arc<Service>,
}

/// The two ways to one server. Hosts below `.other` lead to another, which is always in order.
struct Ways {
    relay: Way,
    hyper: Way,
    balance: Balance,
    other: Server,
}

impl Ways {
    async fn to(server: SocketAddr) -> Ways {
        let other = Server::start_mirror("other").await;
        let ports = [("relay", free(), ""), ("hyper", free(), BY_HYPER)];
        let tables = ports.map(|(name, at, more)| {
            format!(
                "[service.{name}]\nservers = [\"{server}\"]\n\
                 [[http]]\nlisten = \"{at}\"\nservice = \"{name}\"\nbody-max = {BODY_MAX}\n{more}\n\
                 [[http.route]]\nhost = \"*.other\"\nservice = \"other\"\n"
            )
        });
        let balance = start(&format!(
            "{}[service.other]\nservers = [\"{}\"]",
            tables.concat(),
            other.address
        ))
        .await;
        let [relay, hyper] = ports.map(|(name, at, _)| Way {
            at,
            service: balance.registry().service(name).expect("configured"),
        });
        Ways { relay, hyper, balance, other }
    }

    /// Requests that the relay passed on.
    fn relayed(&self) -> usize {
        assert_eq!(
            self.hyper.service.counts.relayed.load(Relaxed),
            0,
            "it was compared with itself"
        );
        self.relay.service.counts.relayed.load(Relaxed) as usize
    }
}

impl Way {
    /// All that comes back for `bytes`.
    async fn talk(&self, bytes: &[u8], seed: u64) -> Vec<u8> {
        let mut stream = TcpStream::connect(self.at).await.expect("somebody listens");
        stream.set_nodelay(true).expect("a socket");
        send(&mut stream, bytes, seed).await;
        let mut heard = Vec::new();
        // A reset ends it too.
        let ended = tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut heard));
        assert!(
            ended.await.is_ok(),
            "seed {seed}: {} hangs after {}",
            self.service.name,
            heard.escape_ascii()
        );
        heard
    }
}

/// Writes in pieces. The balancer runs on this thread, and reads each before the next is written.
async fn send(stream: &mut (impl AsyncWrite + Unpin), mut bytes: &[u8], seed: u64) {
    let mut random = Random::new(seed).fork();
    let most = *random.pick(&[4, 30, 30, 150, 150, 150, 1 << 20, 1 << 20]).expect("some");
    while !bytes.is_empty() {
        let (piece, rest) = bytes.split_at(bytes.len().min(1 + random.below(most) as usize));
        if stream.write_all(piece).await.is_err() {
            return;
        }
        bytes = rest;
        tokio::task::yield_now().await;
        tokio::task::yield_now().await;
    }
}
