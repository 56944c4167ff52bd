//! What a table's definition must have in common with those of other tables.

use crate::table_definition::{constraints, indexes, partitions};
use sql_engine::catalog::stored::Key;
use sql_engine::catalog::{Catalog, Edit, StoredTable};
use sql_query::schema::{ColumnId, ForeignKey, Table, TableName, same_name};
use sql_types::{Error, Result, Type};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Checks the new definition of a table against its parents and children, and spells the columns
/// of its parents as they do. `strict` is `foreign_key_checks`.
pub(crate) fn check(catalog: &Catalog, old: &Table, new: &mut Table, strict: bool) -> Result<()> {
    let mut keys = new.foreign_keys.clone();
    for key in &mut keys {
        let is_new = !is_in(old, key);
        if key.parent == old.name && !is_new {
            follow(key, old, new)?;
        }
        let stored = catalog.table(&key.parent).map(|stored| &*stored.table);
        match if key.parent == old.name { Some(&*new) } else { stored } {
            Some(parent) if strict || is_new => check_key(new, key, parent, strict)?,
            None if strict && is_new => {
                let message = format!("Failed to open the referenced table '{}'", key.parent.name);
                return Err(Error::new(1824, message));
            }
            _ => {}
        }
    }
    new.foreign_keys = keys;
    let is_child = |child: &&Arc<StoredTable>| child.table.name != old.name && !old.temporary;
    for child in catalog.children(&old.name).filter(is_child) {
        for mut key in child.table.foreign_keys.clone() {
            // A key that was made before its parent may name columns that never existed.
            if key.parent == old.name && !old.indexes.is_empty() && column_ids(old, &key).is_ok() {
                follow(&mut key, old, new)?;
                check_key(&child.table, &mut key, new, strict)?;
            }
        }
    }
    Ok(())
}

/// Checks a table that gets `name` against the foreign keys that name it already. They were made,
/// or have lost their parent, while `foreign_key_checks` was off.
pub(crate) fn check_as_parent(
    catalog: &Catalog,
    (name, stored): (&TableName, &StoredTable),
    strict: bool,
) -> Result<()> {
    let mut children = catalog.children(name).map(|child| &*child.table).peekable();
    // As in MySQL, only an InnoDB table counts as a parent.
    if stored.table.temporary || stored.has_other_engine || children.peek().is_none() {
        return Ok(());
    }
    let parent = Table { name: name.clone(), ..Table::clone(&stored.table) };
    for child in children {
        for key in child.foreign_keys.iter().filter(|key| key.parent == *name) {
            check_key(child, &mut key.clone(), &parent, strict)?;
        }
    }
    Ok(())
}

/// Whether a table has this very foreign key.
pub(crate) fn is_in(table: &Table, key: &ForeignKey) -> bool {
    table.foreign_keys.iter().any(|known| {
        (&known.name, &known.columns, &known.parent) == (&key.name, &key.columns, &key.parent)
    })
}

/// Stores a table in place of `old`, and lets the foreign keys of its children follow its new name
/// and those of its columns.
pub(crate) fn store(edit: &mut Edit, old: Option<&Table>, mut new: StoredTable) -> Result<()> {
    if new.table.partitioning.is_some() && edit.catalog().children(&new.table.name).next().is_some()
    {
        return Err(partitions::has_foreign_key());
    }
    let Some(old) = old else {
        edit.check_vacant(&new.table.name)?;
        check_names(edit.catalog(), &new.table)?;
        return edit.put_table(new);
    };
    edit.remove(Key::Object(old.name.clone()))?;
    let table = Arc::make_mut(&mut new.table);
    edit.check_vacant(&table.name)?;
    if table.name != old.name {
        constraints::rename_generated(table, &old.name.name);
        super::programs::triggers::rename_table(edit, &old.name, &table.name)?;
    }
    for key in table.foreign_keys.iter_mut().filter(|key| key.parent == old.name) {
        key.parent = table.name.clone();
    }
    check_names(edit.catalog(), table)?;
    if is_renamed(old, table) {
        for child in edit.catalog().children(&old.name).cloned().collect::<Vec<_>>() {
            let mut child = StoredTable::clone(&child);
            let keys = &mut Arc::make_mut(&mut child.table).foreign_keys;
            for key in keys.iter_mut().filter(|key| key.parent == old.name) {
                if column_ids(old, key).is_ok() {
                    follow(key, old, table)?;
                }
                key.parent = table.name.clone();
            }
            edit.put_table(child)?;
        }
    }
    edit.put_table(new)
}

/// The names of the tables that have a foreign key to `parent`.
pub(crate) fn children(catalog: &Catalog, parent: &TableName) -> BTreeSet<TableName> {
    catalog.children(parent).map(|child| child.table.name.clone()).collect()
}

