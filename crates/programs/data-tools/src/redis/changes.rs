//! The changes that a Redis tells its replicas, carried out here.

use super::pieces::Words;
use super::store::Store;
use kit::cli::report::{Exit, Failed};
use state::redis::args::{is, natural};
use wire::resp::{Limits, Parser, Step};

/// A Redis sends its replicas whatever it took itself.
const LIMITS: Limits = Limits {
    args_max: 1 << 30,
    arg_bytes_max: 512 << 20,
    request_bytes_max: 2 << 30,
    announced_bytes_max: 512 << 20,
    unauthenticated: (0, 0),
};

/// Where one is in the changes.
#[derive(Debug, Default)]
pub struct Changes {
    parser: Parser,
    /// The database that was selected there.
    pub database: u64,
    /// The commands of a transaction whose EXEC has not come yet.
    transaction: Option<Vec<Words>>,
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
                    let what =
                        format!("the source has something that is no command: {}", why.text());
                    return Err(Failed::new(Exit::No, what));
                }
            }
            self.whole = self.came + (bytes.len() - rest.len()) as u64;
        }
        self.came += bytes.len() as u64;
        Ok(())
    }

    /// Sends what was put, if it is whole; answers up to which byte everything is stored then.
    pub fn flush(&mut self, store: &mut Store) -> Result<Option<u64>, Failed> {
        store.flush()?;
        Ok(self.transaction.is_none().then_some(self.whole))
    }

    /// Whether the bytes so far end in the middle of a command or a transaction.
    pub fn is_incomplete(&self) -> bool {
        self.whole < self.came || self.transaction.is_some()
    }

    fn change(&mut self, words: Words, store: &mut Store) -> Result<(), Failed> {
        let Some(name) = words.first() else { return Ok(()) };
        let says = |word: &str| is(name, word);
        if says("exec") {
            let commands = self.transaction.take().unwrap_or_default();
            return commands.into_iter().try_for_each(|words| self.change(words, store));
        } else if says("multi") {
            self.transaction = Some(Vec::new());
        } else if let Some(commands) = &mut self.transaction {
            commands.push(words);
        } else if says("select") {
            self.database = words.get(1).and_then(|word| natural(word).ok()).unwrap_or(u64::MAX);
        } else if says("ping") || says("replconf") || name.starts_with(b"#") {
            // A heartbeat, or a timestamp in an append-only file.
        } else {
            self.count += 1;
            return self.put(words, store);
        }
        Ok(())
    }

    fn put(&mut self, mut words: Words, store: &mut Store) -> Result<(), Failed> {
        let name = words[0].to_ascii_lowercase();
        let (databases, is_partial) = (&store.databases, store.databases.is_partial());
        match &name[..] {
            b"flushdb" if !databases.is_wanted(self.database) => return Ok(()),
            b"flushall" | b"flushdb" if self.merges => {
                let what = "the source was flushed, but the cluster also has keys from elsewhere";
                return Err(
                    Failed::new(Exit::Conflict, what).help("import again into a new cluster")
                );
            }
            b"flushall" if is_partial => {
                let mut targets = databases.targets().into_iter();
                return targets.try_for_each(|target| store.apply(target, vec!["FLUSHDB".into()]));
            }
            // Other applications have theirs in the cluster too.
            b"function" | b"script"
                if is_partial && words.get(1).is_some_and(|it| is(it, "flush")) =>
            {
                return Ok(());
            }
            b"flushall" | b"function" | b"script" => {
                return store.apply(databases.targets()[0], words);
            }
            _ => {}
        }
        let (mut database, places) = (self.database, named_databases(&words));
        let numbers =
            Option::<Vec<u64>>::from_iter(places.iter().map(|at| natural(words.get(*at)?).ok()));
        let ends = numbers.as_deref().filter(|_| is_partial).and_then(|numbers| match *numbers {
            [to] => Some([database, to]),
            [one, other] => Some([one, other]),
            _ => None,
        });
        if let Some(ends) = ends {
            match ends.map(|it| databases.target(it)) {
                [Some(from), Some(to)] => {
                    for (at, target) in places.iter().rev().zip([to, from]) {
                        words[*at] = target.to_string().into();
                    }
                    database = ends[0];
                }
                [Some(_), None] if name == b"move" => words = vec!["DEL".into(), words[1].clone()],
                [Some(_), None] if name == b"copy" => return Ok(()),
                [None, None] => return Ok(()),
                _ => {
                    let name = words[0].escape_ascii();
                    store
                        .complaints
                        .add(format!("{name}: keys came from a database that is not copied"));
                    return Ok(());
                }
            }
        }
        let Some(place) = store.place(database, "a command") else { return Ok(()) };
        store.apply(place, words)
    }
}

/// The places of a command's words that name databases. The last is the one that gets keys.
fn named_databases(words: &Words) -> Vec<usize> {
    match &words[0].to_ascii_lowercase()[..] {
        b"move" => vec![2],
        b"copy" => {
            Vec::from_iter((3..words.len()).find(|at| is(&words[*at], "db")).map(|at| at + 1))
        }
        b"swapdb" => vec![1, 2],
        _ => Vec::new(),
    }
}
