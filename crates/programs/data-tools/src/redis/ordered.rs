//! Commands that must be carried out in their order, each exactly once, whatever happens to nodes and
//! connections meanwhile.
//!
//! Many of them travel as the arguments of one script, which the cluster carries out as a whole and once
//! (`UNDERPIN.ONCE`): `3 SET a 1  2 INCR b`. What no script may call goes by itself. A script's time is bounded,
//! so few of those commands go together that may take long.

use super::pieces::Words;
use super::store::shown;
use base::Bytes;
use base::key::VALUE_BYTES_MAX;
use client::{Client, Command, Error, ErrorCode, Options, Value};
use kit::cli::report::{Exit, Failed, say};
use state::keyspace::spec::NO_SCRIPT;
use state::redis::args::is;
use state::redis::table;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Carries out its arguments, of which the first is a SELECT. A command may fail for what those before it have
/// cost, so only the first one's failure counts. A failure ends the script. Answers how many arguments are done,
/// the database that is selected, and that failure.
const SCRIPT: &str = "\
local at, database, failed = 1
while at <= #ARGV do
  local count = tonumber(ARGV[at])
  local answer = redis.pcall(unpack(ARGV, at + 1, at + count))
  if type(answer) == 'table' and answer.err then
    if at > 4 then break end
    failed = answer.err
  end
  if ARGV[at + 1] == 'SELECT' then database = ARGV[at + 2] end
  at = at + count + 1
  if failed and at > 4 then break end
end
return {at - 1, database, failed}";

/// One script carries so many bytes and commands; those that may take long count for more.
const BYTES_MAX: usize = 512 << 10;
const WEIGHT_MAX: usize = 1_000;
/// Words of a command in a script: Lua's stack has no more.
const WORDS_MAX: usize = 4_000;
/// How long the numbers of requests are known after the last one. Whoever was idle for half of it begins a new
/// session.
const SESSION: Duration = Duration::from_secs(3600);
/// Complaints that are told.
const TOLD_MAX: usize = 5;

/// What could not be stored, and why.
#[derive(Debug, Default)]
pub struct Complaints {
    /// How many.
    pub count: u64,
    /// The first ones.
    pub first: Vec<String>,
    /// Whether each is printed at once.
    pub prints: bool,
}

impl Complaints {
    /// Adds one.
    pub fn add(&mut self, text: impl Into<String>) {
        let text = text.into();
        if self.prints {
            say(&format!("warning: {text}"));
        }
        self.count += 1;
        if self.first.len() < TOLD_MAX {
            self.first.push(text);
        }
    }

    /// Adds a command that the cluster refused, with its key.
    fn refused(&mut self, words: &[Bytes], why: &str) {
        // The import renewed the TTL of a field whose hash has been overwritten since.
        if words[0] == "HPEXPIREAT" && ErrorCode::of(why) == ErrorCode::WrongType {
            return;
        }
        let head: Vec<String> = words.iter().take(2).map(|word| shown(word)).collect();
        self.add(format!("{} was refused: {why}", head.join(" ")));
    }
}

/// Sends commands in their order.
#[derive(Debug)]
pub struct Ordered {
    options: Options,
    /// Clients by their databases, each with a session, and when it was last used.
    clients: BTreeMap<u8, (Client, Instant)>,
    /// Where the script's commands stand that were put last.
    database: Option<u8>,
    args: Vec<Bytes>,
    bytes: usize,
    /// What its commands count for.
    weight: usize,
}

impl Ordered {
    /// Nothing is sent yet.
    pub fn new(options: Options) -> Ordered {
        let (clients, args) = (BTreeMap::new(), Vec::new());
        Ordered { options, clients, database: None, args, bytes: 0, weight: 0 }
    }

    /// Whether all was sent.
    pub fn is_empty(&self) -> bool {
        self.weight == 0
    }

