//! Transactions that read lists and append to others, in all ways that there are: MULTI alone, with WATCH,
//! with a range of keys that must stay as it was, and as a script.
//!
//! Lists lie in strings and in Redis' lists, since plain commands and those that a leader carries out take
//! different ways. After a while clients move on to fresh keys, so that lists stay short.

use super::{Histories, Outcome, Work, command};
use crate::check::serial::{End, Transaction};
use base::{Bytes, Random};
use std::collections::BTreeSet;
use wire::resp::Value;

/// Hot keys at a time; every second is a list.
const HOT: u64 = 10;
/// Keys that may be in the range.
const RANGE: u64 = 6;

/// Answers the lists as they were, and appends ARGV[1] to the first ARGV[2] of them.
const SCRIPT: &str = "local all = {} \
    for place, key in ipairs(KEYS) do \
      local list = string.find(key, ':l') \
      all[place] = list and redis.call('LRANGE', key, 0, -1) or redis.call('GET', key) or '' \
      if place <= tonumber(ARGV[2]) then \
        redis.call(list and 'RPUSH' or 'APPEND', key, list and ARGV[1] or ARGV[1] .. ',') \
      end \
    end \
    return all";

/// A request, and what its answer is for.
type Request = (Vec<String>, Wants);

#[derive(Clone, Debug)]
enum Wants {
    /// A word.
    Nothing,
    /// This key's list.
    List(String),
    /// Lists of these keys.
    Lists(Vec<String>),
    /// The transaction's end: the answers that are lists, by their places.
    End(Vec<(usize, String)>),
}

/// A client.
pub struct Serial {
    number: u64,
    /// So many do the same.
    clients: u64,
    /// How long the same keys are hot.
    era_ns: u64,
    /// The first era's number.
    first: u64,
    /// It keeps to three keys: see [`Serial::narrow`].
    narrow: bool,
    made: u64,
    /// What is left of the transaction under way, last first; on this connection only.
    left: Vec<Request>,
    under_way: Option<Wants>,
    current: Option<Transaction>,
    done: Vec<Transaction>,
    /// Eras in which it did something, and those whose lists are to be read once more in peace.
    eras: BTreeSet<u64>,
    closing: Option<Vec<u64>>,
    wrong: Option<String>,
}

impl Serial {
    /// One of so many, for whom the same keys are hot for so long.
    pub fn new(number: u64, clients: u64, era_ns: u64) -> Serial {
        Serial {
            number,
            clients,
            era_ns,
            first: 0,
            narrow: false,
            made: 0,
            left: Vec::new(),
            under_way: None,
            current: None,
            done: Vec::new(),
            eras: BTreeSet::new(),
            closing: None,
            wrong: None,
        }
    }

    /// One whose eras begin with this number.
    pub fn from_era(number: u64, clients: u64, first: u64) -> Serial {
        let era_ns = 4 * base::time::SECOND;
        Serial { first, ..Serial::new(number, clients, era_ns) }
    }

    /// The same client, who does one thing again and again. The first of them reads a key and appends to two
    /// others; the rest append to the key that it reads, then look at one of those. Wherever its transaction is
    /// stopped half way, they meet it at once.
    pub fn narrow(self) -> Serial {
        Serial { narrow: true, ..self }
    }

    fn narrow_steps(&mut self, now: u64, keys: &[String], random: &mut Random) -> Vec<Request> {
        let (read, written) = (&keys[..1], &keys[1..3]);
        let (reads, appends) = match (self.number, self.made % 2) {
            (0, _) => (read, written),
            (_, 0) => (&[][..], read),
            _ => (&written[random.below(2) as usize..][..1], &[][..]),
        };
        self.at_once(now, reads, appends)
    }

    /// Reads and appends in one MULTI.
    fn at_once(&mut self, now: u64, reads: &[String], appends: &[String]) -> Vec<Request> {
        let id = self.begin(now, appends);
        let looks = reads.iter().map(|key| look(key));
        multi(looks.chain(appends.iter().map(|key| append(key, &id))).collect(), reads)
    }

