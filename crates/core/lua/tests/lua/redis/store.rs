//! A few of Redis' commands over maps in memory, just enough for the stories.

use base::Bytes;
use std::collections::BTreeMap;
use underpin_lua::{Abort, Host, Mode, Value, refusal};

/// What a key holds.
enum Held {
    Text(Bytes),
    Hash(BTreeMap<Bytes, Bytes>),
    List(Vec<Bytes>),
    Sorted(BTreeMap<Bytes, f64>),
}

#[derive(Default)]
pub struct Store {
    keys: BTreeMap<Bytes, Held>,
    expiring: BTreeMap<Bytes, i64>,
}

/// Name, arity as Redis counts it, whether it writes.
const COMMANDS: &[(&str, i32, bool)] = &[
    ("del", -2, true),
    ("echo", 2, false),
    ("exists", -2, false),
    ("expire", -3, true),
    ("get", 2, false),
    ("hget", 3, false),
    ("hgetall", 2, false),
    ("hincrby", 4, true),
    ("hset", -4, true),
    ("incr", 2, true),
    ("incrby", 3, true),
    ("llen", 2, false),
    ("lpop", -2, true),
    ("lrange", 4, false),
    ("pexpire", -3, true),
    ("ping", -1, false),
    ("rpush", -3, true),
    ("set", -3, true),
    ("ttl", 2, false),
    ("zadd", -4, true),
    ("zcard", 2, false),
    ("zremrangebyscore", 4, true),
    ("zscore", 3, false),
];

const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";
const NO_INTEGER: &str = "ERR value is not an integer or out of range";

fn integer(text: &Bytes) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

fn number(text: &Bytes) -> f64 {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(0.0)
}

impl Host for Store {
    fn call(&mut self, arguments: &[Bytes], mode: Mode) -> Result<Value, Abort> {
        let name = String::from_utf8_lossy(&arguments[0]).to_lowercase();
        if ["eval", "subscribe", "blpop"].contains(&&*name) {
            return Ok(Value::error(refusal::NOT_FROM_SCRIPT));
        }
        let Some((_, arity, writes)) = COMMANDS.iter().find(|(known, ..)| *known == name) else {
            return Ok(Value::error(refusal::UNKNOWN));
        };
        let count = arguments.len() as i32;
        if *arity > 0 && count != *arity || count < -arity {
            return Ok(Value::error(refusal::ARITY));
        }
        if *writes && mode.read_only {
            return Ok(Value::error(refusal::READ_ONLY));
        }
        Ok(self.carry_out(&name, &arguments[1..]).unwrap_or_else(Value::error))
    }

    fn may(&mut self, arguments: &[Bytes]) -> Option<bool> {
        let name = String::from_utf8_lossy(&arguments[0]).to_lowercase();
        COMMANDS.iter().any(|(known, ..)| *known == name).then_some(true)
    }
}

