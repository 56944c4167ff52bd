//! How many requests a client may send, by the generic cell rate algorithm: for each client one
//! number is kept, the time at which all its requests so far would have been due.

use crate::config::Limit;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Clients that are told apart. Beyond, newcomers share one allowance until others have been quiet.
const CLIENTS_MAX: usize = 65_536;

/// The limit of a port.
#[derive(Debug)]
pub struct Limiter {
    /// What it was made from.
    pub about: Limit,
    started: Instant,
    /// Nanoseconds between requests in the long run.
    gap: u64,
    /// How far ahead of its time a client may be.
    ahead: u64,
    due: Mutex<HashMap<IpAddr, u64>>,
}

impl Limiter {
    /// The limiter of `about`.
    pub fn new(about: &Limit) -> Limiter {
        let gap = 1_000_000_000 / u64::from(about.per_second.max(1));
        let burst = u64::from(about.burst.unwrap_or(about.per_second).max(1));
        let (started, due) = (Instant::now(), Mutex::default());
        Limiter { about: about.clone(), started, gap, ahead: gap * burst, due }
    }

    /// A request of `client`: fine, or how long to wait.
    pub fn request(&self, client: IpAddr) -> Result<(), Duration> {
        self.request_at(client, self.started.elapsed().as_nanos() as u64)
    }

    fn request_at(&self, client: IpAddr, now: u64) -> Result<(), Duration> {
        let mut due = self.due.lock().unwrap_or_else(PoisonError::into_inner);
        let mut client = network(client);
        if due.len() >= CLIENTS_MAX && !due.contains_key(&client) {
            due.retain(|_, due| *due > now);
            if due.len() >= CLIENTS_MAX {
                client = Ipv6Addr::UNSPECIFIED.into();
            }
        }
        let due = due.entry(client).or_insert(now);
        let next = (*due).max(now) + self.gap;
        if next > now + self.ahead {
            return Err(Duration::from_nanos(next - now - self.ahead));
        }
        *due = next;
        Ok(())
    }
}

/// Who shares an allowance: an IPv4 address, or the 64 bits that an IPv6 host has to itself.
fn network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64)),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn limiter() -> Limiter {
        Limiter::new(&Limit { per_second: 10, burst: Some(3) })
    }

    #[test]
    fn a_burst_passes_and_then_the_rate_holds() {
        let limiter = limiter();
        let client = IpAddr::from([192, 0, 2, 1]);
        let passed = |now| (0..100).filter(|_| limiter.request_at(client, now).is_ok()).count();
        assert_eq!(passed(0), 3);
        assert_eq!(passed(SECOND / 10), 1);
        assert_eq!(passed(SECOND), 3);
        assert_eq!(limiter.request_at(client, SECOND), Err(Duration::from_millis(100)));
        assert_eq!(limiter.request_at(IpAddr::from([192, 0, 2, 2]), SECOND), Ok(()));
    }

    #[test]
    fn a_host_with_many_ipv6_addresses_is_one_client() {
        let limiter = limiter();
        let address = |n: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, n]);
        assert_eq!((0..100).filter(|&n| limiter.request_at(address(n), 0).is_ok()).count(), 3);
    }

    #[test]
    fn a_crowd_does_not_fill_the_memory() {
        let limiter = limiter();
        for n in 0..CLIENTS_MAX as u32 + 1_000 {
            let _ = limiter.request_at(IpAddr::from(n.to_be_bytes()), 0);
        }
        assert!(limiter.due.lock().expect("nobody panicked").len() <= CLIENTS_MAX + 1);
    }
}
