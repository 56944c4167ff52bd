//! The changes that a Redis tells its replicas, carried out here.

use super::ends;
use super::pieces::Words;
use super::store::Store;
use crate::report::{Exit, Failed};
use state::redis::args::{is, natural};
use std::time::{SystemTime, UNIX_EPOCH};
use wire::resp::{Limits, Parser, Step};

/// A Redis sends its replicas whatever it took itself.
const LIMITS: Limits = Limits {
    args_max: 1 << 30,
    arg_bytes_max: 512 << 20,
    request_bytes_max: 2 << 30,
    announced_bytes_max: 512 << 20,
    stranger: (0, 0),
};

/// Where one is in the changes.
#[derive(Debug, Default)]
pub struct Changes {
    parser: Parser,
    /// The database that was selected there.
    pub database: u64,
    /// Within a transaction, which is not to be split.
    in_transaction: bool,
    /// Bytes that came, and those of them that are whole commands.
    came: u64,
    whole: u64,
    /// Commands so far.
    pub count: u64,
    /// The cluster has other keys too: what empties the Redis must not empty it.
    pub merges: bool,
}

impl Changes {
    /// These bytes came next.
    pub fn take(&mut self, bytes: &[u8], store: &mut Store) -> Result<(), Failed> {
        let mut rest = bytes;
        loop {
            match self.parser.next(&mut rest, true, &LIMITS) {
                Step::More => break,
                Step::Request(_) => {
                    let words = std::mem::take(self.parser.args());
                    self.change(words, store)?;
                }
                Step::TooLarge { .. } | Step::GivenUp => {
                    store.complaints.add("a command of more than 2 GiB");
                }
                Step::Broken(why) => {
                    let what = format!("the Redis sent what is no command: {}", why.text());
                    return Err(Failed::new(Exit::Unavailable, what).help("begin anew"));
                }
            }
            self.whole = self.came + (bytes.len() - rest.len()) as u64;
        }
        self.came += bytes.len() as u64;
        Ok(())
    }

    /// Sends what was put, if it is whole; answers up to which byte everything is stored then.
    pub fn flush(&mut self, store: &mut Store) -> Result<Option<u64>, Failed> {
        if self.in_transaction {
            return Ok(None);
        }
        store.flush()?;
        Ok(Some(self.whole))
    }

    fn change(&mut self, words: Words, store: &mut Store) -> Result<(), Failed> {
        let Some(name) = words.first() else { return Ok(()) };
        let says = |word: &str| is(name, word);
        if says("select") {
            self.database = words.get(1).and_then(|word| natural(word).ok()).unwrap_or(u64::MAX);
        } else if says("multi") || says("exec") {
            self.in_transaction = says("multi");
        } else if says("ping") || says("replconf") {
            // It only says that it is there.
        } else {
            self.count += 1;
            return self.put(words, store);
        }
        Ok(())
    }

    fn put(&mut self, mut words: Words, store: &mut Store) -> Result<(), Failed> {
        let says = |word: &str| is(&words[0], word);
        let empties = says("flushall") || says("flushdb");
        let of_all = says("flushall") || says("function") || says("script");
        if empties && self.merges {
            let what = "the Redis was emptied, and the cluster has other keys too";
            return Err(Failed::new(Exit::Conflict, what).help("decide by hand, and begin anew"));
        }
        if let Some(only) = store.only
            && let Some([from, to]) = databases(&words, self.database)
            && from != to
        {
            if to == only || from == only && says("swapdb") {
                let name = words[0].escape_ascii();
                store
                    .complaints
                    .add(format!("{name}: keys came from a database that is not copied"));
            } else if says("move") {
                return self.put(vec!["DEL".into(), words[1].clone()], store);
            }
            return Ok(());
        }
        let database = match (of_all, store.only) {
            (true, only) => only.unwrap_or(0),
            _ => self.database,
        };
        if says("flushall") && store.only.is_some() {
            words = vec!["FLUSHDB".into()];
        }
        let Some(place) = store.place(database, "a command") else { return Ok(()) };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        if let Some(later) = ends::rewrite(&words, now.as_millis() as u64) {
            store.put_off = true;
            words = later;
        }
        store.ordered.put(place, words, &mut store.complaints)
    }
}

/// From which database to which a command brings keys, if it is one that can.
fn databases(words: &Words, selected: u64) -> Option<[u64; 2]> {
    let number = |at: usize| natural(words.get(at)?).ok();
    match &words[0].to_ascii_lowercase()[..] {
        b"move" => Some([selected, number(2)?]),
        b"copy" => {
            Some([selected, number((3..words.len()).find(|at| is(&words[*at], "db"))? + 1)?])
        }
        b"swapdb" => Some([number(1)?, number(2)?]),
        _ => None,
    }
}