/// A foreign key to `parent` from a table that `is_ignored` does not hold for.
pub(crate) fn referrer<'a>(
    catalog: &'a Catalog,
    parent: &'a TableName,
    is_ignored: impl Fn(&TableName) -> bool,
) -> Option<(&'a Table, &'a ForeignKey)> {
    let child = &*catalog.children(parent).find(|child| !is_ignored(&child.table.name))?.table;
    Some((child, child.foreign_keys.iter().find(|key| key.parent == *parent)?))
}

fn is_renamed(old: &Table, new: &Table) -> bool {
    let renamed = |column: &sql_query::schema::Column| {
        new.columns.iter().any(|kept| kept.id == column.id && kept.name != column.name)
    };
    old.name != new.name || old.columns.iter().any(renamed)
}

/// Constraint names are unique in a database.
fn check_names(catalog: &Catalog, table: &Table) -> Result<()> {
    if table.foreign_keys.is_empty() && table.checks.is_empty() {
        return Ok(());
    }
    let others = catalog.objects_in(&table.name.database).filter_map(|object| object.as_table());
    let tables: Vec<&Table> = others.map(|stored| &*stored.table).chain([table]).collect();
    for ForeignKey { name, .. } in &table.foreign_keys {
        let keys = tables.iter().flat_map(|table| &table.foreign_keys);
        if keys.filter(|key| same_name(&key.name, name)).count() > 1 {
            let message = format!("Duplicate foreign key constraint name '{name}'");
            return Err(Error::new(1826, message));
        }
    }
    for name in table.checks.iter().map(|check| &check.name) {
        let checks = tables.iter().flat_map(|table| &table.checks);
        if checks.filter(|check| same_name(&check.name, name)).count() > 1 {
            return Err(Error::new(3822, format!("Duplicate check constraint name '{name}'.")));
        }
    }
    Ok(())
}

fn column_ids(parent: &Table, key: &ForeignKey) -> Result<Vec<ColumnId>> {
    let id_of = |name: &String| {
        parent.column_named(name).map(|position| parent.columns[position].id).ok_or_else(|| {
            let message = format!(
                "Failed to add the foreign key constraint. Missing column '{name}' for constraint \
                 '{}' in the referenced table '{}'",
                key.name, parent.name.name
            );
            Error::new(3734, message)
        })
    };
    key.parent_columns.iter().map(id_of).collect()
}

/// Carries a key over from the old definition of its parent to the new one.
fn follow(key: &mut ForeignKey, old: &Table, new: &Table) -> Result<()> {
    let ids = column_ids(old, key)?;
    for (name, id) in key.parent_columns.iter_mut().zip(&ids) {
        let Some(column) = new.columns.iter().find(|column| column.id == *id) else {
            let message = format!(
                "Cannot drop column '{name}': needed in a foreign key constraint '{}'",
                key.name
            );
            return Err(Error::new(1829, message));
        };
        name.clone_from(&column.name);
    }
    match new.indexes.iter().any(|index| indexes::begins_with(index, &ids)) {
        true => Ok(()),
        false => Err(constraints::index_needed(old, &ids)),
    }
}

/// Checks a key against its parent, and spells its columns as that does.
pub fn check_key(child: &Table, key: &mut ForeignKey, parent: &Table, strict: bool) -> Result<()> {
    if parent.partitioning.is_some() {
        return Err(partitions::has_foreign_key());
    }
    let (ids, name) = (column_ids(parent, key)?, &key.name);
    for ((own, id), spelling) in key.columns.iter().zip(&ids).zip(&mut key.parent_columns) {
        let (own, other) =
            (&child.columns[child.position(*own)], &parent.columns[parent.position(*id)]);
        if !is_compatible(&own.ty, &other.ty, strict) {
            let message = format!(
                "Referencing column '{}' and referenced column '{}' in foreign key constraint \
                 '{name}' are incompatible.",
                own.name, other.name
            );
            return Err(Error::new(3780, message));
        }
        spelling.clone_from(&other.name);
    }
    if !parent.indexes.iter().any(|index| indexes::begins_with(index, &ids)) {
        let message = format!(
            "Failed to add the foreign key constraint. Missing unique key for constraint \
             '{name}' in the referenced table '{}'",
            parent.name.name
        );
        return Err(Error::new(6125, message));
    }
    Ok(())
}

/// Collations may differ while `foreign_key_checks` is off, so that tables are converted in turn.
fn is_compatible(a: &Type, b: &Type, strict: bool) -> bool {
    if a.is_string() && b.is_string() {
        return a.collation == b.collation || !strict;
    }
    (a.kind, a.unsigned) == (b.kind, b.unsigned)
}
