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
use crate::resp::slow_commands::SlowCommands;
use crate::resp::table::{self, Spec};
use base::time::MILLISECOND;
use base::{Bytes, Time};
use state::keyspace::sharded::is_system;
use state::redis::args::is;
use std::sync::Arc;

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
    pub entries: Arc<SlowCommands>,
    spares: Vec<Vec<Bytes>>,
}

impl Slowlog {
    /// A log with Redis' default settings.
    pub fn new(entries: Arc<SlowCommands>) -> Slowlog {
        Slowlog { slower_than_us: 10_000, entries_max: 128, entries, spares: Vec::new() }
    }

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

    /// Returns the words of the entry that the new one pushes out.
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
        redact(spec, conn, &mut words);
        self.entries.add(self.entries_max, |entry| {
            (entry.ended_ms, entry.took_us) = (now.wall.0 / MILLISECOND, took_us);
            std::mem::swap(&mut entry.words, &mut words);
            entry.address.clone_from(&conn.address);
            (entry.name, entry.user) = (conn.state.name.clone(), conn.state.user.clone());
        });
        words
    }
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

/// The rows of a system bucket, which a restore writes, may hold secrets too.
fn redact(spec: &Spec, conn: &Conn, words: &mut [Bytes]) {
    let announces = |word: &Bytes| BEFORE_SECRETS.iter().any(|known| is(word, known));
    let is_secret = spec.has(table::NO_AUTH) || is_system(conn.state.db);
    let last_shown = if is_secret { Some(0) } else { words.iter().position(announces) };
    if let Some(at) = last_shown {
        words[at + 1..].fill(Bytes::from_static(b"(redacted)"));
    }
}
