//! What a node knows of the users, shared between its gateways and the threads that serve them.
//!
//! A gateway neither reads rows by itself nor computes for long. It looks things up here; what is not here
//! yet it asks for, lets its client wait a moment, and looks again:
//!
//! ```text
//! AUTH alice pw    -> not seen before: a job for the thread that hashes; 40 ms later: right, or wrong
//! AUTH alice pw    -> on any further connection: seen before, answered at once
//! ACL SETUSER ...  -> the row is written; the thread that reads it is told, and told of others' changes
//! ```
//!
//! A password that was right is remembered as a digest under a key that this process alone has.

use crate::audit_backlog::{Backlog, Kind};
use crate::quota::{Exceeded, Meter, Seat};
use crate::throttle::network;
use base::{Bytes, ConnId};
use state::users::{DEFAULT, Incarnations, User, Users};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

/// Passwords that are remembered as right, at most.
const PROVEN_MAX: usize = 100_000;

/// Something that takes long on purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Whether the password is sealed by one of these. Without any it takes as long and is wrong.
    Prove {
        /// What a client says.
        password: Bytes,
        /// What would do.
        seals: Vec<Bytes>,
    },
    /// Rules of ACL SETUSER with their passwords (`>`, `<`, `#`, `!`) and access keys sealed.
    Seal {
        /// The rules.
        words: Vec<Bytes>,
        /// What the user has.
        seals: Vec<Bytes>,
    },
}

/// What came of it.
#[derive(Debug, PartialEq, Eq)]
pub enum Done {
    /// The seal that the password has.
    Proven(Option<Bytes>),
    /// The rules.
    Sealed(Vec<Bytes>),
    /// Why the rules cannot be sealed.
    Refused(String),
}

/// The book.
#[derive(Debug)]
pub struct Book {
    secret: [u8; 32],
    generation: AtomicU64,
    blank: Arc<AtomicBool>,
    has_quotas: AtomicBool,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    users: Arc<Users>,
    lost_notes: u64,
    /// The stored numbers of their creations, as they were last read.
    incarnations: Incarnations,
    /// The last [`User::incarnation`] that was given out.
    last_incarnation: u64,
    /// What each user uses, by its incarnation.
    meters: BTreeMap<u64, Arc<Meter>>,
    /// How often somebody wanted the users to be read again, and the last of these that was.
    wanted: u64,
    read: u64,
    /// What `wanted` was after the last change by a client of this node.
    own_change: u64,
    tasks: VecDeque<Queued>,
    /// What came of which task, until its connection asks.
    done: BTreeMap<ConnId, (Task, Done)>,
    /// Tasks whose results somebody waits for.
    under_way: BTreeMap<ConnId, Task>,
    proven: BTreeSet<[u8; 20]>,
    drawn: u64,
    /// Lines of the audit log that are not written yet.
    notes: Backlog,
    over: bool,
}

/// A task that waits for the thread that hashes.
#[derive(Debug)]
struct Queued {
    conn: ConnId,
    task: Task,
    network: Option<IpAddr>,
    /// How many tasks from its network were waiting when it came. The lowest goes first, so that a
    /// guesser's connections do not delay the clients at other addresses.
    rank: usize,
}

impl Book {
    /// An empty one. The secret must be random, and is to be known to nobody.
    pub fn new(secret: [u8; 32]) -> Book {
        let state = State { wanted: 1, ..State::default() };
        let (generation, changed) = (AtomicU64::new(0), Condvar::new());
        let (blank, has_quotas) = Default::default();
        Book { secret, generation, blank, has_quotas, state: Mutex::new(state), changed }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with the book")
    }

    // ---- what gateways ask

