//! Registration, lookup and compatibility checks.

use super::rows::{self, Reference, Stored, Subject, Version};
use super::settings::{self, Level, Mode};
use super::{IMPORTS_MAX, Registry, parse};
use crate::error::{Code, Result};
use crate::formats::{Footprint, Format, Schema};
use handle::db::Transaction;
use kit::resources::compute;
use kit::restore::{UNFINISHED, UNFINISHED_MESSAGE};
use sha2::{Digest, Sha256};

const VERSIONS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 1_000;
/// Clients keep ids in signed 32-bit numbers.
const ID_MAX: u32 = i32::MAX.cast_unsigned();

/// A schema as a client sends it.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    pub format: Format,
    pub text: String,
    pub references: Vec<Reference>,
    /// For an import.
    pub id: Option<u32>,
    pub version: Option<i32>,
}

/// A valid draft whose references exist.
struct Candidate {
    schema: Schema,
    stored: Stored,
    _size: Footprint,
}

impl Candidate {
    fn check_new(&self) -> Result<()> {
        let invalid = |why| Code::InvalidSchema.because(format!("Invalid schema: {why}"));
        self.schema.check_new().map_err(invalid)
    }
}

impl Registry {
    /// Adds a version, unless the subject has this schema already. Also returns whether it is new.
    pub async fn register(&self, subject: &str, draft: &Draft) -> Result<(Version, bool)> {
        let candidate = &self.prepare(draft).await?;
        let attempt = |may_write: bool| {
            self.db.transact(move |txn| async move {
                let subject = Subject::read(&txn, subject).await?;
                let is_same = |it: &&Version| {
                    it.guid == candidate.stored.guid
                        && draft.id.is_none_or(|id| id == it.id)
                        && draft.version.is_none_or(|version| version == it.version)
                };
                if let Some(known) = subject.visible(false).rfind(is_same) {
                    return Ok(Some((known.clone(), false)));
                }
                if !may_write {
                    return Ok(None);
                }
                if txn.get(&rows::BUCKET, UNFINISHED).await?.is_some() {
                    return Err(Code::Unavailable.because(UNFINISHED_MESSAGE));
                }
                self.add(&txn, subject, draft, candidate).await.map(|added| Some((added, true)))
            })
        };
        // Every producer registers its schema when it starts. Those requests don't wait their turn.
        if let Some(known) = attempt(false).await? {
            return Ok(known);
        }
        let _turn = self.turn.lock().await;
        Ok(attempt(true).await?.expect("an attempt that may write has a result"))
    }

    /// The latest version of a subject that has this schema.
    pub async fn lookup(&self, subject: &str, draft: &Draft, deleted: bool) -> Result<Version> {
        let subject = self.subject(subject).await?;
        subject.version(-1, deleted)?;
        let guid = self.prepare(draft).await?.stored.guid;
        let found = subject.visible(deleted).rfind(|version| version.guid == guid).cloned();
        found.ok_or_else(|| Code::NoSchema.because("Schema not found."))
    }

    /// Why a schema is incompatible with one version, or with those that the subject's level names.
    pub async fn check(
        &self,
        name: &str,
        version: Option<i32>,
        draft: &Draft,
    ) -> Result<Vec<String>> {
        let mut subject = self.subject(name).await?;
        match version {
            Some(-1) if subject.visible(false).next().is_none() => {}
            Some(number) => subject.versions = vec![subject.version(number, false)?.clone()],
            None => {}
        }
        let candidate = self.prepare(draft).await?;
        candidate.check_new()?;
        self.problems(&candidate.schema, &subject, self.effective(name).await?).await
    }

    async fn prepare(&self, draft: &Draft) -> Result<Candidate> {
        let invalid = |why: &str| Code::InvalidSchema.because(format!("Invalid schema: {why}"));
        let mut references = Vec::new();
        let mut targets = Vec::new();
        for reference in &draft.references {
            if references.len() == IMPORTS_MAX || reference.name.len() > NAME_BYTES_MAX {
                return Err(invalid(&format!(
                    "the limit is {IMPORTS_MAX} references, with names of {NAME_BYTES_MAX} bytes"
                )));
            }
            let subject = self.subject(&reference.subject).await?;
            let target = subject.version(reference.version, false);
            let target = target.map_err(|why| invalid(&format!("a reference: {}", why.message)))?;
            let reference = Reference { version: target.version, ..reference.clone() };
            targets.push((reference.clone(), target.guid.clone()));
            references.push((reference, target.id));
        }
        let (schema, _size) = parse(draft.format, &draft.text, &self.imports(&references).await?)?;
        targets.sort();
        let meaning = serde_json::json!([draft.format, schema.canonical(), guid_parts(&targets)]);
        let (guid, text) = (guid(&meaning.to_string()), Some(draft.text.clone()));
        let stored = Stored { format: draft.format, guid, text, references };
        Ok(Candidate { schema, stored, _size })
    }