    fn begin(&mut self, now: u64, appends: &[String]) -> String {
        self.made += 1;
        let id = self.first * 1_000 + self.made * self.clients + self.number;
        let appends = appends.to_vec();
        let reads = Vec::new();
        self.current = Some(Transaction { id, began: now, end: End::Unknown, reads, appends });
        id.to_string()
    }

    fn plan(&mut self, now: u64, random: &mut Random) {
        let era = self.first + now / self.era_ns;
        self.eras.insert(era);
        let mut keys: Vec<String> = (0..HOT).map(|key| hot(era, key)).collect();
        if self.narrow {
            self.left = self.narrow_steps(now, &keys, random).into_iter().rev().collect();
            return;
        }
        for place in (1..keys.len()).rev() {
            keys.swap(place, random.below(place as u64 + 1) as usize);
        }
        let (reads, writes) = (random.between(1, 3) as usize, random.between(1, 2) as usize);
        // Some read what they write, and some do not.
        let from = random.below(reads as u64 + 1) as usize;
        let appends = keys[from..from + writes].to_vec();
        let reads = keys[..reads].to_vec();
        let steps = match random.below(4) {
            // Among shards, one key alone is read without being held.
            _ if self.first > 0 && random.chance(1, 3) => {
                let last = self.done.last().and_then(|last| last.appends.first());
                let key = last.unwrap_or(&reads[0]).clone();
                self.at_once(now, &[key], &[])
            }
            0 => self.at_once(now, &reads, &appends),
            1 => {
                let id = self.begin(now, &appends);
                let mut steps = vec![(joined("WATCH", &reads), Wants::Nothing)];
                steps.extend(reads.iter().map(|key| (look(key), Wants::List(key.clone()))));
                steps.extend(multi(appends.iter().map(|key| append(key, &id)).collect(), &[]));
                steps
            }
            2 => {
                let range: Vec<String> = (0..RANGE).map(|key| in_range(era, key)).collect();
                let new = range[random.below(RANGE) as usize].clone();
                let id = self.begin(now, std::slice::from_ref(&new));
                let guard = vec!["UNDERPIN.GUARD".to_string(), format!("serial{era}:r")];
                let mut steps = vec![(guard, Wants::Nothing)];
                steps.push((joined("MGET", &range), Wants::Lists(range)));
                steps.extend(multi(vec![append(&new, &id)], &[]));
                steps
            }
            _ => {
                let mut keys = appends.clone();
                keys.extend(reads.into_iter().filter(|key| !appends.contains(key)));
                let id = self.begin(now, &appends);
                let count = keys.len().to_string();
                let mut words = vec!["EVAL".to_string(), SCRIPT.to_string(), count];
                words.extend(keys.iter().cloned());
                words.extend([id, appends.len().to_string()]);
                vec![(words, Wants::End(keys.into_iter().enumerate().collect()))]
            }
        };
        self.left = steps.into_iter().rev().collect();
    }

    /// Reads all lists of an era at once.
    fn close(&mut self, now: u64, era: u64) {
        let hot = (0..HOT).map(|key| hot(era, key));
        let keys: Vec<String> = hot.chain((0..RANGE).map(|key| in_range(era, key))).collect();
        self.begin(now, &[]);
        self.left = multi(keys.iter().map(|key| look(key)).collect(), &keys);
        self.left.reverse();
    }

    fn end(&mut self, end: End) {
        self.left.clear();
        if let Some(it) = self.current.take() {
            self.done.push(Transaction { end, ..it });
        }
    }

