//! The sections `[key_buckets.NAME]` and `[caches.NAME]`.

use super::Redis;
use crate::bucket::field;
use crate::report::Failed;
use kit::apply::{self, Change, Items, KeyKind, Section, Sections, Settings, expected};
use kit::cli::Remote;
use serde_json::Value;
use state::keyspace::cache::Policy;
use state::meta::{CACHE_BYTES_MIN, REPLICAS_MAX, SHARDS_MAX};

const BUCKETS: &str = "key_buckets";
/// Each kind with the keys that it has.
const KINDS: [(&str, &[&str]); 4] = [
    ("sharded", &["replicas", "shards", "split_at"]),
    ("ordered", &["replicas", "split_at"]),
    ("leaderless", &["replicas", "read", "write"]),
    ("paxos", &["replicas"]),
];
/// Each number's key, and its name in `UNDERPIN.BUCKET`.
const NUMBERS: [(&str, &str); 5] = [
    ("replicas", "copies"),
    ("shards", "shards"),
    ("split_at", "split"),
    ("read", "read"),
    ("write", "write"),
];

#[derive(Debug)]
pub struct Buckets<'a>(pub &'a Redis);

#[derive(Debug)]
pub struct Caches<'a>(pub &'a Redis);

impl Section for Buckets<'_> {
    fn name(&self) -> &'static str {
        BUCKETS
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        // Shards are split and merged as the bucket grows and shrinks.
        let kind = |key| (key, if key == "shards" { KeyKind::Initial } else { KeyKind::Kept });
        ["kind"].into_iter().chain(NUMBERS.map(|it| it.0)).map(kind).collect()
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        let is_valid = name.starts_with(|first: char| first.is_ascii_alphabetic())
            && name.len() <= 64
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let why = "a name is a letter and up to 63 more letters, digits, '-', '_' and '.'";
        if is_valid { Ok(()) } else { Err(why.into()) }
    }

    fn normalize(&self, _: &str, key: &str, value: &Value) -> Result<Value, String> {
        let most = if key == "shards" { SHARDS_MAX as u64 } else { REPLICAS_MAX.into() };
        match key {
            "kind" if keys_of(value).is_empty() => Err(expected(value, &kinds())),
            "kind" => Ok(value.clone()),
            "split_at" if apply::bytes(value)? > 0 => apply::bytes(value).map(apply::size),
            "split_at" => Err(expected(value, "a size above 0")),
            _ if value.as_u64().is_some_and(|it| (1..=most).contains(&it)) => Ok(value.clone()),
            _ => Err(expected(value, &format!("a number from 1 to {most}"))),
        }
    }

    fn read(&self, _: &dyn Remote, _: Option<&Items>) -> Result<Items, Failed> {
        list(self.0, "LIST", |bucket| {
            let kind = Value::from(field(bucket, "kind"));
            let number = |(key, name): (&'static str, &str)| -> (&'static str, Value) {
                let number =
                    field(bucket, name).parse().ok().filter(|_| keys_of(&kind).contains(&key));
                (
                    key,
                    if key == "split_at" { number.map(apply::size).into() } else { number.into() },
                )
            };
            apply::settings(NUMBERS.map(number).into_iter().chain([("kind", kind.clone())]))
        })
    }

    fn check(&self, change: &Change, _: &Sections) -> Result<(), String> {
        let kind = change.value("kind");
        let replicas = change.value("replicas").as_u64().unwrap_or(3);
        if kind.is_null() {
            return Err(format!("it needs a `kind`: {}", kinds()));
        }
        for (key, _) in self.keys().into_iter().filter(|it| change.changed(it.0).is_some()) {
            let (old, new) = (change.old(key), change.value(key));
            let has_shards = keys_of(kind).contains(&"split_at");
            return Err(match key {
                _ if key != "kind" && !keys_of(kind).contains(&key) => {
                    format!("a bucket of the kind {kind} has no `{key}`")
                }
                "read" | "write" if new.as_u64() > Some(replicas) => {
                    format!("`{key}` is {new}, but there are only {replicas} replicas")
                }
                _ if change.before.is_none() => continue,
                "replicas" if has_shards && new.as_u64() > old.as_u64() => continue,
                "replicas" if has_shards => {
                    format!("it has {old} replicas; only `underpin replicas --bucket` lowers that")
                }
                _ => format!("its `{key}` is {old}, which cannot be changed"),
            });
        }
        Ok(())
    }

    fn write(&self, _: &dyn Remote, change: &Change) -> Result<(), Failed> {
        if change.before.is_some() {
            let count = change.value("replicas").to_string();
            return self.0.call(&["UNDERPIN.BUCKET", "COPIES", &change.name, &count]).map(drop);
        }
        let mut words = Vec::from(["UNDERPIN.BUCKET", "CREATE", &change.name].map(str::to_owned));
        match change.value("kind").as_str() {
            Some(kind @ ("ordered" | "paxos")) => words.push(kind.into()),
            Some("sharded") if change.value("shards").is_null() => {
                words.extend(["shards".into(), "1".into()])
            }
            _ => {}
        }
        for (key, name) in NUMBERS {
            let number = apply::bytes(change.value(key));
            words.extend(number.into_iter().flat_map(|it| [name.to_owned(), it.to_string()]));
        }
        self.0.call(&words).map(drop)
    }
}

