//! Applies the clauses that add, rename and drop indexes, and checks the result.

use super::draft::{Draft, cannot_drop, has_constraint};
use super::{fulltext, spatial};
use sql_engine::schema::{expression, is_hidden, plain_column};
use sql_engine::syntax::change::{Change, IndexKind, IndexSpec, PartSource};
use sql_query::describe_expression;
use sql_query::revision::REVISION;
use sql_query::schema::{
    Column, ColumnId, Generated, Index, IndexId, IndexPart, IndexState, Table, same_name,
};
use sql_types::{Error, Kind, Level, Result, Type};

/// InnoDB's limits.
const INDEXES_MAX: usize = 64;
const PARTS_MAX: usize = 16;
const KEY_BYTES_MAX: u64 = 3072;

/// Whether an index can look up values of these columns, as a foreign key needs it.
pub fn begins_with(index: &Index, columns: &[ColumnId]) -> bool {
    index.fulltext.is_none()
        && index.parts.len() >= columns.len()
        && index.parts.iter().zip(columns).all(|(p, id)| p.column == *id && p.prefix.is_none())
}

/// Whether a foreign key on these columns needs no index of its own beside this one.
pub(crate) fn replaces_implicit(index: &Index, columns: &[ColumnId]) -> bool {
    begins_with(index, columns) && index.parts[..columns.len()].iter().all(|part| !part.descending)
}

/// Drops indexes.
pub(crate) fn drop(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    let table = &mut draft.table;
    for change in changes {
        let name = match change {
            Change::DropIndex(name) => name,
            Change::DropConstraint(name) if !has_constraint(&draft.old.table, name) => {
                if !table.indexes.iter().any(|i| i.unique && same_name(&i.name, name)) {
                    return Err(Error::new(3940, format!("Constraint '{name}' does not exist.")));
                }
                name
            }
            _ => continue,
        };
        let index = table.indexes.remove(position(table, name).map_err(|_| cannot_drop(name))?);
        let is_part = |column: &Column| index.parts.iter().any(|part| part.column == column.id);
        table.columns.retain(|column| !(is_hidden(column) && is_part(column)));
    }
    Ok(())
}

/// Changes and adds indexes.
pub(crate) fn apply(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    let mut renames = Vec::new();
    for change in changes {
        match change {
            Change::RenameIndex(old, new) => {
                check_index_name(old).and_then(|()| check_index_name(new))?;
                renames.push((position(&draft.table, old)?, new));
            }
            Change::SetIndexInvisible(name, invisible) => {
                let position = position(&draft.table, name)?;
                draft.table.indexes[position].invisible = *invisible;
            }
            _ => {}
        }
    }
    for (position, name) in renames {
        let index = &mut draft.table.indexes[position];
        index.name.clone_from(name);
        draft.implicit_indexes.retain(|id| *id != index.id);
    }
    for change in changes {
        if let Change::AddIndex(spec) = change {
            add(draft, spec)?;
        }
    }
    let declared_null = |name: &str| {
        changes.iter().any(|change| match change {
            Change::AddColumn(spec, _) | Change::ReplaceColumn(_, spec, _) => {
                spec.nullable == Some(true) && spec.name == name
            }
            _ => false,
        })
    };
    for part in draft.table.primary_key().map(|key| key.parts.clone()).unwrap_or_default() {
        let position = draft.table.position(part.column);
        if declared_null(&draft.table.columns[position].name) {
            let message = "All parts of a PRIMARY KEY must be NOT NULL; if you need NULL in a key, \
                           use UNIQUE instead";
            return Err(Error::new(1171, message));
        }
        draft.table.columns[position].ty.nullable = false;
    }
    Ok(())
}

