//! Slows down the guessing of passwords, on all protocols of a node together.
//!
//! Delaying only the refusals would achieve nothing: a client that has no answer after a moment
//! knows that its guess was wrong, and tries the next on another connection. So each failure
//! lengthens a queue by [`INTERVAL`], and every login of that queue waits for its end, whether its
//! password is right or wrong. The first [`BURST`] failures cause no wait.
//!
//! Nobody is ever refused because of somebody else's failures, and the rightful user rarely waits:
//!
//! | the login comes from | its queue | it waits at most |
//! | --- | --- | --- |
//! | a connection on which this user has logged in | none, if the password is right | |
//! | an address from which this user has logged in | that of the address and the user | [`KNOWN_WAIT_MAX`] |
//! | any other address | that of the address | [`UNKNOWN_WAIT_MAX`] |
//!
//! The tables have a fixed size, and are indexed by a hash under a secret key. Queues that collide
//! are shared, and a remembered login that collides replaces the older one.

use base::ConnId;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// How much longer each failure makes its queue.
pub const INTERVAL: Duration = Duration::from_millis(100);
/// How many failures at once cause no wait.
pub const BURST: u32 = 10;
/// The longest wait at an address from which the user has logged in.
pub const KNOWN_WAIT_MAX: Duration = Duration::from_secs(5);
/// The longest wait at any other address.
pub const UNKNOWN_WAIT_MAX: Duration = Duration::from_secs(20);
/// The entries of each table.
const SLOTS: usize = 1 << 14;

/// The failed logins of a node.
pub struct Throttle {
    secret: [u8; 16],
    clock: Box<dyn Fn() -> Duration + Send + Sync>,
    observer: OnceLock<Box<dyn Fn(Event) + Send + Sync>>,
    tables: Mutex<Tables>,
}

/// What the metrics count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A login has to wait.
    Delayed,
    /// A client is told that its login has failed.
    Failed,
}

/// Who tries to log in from where, as hashes.
#[derive(Clone, Copy, Debug)]
pub struct Claimant {
    address: u64,
    address_and_user: u64,
    connection_and_user: u64,
}

struct Tables {
    /// When each queue is empty again.
    queues: Vec<Duration>,
    known_addresses: Vec<u64>,
    known_connections: Vec<u64>,
    /// The gateways' connections that wait for a verdict.
    waiting: BTreeMap<ConnId, (Claimant, Stage)>,
}

#[derive(Clone, Copy)]
enum Stage {
    Hashing,
    Judged { right: bool, due: Duration },
}

impl Throttle {
    /// The secret must be random, and the clock must never go back.
    pub fn new(secret: [u8; 16], clock: impl Fn() -> Duration + Send + Sync + 'static) -> Throttle {
        let tables = Tables {
            queues: vec![Duration::ZERO; SLOTS],
            known_addresses: vec![0; SLOTS],
            known_connections: vec![0; SLOTS],
            waiting: BTreeMap::new(),
        };
        Throttle {
            secret,
            clock: Box::new(clock),
            observer: OnceLock::new(),
            tables: tables.into(),
        }
    }

