//! A floating IP address, which one of several balancers holds at a time.
//!
//! Whoever holds the cluster's lock for it adds the address to its interface and tells the network by
//! gratuitous ARP; the others stand in line for the lock. Two must never have it, also when one stalls
//! or is killed. So the kernel is given the address for a limited time, which ends before the lock's
//! lease does: an owner that can't renew loses both, in this order, whether or not it still runs.
//!
//! ```text
//! lease     |---------------------------|   6 s, asked for again every 1.5 s
//! address   |------------------|            4 s from each renewal; the kernel may be 1 s late
//! ```

mod announce;

use crate::cluster::{Claim, Cluster};
use crate::config::Address;
use announce::ArpSocket;
use std::borrow::Borrow;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long one request for the lock waits at the cluster.
const WAIT: Duration = Duration::from_secs(1);
/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(500);
/// So much before the lease's end the address is gone: the kernel looks only once a second.
const MARGIN: Duration = Duration::from_secs(1);

/// Stands ready for an address while it lives. Dropping it gives the address away.
#[derive(Debug)]
pub struct FloatingIp {
    about: Address,
    stop: Option<Sender<()>>,
    has: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl FloatingIp {
    /// Stands in line for `about`.
    pub fn start(about: &Address, cluster: &dyn Cluster) -> Result<FloatingIp, String> {
        let arp = prepare(about)?;
        let (stop, stopped) = channel();
        let has = Arc::new(AtomicBool::new(false));
        let turn = Turn {
            about: about.clone(),
            claim: cluster.claim(&lock(about), about.lease.0),
            arp,
            stopped,
            has: Arc::clone(&has),
        };
        let thread = std::thread::Builder::new().name("address".into()).spawn(|| turn.keep());
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(FloatingIp { about: about.clone(), stop: Some(stop), has, thread: Some(thread) })
    }

    /// What it was made of.
    pub fn about(&self) -> &Address {
        &self.about
    }
}

impl Drop for FloatingIp {
    fn drop(&mut self) {
        self.stop = None;
        // Who only stands in line has nothing to undo that the lease would not.
        if self.has.load(Relaxed)
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}

/// What is needed to have `about` and tell of it, or why it never could be had.
pub fn prepare(about: &Address) -> Result<ArpSocket, String> {
    let Address { address, interface, .. } = about;
    let card = Path::new("/sys/class/net").join(interface).join("address");
    let card = std::fs::read_to_string(card)
        .map_err(|_| format!("{address}: there is no network interface \"{interface}\""))?;
    let arp = ArpSocket::new(interface, card.trim()).map_err(|error| {
        format!(
            "cannot prepare to take over {address}: {error}; moving an address needs root \
             (CAP_NET_ADMIN and CAP_NET_RAW), and --dry-run shows what would be done"
        )
    })?;
    let there = ip(&["-4", "-o", "address", "show", "dev", interface])?;
    let mut lines = there.lines().filter(|line| line.contains(&format!(" {address}/")));
    if lines.any(|line| line.contains("valid_lft forever")) {
        return Err(format!(
            "{interface} has {address} permanently, so it cannot move; remove it from the \
             system's network settings, and run: ip address del {address}/32 dev {interface}"
        ));
    }
    Ok(arp)
}

/// What would be done for `about`, to look at.
pub fn plan(about: &Address) -> String {
    let Address { address, interface, lease } = about;
    let words = add(about, time_for(lease.0)).join(" ");
    format!(
        "# {address}: by whoever holds the cluster's lock \"{}\", every {} ms\n\
         ip {words}\n# and when it is new there, gratuitous ARP at {interface}",
        lock(about),
        (lease.0 / 4).as_millis()
    )
}

/// The lock's name, the same for all balancers.
fn lock(about: &Address) -> String {
    format!("balance:address:{}", about.address)
}

/// Whole seconds for which the kernel gets the address, when the lock is had for `left`.
fn time_for(left: Duration) -> u64 {
    left.saturating_sub(MARGIN + MARGIN / 10).as_secs()
}

fn add(about: &Address, seconds: u64) -> [String; 9] {
    let address = format!("{}/32", about.address);
    let seconds = seconds.to_string();
    let words = ["address", "replace", &address, "dev", &about.interface, "valid_lft", &seconds];
    let [a, b, c, d, e, f, g] = words.map(str::to_owned);
    [a, b, c, d, e, f, g, "preferred_lft".to_owned(), seconds]
}

pub(crate) fn ip<T: AsRef<std::ffi::OsStr> + Borrow<str>>(words: &[T]) -> Result<String, String> {
    let run = Command::new("ip").args(words).output();
    let run = run.map_err(|error| format!("cannot run ip: {error} (Debian: iproute2)"))?;
    match run.status.success() {
        true => Ok(String::from_utf8_lossy(&run.stdout).into_owned()),
        false => {
            Err(format!("ip {}: {}", words.join(" "), String::from_utf8_lossy(&run.stderr).trim()))
        }
    }
}

/// The thread's side.
struct Turn {
    about: Address,
    claim: Box<dyn Claim>,
    arp: ArpSocket,
    /// Closed when the address is to be given away.
    stopped: Receiver<()>,
    has: Arc<AtomicBool>,
}

impl Turn {
    fn keep(mut self) {
        let address = self.about.address;
        let mut told = None;
        loop {
            let held = match self.claim.acquire(WAIT) {
                Ok(None) => Ok(()),
                Ok(Some(until)) => {
                    tracing::info!(%address, "the address is ours");
                    self.has.store(true, Relaxed);
                    let held = self.hold(until);
                    self.leave();
                    self.has.store(false, Relaxed);
                    held
                }
                Err(problem) => Err(problem),
            };
            // The same trouble again is no news.
            let trouble = held.err();
            if let Some(problem) = trouble.as_ref().filter(|_| trouble != told) {
                tracing::warn!(%address, %problem, "the address is not ours");
            }
            let pause = if trouble.is_some() { PAUSE } else { Duration::ZERO };
            told = trouble;
            if self.is_over(pause) {
                return;
            }
        }
    }

