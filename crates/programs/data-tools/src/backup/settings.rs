//! What an operator has set for the cluster as a whole: numbers of replicas, and limits of caches.
//!
//! | name | value |
//! | --- | --- |
//! | `replicas` | the cluster's number of replicas |
//! | `replicas/BUCKET` | that of a system bucket |
//! | `limit/BUCKET` | the size and the policy of a database or bucket that is a cache |
//!
//! Defaults are left out. All other settings are in a bucket's record, a user's rules or a service's
//! rows. A restore stores these last, because a full cache would refuse some of its own keys. It
//! replaces no setting of the cluster, and takes no replicas or keys from data that was there before.

use super::file::{Bucket, Part, Settings};
use super::{DATABASES, buckets};
use client::{Client, Command, Error, Options, Value};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, say};
use state::meta::DEFAULT_REPLICAS;
use std::collections::{BTreeMap, BTreeSet};

const REPLICAS: &str = "replicas";
const LIMIT: &str = "limit";

/// The numbers of replicas that a cluster has now.
#[derive(Debug)]
pub struct Replicas {
    /// The cluster's number.
    pub cluster: u8,
    /// Those of the buckets that the user may see, by name and by number.
    buckets: BTreeMap<String, u8>,
    nodes: usize,
}

impl Replicas {
    /// Asks a node.
    pub fn read(client: &mut Client) -> Result<Replicas, Failed> {
        let status = super::status(client)?;
        let cluster = status["default_replicas"].as_u64().and_then(|it| it.try_into().ok());
        let mut buckets = BTreeMap::new();
        let system = buckets::system(client)?.unwrap_or_default();
        for bucket in buckets::all(client)?.into_iter().chain(system) {
            let count = bucket.settings.iter().find(|(name, _)| name == "copies");
            let Some(count) = count.and_then(|it| it.1.try_into().ok()) else { continue };
            buckets.extend([(bucket.number.to_string(), count), (bucket.name, count)]);
        }
        let nodes = status["nodes"].as_array().map_or(0, Vec::len);
        Ok(Replicas { cluster: cluster.unwrap_or(DEFAULT_REPLICAS), buckets, nodes })
    }

    /// The number of the cluster or of a bucket, if that exists.
    pub fn of(&self, bucket: Option<&str>) -> Option<u8> {
        bucket.map_or(Some(self.cluster), |name| self.buckets.get(name).copied())
    }

    /// What `default` stands for there, by the rule of `ClusterMap::replicas_of_new`.
    pub fn default_of(&self, bucket: Option<&str>) -> u8 {
        match bucket {
            None => DEFAULT_REPLICAS,
            Some(name) if name == "_sql" || !name.starts_with('_') => self.cluster,
            Some(_) if self.nodes >= 5 => 5,
            Some(_) => self.cluster.max(DEFAULT_REPLICAS),
        }
    }

    /// The command that sets the number of the cluster or of a bucket.
    pub fn command(bucket: Option<&str>, count: &str) -> Command {
        Command::repeatable(match bucket {
            None => vec!["UNDERPIN.NODE", "COPIES", count],
            Some(name) if name.starts_with('_') => {
                vec!["UNDERPIN.BUCKET", "SYSTEM", "COPIES", name, count]
            }
            Some(name) => vec!["UNDERPIN.BUCKET", "COPIES", name, count],
        })
    }

    fn settings(&self) -> Settings {
        let system = self.buckets.keys().filter(|name| name.starts_with('_'));
        let setting = |bucket: Option<&str>| {
            let count = self.of(bucket).filter(|count| *count != self.default_of(bucket))?;
            let name = bucket.map_or(REPLICAS.to_owned(), |name| format!("{REPLICAS}/{name}"));
            Some((name, count.to_string()))
        };
        system.map(|name| Some(name.as_str())).chain([None]).filter_map(setting).collect()
    }
}

