//! Soft and permanent deletes.

use super::rows::{self, BUCKET, Stored, Subject};
use super::settings::{self, Level};
use super::{Registry, referrers};
use crate::error::{Code, Result};
use handle::db::Transaction;
use std::collections::BTreeSet;

impl Registry {
    /// Deletes one version or all of them, and returns their numbers.
    pub async fn delete(
        &self,
        name: &str,
        version: Option<i32>,
        permanent: bool,
    ) -> Result<Vec<i32>> {
        self.db.transact(|txn| async move { delete(&txn, name, version, permanent).await }).await
    }
}

async fn delete(
    txn: &Transaction,
    name: &str,
    version: Option<i32>,
    permanent: bool,
) -> Result<Vec<i32>> {
    let mut subject = Subject::read(txn, name).await?;
    let numbers = select(&subject, version, permanent)?;
    settings::writable_mode(txn, name).await?;
    let is_chosen = |number: i32| numbers.binary_search(&number).is_ok();
    if permanent {
        let removed = subject.versions.extract_if(.., |it| is_chosen(it.version));
        for id in removed.map(|it| it.id).collect::<BTreeSet<_>>() {
            if subject.versions.iter().all(|kept| kept.id != id) {
                release(txn, id, name).await?;
            }
        }
    } else {
        subject.versions.iter_mut().for_each(|it| it.deleted |= is_chosen(it.version));
    }
    subject.write(txn);
    // This comes after the write, so that references between the deleted versions don't count.
    for number in &numbers {
        if let Some(id) = referrers(txn, name, *number, permanent).await?.first() {
            let why =
                format!("Schema {id} refers to version {number} of '{name}'; delete it first.");
            return Err(Code::Referenced.because(why));
        }
    }
    if version.is_none() {
        txn.delete(&BUCKET, settings::key::<Level>(name));
    }
    Ok(numbers)
}

/// The versions to delete. Only what is softly deleted can be deleted permanently.
fn select(subject: &Subject, version: Option<i32>, permanent: bool) -> Result<Vec<i32>> {
    let name = &subject.name;
    let (what, deleted, numbers, codes) = match version {
        Some(number) => {
            let found = subject.version(number, permanent || number != -1)?;
            let what = format!("Version {} of '{name}'", found.version);
            (
                what,
                found.deleted,
                vec![found.version],
                [Code::VersionDeleted, Code::VersionNotDeleted],
            )
        }
        None => {
            subject.version(-1, true)?;
            let numbers = subject.visible(permanent).map(|it| it.version).collect();
            let deleted = subject.visible(false).next().is_none();
            (
                format!("Subject '{name}'"),
                deleted,
                numbers,
                [Code::SubjectDeleted, Code::SubjectNotDeleted],
            )
        }
    };
    match (deleted, permanent) {
        (true, false) => {
            Err(codes[0].because(format!("{what} is soft deleted. Set permanent=true.")))
        }
        (false, true) => Err(codes[1].because(format!("{what} must be soft deleted first."))),
        _ => Ok(numbers),
    }
}

/// Notes that a subject no longer has a schema, and erases the text if no other subject has it.
async fn release(txn: &Transaction, id: u32, subject: &str) -> Result<()> {
    txn.delete(&BUCKET, rows::uses_prefix(id) + subject);
    if rows::suffixes(txn, &rows::uses_prefix(id)).await?.is_empty()
        && let Some(mut stored) = rows::get::<Stored>(txn, &rows::schema_key(id)).await?
    {
        for (reference, _) in stored.references.drain(..) {
            let prefix = rows::referrers_prefix(&reference.subject, reference.version);
            txn.delete(&BUCKET, format!("{prefix}{id}"));
        }
        rows::put(txn, &rows::schema_key(id), &Stored { text: None, ..stored });
    }
    Ok(())
}
