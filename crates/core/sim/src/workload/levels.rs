//! Clients at every level of consistency, and of a bucket in which one copy is enough. They go from node to
//! node, take along what their level asks for, and tell each other of their writes.
//!
//! They have a world to themselves: that of a script whose clients are called [`NAME`].

use super::{Client, Histories, Outcome, Work, command, number_in};
use crate::check::levels::{Event, LEVELS, NO_LEADER, Story, Takes, What};
use base::time::MILLISECOND;
use base::{Bytes, Random};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use wire::resp::Value;

/// What scripts call them.
pub const NAME: &str = "levels";
/// How many there are.
pub const CLIENTS: usize = (NO_LEADER + 1) * CIRCLE as usize;

/// Clients of a level, and those of them that write. The others get on at a node that is cut off.
const CIRCLE: u64 = 4;
const WRITERS: u64 = 2;
/// Keys of each writer.
const KEYS: u64 = 2;

/// All of them.
pub fn draw(random: &mut Random) -> Vec<Client> {
    let mut clients = Vec::new();
    for level in 0..=NO_LEADER {
        let letter = Rc::default();
        for number in 0..CIRCLE {
            let work = AtLevel { level, number, letter: Rc::clone(&letter), ..AtLevel::default() };
            clients.push(Client::new(NAME, Box::new(work), None, random.fork()));
        }
    }
    clients
}

/// The latest write, as its writer tells the others of it.
#[derive(Clone, Debug)]
struct Letter {
    key: u64,
    version: u64,
    token: Option<Bytes>,
}

#[derive(Clone, Debug)]
enum Step {
    Create,
    /// Sets the level, or selects the bucket.
    Enter,
    /// Gives a token, if there is one, and takes the connection's.
    Trade(Option<Bytes>),
    Read(u64),
    Write(u64),
    /// Tells the others of its write; no request.
    Post {
        key: u64,
        version: u64,
    },
    /// From here on it knows of another's write; no request.
    Learn {
        key: u64,
        version: u64,
    },
}

#[derive(Debug, Default)]
struct AtLevel {
    level: usize,
    number: u64,
    letter: Rc<RefCell<Option<Letter>>>,
    /// What is still to be done on this connection; the first may be under way, since `began`.
    steps: VecDeque<Step>,
    began: u64,
    created: bool,
    token: Option<Bytes>,
    /// It has seen something that belongs into its token and is not there yet.
    is_ahead: bool,
    versions: BTreeMap<u64, u64>,
    /// Its last value. Without a leader, values are the versions.
    wrote: u64,
    story: Story,
    done: Vec<Story>,
    wrong: Option<String>,
}

impl AtLevel {
    fn takes(&self) -> Takes {
        LEVELS.get(self.level).map_or(Takes::Nothing, |(_, takes, _)| *takes)
    }

    fn choose(&mut self, random: &mut Random) {
        let own = self.number * KEYS + random.below(KEYS);
        let letter = self.letter.borrow().clone();
        match (random.below(4), letter) {
            (0 | 1, _) if self.number < WRITERS => {
                self.steps.extend([Step::Write(own), Step::Read(own)])
            }
            (2, Some(Letter { key, version, token })) => {
                self.steps.extend((self.takes() == Takes::Tokens).then_some(Step::Trade(token)));
                self.steps.extend([Step::Learn { key, version }, Step::Read(key)]);
            }
            _ => self.steps.push_back(Step::Read(random.below(WRITERS * KEYS))),
        }
    }

    /// What a step asks; nothing if it is done without asking.
    fn take(&mut self, step: Step) -> Option<Vec<Bytes>> {
        let level = self.level;
        let name = |key| format!("level{level}:{key}");
        Some(match step {
            Step::Create => {
                command(&["UNDERPIN.BUCKET", "CREATE", "any", "READ", "1", "WRITE", "1"])
            }
            Step::Enter if level == NO_LEADER => command(&["SELECT", "any"]),
            Step::Enter => command(&[&["UNDERPIN.CONSISTENCY"], LEVELS[level].0].concat()),
            Step::Trade(token) => command(&["UNDERPIN.TOKEN"]).into_iter().chain(token).collect(),
            Step::Read(key) if level == NO_LEADER => command(&["GET", &name(key)]),
            Step::Read(key) => command(&["UNDERPIN.GET", &name(key)]),
            Step::Write(key) => {
                self.wrote += 1;
                let value = self.wrote.to_string();
                let version = self.versions.get(&key).unwrap_or(&0).to_string();
                match level {
                    NO_LEADER => command(&["SET", &name(key), &value]),
                    _ => command(&["UNDERPIN.CAS", &name(key), &version, "SET", &value]),
                }
            }
            Step::Post { key, version } => {
                self.letter.replace(Some(Letter { key, version, token: self.token.clone() }));
                return None;
            }
            Step::Learn { key, version } => {
                self.note(What::Told, key, version, self.began);
                return None;
            }
        })
    }

