//! Keeps statements from relying on the offset of a deleted topic whose name a new one has.
//!
//! A consumer takes a higher offset, or an UPDATE that matches no row, as a sign that its record has
//! been handled. So conditions on `next_offset` do not spare a statement the error.

use sql_store::{Direction, View};
use sql_types::{Error, Level, Result};

use super::found::Found;
use super::run::Run;
use super::span::Span;
use crate::errors::store_error;
use crate::ir::{Expr, Scan};
use crate::layout::PRIMARY;
use crate::topics::NEXT_OFFSET;

/// The number of the error for such an offset.
const OUTDATED: u16 = 3819;

/// Fails if a locking scan of the offsets meets such a row, unless it is there to delete rows.
pub(super) async fn refuse_outdated(scan: &Scan, spans: &[Span], run: &mut Run<'_>) -> Result<()> {
    if run.deletes_from.contains(&scan.first) {
        return Ok(());
    }
    for span in spans {
        let mut rows = run.transaction.scan(span.range.clone(), Direction::Forward, View::Newest);
        while let Some((key, data)) = rows.next().await.map_err(store_error)? {
            run.pause().await?;
            Found::new(scan, PRIMARY, key, data)?.load(scan, run)?;
            if let Some(error) = outdated(scan, run).await?
                && key_matches(scan, run).await?
            {
                return Err(error);
            }
        }
    }
    Ok(())
}

/// A plain query shows such a row, so that it can be found and deleted.
pub(super) async fn warn_of_outdated(scan: &Scan, run: &mut Run<'_>) -> Result<()> {
    if let Some(error) = outdated(scan, run).await? {
        run.cx.record(Level::Warning, error);
    }
    Ok(())
}

/// The error for the row in the slots, if it is such a row and the user sees it.
async fn outdated(scan: &Scan, run: &mut Run<'_>) -> Result<Option<Error>> {
    let row = run.slots[scan.first..=scan.first + NEXT_OFFSET].to_vec();
    let checked = run.session.topics()?.check_offset(run.transaction, &row).await;
    match checked {
        Err(error) if error.code == OUTDATED => Ok(Some(error)),
        other => other.map(|()| None),
    }
}

/// Whether the row in the slots meets the conditions that do not read its offset.
async fn key_matches(scan: &Scan, run: &mut Run<'_>) -> Result<bool> {
    let mut conditions = scan.filter.as_ref().map_or_else(Vec::new, Expr::conjuncts);
    conditions.retain(|it| !it.reads(|slot| slot == scan.first + NEXT_OFFSET));
    for condition in &conditions {
        if !run.holds(condition).await? {
            return Ok(false);
        }
    }
    Ok(true)
}