impl Section for Caches<'_> {
    fn name(&self) -> &'static str {
        "caches"
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        vec![("size", KeyKind::Kept), ("policy", KeyKind::Kept)]
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        let why = "expected a database from 0 to 15, or the name of a key bucket";
        if is_database(name) {
            Ok(())
        } else {
            Buckets(self.0).check_name(name).map_err(|_| why.into())
        }
    }

    fn normalize(&self, _: &str, key: &str, value: &Value) -> Result<Value, String> {
        if key == "size" {
            let bytes = Some(apply::bytes(value)?).filter(|bytes| *bytes >= CACHE_BYTES_MIN);
            return bytes.map(apply::size).ok_or_else(|| expected(value, "at least 64KiB"));
        }
        let policy = value.as_str().and_then(|name| Policy::named(name.as_bytes()));
        let names = Policy::ALL.map(Policy::name).join(", ");
        policy.map(|it| it.name().into()).ok_or_else(|| expected(value, &format!("one of {names}")))
    }

    fn read(&self, _: &dyn Remote, _: Option<&Items>) -> Result<Items, Failed> {
        list(self.0, "LIMITS", |cache| {
            let size = field(cache, "maxmemory").parse().ok().map(apply::size);
            apply::settings([
                ("size", size.into()),
                ("policy", field(cache, "maxmemory-policy").into()),
            ])
        })
    }

    fn check(&self, change: &Change, after: &Sections) -> Result<(), String> {
        let kind = after[BUCKETS].get(&change.name).and_then(|bucket| bucket.get("kind"));
        match &change.after {
            Some(settings) if settings.len() < 2 => Err("it needs a `size` and a `policy`".into()),
            Some(_) if !is_database(&change.name) && kind.is_none_or(|it| it != "sharded") => {
                Err("there is no key bucket of this name and of the kind \"sharded\"".into())
            }
            _ => Ok(()),
        }
    }

    fn write(&self, _: &dyn Remote, change: &Change) -> Result<(), Failed> {
        let size = apply::bytes(change.value("size")).unwrap_or(0).to_string();
        let mut words = vec!["UNDERPIN.BUCKET", "LIMIT", &change.name, &size];
        words.extend(change.value("policy").as_str());
        self.0.call(&words).map(drop)
    }

    /// Removing a cache only lifts its limit.
    fn holds_data(&self) -> bool {
        false
    }
}

/// The items that a verb of `UNDERPIN.BUCKET` lists.
fn list(
    redis: &Redis,
    verb: &str,
    read: impl Fn(&client::Value) -> Settings,
) -> Result<Items, Failed> {
    let answer = redis.call(&["UNDERPIN.BUCKET", verb])?;
    Ok(answer.items().unwrap_or_default().iter().map(|it| (field(it, "name"), read(it))).collect())
}

fn keys_of(kind: &Value) -> &'static [&'static str] {
    KINDS.iter().find(|(name, _)| kind == name).map_or(&[], |(_, keys)| keys)
}

fn kinds() -> String {
    format!("one of {}", KINDS.map(|it| it.0).join(", "))
}

fn is_database(name: &str) -> bool {
    (0..state::kv::BUCKETS).any(|number| number.to_string() == name)
}