    /// Has the address as long as the lock. What went wrong, if that ended it.
    fn hold(&mut self, mut until: Instant) -> Result<(), String> {
        let pause = self.about.lease.0 / 4;
        // Announcements can get lost like any packet, so there are some.
        let mut announcements = 3;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match time_for(left) {
                0 => return Err("the cluster did not renew the lock in time".to_owned()),
                seconds => ip(&add(&self.about, seconds))?,
            };
            if announcements > 0 {
                announcements -= 1;
                let said = self.arp.announce(self.about.address);
                said.map_err(|error| format!("cannot announce it: {error}"))?;
            }
            if self.is_over(pause) {
                return Ok(());
            }
            match self.claim.renew() {
                Ok(Some(renewed)) => until = renewed,
                Ok(None) => return Err("another balancer holds the lock now".to_owned()),
                // Tried again while there is time.
                Err(problem) => tracing::warn!(%problem, "the lock was not renewed"),
            }
        }
    }

    /// First the address, then the lock.
    fn leave(&mut self) {
        let address = format!("{}/32", self.about.address);
        // It may be gone already, since its time was limited.
        let _ = ip(&["address", "del", &address, "dev", &self.about.interface]);
        tracing::info!(address = %self.about.address, "the address was given away");
        if let Err(problem) = self.claim.release() {
            tracing::warn!(%problem, "the next owner has to wait until the lease expires");
        }
    }

    fn is_over(&self, pause: Duration) -> bool {
        self.stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Span;

    #[test]
    fn the_address_ends_before_the_lease() {
        for lease in 5..100 {
            let lease = Duration::from_secs(lease);
            // What the cluster promises is a little less than was asked for.
            let seconds = time_for(lease - lease / 100);
            assert!(Duration::from_secs(seconds) + MARGIN < lease, "{lease:?}");
            assert!(Duration::from_secs(seconds) > lease / 4, "{lease:?}: it outlives a renewal");
        }
    }

    #[test]
    fn what_would_be_done_can_be_read() {
        let (address, interface) = ("10.0.0.100".parse().expect("an address"), "eth0".to_owned());
        let plan = plan(&Address { address, interface, lease: Span::seconds(6) });
        let line = "ip address replace 10.0.0.100/32 dev eth0 valid_lft 4 preferred_lft 4";
        assert!(plan.contains(line), "{plan}");
    }
}