    fn answered(&mut self, now: u64, wants: &Wants, reply: &Value) -> Option<()> {
        let current = self.current.as_mut()?;
        match (wants, reply) {
            (Wants::Nothing, Value::Simple(_)) => {}
            (Wants::List(key), list) => current.reads.push((key.clone(), numbers(list)?)),
            (Wants::Lists(keys), Value::Array(lists)) if lists.len() == keys.len() => {
                for (key, list) in keys.iter().zip(lists) {
                    current.reads.push((key.clone(), numbers(list)?));
                }
            }
            // Somebody wrote what was read.
            (Wants::End(_), Value::Null) => self.end(End::Aborted),
            (Wants::End(keys), Value::Array(answers)) => {
                if answers.iter().any(|answer| matches!(answer, Value::Error(_))) {
                    return None;
                }
                for (place, key) in keys {
                    current.reads.push((key.clone(), numbers(answers.get(*place)?)?));
                }
                self.end(End::Done(now));
                self.closing.as_mut().map(Vec::pop);
            }
            _ => return None,
        }
        Some(())
    }
}

fn hot(era: u64, key: u64) -> String {
    format!("serial{era}:{}{key}", if key.is_multiple_of(2) { 's' } else { 'l' })
}

fn in_range(era: u64, key: u64) -> String {
    format!("serial{era}:r{key}")
}

fn is_list(key: &str) -> bool {
    key.contains(":l")
}

fn joined(verb: &str, keys: &[String]) -> Vec<String> {
    std::iter::once(verb.to_string()).chain(keys.iter().cloned()).collect()
}

fn look(key: &str) -> Vec<String> {
    let words = match is_list(key) {
        true => vec!["LRANGE", key, "0", "-1"],
        false => vec!["GET", key],
    };
    words.into_iter().map(str::to_string).collect()
}

fn append(key: &str, id: &str) -> Vec<String> {
    match is_list(key) {
        true => vec!["RPUSH".into(), key.into(), id.into()],
        false => vec!["APPEND".into(), key.into(), format!("{id},")],
    }
}

/// These commands as a transaction; the first answers are lists of these keys.
fn multi(commands: Vec<Vec<String>>, lists: &[String]) -> Vec<Request> {
    let all = std::iter::once(vec!["MULTI".to_string()]).chain(commands);
    let mut steps: Vec<Request> = all.map(|words| (words, Wants::Nothing)).collect();
    let end = Wants::End(lists.iter().cloned().enumerate().collect());
    steps.push((vec!["EXEC".to_string()], end));
    steps
}

/// The list in an answer, whichever way it was kept.
fn numbers(answer: &Value) -> Option<Vec<u64>> {
    match answer {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => items.iter().map(|item| item.text()?.parse().ok()).collect(),
        other => {
            let all = other.text()?.split_terminator(',');
            all.map(|number| number.parse().ok()).collect()
        }
    }
}

impl Work for Serial {
    /// What was watched or queued is forgotten with the connection.
    fn connected(&mut self) {
        if self.current.is_some() {
            self.end(End::Aborted);
        }
    }

    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        if self.left.is_empty() && peace {
            let (eras, mine) = (&self.eras, |era: &u64| era % self.clients == self.number);
            let all = || {
                let last = eras.last().copied().unwrap_or_default();
                (self.first..=last).filter(mine).collect()
            };
            let left = self.closing.get_or_insert_with(all);
            let era = *left.last()?;
            self.close(now, era);
        } else if self.left.is_empty() {
            self.plan(now, random);
        }
        let (words, wants) = self.left.pop()?;
        self.under_way = Some(wants);
        Some(command(&words.iter().map(String::as_str).collect::<Vec<_>>()))
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        let asked = self.under_way.take().expect("a request was under way");
        match outcome {
            Outcome::Reply(reply) => {
                if self.answered(now, &asked, &reply).is_none() {
                    self.wrong = Some(format!("{asked:?} of a transaction was answered {reply:?}"));
                    self.end(End::Unknown);
                }
            }
            Outcome::Unknown if matches!(asked, Wants::End(_)) => self.end(End::Unknown),
            // Nothing but the end changes anything.
            Outcome::NotDone | Outcome::Unknown => self.end(End::Aborted),
        }
    }

    fn finished(&self) -> bool {
        self.closing.as_ref().is_some_and(Vec::is_empty) && self.under_way.is_none()
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, histories: &mut Histories) {
        histories.transactions.append(&mut self.done);
    }
}