    /// Sets who is told of the events. Only the first call counts.
    pub fn observe(&self, observer: impl Fn(Event) + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    /// Identifies a client that claims to be `user`.
    pub fn claimant(&self, client: SocketAddr, user: &[u8]) -> Claimant {
        let address = network(client.ip());
        Claimant {
            address: self.hash(address),
            address_and_user: self.hash((address, user)),
            connection_and_user: self.hash((client, user)),
        }
    }

    /// Records a verdict, and returns how long the client must wait for it.
    pub fn delay(&self, claimant: Claimant, right: bool) -> Duration {
        let wait = self.tables().enqueue(claimant, right, (self.clock)());
        if !wait.is_zero() {
            self.tell(Event::Delayed);
        }
        wait
    }

    /// Call it when the wait is over. Any earlier, its effects would give the verdict away.
    pub fn finish(&self, claimant: Claimant, right: bool) {
        if !right {
            return self.tell(Event::Failed);
        }
        let Claimant { address_and_user, connection_and_user, .. } = claimant;
        let mut tables = self.tables();
        tables.known_addresses[slot(address_and_user)] = address_and_user;
        tables.known_connections[slot(connection_and_user)] = connection_and_user;
    }

    /// A client has left while its password was being hashed. That counts as a failure, because a
    /// password that the node has seen before would have been accepted at once.
    pub fn abandon(&self, claimant: Claimant) {
        self.tables().enqueue(claimant, false, (self.clock)());
    }

    /// The same steps for a gateway, which asks again and again: whether the client may be
    /// answered now. `judge` returns `None` while the password is being hashed.
    pub(crate) fn is_due(
        &self,
        conn: ConnId,
        claimant: Claimant,
        judge: impl FnOnce() -> Option<bool>,
    ) -> bool {
        let known = self.tables().waiting.remove(&conn);
        let stage = match known {
            Some((_, judged @ Stage::Judged { .. })) => judged,
            _ => judge().map_or(Stage::Hashing, |right| {
                let due = self.delay(claimant, right) + (self.clock)();
                Stage::Judged { right, due }
            }),
        };
        if let Stage::Judged { right, due } = stage
            && due <= (self.clock)()
        {
            self.finish(claimant, right);
            return true;
        }
        self.tables().waiting.insert(conn, (claimant, stage));
        false
    }

    /// How long a gateway's connection still has to wait, as far as that is known.
    pub(crate) fn remaining(&self, conn: ConnId) -> Duration {
        match self.tables().waiting.get(&conn) {
            Some((_, Stage::Judged { due, .. })) => due.saturating_sub((self.clock)()),
            _ => Duration::ZERO,
        }
    }

    /// A gateway's connection is gone.
    pub(crate) fn forget(&self, conn: ConnId) {
        let known = self.tables().waiting.remove(&conn);
        if let Some((claimant, Stage::Hashing)) = known {
            self.abandon(claimant);
        }
    }

    fn hash(&self, value: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.secret, value).hash(&mut hasher);
        hasher.finish()
    }

    fn tell(&self, event: Event) {
        if let Some(observer) = self.observer.get() {
            observer(event);
        }
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tables {
    fn enqueue(&mut self, claimant: Claimant, right: bool, now: Duration) -> Duration {
        let Claimant { address, address_and_user, connection_and_user } = claimant;
        let connection = &mut self.known_connections[slot(connection_and_user)];
        if *connection == connection_and_user {
            if right {
                return Duration::ZERO;
            }
            *connection = 0;
        }
        let is_known = self.known_addresses[slot(address_and_user)] == address_and_user;
        let (queue, wait_max) =
            if is_known { (address_and_user, KNOWN_WAIT_MAX) } else { (address, UNKNOWN_WAIT_MAX) };
        let (end, allowance) = (&mut self.queues[slot(queue)], INTERVAL * (BURST - 1));
        let length = end.saturating_sub(now);
        if !right {
            *end = now + (length + INTERVAL).min(allowance + wait_max);
        }
        length.saturating_sub(allowance).min(wait_max)
    }
}

impl fmt::Debug for Throttle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Throttle(..)")
    }
}

fn slot(hash: u64) -> usize {
    hash as usize % SLOTS
}

