//! Balancers that stand side by side know what each one's API was told, by a table in their cluster.
//!
//! Clocks differ, so no time stands in the table. A text in it changes whenever its server is heard of;
//! each balancer counts by its own clock how long a text has been the same, and whoever finds that its
//! lease is over takes it out for all. While the cluster can't be asked nobody is heard of, so then
//! nobody is forgotten either.

use crate::cluster::Cluster;
use crate::registry::{Record, Registry, Topic};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the table is read.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// What a renewal may take on its way, beyond its server's lease.
const ON_ITS_WAY: Duration = Duration::from_secs(2);

/// A text of the table.
#[derive(Serialize, Deserialize)]
struct Text {
    /// Which balancer was told.
    by: u64,
    /// Another number each time, so that nothing looks like silence.
    beat: u64,
    record: Option<Record>,
}

/// A text that was read.
struct Known {
    text: String,
    /// When it changed last.
    since: Instant,
    missed: bool,
}

/// Shares a registry.
pub struct Sharing {
    registry: Arc<Registry>,
    cluster: Arc<dyn Cluster>,
    table: String,
    me: u64,
    beat: u64,
    known: BTreeMap<String, Known>,
    /// What others were not told yet.
    unsaid: BTreeSet<Topic>,
    read_at: Instant,
    trouble: bool,
}

impl Sharing {
    /// Shares `registry` with all that name the same table.
    pub fn new(registry: &Arc<Registry>, cluster: &Arc<dyn Cluster>, name: &str) -> Sharing {
        Sharing {
            registry: Arc::clone(registry),
            cluster: Arc::clone(cluster),
            table: format!("balance:{name}"),
            me: RandomState::new().build_hasher().finish(),
            beat: 0,
            known: BTreeMap::new(),
            unsaid: BTreeSet::new(),
            read_at: Instant::now(),
            trouble: false,
        }
    }

    /// Tells and is told, as long as it is polled.
    pub async fn keep(mut self) {
        loop {
            let round = tokio::task::spawn_blocking(move || {
                let round = self.round();
                (self, round)
            });
            // It ends only with the program.
            let Ok((back, round)) = round.await else { return };
            self = back;
            match round {
                Ok(()) => self.trouble = false,
                Err(problem) if !self.trouble => {
                    self.trouble = true;
                    tracing::warn!(%problem, "cannot exchange state with the other balancers; continuing alone");
                }
                Err(_) => {}
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn round(&mut self) -> Result<(), String> {
        self.unsaid.extend(self.registry.news());
        while let Some(topic) = self.unsaid.first().cloned() {
            self.say(&topic)?;
            self.unsaid.remove(&topic);
        }
        let table = self.cluster.read(&self.table)?;
        // What was told here meanwhile is newer than what was read.
        self.unsaid.extend(self.registry.news());
        self.take_in(table);
        self.forget_late()
    }

    /// Tells the others how a topic is.
    fn say(&mut self, topic: &Topic) -> Result<(), String> {
        let name = name(topic);
        let Some(record) = self.registry.tell_of(topic) else {
            self.known.remove(&name);
            return self.cluster.remove(&self.table, &name, None);
        };
        self.beat += 1;
        let text = Text { by: self.me, beat: self.beat, record };
        let text = serde_json::to_string(&text).map_err(|error| error.to_string())?;
        self.cluster.put(&self.table, &name, &text)
    }

    fn take_in(&mut self, table: BTreeMap<String, String>) {
        let now = Instant::now();
        // Nobody could be heard for longer than a round usually takes.
        let deaf = now.duration_since(self.read_at).saturating_sub(2 * LOOK_EVERY);
        self.read_at = now;
        for name in self.known.keys().filter(|name| !table.contains_key(*name)) {
            let topic = serde_json::from_str::<Topic>(name);
            if let Some(topic) = topic.ok().filter(|topic| !self.unsaid.contains(topic)) {
                self.registry.disown(&topic);
            }
        }
        self.known.retain(|name, _| table.contains_key(name));
        for (name, text) in table {
            let known = self.known.get_mut(&name);
            let is_new = known.as_ref().is_none_or(|known| known.text != text);
            // What can't be read is of a later version.
            let read = (serde_json::from_str::<Topic>(&name), serde_json::from_str::<Text>(&text));
            if let (Ok(topic), Ok(read)) = read
                && !self.unsaid.contains(&topic)
            {
                match (&topic, &read.record) {
                    (Topic::Record(service, _), Some(record)) if read.by != self.me => {
                        self.registry.adopt(service, record, is_new);
                    }
                    (Topic::Mark(service, id), _) => self.registry.mark(service, id, true),
                    _ => {}
                }
            }
            match known {
                Some(known) if !is_new => known.since += deaf,
                _ => drop(self.known.insert(name, Known { text, since: now, missed: false })),
            }
        }
    }

    /// Takes out servers that nobody has heard of for their lease.
    fn forget_late(&mut self) -> Result<(), String> {
        for (name, known) in &mut self.known {
            let Ok(Topic::Record(service, id)) = serde_json::from_str(name) else { continue };
            let record = serde_json::from_str::<Text>(&known.text).ok().and_then(|it| it.record);
            let lease = record.as_ref().and_then(|record| record.lease).map(Duration::from_millis);
            if known.missed || lease.is_none_or(|lease| known.since.elapsed() < lease + ON_ITS_WAY)
            {
                continue;
            }
            if record.is_some_and(|record| record.forget) {
                // If it was just heard of, its text is another one, and stays.
                self.cluster.remove(&self.table, name, Some(&known.text))?;
                let mark = Topic::Mark(service, id);
                self.cluster.remove(&self.table, &self::name(&mark), None)?;
            } else {
                self.registry.miss(&service, &id);
                known.missed = true;
            }
        }
        Ok(())
    }
}

/// What a topic is called in the table.
fn name(topic: &Topic) -> String {
    serde_json::to_string(topic).expect("two texts are JSON")
}

#[cfg(test)]
mod tests;
