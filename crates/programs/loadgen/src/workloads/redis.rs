//! The workloads that use the Redis protocol.

use super::{TTL_SECONDS, Workload, count, in_bucket, value};
use crate::Run;
use crate::load::Client;
use client::{Command, Options};
use kit::cli::report::Failed;

pub struct Keys<'a>(pub &'a Run<'a>);
pub struct Locks<'a>(pub &'a Run<'a>);
pub struct Ids<'a>(pub &'a Run<'a>);

const SET: &str = "keys: SET";
const GET: &str = "keys: GET";
const KEYS: usize = 10_000;

/// A client that sends these commands one after the other. Clients take turns at the endpoints.
fn client<const N: usize>(
    mut options: Options,
    number: usize,
    commands: impl Fn(u64) -> [Command; N] + Send + 'static,
) -> Client {
    let first = number % options.endpoints.len();
    options.endpoints.rotate_left(first);
    let mut client = client::Client::new(options);
    Box::new(move |request| {
        commands(request).iter().try_for_each(|it| client.call(it).map(drop).map_err(Failed::call))
    })
}

fn set(key: &str, value: &str) -> Command {
    Command::repeatable(["SET", key, value, "EX", TTL_SECONDS])
}

impl Keys<'_> {
    fn options(&self) -> Options {
        in_bucket(&self.0.target.redis, &self.0.args.bucket)
    }

    fn for_all(&self, command: impl Fn(&str) -> Command) -> Result<(), Failed> {
        let keys = (0..count(self.0, KEYS)).map(|number| format!("{}:{number}", self.0.name));
        let commands: Vec<Command> = keys.map(|key| command(&key)).collect();
        let mut client = client::Client::new(self.options());
        let mut answers = commands.chunks(100).flat_map(|chunk| client.pipeline(chunk));
        answers.try_for_each(|answer| answer.map(drop).map_err(Failed::call))
    }
}

impl Workload for Keys<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &[SET, GET]
    }

    fn prepare(&self) -> Result<(), Failed> {
        let value = value(self.0);
        self.for_all(|key| set(key, &value))
    }

    fn client(&self, operation: &str, number: usize) -> Client {
        let (name, value, keys) = (self.0.name.clone(), value(self.0), count(self.0, KEYS));
        let writes = operation == SET;
        client(self.options(), number, move |request| {
            let key = format!("{name}:{}", request % keys);
            [if writes { set(&key, &value) } else { Command::read(["GET", &key]) }]
        })
    }

    fn clean_up(&self) -> Result<(), Failed> {
        self.for_all(|key| Command::repeatable(["DEL", key]))
    }
}

impl Workload for Locks<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &["locks: acquire and release"]
    }

    fn client(&self, _: &str, number: usize) -> Client {
        let lock = format!("{}:{number}", self.0.name);
        client(self.0.target.redis.clone(), number, move |_| {
            let acquire = Command::repeatable(["LOCK.ACQUIRE", &lock, "bench", "10000"]);
            [acquire, Command::repeatable(["LOCK.RELEASE", &lock, "bench", "ALL"])]
        })
    }
}

impl Workload for Ids<'_> {
    fn operations(&self) -> &'static [&'static str] {
        &["ids: ID.NEXT"]
    }

    fn client(&self, _: &str, number: usize) -> Client {
        client(self.0.target.redis.clone(), number, |_| [Command::repeatable(["ID.NEXT"])])
    }
}