/// Adds an index, and returns its id.
pub(crate) fn add(draft: &mut Draft, spec: &IndexSpec) -> Result<IndexId> {
    if spec.parts.len() > PARTS_MAX {
        let message = format!("Too many key parts specified; max {PARTS_MAX} parts allowed");
        return Err(Error::new(1070, message));
    }
    if draft.table.indexes.len() >= INDEXES_MAX {
        let message = format!("Too many keys specified; max {INDEXES_MAX} keys allowed");
        return Err(Error::new(1069, message));
    }
    let (id, name) = match (spec.kind, &spec.name) {
        (IndexKind::Primary, _) if draft.table.primary_key().is_some() => {
            return Err(Error::new(1068, "Multiple primary key defined"));
        }
        (IndexKind::Primary, _) => (IndexId::PRIMARY, "PRIMARY".to_owned()),
        (_, name) => {
            let name = name.clone().unwrap_or_else(|| unused_name(&draft.table, spec));
            check_index_name(&name)?;
            draft.table.next_index_id += 1;
            (IndexId(draft.table.next_index_id - 1), name)
        }
    };
    let mut parts: Vec<IndexPart> = Vec::new();
    for part in &spec.parts {
        let (column, prefix) = match &part.source {
            PartSource::Column(name, prefix) => column_part(&draft.table, name, *prefix)?,
            PartSource::Expression(_) if spec.kind == IndexKind::Primary => {
                return Err(Error::new(3756, "The primary key cannot be a functional index"));
            }
            PartSource::Expression(text) => (hidden_column(draft, text)?, None),
        };
        if parts.iter().any(|earlier| earlier.column == column) {
            let name = &draft.table.columns[draft.table.position(column)].name;
            return Err(Error::new(1060, format!("Duplicate column name '{name}'")));
        }
        parts.push(IndexPart { column, prefix, descending: part.descending });
    }
    spatial::check_declared(&draft.table, spec, &parts)?;
    let unique = matches!(spec.kind, IndexKind::Primary | IndexKind::Unique);
    let fulltext = if let IndexKind::FullText(parser) = spec.kind { Some(parser) } else { None };
    let (revision, invisible) = (REVISION, spec.invisible);
    let (state, comment) = (IndexState::Public, spec.comment.clone());
    let index = Index { id, name, parts, unique, state, revision, invisible, comment, fulltext };
    draft.table.indexes.push(index);
    Ok(id)
}

/// Checks all indexes against the final columns, and puts them in MySQL's order.
pub(crate) fn finish(draft: &mut Draft) -> Result<()> {
    drop_redundant(draft);
    for position in 0..draft.table.indexes.len() {
        let name = &draft.table.indexes[position].name;
        if self::position(&draft.table, name)? != position {
            return Err(Error::new(1061, format!("Duplicate key name '{name}'")));
        }
        check_parts(draft, position)?;
    }
    let mut indexes = std::mem::take(&mut draft.table.indexes);
    indexes.sort_by_key(|index| {
        let columns = || index.parts.iter().map(|part| column_of(&draft.table, part));
        let nullable = index.unique && columns().any(|column| column.ty.nullable);
        let prefixed = index.unique && index.parts.iter().any(|part| part.prefix.is_some());
        let functional = columns().any(is_hidden);
        let searched = index.fulltext.is_some();
        (index.id != IndexId::PRIMARY, !index.unique, nullable, prefixed, functional, searched)
    });
    draft.table.indexes = indexes;
    Ok(())
}

/// Drops the indexes that were made for foreign keys and that another index can replace.
pub(crate) fn drop_redundant(draft: &mut Draft) {
    for id in draft.implicit_indexes.clone() {
        let indexes = &mut draft.table.indexes;
        let Some(position) = indexes.iter().position(|index| index.id == id) else { continue };
        let columns: Vec<_> = indexes[position].parts.iter().map(|part| part.column).collect();
        if indexes.iter().any(|it| it.id != id && replaces_implicit(it, &columns)) {
            indexes.remove(position);
        }
    }
    draft.implicit_indexes.retain(|id| draft.table.indexes.iter().any(|index| index.id == *id));
}

/// The column of an index's part.
pub fn column_of<'a>(table: &'a Table, part: &IndexPart) -> &'a Column {
    &table.columns[table.position(part.column)]
}

fn position(table: &Table, name: &str) -> Result<usize> {
    table.indexes.iter().position(|index| same_name(&index.name, name)).ok_or_else(|| {
        Error::new(1176, format!("Key '{name}' doesn't exist in table '{}'", table.name.name))
    })
}

fn check_index_name(name: &str) -> Result<()> {
    if name.eq_ignore_ascii_case("PRIMARY") {
        return Err(Error::new(1280, format!("Incorrect index name '{name}'")));
    }
    super::draft::check_name(name, 1280, "index")
}

/// The name of the first column, with `_2`, `_3` and so on if it is taken.
fn unused_name(table: &Table, spec: &IndexSpec) -> String {
    let stem = match &spec.parts[0].source {
        PartSource::Column(name, _) => {
            table.column_named(name).map_or(name, |p| &table.columns[p].name)
        }
        PartSource::Expression(_) => "functional_index",
    };
    let mut names = std::iter::once(stem.to_owned()).chain((2..).map(|n| format!("{stem}_{n}")));
    let is_free = |name: &String| position(table, name).is_err() && !same_name(name, "PRIMARY");
    names.find(is_free).expect("the numbers do not end")
}