/// The settings, if there are any.
pub(super) fn save(client: &mut Client) -> Result<Option<Part>, Failed> {
    let mut all = Replicas::read(client)?.settings();
    match limits(client) {
        Err(Error::Denied { .. }) => {
            say("warning: the limits of caches are left out, because this user may not read them");
        }
        limits => all.extend(limits.map_err(Failed::call)?),
    }
    Ok((!all.is_empty()).then_some(Part::Settings(all)))
}

fn limits(client: &mut Client) -> Result<Settings, Error> {
    let answer = client.call(&Command::read(["UNDERPIN.BUCKET", "LIMITS"]))?;
    let limit = |cache: &Value| {
        let [name, policy] = ["name", "maxmemory-policy"].map(|it| cache.get(it)?.text());
        let bytes = cache.get("maxmemory")?.integer()?;
        Some((format!("{LIMIT}/{}", name?), format!("{bytes} {}", policy?)))
    };
    Ok(answer.items().unwrap_or_default().iter().filter_map(limit).collect())
}

/// The databases and hashed buckets that have keys, by name.
pub(super) fn in_use(options: &Options) -> Result<BTreeSet<String>, Failed> {
    let mut hashed = buckets::all(&mut Client::new(options.clone()))?;
    hashed.retain(|bucket| bucket.kind == "sharded");
    let names = (0..DATABASES).map(|it| it.to_string()).chain(hashed.into_iter().map(|it| it.name));
    let mut found = BTreeSet::new();
    for name in names {
        let mut client = Client::new(Options { made: Some(name.clone()), ..options.clone() });
        match client.call(&Command::read(["RANDOMKEY"])) {
            Ok(Value::Null) => {}
            Ok(_) | Err(Error::Denied { .. }) => drop(found.insert(name)),
            Err(error) => return Err(Failed::call(error)),
        }
    }
    Ok(found)
}

/// Restores settings. A merge passes what was [`in_use`] before it.
pub(crate) fn load(
    client: &mut Client,
    saved: &Settings,
    merged: Option<&BTreeSet<String>>,
) -> Done {
    let replicas = Replicas::read(client)?;
    let mut own = replicas.settings();
    own.extend(limits(client).map_err(Failed::call)?);
    for (name, value) in saved.iter().filter(|(name, value)| own.get(*name) != Some(*value)) {
        let (kind, bucket) = name.split_once('/').map_or((&**name, None), |it| (it.0, Some(it.1)));
        let (command, by_hand, is_harmful) = match (kind, bucket) {
            // A flag has left that bucket out.
            (REPLICAS, _) if replicas.of(bucket).is_none() => continue,
            (REPLICAS, _) => {
                let flag = bucket.map(|name| format!(" --bucket {name}")).unwrap_or_default();
                let lowers = merged.is_some() && value.parse().ok() < replicas.of(bucket);
                (
                    Replicas::command(bucket, value),
                    format!("underpin replicas {value}{flag}"),
                    lowers,
                )
            }
            (LIMIT, Some(bucket)) => {
                let by_hand = format!("redis-cli underpin.bucket limit {bucket} {value}");
                (set_limit(bucket, value), by_hand, merged.is_some_and(|it| it.contains(bucket)))
            }
            _ => {
                let what = format!("the backup has the unknown setting `{name}`");
                return Err(Failed::new(Exit::Usage, what).help("restore it with a newer version"));
            }
        };
        if is_harmful || own.contains_key(name) {
            say(&format!("warning: the cluster keeps its own setting; the backup's is: {by_hand}"));
        } else {
            client.call(&command).map_err(|error| Failed::call(error).line("lacks", by_hand))?;
        }
    }
    Ok(())
}

/// Gives a bucket the limit of a saved one, if that had any.
pub(super) fn copy_limit(options: &Options, saved: &Settings, from: &Bucket, to: &str) -> Done {
    let Some(limit) = saved.get(&format!("{LIMIT}/{}", from.name)) else { return Ok(()) };
    Client::new(options.clone()).call(&set_limit(to, limit)).map(drop).map_err(Failed::call)
}

fn set_limit(bucket: &str, limit: &str) -> Command {
    Command::repeatable(["UNDERPIN.BUCKET", "LIMIT", bucket].into_iter().chain(limit.split(' ')))
}
