//! Subjects, versions and ids. This file reads them; `register` and `delete` change them.

mod delete;
mod extract;
mod register;
mod rows;
mod settings;
#[cfg(test)]
mod tests;

pub use extract::EXTRACT;
pub use register::Draft;
pub use rows::{RESTORE, Reference, Stored, Subject, Version};
pub use settings::{Level, Mode, Setting};

use crate::error::{Code, Result};
use crate::formats::{Footprint, Format, Import, Schema};
use handle::Pending;
use handle::db::{Database, Range, Transaction};
pub(crate) use rows::BUCKET;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// For so long, a node may go on using what it has read as the newest version of a subject
/// `TOPIC-value`. A client's change of such a subject is acknowledged only after this time.
pub const VALUE_SCHEMA_LASTS: Duration = Duration::from_millis(150);
/// How many schemas, and how much text, one schema may refer to directly and indirectly.
pub const IMPORTS_MAX: usize = 200;
const IMPORT_BYTES_MAX: usize = 8 << 20;
/// The cache is emptied when its parsed schemas have this size.
const CACHE_BYTES_MAX: usize = 128 << 20;

/// The registry on one node. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Registry {
    db: Database,
    cache: Arc<Mutex<Cache>>,
    /// New schemas all change the highest id, so one node's registrations take turns.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Parsed schemas by id. An entry never becomes wrong, since an id never changes its meaning.
#[derive(Debug, Default)]
struct Cache {
    schemas: BTreeMap<u32, Arc<Schema>>,
    bytes: usize,
}

impl Registry {
    pub fn new(db: Database) -> Registry {
        Registry { db, cache: Arc::default(), turn: Arc::default() }
    }

    /// A subject, which has no versions if it does not exist.
    pub async fn subject(&self, name: &str) -> Result<Subject> {
        self.db.transact(|txn| async move { Subject::read(&txn, name).await }).await
    }

    /// Waits until every node uses a subject as it is now.
    pub async fn await_caches(&self, subject: &str) {
        if subject.ends_with("-value") {
            self.db.sleep(VALUE_SCHEMA_LASTS).await;
        }
    }

    /// The subjects with a prefix, in order.
    pub async fn subjects(&self, prefix: &str) -> Result<Vec<Subject>> {
        let range = Range::prefix(format!("{}{prefix}", rows::SUBJECTS));
        let read = |(key, value): &(base::Bytes, base::Bytes)| {
            let name = String::from_utf8_lossy(&key[rows::SUBJECTS.len()..]).into_owned();
            Ok(Subject { name, ..rows::decode(value)? })
        };
        self.db.range(&BUCKET, &range).await?.iter().map(read).collect()
    }

    pub fn stored(&self, id: u32) -> Pending<'_, Result<Stored>> {
        Box::pin(async move {
            let row = self.db.get(&BUCKET, rows::schema_key(id)).await?;
            let stored = row.map(|row| rows::decode::<Stored>(&row.value)).transpose()?;
            let missing = || Code::NoSchema.because(format!("Schema {id} not found."));
            stored.filter(|stored| stored.text.is_some()).ok_or_else(missing)
        })
    }

    pub async fn id_of(&self, guid: &str) -> Result<u32> {
        let row = self.db.get(&BUCKET, rows::guid_key(guid)).await?;
        rows::decode(&row.ok_or(Code::NoSchema.because(format!("Schema {guid} not found.")))?.value)
    }

    /// A schema, parsed with everything that it refers to.
    pub fn schema(&self, id: u32) -> Pending<'_, Result<Arc<Schema>>> {
        Box::pin(async move {
            let cache = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(schema) = cache().schemas.get(&id) {
                return Ok(Arc::clone(schema));
            }
            let stored = self.stored(id).await?;
            let (text, imports) =
                (stored.text.unwrap_or_default(), self.imports(&stored.references).await?);
            let (schema, size) = parse(stored.format, &text, &imports)?;
            let schema = Arc::new(schema);
            let mut cache = cache();
            if cache.bytes + size.bytes() > CACHE_BYTES_MAX {
                *cache = Cache::default();
            }
            // A small Protobuf file brings its own copy of the built-in ones.
            cache.bytes += (16 << 10) + size.bytes();
            cache.schemas.insert(id, Arc::clone(&schema));
            Ok(schema)
        })
    }

    /// The subjects and versions that have a schema.
    pub async fn uses(&self, id: u32) -> Result<Vec<(String, Version)>> {
        self.db.transact(|txn| async move { uses(&txn, id).await }).await
    }

    /// The ids of the schemas that refer to a version and are not deleted.
    pub async fn referrers(&self, subject: &str, version: i32) -> Result<Vec<u32>> {
        self.db.transact(|txn| async move { referrers(&txn, subject, version, false).await }).await
    }

    /// Everything that these references lead to, each after what it needs.
    async fn imports(&self, references: &[(Reference, u32)]) -> Result<Vec<Import>> {
        enum Step {
            Read(String, u32),
            Emit(Import),
        }
        let reads = |references: &[(Reference, u32)]| -> Vec<Step> {
            references.iter().rev().map(|(it, id)| Step::Read(it.name.clone(), *id)).collect()
        };
        let (mut steps, mut imports) = (reads(references), Vec::new());
        let (mut seen, mut bytes) = (BTreeSet::new(), 0);
        while let Some(step) = steps.pop() {
            match step {
                Step::Emit(import) => imports.push(import),
                Step::Read(name, id) if seen.insert(name.clone()) => {
                    let stored = self.stored(id).await?;
                    let text = stored.text.unwrap_or_default();
                    bytes += text.len();
                    steps.push(Step::Emit(Import { name, text }));
                    steps.extend(reads(&stored.references));
                }
                Step::Read(..) => {}
            }
            if seen.len() > IMPORTS_MAX || bytes > IMPORT_BYTES_MAX {
                return Err(Code::InvalidSchema.because(format!(
                    "Invalid schema: it refers to more than {IMPORTS_MAX} schemas or \
                     {IMPORT_BYTES_MAX} bytes."
                )));
            }
        }
        Ok(imports)
    }
}

fn parse(format: Format, text: &str, imports: &[Import]) -> Result<(Schema, Footprint)> {
    let mut size = Footprint::default();
    match (Schema::parse_within(format, text, imports, &mut size), size.interrupt) {
        (Ok(schema), _) => Ok((schema, size)),
        (Err(_), Some(why)) => Err(why.into()),
        (Err(why), None) => Err(Code::InvalidSchema.because(format!("Invalid schema: {why}"))),
    }
}

async fn uses(txn: &Transaction, id: u32) -> Result<Vec<(String, Version)>> {
    let mut found = Vec::new();
    for name in rows::suffixes(txn, &rows::uses_prefix(id)).await? {
        let versions = Subject::read(txn, &name).await?.versions.into_iter();
        found.extend(versions.filter(|it| it.id == id).map(|version| (name.clone(), version)));
    }
    Ok(found)
}

async fn referrers(
    txn: &Transaction,
    subject: &str,
    version: i32,
    with_deleted: bool,
) -> Result<Vec<u32>> {
    let ids = rows::suffixes(txn, &rows::referrers_prefix(subject, version)).await?;
    let mut found = Vec::new();
    for id in ids.iter().filter_map(|id| id.parse().ok()).collect::<BTreeSet<u32>>() {
        if with_deleted || uses(txn, id).await?.iter().any(|(_, version)| !version.deleted) {
            found.push(id);
        }
    }
    Ok(found)
}
