//! The slow log: the latest requests of this node's clients that took long.
//!
//! A request is timed from when it goes to the node until its answer arrives, so the time includes
//! disks and other nodes. A command that the gateway answers itself takes no time, and neither does
//! one that blocks on purpose (BLPOP). A transaction is timed as its EXEC. The web page's own
//! requests are left out.
//!
//! It is not known in advance which request will be slow, so every slot keeps its request's
//! arguments. They are not copied: the parser's list moves to the slot, and the parser gets a list
//! that an earlier request has left.

use crate::resp::conn::Conn;
use crate::resp::table::{self, Spec};
use base::time::SECOND;
use base::{Bytes, Time};
use state::redis::args::is;
use std::collections::VecDeque;

/// Words of an entry, and bytes of each, as in Redis.
const WORDS_MAX: usize = 32;
const WORD_BYTES_MAX: usize = 128;
/// Empty lists that are kept for requests to come.
const SPARES_MAX: usize = 4096;
/// What follows one of these words may be a password, also within another command.
const BEFORE_SECRETS: [&str; 3] = ["setuser", "requirepass", "masterauth"];

/// The log, with its settings.
#[derive(Debug)]
pub struct Slowlog {
    /// `slowlog-log-slower-than`; negative: nothing is logged.
    pub slower_than_us: i64,
    /// `slowlog-max-len`
    pub entries_max: usize,
    /// The latest first.
    pub entries: VecDeque<Entry>,
    id_next: i64,
    spares: Vec<Vec<Bytes>>,
}

impl Default for Slowlog {
    fn default() -> Slowlog {
        let (entries, spares) = (VecDeque::new(), Vec::new());
        Slowlog { slower_than_us: 10_000, entries_max: 128, entries, id_next: 0, spares }
    }
}

impl Slowlog {
    /// Takes as many of a request's words as an entry would show.
    pub fn keep(&mut self, args: &mut Vec<Bytes>) -> Vec<Bytes> {
        if args.len() > WORDS_MAX {
            return first_of(args);
        }
        std::mem::replace(args, self.spares.pop().unwrap_or_default())
    }

    /// The request with these words is over.
    pub fn note(
        &mut self,
        conn: &Conn,
        now: Time,
        spec: &Spec,
        mut words: Vec<Bytes>,
        took_us: u64,
    ) {
        let is_slow = u64::try_from(self.slower_than_us).is_ok_and(|least| took_us >= least);
        if is_slow && !conn.origin.background {
            words = self.log(conn, now, spec, words, took_us);
        }
        if self.spares.len() < SPARES_MAX && words.capacity() <= WORDS_MAX {
            words.clear();
            self.spares.push(words);
        }
    }

    /// On a node that is overloaded everything is slow, so an entry takes the memory of the one that it pushes
    /// out, whose words are handed back.
    #[cold]
    fn log(
        &mut self,
        conn: &Conn,
        now: Time,
        spec: &Spec,
        mut words: Vec<Bytes>,
        took_us: u64,
    ) -> Vec<Bytes> {
        shorten(&mut words);
        redact(spec, &mut words);
        let full = self.entries.len() >= self.entries_max;
        let old = self.entries.pop_back_if(|_| full).unwrap_or_default();
        let mut address = old.address;
        address.clone_from(&conn.address);
        let (id, at_s, name) = (self.id_next, now.wall.0 / SECOND, conn.state.name.clone());
        self.id_next += 1;
        self.entries.push_front(Entry { id, at_s, took_us, words, address, name });
        self.entries.truncate(self.entries_max);
        old.words
    }
}

#[derive(Debug, Default)]
pub struct Entry {
    pub id: i64,
    pub at_s: u64,
    pub took_us: u64,
    pub words: Vec<Bytes>,
    pub address: String,
    pub name: Bytes,
}

/// Copies of the first of too many words, and how many more there are.
fn first_of(args: &[Bytes]) -> Vec<Bytes> {
    let (shown, more) = args.split_at(WORDS_MAX - 1);
    let own = |word: &Bytes| match word.len() > WORD_BYTES_MAX {
        true => word.clone(), // `shorten` copies its beginning.
        false => Bytes::copy_from_slice(word),
    };
    shown.iter().map(own).chain([format!("... ({} more arguments)", more.len()).into()]).collect()
}

/// Cuts long words. The short ones beside them are copied, or they would keep the whole request in memory.
fn shorten(words: &mut [Bytes]) {
    if words.iter().all(|word| word.len() <= WORD_BYTES_MAX) {
        return;
    }
    for word in words {
        let (shown, more) = word.split_at(word.len().min(WORD_BYTES_MAX));
        *word = match more.len() {
            0 => Bytes::copy_from_slice(shown),
            more => [shown, format!("... ({more} more bytes)").as_bytes()].concat().into(),
        };
    }
}

fn redact(spec: &Spec, words: &mut [Bytes]) {
    let announces = |word: &Bytes| BEFORE_SECRETS.iter().any(|known| is(word, known));
    let last_shown =
        if spec.has(table::NO_AUTH) { Some(0) } else { words.iter().position(announces) };
    if let Some(at) = last_shown {
        words[at + 1..].fill(Bytes::from_static(b"(redacted)"));
    }
}
