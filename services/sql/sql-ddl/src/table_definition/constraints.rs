//! Applies the clauses that add and drop foreign keys and checks.

use super::draft::{Draft, cannot_drop};
use super::indexes;
use sql_engine::schema::expression;
use sql_engine::syntax::change::{
    Change, ForeignKeySpec, IndexKind, IndexSpec, PartSource, PartSpec,
};
use sql_query::describe_expression;
use sql_query::schema::{Check, ForeignKey, Index, ReferentialAction, Table, TableName, same_name};
use sql_types::{Error, Result};

/// The table that a foreign key of `child` refers to.
pub fn parent_name(child: &TableName, spec: &ForeignKeySpec) -> TableName {
    let database = spec.parent.database.as_ref().unwrap_or(&child.database).clone();
    TableName { database, name: spec.parent.name.clone() }
}

/// Drops constraints.
pub fn drop(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    let table = &mut draft.table;
    for change in changes {
        match change {
            Change::DropForeignKey(name) => {
                let position = table.foreign_keys.iter().position(|k| same_name(&k.name, name));
                table.foreign_keys.remove(position.ok_or_else(|| cannot_drop(name))?);
            }
            Change::DropCheck(name) => {
                table.checks.remove(check_position(table, name)?);
            }
            Change::DropConstraint(name) => {
                table.foreign_keys.retain(|key| !same_name(&key.name, name));
                table.checks.retain(|check| !same_name(&check.name, name));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Changes and adds constraints.
pub fn apply(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    // MySQL numbers new keys after all old ones, also those that the statement drops.
    let mut numbered =
        Vec::from_iter(draft.old.table.foreign_keys.iter().map(|it| it.name.clone()));
    for change in changes {
        match change {
            Change::AddForeignKey(spec) => {
                let name = spec.name.clone().unwrap_or_else(|| {
                    let stem = format!("{}_ibfk_", draft.table.name.name);
                    let padded = format!("{stem}0");
                    let counted = numbered.iter().filter(|it| !it.starts_with(&padded));
                    let name = generated_name(stem, counted);
                    numbered.push(name.clone());
                    name
                });
                add_foreign_key(draft, spec, name)?;
            }
            Change::AddCheck { name, expression, enforced } => {
                add_check(draft, name.as_ref(), expression, *enforced)?;
            }
            Change::SetEnforced(name, enforced) => {
                let position = check_position(&draft.table, name)?;
                draft.table.checks[position].enforced = *enforced;
            }
            _ => {}
        }
    }
    draft.table.foreign_keys.sort_by_key(|key| key.name.to_lowercase());
    draft.table.checks.sort_by_key(|check| check.name.to_lowercase());
    draft.table.foreign_keys.iter().try_for_each(|key| check_child(draft, key))
}

/// Gives the constraints whose names were generated the table's new name.
pub fn rename_generated(table: &mut Table, old: &str) {
    let keys = table.foreign_keys.iter_mut().map(|key| (&mut key.name, "_ibfk_"));
    for (name, infix) in keys.chain(table.checks.iter_mut().map(|c| (&mut c.name, "_chk_"))) {
        if let Some(number) = name.strip_prefix(&format!("{old}{infix}")) {
            *name = format!("{}{infix}{number}", table.name.name);
        }
    }
}

/// The stem with the number after the highest that `names` has.
pub fn generated_name<'a>(stem: String, names: impl Iterator<Item = &'a String>) -> String {
    let numbers = names.filter_map(|name| name.strip_prefix(&stem)?.parse::<u32>().ok());
    format!("{stem}{}", u64::from(numbers.max().unwrap_or(0)) + 1)
}

fn check_position(table: &Table, name: &str) -> Result<usize> {
    table.checks.iter().position(|check| same_name(&check.name, name)).ok_or_else(|| {
        Error::new(3821, format!("Check constraint '{name}' is not found in the table."))
    })
}

fn add_foreign_key(draft: &mut Draft, spec: &ForeignKeySpec, name: String) -> Result<()> {
    let table = &draft.table;
    if table.temporary {
        return Err(Error::new(1215, "Cannot add foreign key constraint"));
    }
    if spec.columns.len() != spec.parent_columns.len() {
        let message = format!(
            "Incorrect foreign key definition for '{name}': Key reference and table reference \
             don't match"
        );
        return Err(Error::new(1239, message));
    }
    let id_of = |name: &String| match table.column_named(name) {
        Some(position) => Ok(table.columns[position].id),
        None => Err(Error::new(1072, format!("Key column '{name}' doesn't exist in table"))),
    };
    let columns = spec.columns.iter().map(id_of).collect::<Result<Vec<_>>>()?;
    let covering = table.indexes.iter().position(|it| indexes::replaces_implicit(it, &columns));
    let is_own = |at: &usize| {
        let index = &table.indexes[*at];
        draft.implicit_indexes.contains(&index.id) && index.parts.len() == columns.len()
    };
    if covering.as_ref().is_none_or(is_own) {
        // As in MySQL, the index of an earlier key on these columns gets this key's name.
        let earlier = covering.map(|at| draft.table.indexes.remove(at));
        let part = |name: &String| PartSpec {
            source: PartSource::Column(name.clone(), None),
            descending: false,
        };
        let index = IndexSpec {
            name: spec.name.clone().or(spec.index_name.clone()),
            parts: spec.columns.iter().map(part).collect(),
            ..IndexSpec::on("", IndexKind::Plain)
        };
        let id = indexes::add(draft, &index)?;
        match (earlier, draft.table.indexes.last_mut()) {
            (Some(earlier), Some(added)) => {
                *added = Index { name: added.name.clone(), invisible: false, ..earlier }
            }
            _ => draft.implicit_indexes.push(id),
        }
    }
    draft.table.foreign_keys.push(ForeignKey {
        name,
        columns,
        parent: parent_name(&draft.table.name, spec),
        parent_columns: spec.parent_columns.clone(),
        on_delete: spec.on_delete,
        on_update: spec.on_update,
    });
    Ok(())
}

/// Checks a foreign key against its own table.
fn check_child(draft: &Draft, key: &ForeignKey) -> Result<()> {
    let (table, name) = (&draft.table, &key.name);
    if !table.indexes.iter().any(|index| indexes::begins_with(index, &key.columns)) {
        return Err(index_needed(&draft.old.table, &key.columns));
    }
    let sets_null = [key.on_delete, key.on_update].contains(&ReferentialAction::SetNull);
    let mut columns = key.columns.iter().map(|id| &table.columns[table.position(*id)]);
    match columns.find(|column| sets_null && !column.ty.nullable) {
        Some(column) => Err(Error::new(
            1830,
            format!(
                "Column '{}' cannot be NOT NULL: needed in a foreign key constraint '{name}' SET \
                 NULL",
                column.name
            ),
        )),
        None => Ok(()),
    }
}

/// The error for dropping the index of `old` that begins with these columns.
pub fn index_needed(old: &Table, columns: &[sql_query::schema::ColumnId]) -> Error {
    let index = old.indexes.iter().find(|index| indexes::begins_with(index, columns));
    let name = index.map_or("", |index| &index.name);
    Error::new(1553, format!("Cannot drop index '{name}': needed in a foreign key constraint"))
}

fn add_check(draft: &mut Draft, name: Option<&String>, text: &[u8], enforced: bool) -> Result<()> {
    let table = &draft.table;
    let names = table.checks.iter().map(|check| &check.name);
    let name = name.cloned();
    let name = name.unwrap_or_else(|| generated_name(format!("{}_chk_", table.name.name), names));
    let expression = expression::normalize(text, table, draft.cx)?;
    let info = describe_expression(&expression, table, draft.cx)?;
    if !info.deterministic {
        let message =
            format!("An expression of a check constraint '{name}' contains disallowed function.");
        return Err(Error::new(3814, message));
    }
    if info.columns.iter().any(|position| table.columns[*position].auto_increment.is_some()) {
        let message =
            format!("Check constraint '{name}' cannot refer to an auto-increment column.");
        return Err(Error::new(3818, message));
    }
    draft.table.checks.push(Check { name, expression, enforced });
    Ok(())
}
