//! Refuses the combinations of clauses in ALTER TABLE at which a MySQL replica would stop.

use crate::operation::Operation;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::cursor::Name;
use sql_types::{Error, Result};
use std::collections::{HashMap, HashSet};

/// MySQL changes a column once, by its old name, and only if the statement does not drop it.
pub fn check(op: &Operation, name: &Name, changes: &[Change]) -> Result<()> {
    let name = op.session.resolve(name)?;
    let stored =
        op.session.catalog().table(&name).filter(|_| !op.session.tables.is_temporary(&name));
    let Some(stored) = stored.filter(|it| super::may_repeat(op, &it.table)) else { return Ok(()) };
    let old: HashSet<_> = stored.table.columns.iter().map(|it| it.name.to_lowercase()).collect();
    // For each column, how many clauses change it, drop it or bring it into the table.
    let mut clauses = HashMap::<String, usize>::new();
    for change in changes {
        let dropped = if let Change::DropColumn(name) = change { Some(&**name) } else { None };
        let own = changed_column(change).or(dropped).map(str::to_lowercase);
        let new = new_column(change).map(str::to_lowercase);
        let new = new.filter(|it| !old.contains(it) && Some(it) != own.as_ref());
        own.into_iter().chain(new).for_each(|column| *clauses.entry(column).or_default() += 1);
    }
    for column in changes.iter().filter_map(changed_column) {
        if clauses[&column.to_lowercase()] > 1 {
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
