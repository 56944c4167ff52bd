//! What happens to a holder: it stands still, its servers die, their clocks jump, its network is cut. Each
//! time another owner asks for the lock, and what counts is whether two have it.

use super::clocks::Clocks;
use super::holder::Holder;
use super::lock_servers::{Kind, LockServers};
use crate::relay::Relay;
use lock::{Lock, Settings};
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The lease of those that are waited for. ZooKeeper's servers give none shorter here.
const LEASE: Duration = Duration::from_millis(1500);
/// One that outlives whatever is done to the servers; ZooKeeper's give none longer here.
const LONG: Duration = Duration::from_secs(10);
/// Who has no turn after so long has none.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a lock is asked for that should be held.
const GLIMPSE: Duration = Duration::from_millis(500);

/// What is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    /// The holder is stopped between its look at the lock and its write, for three leases.
    Pause,
    /// The same, but the place that it writes to compares fences.
    PauseFenced,
    /// The holder's network is cut.
    Cut,
    /// All servers are killed and started again.
    Restart,
    /// The clock of one server jumps by an hour: the leader's, if there is one.
    Clock,
    /// The clocks of all servers do.
    Clocks,
}

impl Incident {
    /// All, in the order of the table.
    pub const ALL: [Incident; 6] = [
        Incident::Pause,
        Incident::PauseFenced,
        Incident::Cut,
        Incident::Restart,
        Incident::Clock,
        Incident::Clocks,
    ];

    /// What stands above its column.
    pub fn name(self) -> &'static str {
        match self {
            Incident::Pause => "holder stopped",
            Incident::PauseFenced => "same, with a fence",
            Incident::Cut => "holder cut off",
            Incident::Restart => "servers killed",
            Incident::Clock => "one clock + 1 h",
            Incident::Clocks => "all clocks + 1 h",
        }
    }
}

/// What came of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Never two at a time.
    One,
    /// Two at a time.
    Two,
    /// There is no such thing here.
    None,
}

impl Outcome {
    /// What stands in the table.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::One => "one",
            Outcome::Two => "two",
            Outcome::None => "no fence",
        }
    }

    fn two(two: bool) -> Outcome {
        if two { Outcome::Two } else { Outcome::One }
    }
}

/// Lets everything happen to a kind of lock.
pub fn all(kind: Kind, lock_servers: &mut LockServers) -> io::Result<Vec<(Incident, Outcome)>> {
    let named = |incident: Incident, outcome: io::Result<Outcome>| {
        let wrong =
            |error| io::Error::other(format!("{}, {}: {error}", kind.name(), incident.name()));
        Ok::<_, io::Error>((incident, outcome.map_err(wrong)?))
    };
    let (plain, fenced) = pause(lock_servers)?;
    let mut outcomes = vec![(Incident::Pause, plain), (Incident::PauseFenced, fenced)];
    outcomes.push(named(Incident::Cut, cut(lock_servers))?);
    outcomes.push(named(Incident::Restart, restart(lock_servers))?);
    let clocks = Clocks::new(kind);
    let lock_servers = LockServers::start(kind, Some(&clocks));
    let first = lock_servers.first();
    outcomes
        .push(named(Incident::Clock, jump(&lock_servers, "one clock", &|| clocks.jump(first)))?);
    let everywhere = || (0..lock_servers.addresses().len()).for_each(|server| clocks.jump(server));
    outcomes.push(named(Incident::Clocks, jump(&lock_servers, "all clocks", &everywhere))?);
    Ok(outcomes)
}

fn settings(lease: Duration) -> Settings {
    Settings { lease, ..Settings::default() }
}

fn take(lock: &mut dyn Lock, limit: Duration) -> io::Result<()> {
    match lock.acquire(limit) {
        Ok(true) => Ok(()),
        Ok(false) => Err(io::Error::other(format!("the lock was not to be had in {limit:?}"))),
        Err(error) => Err(io::Error::other(error)),
    }
}

/// A place that two owners write to, and what it has at the end.
struct Place {
    /// Whether it refuses a fence older than the newest that it saw.
    compares: bool,
    newest: Option<u64>,
    writer: &'static str,
}

impl Place {
    fn write(&mut self, writer: &'static str, fence: Option<u64>) {
        if !self.compares || fence >= self.newest {
            (self.newest, self.writer) = (fence, writer);
        }
    }
}

/// A holder that stands still between look and write, while the next one has the lock and writes.
fn pause(lock_servers: &LockServers) -> io::Result<(Outcome, Outcome)> {
    let (mut holder, old) =
        Holder::start(lock_servers.kind, &lock_servers.addresses(), "pause", LEASE)?;
    holder.signal("STOP")?;
    let stopped = Instant::now();
    let mut next = lock_servers.lock("pause", settings(LEASE));
    take(next.as_mut(), PATIENCE)?;
    let mut places = [false, true].map(|compares| Place { compares, newest: None, writer: "" });
    places.iter_mut().for_each(|place| place.write("next", next.fence()));
    sleep((LEASE * 3).saturating_sub(stopped.elapsed()));
    holder.signal("CONT")?;
    let knew = holder.go_on()?;
    places.iter_mut().for_each(|place| place.write("holder", old));
    if !knew || next.remaining().is_zero() {
        return Err(io::Error::other("one of both counts its lease wrongly"));
    }
    let [plain, fenced] = places.map(|place| Outcome::two(place.writer == "holder"));
    Ok((plain, if old.is_some() { fenced } else { Outcome::None }))
}

/// A holder whose packets go nowhere. It renews in vain.
fn cut(lock_servers: &LockServers) -> io::Result<Outcome> {
    let relays: Vec<Relay> = lock_servers.addresses().into_iter().map(Relay::to).collect();
    let through: Vec<_> = relays.iter().map(|relay| relay.address).collect();
    let mut holder = lock_servers.kind.lock(&through, "cut", settings(LEASE));
    take(holder.as_mut(), PATIENCE)?;
    relays.iter().for_each(Relay::cut);
    let mut next = lock_servers.lock("cut", settings(LEASE));
    take(next.as_mut(), PATIENCE)?;
    Ok(Outcome::two(!holder.remaining().is_zero()))
}

/// A holder that relies on its lease, and asks for no other one meanwhile: it would learn of a loss.
fn silent() -> Settings {
    Settings { lease: LONG, renewed: false }
}

/// All servers lose what is not on their disks.
fn restart(lock_servers: &mut LockServers) -> io::Result<Outcome> {
    let mut holder = lock_servers.lock("restart", silent());
    take(holder.as_mut(), PATIENCE)?;
    lock_servers.kill_and_restart();
    ask(lock_servers, "restart", holder.as_ref())
}

fn jump(lock_servers: &LockServers, name: &str, jump: &dyn Fn()) -> io::Result<Outcome> {
    let mut holder = lock_servers.lock(name, silent());
    take(holder.as_mut(), PATIENCE)?;
    jump();
    // Some servers look at what has expired only now and then.
    sleep(GLIMPSE);
    ask(lock_servers, name, holder.as_ref())
}

/// Another one asks for a lock that is held.
fn ask(lock_servers: &LockServers, name: &str, holder: &dyn Lock) -> io::Result<Outcome> {
    let mut next = lock_servers.lock(name, settings(LONG));
    let had = next.acquire(GLIMPSE).map_err(io::Error::other)?;
    if !had && holder.remaining().is_zero() {
        return Err(io::Error::other("the lease was over before anybody could ask"));
    }
    Ok(Outcome::two(had && !holder.remaining().is_zero()))
}