impl Store {
    fn text(&self, key: &Bytes) -> Result<Option<Bytes>, &'static str> {
        match self.keys.get(key) {
            None => Ok(None),
            Some(Held::Text(text)) => Ok(Some(text.clone())),
            Some(_) => Err(WRONG_TYPE),
        }
    }

    fn hash(&mut self, key: &Bytes) -> Result<&mut BTreeMap<Bytes, Bytes>, &'static str> {
        match self.keys.entry(key.clone()).or_insert_with(|| Held::Hash(BTreeMap::new())) {
            Held::Hash(hash) => Ok(hash),
            _ => Err(WRONG_TYPE),
        }
    }

    fn list(&mut self, key: &Bytes) -> Result<&mut Vec<Bytes>, &'static str> {
        match self.keys.entry(key.clone()).or_insert_with(|| Held::List(Vec::new())) {
            Held::List(list) => Ok(list),
            _ => Err(WRONG_TYPE),
        }
    }

    fn sorted(&mut self, key: &Bytes) -> Result<&mut BTreeMap<Bytes, f64>, &'static str> {
        match self.keys.entry(key.clone()).or_insert_with(|| Held::Sorted(BTreeMap::new())) {
            Held::Sorted(sorted) => Ok(sorted),
            _ => Err(WRONG_TYPE),
        }
    }

    fn add(&mut self, key: &Bytes, by: i64) -> Result<Value, &'static str> {
        let old = self.text(key)?.map_or(Some(0), |text| integer(&text)).ok_or(NO_INTEGER)?;
        self.keys.insert(key.clone(), Held::Text(Bytes::from((old + by).to_string())));
        Ok(Value::Integer(old + by))
    }

    fn carry_out(&mut self, name: &str, words: &[Bytes]) -> Result<Value, &'static str> {
        let count = |count: usize| Ok(Value::Integer(count as i64));
        let key = words.first().cloned().unwrap_or_default();
        match name {
            "ping" => Ok(Value::Status(Bytes::from("PONG"))),
            "echo" => Ok(Value::Bulk(key)),
            "set" => {
                let options: Vec<String> = words[2..]
                    .iter()
                    .map(|word| String::from_utf8_lossy(word).to_lowercase())
                    .collect();
                if options.iter().any(|word| word == "nx") && self.keys.contains_key(&key) {
                    return Ok(Value::Nil);
                }
                self.expiring.remove(&key);
                if let Some(place) = options.iter().position(|word| word == "ex") {
                    self.expiring.insert(key.clone(), options[place + 1].parse().unwrap_or(0));
                }
                self.keys.insert(key, Held::Text(words[1].clone()));
                Ok(Value::Status(Bytes::from("OK")))
            }
            "get" => Ok(self.text(&key)?.map_or(Value::Nil, Value::Bulk)),
            "del" => count(words.iter().filter(|key| self.keys.remove(*key).is_some()).count()),
            "exists" => count(words.iter().filter(|key| self.keys.contains_key(*key)).count()),
            "incr" => self.add(&key, 1),
            "incrby" => self.add(&key, integer(&words[1]).ok_or(NO_INTEGER)?),
            "expire" | "pexpire" => {
                let unit = if name == "expire" { 1 } else { 1000 };
                let after = integer(&words[1]).ok_or(NO_INTEGER)? / unit;
                let there = self.keys.contains_key(&key);
                if there {
                    self.expiring.insert(key, after);
                }
                count(usize::from(there))
            }
            "ttl" => Ok(Value::Integer(match self.keys.contains_key(&key) {
                false => -2,
                true => self.expiring.get(&key).copied().unwrap_or(-1),
            })),
            "hset" => {
                let hash = self.hash(&key)?;
                let before = hash.len();
                hash.extend(words[1..].chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())));
                let after = hash.len();
                count(after - before)
            }
            "hget" => Ok(self.hash(&key)?.get(&words[1]).cloned().map_or(Value::Nil, Value::Bulk)),
            "hincrby" => {
                let hash = self.hash(&key)?;
                let old = hash.get(&words[1]).map_or(Some(0), integer).ok_or(NO_INTEGER)?;
                let new = old + integer(&words[2]).ok_or(NO_INTEGER)?;
                hash.insert(words[1].clone(), Bytes::from(new.to_string()));
                Ok(Value::Integer(new))
            }
            "hgetall" => {
                let pairs = self.hash(&key)?.iter();
                let bulk = |text: &Bytes| Value::Bulk(text.clone());
                Ok(Value::Map(pairs.map(|(name, value)| (bulk(name), bulk(value))).collect()))
            }
            "rpush" => {
                let list = self.list(&key)?;
                list.extend_from_slice(&words[1..]);
                count(list.len())
            }
            "llen" => count(self.list(&key)?.len()),
            "lpop" => {
                let list = self.list(&key)?;
                Ok(if list.is_empty() { Value::Nil } else { Value::Bulk(list.remove(0)) })
            }
            "lrange" => {
                Ok(Value::List(self.list(&key)?.iter().cloned().map(Value::Bulk).collect()))
            }
            "zadd" => {
                let new = self.sorted(&key)?.insert(words[2].clone(), number(&words[1]));
                count(usize::from(new.is_none()))
            }
            "zcard" => count(self.sorted(&key)?.len()),
            "zscore" => {
                Ok(self.sorted(&key)?.get(&words[1]).copied().map_or(Value::Nil, Value::Double))
            }
            "zremrangebyscore" => {
                let (low, high) = (number(&words[1]), number(&words[2]));
                let sorted = self.sorted(&key)?;
                let before = sorted.len();
                sorted.retain(|_, score| !(low..=high).contains(score));
                let after = sorted.len();
                count(before - after)
            }
            other => panic!("no command is called {other}"),
        }
    }
}