fn column_part(table: &Table, name: &str, prefix: Option<u64>) -> Result<(ColumnId, Option<u32>)> {
    let missing = || Error::new(1072, format!("Key column '{name}' doesn't exist in table"));
    let column = &table.columns[table.column_named(name).ok_or_else(missing)?];
    let Some(prefix) = prefix else { return Ok((column.id, None)) };
    if prefix == 0 {
        return Err(Error::new(1391, format!("Key part '{name}' length cannot be 0")));
    }
    let fits = is_short_string(&column.ty) && prefix <= column.ty.length.into();
    if !fits && !column.ty.is_blob() {
        let message = "Incorrect prefix key; the used key part isn't a string, the used length is \
                       longer than the key part, or the storage engine doesn't support unique \
                       prefix keys";
        return Err(Error::new(1089, message));
    }
    Ok((column.id, Some(u32::try_from(prefix).unwrap_or(u32::MAX))))
}

fn hidden_column(draft: &mut Draft, text: &[u8]) -> Result<ColumnId> {
    let expression = expression::normalize(text, &draft.table, draft.cx)?;
    let name = format!("!hidden!{}", draft.table.next_column_id);
    let mut ty = describe_expression(&expression, &draft.table, draft.cx)?.ty;
    ty.coercibility = sql_types::Coercibility::Implicit;
    if ty.is_spatial() {
        return Err(Error::new(3760, "Spatial functional index is not supported."));
    } else if ty.is_blob() || ty.kind == Kind::Json {
        let message = "Cannot create a functional index on an expression that returns a BLOB, a \
                       TEXT or JSON. Please consider using CAST.";
        return Err(Error::new(3757, message));
    }
    let column = plain_column(&mut draft.table, name, ty);
    let (id, generated) = (column.id, Some(Generated { expression, stored: false }));
    draft.table.columns.push(Column { generated, invisible: true, ..column });
    Ok(id)
}

fn is_short_string(ty: &Type) -> bool {
    matches!(ty.kind, Kind::Char | Kind::VarChar)
}

fn check_parts(draft: &mut Draft, position: usize) -> Result<()> {
    let too_long = || {
        let message =
            format!("Specified key was too long; max key length is {KEY_BYTES_MAX} bytes");
        Error::new(1071, message)
    };
    let (mut index, mut total) = (draft.table.indexes[position].clone(), 0);
    if index.fulltext.is_some() {
        fulltext::check(&draft.table, &mut index)?;
        if index.id.0 >= draft.old.table.next_index_id {
            fulltext::check_replaced(&draft.old.table, &index)?;
        }
        draft.table.indexes[position] = index;
        return Ok(());
    }
    spatial::check(&draft.old.table, &draft.table, &mut index)?;
    let is_primary = index.id == IndexId::PRIMARY;
    if is_primary && index.invisible {
        return Err(Error::new(3522, "A primary key index cannot be invisible"));
    }
    for part in &mut index.parts {
        let Column { name, ty, generated, .. } = column_of(&draft.table, part);
        if !ty.is_blob() {
            part.prefix = part.prefix.filter(|prefix| is_short_string(ty) && *prefix < ty.length);
        }
        if ty.kind == Kind::Json {
            let message = format!(
                "JSON column '{name}' supports indexing only via generated columns on a specified \
                 JSON path."
            );
            return Err(Error::new(3152, message));
        }
        if ty.is_blob() && part.prefix.is_none() {
            let message =
                format!("BLOB/TEXT column '{name}' used in key specification without a key length");
            return Err(Error::new(1170, message));
        }
        if is_primary && generated.as_ref().is_some_and(|generated| !generated.stored) {
            return Err(Error::new(3106, "A virtual generated column cannot be the primary key"));
        }
        let width = u64::from(ty.collation.charset().max_bytes());
        let mut bytes = match ty.is_blob() || is_short_string(ty) {
            true => u64::from(part.prefix.unwrap_or(ty.length)) * width,
            false => 4,
        };
        if bytes > KEY_BYTES_MAX && !index.unique && !draft.cx.mode.is_strict() {
            draft.cx.record(Level::Warning, too_long());
            (part.prefix, bytes) = (Some((KEY_BYTES_MAX / width) as u32), KEY_BYTES_MAX);
        }
        total += bytes;
    }
    draft.table.indexes[position] = index;
    if total > KEY_BYTES_MAX { Err(too_long()) } else { Ok(()) }
}

/// The indexes that queries may use.
pub fn public_indexes(table: &Table) -> impl Iterator<Item = &Index> {
    table.indexes.iter().filter(|index| index.state == IndexState::Public)
}
