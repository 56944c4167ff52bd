//! Clients that go from node to node, each at one level, and remember which versions they saw.

use sim::check::levels::{Event, Story, Takes, What};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::resp::{self, Conn, Outcome, Reply};

/// Longer than a node is away.
const PATIENCE: Duration = Duration::from_secs(4);

/// Writes that clients of one level tell each other of.
pub type Letters = Mutex<Vec<(u64, u64, Option<String>)>>;

/// What all clients of a level share.
pub struct Circle {
    /// As `UNDERPIN.CONSISTENCY` has it; nothing for a bucket without a leader.
    pub level: &'static [&'static str],
    pub takes: Takes,
    pub clients: u64,
    pub letters: Letters,
}

/// A client.
pub struct Client<'a> {
    pub circle: &'a Circle,
    pub number: u64,
    pub addresses: &'a [SocketAddr],
    pub started: Instant,
    pub ends: &'a AtomicBool,
    /// One to each node.
    conns: Vec<Option<Conn>>,
    /// The node that it asks now, and whether that is still to be told what it has seen.
    node: usize,
    is_new: bool,
    token: Option<String>,
    /// The version of its own key.
    version: Option<u64>,
    wrote: u64,
    dice: u64,
    story: Story,
    done: Vec<Story>,
}

impl<'a> Client<'a> {
    pub fn new(
        circle: &'a Circle,
        number: u64,
        addresses: &'a [SocketAddr],
        started: Instant,
        ends: &'a AtomicBool,
    ) -> Client<'a> {
        Client {
            circle,
            number,
            addresses,
            started,
            ends,
            conns: addresses.iter().map(|_| None).collect(),
            node: 0,
            is_new: true,
            token: None,
            version: None,
            wrote: 0,
            dice: 0x9e37_79b9 + number,
            story: Story::new(),
            done: Vec::new(),
        }
    }

    /// Works until it is told to end; one story for each time that it had to start over.
    pub fn run(mut self) -> Vec<Story> {
        let mut was_away = false;
        while !self.ends.load(Ordering::Relaxed) {
            if self.conns[self.node].is_none() || self.roll(8) == 0 {
                self.moves();
            }
            let done = if was_away { self.open_letter() } else { self.step() };
            if done.is_none() {
                self.conns[self.node] = None;
            }
            // Who comes back after a while may find a copy that has been behind for as long.
            was_away = self.roll(25) == 0;
            let pause = if was_away { 400 } else { 2 + self.roll(10) };
            thread::sleep(Duration::from_millis(pause));
        }
        self.done.push(self.story);
        self.done
    }

    fn roll(&mut self, sides: u64) -> u64 {
        self.dice ^= self.dice << 13;
        self.dice ^= self.dice >> 7;
        self.dice ^= self.dice << 17;
        self.dice % sides
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    /// The answers to commands that are sent at once; nothing if one was not done, and then the connection is of no
    /// more use.
    fn ask(&mut self, commands: &[&[&str]]) -> Option<Vec<Reply>> {
        let token = self.token.clone().filter(|_| self.is_new);
        let conn = self.conns[self.node].as_mut()?;
        let told = token.as_ref().map(|token| ["UNDERPIN.TOKEN", token]);
        let all = told.iter().map(|words| &words[..]).chain(commands.iter().copied());
        conn.send_raw(&all.clone().flat_map(resp::encode).collect::<Vec<u8>>()).ok()?;
        let mut replies = Vec::new();
        for words in all {
            match Outcome::of(conn.receive().ok()?) {
                Outcome::Done(reply) => replies.push(reply),
                Outcome::Refused(text) if text.starts_with("CONFLICT") => {
                    replies.push(Reply::Error(text));
                }
                Outcome::Refused(text) => panic!("{words:?} was refused: {text}"),
                Outcome::NotDone(_) | Outcome::Unknown(_) => return None,
            }
        }
        self.is_new = false;
        Some(replies.split_off(told.iter().len()))
    }

    /// From now on it asks some node, which will be told what it has seen.
    fn moves(&mut self) {
        self.node = self.roll(self.addresses.len() as u64) as usize;
        self.is_new = true;
        let at = self.now();
        self.story.push(Event { what: What::Moved, key: 0, version: 0, began: at, ended: at });
        if self.conns[self.node].is_none() {
            let conn = Conn::open(self.addresses[self.node], PATIENCE).ok();
            let level = [&["UNDERPIN.CONSISTENCY"], self.circle.level].concat();
            self.conns[self.node] = conn
                .and_then(|mut conn| matches!(conn.once(&level), Outcome::Done(_)).then_some(conn));
        }
    }

    fn step(&mut self) -> Option<()> {
        match (self.roll(4), self.version) {
            (0, Some(version)) => self.write(version),
            (1, _) => self.open_letter(),
            _ => self.read(),
        }
    }

    fn name(&self, key: u64) -> String {
        format!("{}:{key}", self.circle.level.join("-"))
    }

    fn write(&mut self, version: u64) -> Option<()> {
        self.wrote += 1;
        let (name, version) = (self.name(self.number), version.to_string());
        let value = self.wrote.to_string();
        let began = self.now();
        // What nobody told it of may have been done.
        self.version = None;
        let replies = self.ask(&[&["UNDERPIN.CAS", &name, &version, "SET", &value]])?;
        if matches!(replies[0], Reply::Error(_)) {
            return Some(()); // It has another version by now.
        }
        let version = replies[0].number().expect("a version") as u64;
        self.version = Some(version);
        self.note(What::Wrote, self.number, version, began);
        self.takes_token(false)?;
        let letter = (self.number, version, self.token.clone());
        self.circle.letters.lock().unwrap_or_else(PoisonError::into_inner).push(letter);
        Some(())
    }

    /// Reads all keys at once.
    fn read(&mut self) -> Option<()> {
        let names: Vec<String> = (0..self.circle.clients).map(|key| self.name(key)).collect();
        let commands: Vec<[&str; 2]> = names.iter().map(|name| ["UNDERPIN.GET", name]).collect();
        let commands: Vec<&[&str]> = commands.iter().map(|words| &words[..]).collect();
        let began = self.now();
        let replies = self.ask(&commands)?;
        for (key, reply) in (0..).zip(replies) {
            let version = match &reply {
                Reply::Nil => 0,
                reply => reply.items()[0].number().expect("a version") as u64,
            };
            self.note(What::Read, key, version, began);
            if key == self.number {
                self.version = self.version.max(Some(version));
            }
        }
        self.takes_token(true)
    }

    /// Somebody tells it of a write, and it looks.
    fn open_letter(&mut self) -> Option<()> {
        let letter = self.circle.letters.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let Some((key, version, token)) = letter else { return Some(()) };
        if let Some(token) = token.filter(|_| self.circle.takes == Takes::Tokens) {
            self.ask(&[&["UNDERPIN.TOKEN", &token]])?;
        }
        self.note(What::Told, key, version, self.now());
        self.read()
    }

    fn note(&mut self, what: What, key: u64, version: u64, began: u64) {
        let ended = self.now();
        self.story.push(Event { what, key, version, began, ended });
    }

    /// Takes a token for the next node. If that fails nobody there will know what it has seen, and it is a new
    /// client from then on.
    fn takes_token(&mut self, read: bool) -> Option<()> {
        match self.circle.takes {
            Takes::Nothing => return Some(()),
            Takes::Reads if !read => return Some(()),
            _ => {}
        }
        match self.ask(&[&["UNDERPIN.TOKEN"]]) {
            Some(replies) => self.token = Some(replies[0].text()),
            None => {
                self.token = None;
                self.done.push(std::mem::take(&mut self.story));
                return None;
            }
        }
        Some(())
    }
}