    /// Goes up whenever the users are others; 0 as long as they are not known.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Says from now on whether it is known that there are no users.
    pub fn blank(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.blank)
    }

    /// The users.
    pub fn users(&self) -> Arc<Users> {
        Arc::clone(&self.state().users)
    }

    /// A user with the stored number of its creation. That is 0 if it has none.
    pub fn with_creation<T>(&self, name: &[u8], read: impl FnOnce(&User, u64) -> T) -> Option<T> {
        let state = self.state();
        match state.users.get(name) {
            Some(user) => Some(read(user, state.incarnations.of(name).unwrap_or(0))),
            None => (name == DEFAULT).then(|| read(&User::anybody(), 0)),
        }
    }

    /// Whether any user has a quota.
    pub fn has_quotas(&self) -> bool {
        self.has_quotas.load(Ordering::Relaxed)
    }

    /// What the user with this incarnation uses.
    pub fn meter(&self, incarnation: u64) -> Arc<Meter> {
        // That of a deleted user is dropped when the users are next read.
        Arc::clone(self.state().meters.entry(incarnation).or_default())
    }

    /// Counts a connection of the user with this incarnation, if its quota has room for it.
    pub fn connect(&self, incarnation: u64) -> Result<Seat, Exceeded> {
        self.meter(incarnation).connect(incarnation)
    }

    /// Has the users read again; [`Book::has_read`] says when what was written until now is known.
    pub fn read_again(&self) -> u64 {
        let mut state = self.state();
        state.wanted += 1;
        self.changed.notify_all();
        state.wanted
    }

    /// A client of this node has changed the users. Later logins here must see that.
    pub fn note_own_change(&self) {
        let ticket = self.read_again();
        self.state().own_change = ticket;
    }

    /// The ticket of the last such change.
    pub fn own_change(&self) -> u64 {
        self.state().own_change
    }

    /// Whether the users were read since then.
    pub fn has_read(&self, ticket: u64) -> bool {
        self.state().read >= ticket
    }

    /// Whether this password is known to have this seal.
    pub fn is_proven(&self, seal: &[u8], password: &[u8]) -> bool {
        let digest = self.digest(&[seal, password]);
        self.state().proven.contains(&digest)
    }

    /// What came of a connection's task; begins with it if it has not. What came of another one, which
    /// its connection did not wait for, says nothing about this.
    pub fn ask(&self, (conn, client): (ConnId, &str), task: Task) -> Option<Done> {
        let mut state = self.state();
        if let Some((asked, done)) = state.done.remove(&conn)
            && asked == task
        {
            return Some(done);
        }
        if let Entry::Vacant(place) = state.under_way.entry(conn) {
            place.insert(task.clone());
            let network = client.parse().ok().map(|client: SocketAddr| network(client.ip()));
            let rank = state.tasks.iter().filter(|it| it.network == network).count();
            state.tasks.push_back(Queued { conn, task, network, rank });
            self.changed.notify_all();
        }
        None
    }

    /// The connection is gone.
    pub fn forget(&self, conn: ConnId) {
        let mut state = self.state();
        state.under_way.remove(&conn);
        state.done.remove(&conn);
        state.tasks.retain(|it| it.conn != conn);
    }

    /// Random bytes that nobody can foresee, in hexadecimal.
    pub fn draw(&self, digits: usize) -> String {
        let mut text = String::new();
        while text.len() < digits {
            let drawn = {
                let mut state = self.state();
                state.drawn += 1;
                state.drawn
            };
            let block = self.digest(&[b"draw", &drawn.to_be_bytes()]);
            block.iter().for_each(|byte| text.push_str(&format!("{byte:02x}")));
        }
        text.truncate(digits);
        text
    }

    /// One more line for the audit log. None is lost while its disk keeps up.
    pub fn note(&self, kind: Kind, line: String) {
        let mut state = self.state();
        if state.notes.push(kind, line) {
            self.changed.notify_all();
        } else {
            state.lost_notes += 1;
        }
    }

    /// Counts lines of the audit log that could not be written.
    pub fn lose_notes(&self, count: usize) {
        self.state().lost_notes += count as u64;
    }

    /// How many lines of the audit log have been lost.
    pub fn lost_notes(&self) -> u64 {
        self.state().lost_notes
    }

    fn digest(&self, parts: &[&[u8]]) -> [u8; 20] {
        let mut inner = sha1_smol::Sha1::from(self.secret);
        for part in parts {
            inner.update(&(part.len() as u64).to_be_bytes());
            inner.update(part);
        }
        let mut outer = sha1_smol::Sha1::from(self.secret);
        outer.update(&inner.digest().bytes());
        outer.digest().bytes()
    }

    // ---- what the threads ask

    /// Waits until the users are to be read; `None`: the node stops.
    pub fn next_reading(&self) -> Option<u64> {
        let mut state = self.state();
        while !state.over && state.read >= state.wanted {
            state = self.changed.wait(state).expect("nobody panics with the book");
        }
        (!state.over).then_some(state.wanted)
    }

    /// These are the users, as they were after `ticket` was given.
    pub fn publish(&self, ticket: u64, mut users: Users, incarnations: Incarnations) {
        let mut state = self.state();
        state.assign_incarnations(&mut users, incarnations);
        if *state.users != users || self.generation() == 0 {
            state.set_quotas(&users);
            let has_quota = |user: &User| user.quota.rules().next().is_some();
            self.has_quotas.store(users.values().any(has_quota), Ordering::Relaxed);
            self.blank.store(users.is_empty(), Ordering::Release);
            state.users = Arc::new(users);
            self.generation.fetch_add(1, Ordering::Release);
        }
        state.read = state.read.max(ticket);
    }

    /// Waits for lines of the audit log; `None`: the node stops, and all are written.
    pub fn next_notes(&self) -> Option<Backlog> {
        let mut state = self.state();
        while !state.over && state.notes.is_empty() {
            state = self.changed.wait(state).expect("nobody panics with the book");
        }
        (!state.notes.is_empty()).then(|| std::mem::take(&mut state.notes))
    }

    /// Waits for the next task; `None`: the node stops.
    pub fn next_task(&self) -> Option<(ConnId, Task)> {
        let mut state = self.state();
        loop {
            if state.over {
                return None;
            }
            let first = (0..state.tasks.len()).min_by_key(|at| state.tasks[*at].rank);
            if let Some(next) = first.and_then(|at| state.tasks.remove(at)) {
                return Some((next.conn, next.task));
            }
            state = self.changed.wait(state).expect("nobody panics with the book");
        }
    }

    /// What came of a connection's task; with the password, if that was right.
    pub fn finish(&self, conn: ConnId, done: Done, password: &[u8]) {
        let digest = match &done {
            Done::Proven(Some(seal)) => Some(self.digest(&[seal, password])),
            _ => None,
        };
        let mut state = self.state();
        if state.proven.len() >= PROVEN_MAX {
            state.proven.clear();
        }
        state.proven.extend(digest);
        if let Some(task) = state.under_way.remove(&conn) {
            state.done.insert(conn, (task, done));
        }
    }

    /// Whether the node stops.
    pub fn is_closed(&self) -> bool {
        self.state().over
    }

    /// The node stops, and its threads with it.
    pub fn close(&self) {
        self.state().over = true;
        self.changed.notify_all();
    }
}