    async fn add(
        &self,
        txn: &Transaction,
        mut subject: Subject,
        draft: &Draft,
        candidate: &Candidate,
    ) -> Result<Version> {
        let (name, stored) = (subject.name.clone(), &candidate.stored);
        let importing = settings::writable_mode(txn, &name).await? == Mode::Import;
        if importing != draft.id.is_some() {
            return Err(Code::NotPermitted.because(match importing {
                true => format!("Subject '{name}' is in import mode, so a schema needs its id."),
                false => format!("Subject '{name}' is not in import mode, so it chooses the id."),
            }));
        }
        let number = next_version(&subject, draft.version, importing)?;
        if !importing {
            candidate.check_new()?;
            let level = settings::effective(txn, &name).await?;
            let problems = self.problems(&candidate.schema, &subject, level).await?;
            if !problems.is_empty() {
                return Err(Code::Incompatible.because(format!(
                    "Schema being registered is incompatible with an earlier schema for subject \
                     \"{name}\", details: {}",
                    problems.join("; ")
                )));
            }
        }
        let id = store(txn, stored, draft.id).await?;
        for (reference, target) in &stored.references {
            // Reading it here makes a concurrent delete conflict with this transaction.
            let imported = Subject::read(txn, &reference.subject).await?;
            if !imported.version(reference.version, false).is_ok_and(|it| it.id == *target) {
                return Err(Code::InvalidSchema.because("A reference has just been deleted."));
            }
            let prefix = rows::referrers_prefix(&reference.subject, reference.version);
            rows::put(txn, &format!("{prefix}{id}"), &());
        }
        let version = Version { version: number, id, guid: stored.guid.clone(), deleted: false };
        let place = subject.versions.partition_point(|it| it.version < number);
        subject.versions.insert(place, version.clone());
        subject.write(txn);
        rows::put(txn, &(rows::uses_prefix(id) + &name), &());
        Ok(version)
    }

    async fn problems(&self, new: &Schema, subject: &Subject, level: Level) -> Result<Vec<String>> {
        let count =
            if level.is_transitive() { usize::MAX } else { usize::from(level != Level::None) };
        let versions: Vec<&Version> = subject.visible(false).rev().take(count).collect();
        for Version { version, id, .. } in versions {
            let (old, mut problems) = (self.schema(*id).await?, Vec::new());
            if level.is_backward() {
                let explain = |why| format!("it cannot read data of version {version}: {why}");
                problems.extend(new.problems_reading(&old).into_iter().map(explain));
            }
            if level.is_forward() {
                let explain = |why| format!("version {version} cannot read its data: {why}");
                problems.extend(old.problems_reading(new).into_iter().map(explain));
            }
            // A check that was interrupted says nothing about the schemas.
            compute::spend(0)?;
            if !problems.is_empty() {
                return Ok(problems);
            }
        }
        Ok(Vec::new())
    }
}

fn next_version(subject: &Subject, wanted: Option<i32>, importing: bool) -> Result<i32> {
    let name = &subject.name;
    let next = subject.versions.last().map_or(1, |last| last.version.saturating_add(1));
    let number = wanted.unwrap_or(next);
    let why = if subject.versions.len() >= VERSIONS_MAX {
        format!("Subject '{name}' has {VERSIONS_MAX} versions; delete some permanently.")
    } else if subject.versions.iter().any(|it| it.version == number) {
        format!("Subject '{name}' already has another version {number}.")
    } else if number != next && !importing {
        format!("The next version of '{name}' is {next}, not {number}.")
    } else {
        return Ok(number);
    };
    Err(Code::NotPermitted.because(why))
}

/// Finds or assigns the schema's id, and makes sure that its row has the text.
async fn store(txn: &Transaction, stored: &Stored, wanted: Option<u32>) -> Result<u32> {
    let known: Option<u32> = rows::get(txn, &rows::guid_key(&stored.guid)).await?;
    let last: u32 = rows::get(txn, rows::LAST_ID).await?.unwrap_or(0);
    let id = wanted.or(known).unwrap_or(last + 1);
    if id > ID_MAX {
        return Err(Code::NotPermitted.because(format!("The id {id} is above {ID_MAX}.")));
    }
    match rows::get::<Stored>(txn, &rows::schema_key(id)).await? {
        Some(other) if other.guid != stored.guid => {
            return Err(Code::NotPermitted.because(format!("The id {id} has another schema.")));
        }
        Some(Stored { text: Some(_), .. }) => {}
        _ => rows::put(txn, &rows::schema_key(id), stored),
    }
    if known.is_none() {
        rows::put(txn, &rows::guid_key(&stored.guid), &id);
    }
    if id > last {
        rows::put(txn, rows::LAST_ID, &id);
    }
    Ok(id)
}

/// The references as arrays, whose JSON has a fixed order.
fn guid_parts(targets: &[(Reference, String)]) -> Vec<(&str, &str, i32, &str)> {
    targets.iter().map(|(it, guid)| (&*it.name, &*it.subject, it.version, &**guid)).collect()
}

fn guid(meaning: &str) -> String {
    let hash = Sha256::digest(meaning);
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| kit::hex(&hash[part])).join("-")
}