    /// Nothing, if this is no answer to that step.
    fn answered(&mut self, now: u64, step: &Step, reply: &Value) -> Option<()> {
        let (what, key, version) = match (step, reply) {
            (Step::Read(key), Value::Null) => (What::Read, *key, 0),
            (Step::Read(key), Value::Bulk(value)) => (What::Read, *key, number_in(value)?),
            (Step::Read(key), Value::Array(items)) => {
                (What::Read, *key, items.first()?.integer()? as u64)
            }
            (Step::Write(key), Value::Simple(_)) => (What::Wrote, *key, self.wrote),
            (Step::Write(key), Value::Integer(_) | Value::Bulk(_)) => {
                (What::Wrote, *key, reply.integer()? as u64)
            }
            _ => return self.saw_no_key(step, reply),
        };
        self.note(what, key, version, now);
        let known = self.versions.entry(key).or_default();
        *known = version.max(*known);
        if what == What::Wrote {
            self.steps.push_front(Step::Post { key, version });
        }
        if !matches!((self.takes(), what), (Takes::Nothing, _) | (Takes::Reads, What::Wrote)) {
            self.is_ahead = true;
            self.steps.push_front(Step::Trade(None));
        }
        Some(())
    }

    fn saw_no_key(&mut self, step: &Step, reply: &Value) -> Option<()> {
        match (step, reply) {
            (Step::Create, Value::Integer(_)) => self.created = true,
            (Step::Enter, Value::Simple(_)) => {}
            (Step::Trade(_), Value::Bulk(token)) => {
                (self.token, self.is_ahead) = (Some(token.clone()), false)
            }
            // A write whose answer was lost came before it.
            (Step::Write(_), Value::Error(text)) if text.starts_with("CONFLICT") => {}
            // This node does not know the bucket yet.
            (Step::Create | Step::Enter, Value::Error(_)) if self.level == NO_LEADER => {
                self.steps.push_front(step.clone());
            }
            _ => return None,
        }
        Some(())
    }

    fn note(&mut self, what: What, key: u64, version: u64, ended: u64) {
        self.story.push(Event { what, key, version, began: self.began, ended });
    }
}

impl Work for AtLevel {
    fn connected(&mut self) {
        if std::mem::take(&mut self.is_ahead) {
            // Nobody will know what it has seen last: it is a new client.
            self.done.push(std::mem::take(&mut self.story));
        }
        self.note(What::Moved, 0, 0, self.began);
        let create = (self.level == NO_LEADER && !self.created).then_some(Step::Create);
        let trade = self.token.is_some().then(|| Step::Trade(self.token.clone()));
        self.steps = create.into_iter().chain([Step::Enter]).chain(trade).collect();
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        if peace {
            return None;
        }
        self.began = now;
        if self.steps.is_empty() {
            self.choose(random);
        }
        loop {
            match self.take(self.steps.front()?.clone()) {
                None => drop(self.steps.pop_front()),
                request => return request,
            }
        }
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        let Outcome::Reply(reply) = outcome else { return }; // The step is taken again.
        let step = self.steps.pop_front().expect("a request was under way");
        if self.answered(now, &step, &reply).is_none() {
            self.wrong = Some(format!("{step:?} was answered {reply:?}"));
        }
    }

    fn moves(&self, random: &mut Random) -> bool {
        self.steps.is_empty() && random.chance(1, 8)
    }

    fn pause(&self, random: &mut Random, _: u64) -> u64 {
        1 + random.below(if self.steps.is_empty() { 80 * MILLISECOND } else { 4 * MILLISECOND })
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, histories: &mut Histories) {
        self.done.push(std::mem::take(&mut self.story));
        histories.levels[self.level].append(&mut self.done);
    }
}