    /// One more command on this database; it may be sent now or later.
    pub fn put(
        &mut self,
        database: u8,
        words: Words,
        complaints: &mut Complaints,
    ) -> Result<(), Failed> {
        let bytes: usize = words.iter().map(|word| word.len() + 16).sum();
        let Some(weight) = weight(&words).filter(|_| bytes <= BYTES_MAX) else {
            self.flush(complaints)?;
            return self.alone(database, words, complaints);
        };
        if self.bytes + bytes > BYTES_MAX || self.weight + weight > WEIGHT_MAX {
            self.flush(complaints)?;
        }
        if self.database != Some(database) {
            self.database = Some(database);
            self.args.extend(["2".into(), "SELECT".into(), database.to_string().into()]);
        }
        self.args.push(words.len().to_string().into());
        self.args.extend(words);
        (self.bytes, self.weight) = (self.bytes + bytes, self.weight + weight);
        Ok(())
    }

    /// Sends what was put, and waits until it is done.
    pub fn flush(&mut self, complaints: &mut Complaints) -> Result<(), Failed> {
        if self.is_empty() {
            return Ok(());
        }
        let mut args = std::mem::take(&mut self.args);
        (self.bytes, self.weight, self.database) = (0, 0, None);
        loop {
            let words = ["EVAL".into(), SCRIPT.into(), "0".into()].into_iter();
            let command = Command::write(words.chain(args.iter().cloned()));
            let answer = self.client(0)?.call(&command).map_err(Failed::call)?;
            let Some([Value::Integer(done), Value::Bulk(database), failed @ ..]) = answer.items()
            else {
                return Err(Failed::new(Exit::No, format!("the cluster answered {answer:?}")));
            };
            if let Some(why) = failed.first().and_then(Value::bytes) {
                // The first command follows the three arguments of the SELECT and its own length.
                let length = if args[3] == "1" { 1 } else { 2 };
                complaints.refused(&args[4..4 + length], &String::from_utf8_lossy(why));
            }
            if *done as usize >= args.len() {
                return Ok(());
            }
            args.splice(..*done as usize, ["2".into(), "SELECT".into(), database.clone()]);
        }
    }

    fn alone(
        &mut self,
        database: u8,
        words: Words,
        complaints: &mut Complaints,
    ) -> Result<(), Failed> {
        let head: Words = words.iter().take(2).cloned().collect();
        // A numbered request has no room for a large string, and storing one again does no harm.
        let is_large = words.iter().map(Bytes::len).sum::<usize>() > VALUE_BYTES_MAX
            && ["set", "mset", "restore"].iter().any(|name| is(&words[0], name));
        let numbered = table::find(&words).is_some() && !is_large;
        let answer = match numbered {
            true => self.client(database)?.call(&Command::write(words)),
            // What is about no key takes no number; again, it does no harm.
            false => {
                let options = Options { bucket: database, ..self.options.clone() };
                Client::new(options).call(&Command::repeatable(words))
            }
        };
        match answer {
            Err(Error::Refused { code, message }) => {
                complaints.refused(&head, &format!("{code} {message}"));
                Ok(())
            }
            answer => answer.map(drop).map_err(Failed::call),
        }
    }

    fn client(&mut self, database: u8) -> Result<&mut Client, Failed> {
        let lives = |(_, used): &(Client, Instant)| used.elapsed() < SESSION / 2;
        if !self.clients.get(&database).is_some_and(lives) {
            let mut client = Client::new(Options { bucket: database, ..self.options.clone() });
            client.open_session(SESSION).map_err(Failed::call)?;
            self.clients.insert(database, (client, Instant::now()));
        }
        let (client, used) = self.clients.get_mut(&database).expect("just made");
        *used = Instant::now();
        Ok(client)
    }
}

/// What a command counts for in a script; `None` if it goes by itself.
fn weight(words: &[Bytes]) -> Option<usize> {
    let spec = table::find(words).filter(|spec| !spec.has(NO_SCRIPT))?;
    let is_long = spec.name.ends_with("store")
        || matches!(spec.name, "sort" | "bitop" | "copy" | "move" | "pfmerge" | "restore");
    (words.len() <= WORDS_MAX).then_some(if is_long { 100 } else { 1 })
}
