//! The cluster that balancers share, by the SDK.

use crate::cluster::{Claim, Cluster};
use client::{Client, Command, Error, Options, Value};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The cluster that the command line names. Nothing is asked of it before somebody wants to know.
pub struct Shared {
    options: Options,
    client: Mutex<Client>,
}

impl Shared {
    /// One that is reached by `options`.
    pub fn new(options: Options) -> Shared {
        Shared { client: Mutex::new(Client::new(options.clone())), options }
    }

    fn call(&self, command: &Command) -> Result<Value, String> {
        let mut client = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        client.call(command).map_err(|error| describe(&error))
    }
}

impl Cluster for Shared {
    fn read(&self, table: &str) -> Result<BTreeMap<String, String>, String> {
        let answer = self.call(&Command::read(["HGETALL", table]))?;
        let words: Vec<&Value> = match &answer {
            Value::Array(words) => words.iter().collect(),
            Value::Map(pairs) => pairs.iter().flat_map(|(name, text)| [name, text]).collect(),
            other => {
                return Err(format!("the cluster answered {other:?} where a hash was expected"));
            }
        };
        let text = |value: &Value| value.text().map(str::to_owned);
        let pairs = words
            .as_chunks::<2>()
            .0
            .iter()
            .filter_map(|pair| Some((text(pair[0])?, text(pair[1])?)));
        Ok(pairs.collect())
    }

    fn put(&self, table: &str, name: &str, text: &str) -> Result<(), String> {
        self.call(&Command::repeatable(["HSET", table, name, text])).map(drop)
    }

    fn remove(&self, table: &str, name: &str, was: Option<&str>) -> Result<(), String> {
        let command = match was {
            None => Command::repeatable(["HDEL", table, name]),
            Some(was) => {
                let script = "if redis.call('HGET', KEYS[1], ARGV[1]) == ARGV[2] then \
                              return redis.call('HDEL', KEYS[1], ARGV[1]) end return 0";
                Command::repeatable(["EVAL", script, "1", table, name, was])
            }
        };
        self.call(&command).map(drop)
    }

    fn claim(&self, lock: &str, lease: Duration) -> Box<dyn Claim> {
        // A renewal that takes longer than the pause before the next one would come too late.
        let timeout = self.options.timeout.min(lease / 4);
        let options = Options { timeout, ..self.options.clone() };
        Box::new(Standing(client::Claim::new(&options, lock, lease)))
    }
}

struct Standing(client::Claim);

impl Claim for Standing {
    fn acquire(&mut self, wait: Duration) -> Result<Option<Instant>, String> {
        let granted = self.0.acquire(wait).map_err(|error| describe(&error))?;
        Ok(granted.map(|grant| grant.until))
    }

    fn renew(&mut self) -> Result<Option<Instant>, String> {
        self.0.renew().map_err(|error| describe(&error))
    }

    fn release(&mut self) -> Result<(), String> {
        self.0.release().map(drop).map_err(|error| describe(&error))
    }
}

fn describe(error: &Error) -> String {
    format!("the cluster: {error}")
}