/// What counts as one address. One machine often has all addresses of an IPv6 network.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
        ip => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    const NONE: Duration = Duration::ZERO;

    /// A throttle whose clock stands still until the test moves it.
    struct Scene {
        throttle: Throttle,
        now: Arc<Mutex<Duration>>,
    }

    impl Scene {
        fn new() -> Scene {
            let now = Arc::new(Mutex::new(NONE));
            let clock = Arc::clone(&now);
            Scene { throttle: Throttle::new([7; 16], move || *clock.lock().unwrap()), now }
        }

        fn advance(&self, time: Duration) {
            *self.now.lock().unwrap() += time;
        }

        fn claimant(&self, client: &str, user: &str) -> Claimant {
            self.throttle.claimant(client.parse().unwrap(), user.as_bytes())
        }

        fn log_in(&self, client: &str, user: &str) -> Duration {
            let wait = self.throttle.delay(self.claimant(client, user), true);
            self.throttle.finish(self.claimant(client, user), true);
            wait
        }

        /// Each on a connection of its own.
        fn guess(&self, host: &str, user: &str, count: u16) -> Vec<Duration> {
            let claimant = |port| self.claimant(&format!("{host}:{}", 1000 + port), user);
            (0..count).map(|port| self.throttle.delay(claimant(port), false)).collect()
        }
    }

    #[test]
    fn parallel_guesses_are_answered_one_after_another() {
        let scene = Scene::new();
        let waits = scene.guess("10.0.0.1", "ada", 100);
        assert_eq!(waits[..10], [NONE; 10]);
        assert!(waits[9..].windows(2).all(|pair| pair[1] - pair[0] == INTERVAL));
        assert_eq!(scene.guess("10.0.0.1", "another", 1), [INTERVAL * 91]);
    }

    #[test]
    fn a_right_guess_waits_like_a_wrong_one_and_leaves_no_trace_before_its_answer() {
        let scene = Scene::new();
        scene.guess("10.0.0.1", "ada", 50);
        let right = scene.throttle.delay(scene.claimant("10.0.0.1:1", "ada"), true);
        assert_eq!((right, scene.guess("10.0.0.1", "ada", 1)[0]), (INTERVAL * 41, INTERVAL * 41));
    }

    #[test]
    fn nobody_is_locked_out() {
        let scene = Scene::new();
        scene.log_in("10.0.0.1:1", "ada");
        scene.log_in("10.0.0.1:2", "bob");
        scene.guess("10.0.0.1", "ada", 5_000);
        scene.guess("10.0.0.1", "eve", 5_000);
        assert_eq!(scene.log_in("10.0.0.2:1", "ada"), NONE);
        assert_eq!(scene.log_in("10.0.0.1:1", "ada"), NONE);
        assert_eq!(scene.log_in("10.0.0.1:3", "bob"), NONE);
        assert_eq!(scene.log_in("10.0.0.1:4", "ada"), KNOWN_WAIT_MAX);
        assert_eq!(scene.log_in("10.0.0.1:5", "new"), UNKNOWN_WAIT_MAX);
        scene.advance(UNKNOWN_WAIT_MAX);
        assert_eq!(scene.log_in("10.0.0.1:6", "newer"), NONE);
    }

    #[test]
    fn a_known_connection_has_only_one_guess() {
        let scene = Scene::new();
        scene.log_in("10.0.0.1:1000", "ada");
        scene.guess("10.0.0.1", "ada", 20);
        assert_eq!(scene.log_in("10.0.0.1:1000", "ada"), INTERVAL * 11);
    }

    #[test]
    fn an_ipv6_network_is_one_address() {
        let scene = Scene::new();
        scene.guess("[2001:db8::1]", "ada", 20);
        assert_eq!(scene.guess("[2001:db8::2]", "ada", 1), [INTERVAL * 11]);
        assert_eq!(scene.guess("[2001:db8:0:1::1]", "ada", 1), [NONE]);
    }

    #[test]
    fn leaving_during_the_hash_counts_and_a_verdict_is_judged_once() {
        let scene = Scene::new();
        let (throttle, claimant) = (&scene.throttle, scene.claimant("10.0.0.1:1", "ada"));
        for conn in (0..20).map(ConnId) {
            assert!(!throttle.is_due(conn, claimant, || None));
            throttle.forget(conn);
        }
        assert!(!throttle.is_due(ConnId(20), claimant, || Some(true)));
        assert_eq!(throttle.remaining(ConnId(20)), INTERVAL * 11);
        scene.advance(INTERVAL * 11);
        assert!(throttle.is_due(ConnId(20), claimant, || unreachable!()));
        assert!(throttle.tables().waiting.is_empty());
    }
}
