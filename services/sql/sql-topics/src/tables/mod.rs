//! The tables of topics and of offsets.
//!
//! They are not in SQL's catalog. A topic's table is made from the topic's name and from the newest
//! schema of its values, and each node remembers the ones that it has made.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `definition` | their columns |
//! | `client` | what one user's statements do to them |
//! | `rows` | between rows and records |
//! | `fields` | between columns and the fields of a schema |
//! | `scan` | reading a topic |
//! | `offsets` | the changes of `underpin_groups.offsets` |
//! | `errors` | MySQL's errors for the refusals of topics |

mod client;
mod definition;
mod errors;
mod fields;
mod offsets;
mod rows;
mod scan;

pub use client::Client;
pub use definition::offsets_table;

use crate::delivery::Delivery;
use errors::{schema_error, topic_error};
use handle::Pending;
use handle::locked;
use schemas::Decoder;
use sql_query::schema::{Table, TableKind};
use sql_types::Result;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The database that has a table for each topic.
pub const TOPICS: &str = "underpin_topics";
/// The database of the table `offsets`.
pub const GROUPS: &str = "underpin_groups";
/// For so long, a table may have the columns of a schema that has got a successor. The registry
/// waits as long before it acknowledges the successor.
pub const SCHEMA_LASTS: Duration = schemas::VALUE_SCHEMA_LASTS;
/// A node forgets its tables when it has so many, since their topics may be deleted.
const KNOWN_MAX: usize = 100_000;

/// The tables as one node knows them.
pub struct Tables {
    delivery: Arc<Delivery>,
    decoder: Decoder,
    /// By the name of the topic, each with the time at which its schema was looked up.
    known: Mutex<BTreeMap<String, (Arc<Table>, Duration)>>,
}

impl Tables {
    /// It sends no request until it is used.
    pub fn new(delivery: Arc<Delivery>) -> Arc<Tables> {
        let decoder = Decoder::new(delivery.topics().database().clone());
        Arc::new(Tables { delivery, decoder, known: Mutex::default() })
    }

    /// The table of a topic as it was last [loaded](Tables::load).
    pub fn known(&self, topic: &str) -> Option<Arc<Table>> {
        locked(&self.known).get(topic).map(|(table, _)| Arc::clone(table))
    }

    /// The table of a topic, if that exists. Its schema was the newest at most `age` ago.
    pub fn load<'a>(
        &'a self,
        topic: &'a str,
        age: Duration,
    ) -> Pending<'a, Result<Option<Arc<Table>>>> {
        Box::pin(async move {
            let topics = self.delivery.topics();
            match topics.catalog().cached(topic).await {
                Err(topics::Error::NoSuchTopic(_)) => {
                    locked(&self.known).remove(topic);
                    return Ok(None);
                }
                found => drop(found.map_err(topic_error)?),
            }
            let (now, known) = (topics.database().now(), locked(&self.known).get(topic).cloned());
            if let Some((table, _)) = known.as_ref().filter(|(_, read_at)| now < *read_at + age) {
                return Ok(Some(Arc::clone(table)));
            }
            let schema =
                self.decoder.newest(&format!("{topic}-value")).await.map_err(schema_error)?;
            let table = match known.filter(|(table, _)| table.kind == TableKind::Topic { schema }) {
                Some((unchanged, _)) => unchanged,
                None => definition::topic_table(topic, schema, &self.fields(schema).await?),
            };
            let mut known = locked(&self.known);
            if known.len() >= KNOWN_MAX {
                known.clear();
            }
            known.insert(topic.to_owned(), (Arc::clone(&table), now));
            Ok(Some(table))
        })
    }

    /// The names of all topics.
    pub async fn names(&self) -> Result<Vec<String>> {
        let all = self.delivery.topics().catalog().list().await.map_err(topic_error)?;
        Ok(all.iter().map(|topic| topic.name.clone()).collect())
    }

    /// The fields of a schema that are columns, in their order.
    async fn fields(&self, schema: Option<u32>) -> Result<Vec<schemas::Field>> {
        let Some(id) = schema else { return Ok(Vec::new()) };
        Ok(definition::usable(self.decoder.fields(id).await.map_err(schema_error)?))
    }

    /// Fails unless transactions may have messages.
    async fn require_enabled(&self) -> Result<()> {
        let failed = |error: handle::db::Error| topic_error(error.into());
        if self.delivery.is_enabled().await.map_err(failed)? {
            return Ok(());
        }
        self.delivery.enable().await.map_err(failed)
    }
}

/// The schema whose fields a topic's table has.
fn schema_of(table: &Table) -> Option<u32> {
    match table.kind {
        TableKind::Topic { schema } => schema,
        TableKind::Stored | TableKind::Offsets => None,
    }
}