impl State {
    fn assign_incarnations(&mut self, users: &mut Users, incarnations: Incarnations) {
        for (name, user) in users.iter_mut().filter(|(name, _)| *name != DEFAULT) {
            let is_same = incarnations.of(name) == self.incarnations.of(name);
            user.incarnation = match self.users.get(name) {
                Some(known) if is_same => known.incarnation,
                _ => {
                    self.last_incarnation += 1;
                    self.last_incarnation
                }
            };
        }
        self.incarnations = incarnations;
    }

    fn set_quotas(&mut self, users: &Users) {
        let mut before = std::mem::take(&mut self.meters);
        // `default` exists whether it is stored or not.
        let of_default = before.get(&0).filter(|_| !users.contains_key(DEFAULT));
        self.meters.extend(of_default.map(|meter| (0, Arc::clone(meter))));
        for user in users.values() {
            let meter = before.remove(&user.incarnation).unwrap_or_default();
            meter.set(user.quota);
            self.meters.insert(user.incarnation, meter);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_keeps_its_incarnation_until_it_is_deleted() {
        let book = Book::new([7; 32]);
        let incarnation = |users: &str, incarnations: &str| {
            let incarnations = Incarnations::decode(incarnations.as_bytes());
            book.publish(1, state::users::decode(users.as_bytes()), incarnations);
            book.users().values().next().map(|user| user.incarnation)
        };
        assert_eq!(incarnation("user a on", ""), Some(1));
        assert_eq!(incarnation("user a off", ""), Some(1));
        assert_eq!(incarnation("user a off", "1\na 1"), Some(2), "deleted and created unseen");
        assert_eq!(incarnation("user a on", "1\na 1"), Some(2));
        assert_eq!(incarnation("", "1"), None);
        assert_eq!(incarnation("user a on", "2\na 2"), Some(3));
    }

    #[test]
    fn a_password_is_proven_once_and_only_with_its_seal() {
        let book = Book::new([7; 32]);
        let (conn, password, seal) =
            (ConnId(1), Bytes::from_static(b"pw"), Bytes::from_static(b"s"));
        let prove = || Task::Prove { password: password.clone(), seals: vec![seal.clone()] };
        assert_eq!(book.ask((conn, ""), prove()), None);
        assert_eq!(book.ask((conn, ""), prove()), None);
        let (of, _) = book.next_task().expect("a task");
        assert!(book.state().tasks.is_empty(), "it is under way");
        book.finish(of, Done::Proven(Some(seal.clone())), b"pw");
        assert_eq!(book.ask((conn, ""), prove()), Some(Done::Proven(Some(seal.clone()))));
        assert!(book.is_proven(&seal, b"pw"));
        assert!(!book.is_proven(&seal, b"px") && !book.is_proven(b"t", b"pw"));
        assert_eq!(book.ask((conn, ""), prove()), None);
        book.forget(conn);
        book.finish(conn, Done::Proven(None), b"");
        assert!(book.state().done.is_empty(), "nobody waits for it");
    }

    #[test]
    fn a_right_password_says_nothing_about_the_next_one() {
        let (book, conn, seal) = (Book::new([7; 32]), ConnId(1), Bytes::from_static(b"s"));
        let prove = |password| Task::Prove {
            password: Bytes::from_static(password),
            seals: vec![seal.clone()],
        };
        assert_eq!(book.ask((conn, ""), prove(b"right")), None);
        let (of, _) = book.next_task().expect("a task");
        book.finish(of, Done::Proven(Some(seal.clone())), b"right");
        // Its client sees by `is_proven` that it was right, and does not ask again.
        assert_eq!(book.ask((conn, ""), prove(b"wrong")), None);
        assert_eq!(book.next_task(), Some((conn, prove(b"wrong"))));
    }

    #[test]
    fn a_guessers_connections_do_not_delay_another_address() {
        let book = Book::new([7; 32]);
        let clients = ["10.0.0.1:1", "10.0.0.1:2", "10.0.0.1:3", "10.0.0.2:1"];
        for (conn, client) in (0..).zip(clients) {
            let task = Task::Prove { password: Bytes::new(), seals: Vec::new() };
            book.ask((ConnId(conn), client), task);
        }
        assert_eq!(clients.map(|_| book.next_task().expect("a task").0.0), [0, 3, 1, 2]);
    }

    #[test]
    fn what_is_drawn_does_not_repeat() {
        let book = Book::new([7; 32]);
        let (a, b) = (book.draw(64), book.draw(64));
        assert!(a != b && a.len() == 64 && book.draw(3).len() == 3);
    }
}
