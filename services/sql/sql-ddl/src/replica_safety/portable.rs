//! Refuses the definitions that a MySQL replica would refuse or read otherwise.
//!
//! Most checks hold only for a client's statement that is logged. An import, a replica and a restore
//! must be able to make every table that exists elsewhere. What MySQL itself runs is refused only
//! while a MySQL server [follows](followers).

use super::defaults;
use crate::alter::{copies, has_rows};
use crate::operation::Operation;
use crate::{conversion, numbering};
use sql_engine::binlog::{expressions, followers, known};
use sql_engine::restore::STAGED;
use sql_engine::schema::expression;
use sql_engine::session::binlog::Zones;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::column::{DefaultSpec, conflicting_charsets};
use sql_engine::syntax::cursor::Cursor;
use sql_query::expression_calls;
use sql_query::schema::{Column, ColumnDefault, ForeignKey, ReferentialAction, Table};
use sql_query::syntax::{Token, tokenize};
use sql_types::{Charset, Error, Kind, Result, SqlMode, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Checks a CREATE TABLE, whose `old` has no columns, or an ALTER TABLE.
pub fn check(op: &Operation, old: &Table, new: &Table, changes: &[Change]) -> Result<()> {
    check_charsets(changes)?;
    changes.iter().try_for_each(|it| check_default(op, new, it))?;
    check_parents(op, old, changes)?;
    followers::protect(op.session, || {
        check_empty_members(old, new)?;
        check_labels(old, new, changes, false)
    })?;
    // Another cluster that follows this one garbles these as MySQL does.
    check_labels(old, new, changes, true)?;
    if !new.name.name.starts_with(STAGED)
        && default_of_generated(old).is_none()
        && let Some(name) = default_of_generated(new)
    {
        return Err(Error::unsupported(format!(
            "a default for '{name}' that reads a generated column; repeat that column's expression"
        )));
    }
    if !is_logged(op, new) {
        return Ok(());
    }
    changes.iter().try_for_each(|it| check_altered_default(new, it, op.cx.mode))?;
    // A table of an earlier version may have such a key already, and must remain alterable.
    let was_wrong = |key: &ForeignKey| {
        old.foreign_keys.iter().any(|it| it.name == key.name && key_conflict(old, it).is_some())
    };
    let mut keys = new.foreign_keys.iter().filter(|key| !was_wrong(key));
    keys.find_map(|key| key_conflict(new, key)).map_or(Ok(()), Err)?;
    followers::protect(op.session, || {
        check_zones(old, new).and_then(|()| check_casts(op, old, new))
    })
}

/// Checks what an ALTER TABLE does to existing rows.
pub async fn check_rows(op: &Operation<'_>, old: &Table, new: &Table) -> Result<()> {
    if let Some(name) = constrained_default(old, new)
        && is_logged(op, new)
        && has_rows(op, old).await?
    {
        let refusal = Error::unsupported(format!(
            "a key, a check or an expression on '{name}' in the statement that fills it with \
             varying values, at which a MySQL replica would stop; use two statements"
        ));
        followers::protect(op.session, || Err(refusal))?;
    }
    let fills_geometry = new.columns.iter().any(|it| {
        is_added(old, it) && it.ty.is_spatial() && !it.ty.nullable && it.generated.is_none()
    });
    let settings = &op.session.variables.settings;
    let has_gaps = (settings.auto_increment_increment, settings.auto_increment_offset) != (1, 1);
    // MySQL begins at another id, and could not find the rows that are logged to correct that.
    let loses_rows = numbering::column(old, new).is_some_and(|column| {
        has_gaps
            && new.primary_key().is_none_or(|key| key.parts.iter().any(|it| it.column == column.id))
    });
    if !(fills_geometry || loses_rows) || !is_logged(op, new) || !has_rows(op, old).await? {
        return Ok(());
    }
    if fills_geometry {
        let advice = "add the spatial column as NULL, and then make it NOT NULL";
        return Err(Error::new(1138, format!("Invalid use of NULL value; {advice}")));
    }
    followers::protect(op.session, || {
        Err(Error::unsupported(
            "numbering rows that have no other primary key with gaps, after which a MySQL replica \
             would stop; set auto_increment_increment and auto_increment_offset to 1",
        ))
    })
}

/// Checks a table that a query fills.
pub fn check_filled(op: &Operation, table: &Table) -> Result<()> {
    if table.foreign_keys.is_empty() || !is_logged(op, table) {
        return Ok(());
    }
    let message = "Foreign key creation is not allowed with CREATE TABLE as SELECT and CREATE \
                   TABLE with START TRANSACTION statement.";
    Err(Error::new(3978, message))
}

/// Whether a replica may give the existing rows other values for a new or a recomputed column.
pub fn has_uncertain_default(
    op: &Operation,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<bool> {
    let (is_copied, new) = (copies(old, new, changes), &Arc::new(new.clone()));
    for column in &new.columns {
        let is_new = is_added(old, column);
        let is_uncertain = match &column.generated {
            None => is_new && known::dependency(new, column, op.cx)?.is_some(),
            Some(it) => {
                (it.stored && is_copied || conversion::may_change(old, new, column))
                    && expressions::concern(new, column)?
            }
        };
        if is_uncertain {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_logged(op: &Operation, table: &Table) -> bool {
    super::may_repeat(op, table)
        && !op.session.replay.copies_rows
        && !table.name.name.starts_with(STAGED)
}

fn is_added(old: &Table, column: &Column) -> bool {
    column.id.0 >= old.next_column_id
}

/// A replica gets the values of a new column with [such a default](defaults) only after the statement.
fn constrained_default<'a>(old: &Table, new: &'a Table) -> Option<&'a str> {
    let is_constrained = |column: &&Column| {
        let mut unique = new.indexes.iter().filter(|it| it.unique).flat_map(|it| &it.parts);
        let is_key = unique.any(|it| it.column == column.id)
            || new.foreign_keys.iter().any(|it| it.columns.contains(&column.id));
        is_key && !column.ty.nullable
            || expression::of_table(new).any(|it| expression::mentions(it, &column.name))
    };
    let mut added = defaults::added(old, new).into_iter().map(|id| &new.columns[new.position(id)]);
    added.find(is_constrained).map(|it| it.name.as_str())
}

/// Each server has its own system time zone.
fn check_zones(old: &Table, new: &Table) -> Result<()> {
    let uses_system =
        |it: &Table| expressions::zones(&Arc::new(it.clone())).map(|it| it == Zones::System);
    if uses_system(new)? && !uses_system(old)? {
        return Err(Error::unsupported(
            "CONVERT_TZ with the zone SYSTEM in a generated column, which a MySQL replica would \
             compute otherwise; write '+00:00'",
        ));
    }
    Ok(())
}

/// Defaults are computed before generated columns here, and in the order of the columns in MySQL.
fn default_of_generated(table: &Table) -> Option<&str> {
    let is_generated = |name: &String| {
        table.column_named(name).is_some_and(|at| table.columns[at].generated.is_some())
    };
    let reads = |it: &&Column| matches!(&it.default, Some(ColumnDefault::Expression(sql)) if expression::columns(sql).iter().any(is_generated));
    table.columns.iter().find(reads).map(|it| it.name.as_str())
}

/// Other servers look for a parent in the database to which the statement moves the table.
fn check_parents(op: &Operation, old: &Table, changes: &[Change]) -> Result<()> {
    let is_unqualified =
        |it: &Change| matches!(it, Change::AddForeignKey(key) if key.parent.database.is_none());
    let moves = |it: &Change| matches!(it, Change::Rename(name) if op.session.resolve(name).is_ok_and(|it| it.database != old.name.database));
    if changes.iter().any(is_unqualified) && changes.iter().any(moves) {
        return Err(Error::unsupported(
            "a parent without its database in a statement that moves the table; name the database",
        ));
    }
    Ok(())
}

/// Whether MySQL keeps the empty member of a SET that gets other members depends on its algorithm.
fn check_empty_members(old: &Table, new: &Table) -> Result<()> {
    let is_set = |it: &&Column| it.ty.kind == Kind::Set;
    for from in old.columns.iter().filter(is_set) {
        let (labels, to) = (from.ty.labels(), new.columns.iter().find(|it| it.id == from.id));
        if labels.iter().any(String::is_empty)
            && to.filter(is_set).is_some_and(|to| to.ty.labels() != labels)
        {
            return Err(Error::unsupported(format!(
                "other members for the SET '{}', which has an empty one; add a new column, and \
                 fill it with UPDATE",
                from.name
            )));
        }
    }
    Ok(())
}

/// CONVERT TO keeps the bytes of a label in MySQL, which then stand for other characters. This checks
/// the conversions to UTF-8, or else those `to_recoded` character sets.
fn check_labels(old: &Table, new: &Table, changes: &[Change], to_recoded: bool) -> Result<()> {
    let encoding = |it: &Column| Some(it.ty.collation.charset()).filter(|it| it.is_recoded());
    let is_garbled = |from: &&Column| {
        let is_recoded = |to: &Column| {
            to.id == from.id
                && to.ty.labels() == from.ty.labels()
                && encoding(to) != encoding(from)
                && encoding(to).is_some() == to_recoded
        };
        !from.ty.labels().concat().is_ascii()
            && new.columns.iter().any(is_recoded)
            && !changes.iter().any(|it| it.discards(&from.name))
    };
    old.columns.iter().find(is_garbled).map_or(Ok(()), |column| {
        Err(Error::unsupported(format!(
            "CONVERT TO CHARACTER SET with labels that are not ASCII, which MySQL garbles; first \
             change the column '{}' with MODIFY",
            column.name
        )))
    })
}

/// MySQL refuses two character sets.
fn check_charsets(changes: &[Change]) -> Result<()> {
    let mut first = None;
    for change in changes {
        let (Change::Collation(text) | Change::Convert(text)) = change else { continue };
        let Some(charset) = text.resolve()?.map(|it| it.charset()) else { continue };
        let earlier = *first.get_or_insert(charset);
        if earlier != charset {
            return Err(conflicting_charsets(earlier.name(), charset.name()));
        }
    }
    Ok(())
}

/// Other servers convert a default to the connection's character set, and MySQL takes a number for
/// an ENUM only if a label has its digits.
fn check_default(op: &Operation, table: &Table, change: &Change) -> Result<()> {
    let Some((name, DefaultSpec::Literal(value, None))) = change.new_default() else {
        return Ok(());
    };
    let charset = op.cx.collation.charset();
    let is_lost = matches!(value, Value::Text(_))
        && charset != Charset::Binary
        && value.as_str().is_some_and(|text| !text.chars().all(|it| charset.contains(it)));
    let is_no_label = matches!(value, Value::Int(_) | Value::UInt(_))
        && table
            .column_named(name)
            .map(|at| &table.columns[at].ty)
            .is_some_and(|ty| ty.kind == Kind::Enum && !ty.labels().contains(&value.to_sql(op.cx)));
    if is_lost {
        let charset = charset.name();
        let refusal = Error::unsupported(format!(
            "a default for '{name}' that the connection's character set {charset} cannot hold; \
             run SET NAMES utf8mb4"
        ));
        return followers::protect(op.session, || Err(refusal));
    } else if is_no_label && is_logged(op, table) {
        return Err(Error::new(1067, format!("Invalid default value for '{name}'")));
    }
    Ok(())
}

/// MySQL's ALTER COLUMN gives a TEXT, BLOB, JSON or spatial column no literal default, not even NULL
/// or one in parentheses.
fn check_altered_default(table: &Table, change: &Change, mode: SqlMode) -> Result<()> {
    let Change::SetDefault(name, Some(default)) = change else { return Ok(()) };
    let ty = table.column_named(name).map(|at| &table.columns[at].ty);
    if !ty.is_some_and(|ty| ty.is_blob() || ty.is_spatial() || ty.kind == Kind::Json) {
        return Ok(());
    }
    if let DefaultSpec::Expression(text) = default {
        let mut tokens = tokenize(text, mode)?;
        tokens.retain(|it| !matches!(it.token, Token::LParen | Token::RParen));
        let mut cursor = Cursor::new(text, &tokens);
        if cursor.peek() == &Token::Minus || cursor.literal().is_err() || !cursor.is_done() {
            return Ok(());
        }
    }
    let message = format!(
        "BLOB, TEXT, GEOMETRY or JSON column '{name}' can't have a default value from ALTER \
         COLUMN; use MODIFY COLUMN, or DROP DEFAULT"
    );
    Err(Error::new(1101, message))
}

/// MySQL binds a generated column's casts with the settings of the session that defines it.
fn check_casts(op: &Operation, old: &Table, new: &Table) -> Result<()> {
    let charset = op.cx.collation.charset();
    let has_other_text = !matches!(charset, Charset::Utf8mb4 | Charset::Utf8mb3);
    let has_other_real = op.cx.mode.has(SqlMode::REAL_AS_FLOAT);
    let added =
        new.columns.iter().filter(|it| (has_other_text || has_other_real) && is_added(old, it));
    for (column, generated) in added.filter_map(|it| Some((it, it.generated.as_ref()?))) {
        let sql = &generated.expression;
        let is_implicit = |kind: Kind, is_text: bool| {
            has_other_text && is_text && !sql.contains(" charset ") && !sql.contains(" using ")
                || has_other_real && kind == Kind::Double && sql.contains(" real")
        };
        let calls = expression_calls(sql, &Arc::new(new.clone()), op.cx)?;
        let mut targets =
            calls.iter().filter(|it| it.name == "cast").flat_map(|it| it.arguments.last());
        if targets.any(|it| is_implicit(it.ty.kind, it.ty.is_text())) {
            return Err(Error::unsupported(format!(
                "a cast in the column '{}' that depends on character_set_connection or \
                 REAL_AS_FLOAT; name its character set, or write FLOAT",
                column.name
            )));
        }
    }
    Ok(())
}

/// InnoDB runs cascades without computing columns or checks, so MySQL refuses keys that need either.
fn key_conflict(table: &Table, key: &ForeignKey) -> Option<Error> {
    let updates = key.on_delete == ReferentialAction::SetNull
        || matches!(key.on_update, ReferentialAction::Cascade | ReferentialAction::SetNull);
    key.columns.iter().map(|id| &table.columns[table.position(*id)]).find_map(|column| {
        let is_checked =
            |it: &sql_query::schema::Check| expression::mentions(&it.expression, &column.name);
        let (code, what) = match () {
            () if updates && column.generated.is_some() => (3104, "is generated"),
            () if column.is_virtual() => (3733, "is virtual"),
            () if key.changes_rows() && feeds_stored(table, column) => {
                (1215, "is read by a stored generated column")
            }
            () if updates && table.checks.iter().any(is_checked) => {
                (3823, "is used in a check constraint")
            }
            () => return None,
        };
        let (key, column) = (&key.name, &column.name);
        Some(Error::new(
            code,
            format!(
                "Cannot add foreign key constraint '{key}', because its column '{column}' {what}; \
                 a MySQL replica would stop, so it needs sql_log_bin = 0"
            ),
        ))
    })
}

/// Whether a stored generated column reads a column, directly or through virtual ones.
fn feeds_stored(table: &Table, base: &Column) -> bool {
    let mut inputs = BTreeSet::from([base.name.to_lowercase()]);
    table.columns.iter().any(|column| {
        let Some(generated) = &column.generated else { return false };
        let names = expression::columns(&generated.expression);
        let reads = names.iter().any(|it| inputs.contains(&it.to_lowercase()));
        inputs.extend(reads.then(|| column.name.to_lowercase()));
        reads && generated.stored
    })
}
