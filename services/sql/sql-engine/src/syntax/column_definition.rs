//! Parses the definition of a column: its name, its type and its attributes.

use super::change::{self, Change, IndexKind, IndexSpec};
use super::column::{ColumnSpec, DefaultSpec, TypeSpec, data_type};
use super::cursor::Cursor;
use sql_query::schema::AutoIncrement;
use sql_query::syntax::Token;
use sql_types::{Kind, Result, SqlMode};

/// Reads a column. The keys and checks that are written with it go to `constraints`.
pub fn parse(
    cursor: &mut Cursor,
    mode: SqlMode,
    constraints: &mut Vec<Change>,
) -> Result<ColumnSpec> {
    let mut column = ColumnSpec { name: cursor.identifier()?, ..ColumnSpec::default() };
    let serial = cursor.take("SERIAL");
    if serial {
        column.ty = TypeSpec { kind: Kind::BigInt, unsigned: true, ..TypeSpec::default() };
        make_serial(&mut column, constraints);
    } else {
        column.ty = data_type(cursor, mode)?;
    }
    while attribute(cursor, &mut column, constraints)? {}
    Ok(column)
}

/// Reads what follows DEFAULT.
pub fn default(cursor: &mut Cursor) -> Result<DefaultSpec> {
    if cursor.peek() == &Token::LParen {
        return Ok(DefaultSpec::Expression(cursor.parenthesized()?));
    }
    match now(cursor)? {
        Some(digits) => Ok(DefaultSpec::Now(digits)),
        None => {
            let introducer = cursor.keyword();
            let charset = introducer.strip_prefix('_').map(sql_types::Charset::from_name);
            Ok(DefaultSpec::Literal(cursor.literal()?, charset.transpose()?))
        }
    }
}

fn attribute(
    cursor: &mut Cursor,
    column: &mut ColumnSpec,
    constraints: &mut Vec<Change>,
) -> Result<bool> {
    if column.ty.text.take(cursor)? {
    } else if cursor.take("NOT NULL") {
        column.nullable = Some(false);
    } else if cursor.take("NULL") {
        column.nullable = Some(true);
    } else if cursor.take("DEFAULT") {
        column.default = Some(default(cursor)?);
    } else if cursor.take("ON UPDATE") {
        column.on_update_now = Some(now(cursor)?.ok_or_else(|| cursor.error())?);
    } else if cursor.take("AUTO_INCREMENT") {
        let snowflake = cursor.take("SNOWFLAKE");
        let ids = if snowflake { AutoIncrement::Snowflake } else { AutoIncrement::Sequential };
        column.auto_increment = Some(ids);
    } else if cursor.take("SERIAL DEFAULT VALUE") {
        make_serial(column, constraints);
    } else if cursor.take_any(&["PRIMARY KEY", "KEY"]).is_some() {
        constraints.push(Change::AddIndex(IndexSpec::on(&column.name, IndexKind::Primary)));
    } else if cursor.take_any(&["UNIQUE KEY", "UNIQUE"]).is_some() {
        constraints.push(Change::AddIndex(IndexSpec::on(&column.name, IndexKind::Unique)));
    } else if cursor.take("SRID") {
        column.srid = Some(cursor.number()?);
    } else if cursor.take("COMMENT") {
        column.comment = cursor.string()?;
    } else if cursor.take_any(&["GENERATED ALWAYS AS", "AS"]).is_some() {
        column.is_generated_late =
            column.srid.is_some() || !column.comment.is_empty() || column.nullable.is_some();
        column.generated = Some(cursor.parenthesized()?);
        column.stored = cursor.take_any(&["STORED", "VIRTUAL"]) == Some("STORED");
    } else if let Some(word) = cursor.take_any(&["VISIBLE", "INVISIBLE"]) {
        column.invisible = word == "INVISIBLE";
    } else if cursor.sees("CONSTRAINT") || cursor.sees("CHECK") {
        let name = change::constraint_name(cursor)?;
        cursor.expect("CHECK")?;
        constraints.push(change::check(cursor, name)?);
    } else if cursor.sees("REFERENCES") {
        // MySQL 8.4 parses this clause on a column and makes no foreign key of it.
        change::references(cursor, None, None, Vec::new())?;
    } else if cursor.take("BINARY") {
        column.ty.binary = true;
    } else if cursor.take_any(&["COLUMN_FORMAT", "STORAGE"]).is_some() {
        cursor.word()?;
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn make_serial(column: &mut ColumnSpec, constraints: &mut Vec<Change>) {
    column.nullable = Some(false);
    column.auto_increment = Some(AutoIncrement::Sequential);
    constraints.push(Change::AddIndex(IndexSpec::on(&column.name, IndexKind::Unique)));
}

/// Reads CURRENT_TIMESTAMP or a synonym, and returns its digits.
fn now(cursor: &mut Cursor) -> Result<Option<u64>> {
    if cursor.take_any(&["CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP"]).is_none() {
        return Ok(None);
    }
    let mut digits = 0;
    if cursor.take_token(&Token::LParen) && !cursor.take_token(&Token::RParen) {
        digits = cursor.number()?;
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(Some(digits))
}
