//! Refuses the combinations of clauses in ALTER TABLE at which a MySQL replica would stop.

use super::operation::Operation;
use super::switch;
use crate::syntax::change::Change;
use crate::syntax::cursor::Name;
use sql_query::schema::same_name;
use sql_types::{Error, Result};

/// MySQL changes a column once, by its old name, and only if the statement does not drop it.
pub fn check(op: &Operation, name: &Name, changes: &[Change]) -> Result<()> {
    let name = op.session.resolve(name)?;
    let stored =
        op.session.catalog.table(&name).filter(|_| !op.session.temporary.contains_key(&name));
    let Some(stored) = stored.filter(|it| switch::may_repeat(op, &it.table)) else { return Ok(()) };
    for (at, change) in changes.iter().enumerate() {
        let Some(column) = changed_column(change) else { continue };
        let is_it = |other: &str| same_name(other, column);
        let is_gone = |other: &Change| match other {
            Change::DropColumn(dropped) => is_it(dropped),
            _ => {
                new_column(other).is_some_and(is_it) && stored.table.column_named(column).is_none()
            }
        };
        let mut others = changes[..at].iter().chain(&changes[at + 1..]);
        if others.any(|it| is_gone(it) || changed_column(it).is_some_and(is_it)) {
            let error = Error::unknown_column(column, &name.name);
            let advice = "another clause adds, drops or changes it, so use two statements";
            return Err(Error::new(error.code, format!("{}; {advice}", error.message)));
        }
    }
    Ok(())
}

fn changed_column(change: &Change) -> Option<&str> {
    match change {
        Change::ReplaceColumn(name, ..)
        | Change::RenameColumn(name, _)
        | Change::SetDefault(name, _)
        | Change::SetColumnInvisible(name, _) => Some(name),
        _ => None,
    }
}

fn new_column(change: &Change) -> Option<&str> {
    match change {
        Change::AddColumn(spec, _) | Change::ReplaceColumn(_, spec, _) => Some(&spec.name),
        Change::RenameColumn(_, name) => Some(name),
        _ => None,
    }
}
