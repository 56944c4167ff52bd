//! Locks a row together with the index entries that its change is likely to write.
//!
//! Which entries an UPDATE or a DELETE must lock depends on the row, which may be read only under its
//! own lock. That makes two requests, one after the other. So a statement that names one primary key
//! first tries its change on the row as the node last saw it, and asks for all those locks at once.
//!
//! The statement then runs as it always does. It reads the row under its lock, and requests every lock
//! that it needs and does not hold. A wrong guess therefore changes no result, and only leaves a few
//! locks that were not needed. The request never waits. It has the keys in the statement's own order,
//! and ends at the first that is taken, so no entry is locked without its row.

use bytes::Bytes;
use sql_store::{Mode, Wait};
use sql_types::{Result, Value};

use super::editor::{Change, Image};
use super::values::Place;
use super::{Assignment, StoredRow, Target};
use crate::errors::store_error;
use crate::exec::{Run, load_guessed_row};
use crate::ir::{Expr, Scan};

/// What a statement does to its row.
#[derive(Clone, Copy)]
pub(super) enum Action<'a> {
    Update(&'a [Assignment]),
    Delete,
}

impl Action<'_> {
    /// Returns whether it may change index entries, and can be tried without any effect.
    pub fn is_worth_guessing(self, target: &Target) -> bool {
        let secondary = &target.layout.indexes[1..];
        let Action::Update(assignments) = self else { return !secondary.is_empty() };
        let is_pure = |value: &Expr| !value.waits && !value.volatile;
        let may_change = |at: usize| {
            let column = &target.table().columns[at];
            column.generated.is_some()
                || column.on_update_now
                || assignments.iter().any(|it| it.column == at)
        };
        secondary.iter().flat_map(|index| &index.parts).any(|part| may_change(part.column))
            && assignments.iter().all(|it| it.value.as_ref().is_some_and(is_pure))
    }
}

/// Takes the locks that the change of a scan's only row is likely to need, if they are free.
pub(super) async fn take(
    target: &Target,
    scan: &Scan,
    action: Action<'_>,
    run: &mut Run<'_>,
) -> Result<()> {
    let Some(key) = load_guessed_row(scan, run).await else { return Ok(()) };
    let own = run.begin_trial();
    let keys = keys_to_lock(target, scan, key, action, run).await;
    *run.cx = own;
    let Ok(keys) = keys else { return Ok(()) };
    match run.transaction.lock(&keys, Mode::Exclusive, Wait::No).await {
        Ok(_) | Err(sql_store::Error::WouldWait) => Ok(()),
        Err(error) => Err(store_error(error)),
    }
}

/// Tries the change on the row in the slots. It does not wait, since its expressions do not.
async fn keys_to_lock(
    target: &Target,
    scan: &Scan,
    key: Bytes,
    action: Action<'_>,
    run: &mut Run<'_>,
) -> Result<Vec<Bytes>> {
    let values: Vec<Value> = run.slots[scan.first..][..target.table().columns.len()].to_vec();
    let old = Image::new(target, StoredRow { key: key.clone(), values }, run)?;
    let new = match action {
        Action::Delete => None,
        Action::Update(assignments) => {
            let (place, values) = (Place { number: 1, refuses_null: false }, &old.row.values[..]);
            let mut new = target.assign(assignments, scan.first, place, run).await?;
            target.stamp((values, &mut new), assignments, run)?;
            let Some(new) = target.complete_update(values, new, place, run)? else {
                return Ok(vec![key]);
            };
            Some(Image::of_values(target, new, &key, run)?)
        }
    };
    let change = Change { old: Some(&old), new: new.as_ref() };
    Ok([key].into_iter().chain(change.keys_to_lock(target)).collect())
}
