//! Makes a MySQL replica compare the generated columns of a row with their values here.
//!
//! Such a replica computes them again, whatever values an event has. So where an expression is not
//! [known](super::known) to give the same result there, the row is followed by a statement that
//! reads it back by its key, and fails if a value differs.

use super::generated::{self, UTC};
use super::virtual_dates;
use crate::session::Session;
use crate::text::{hex, quote_name, quote_string};
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use sql_query::schema::{Column, Table};
use sql_replication::replica::documents;
use sql_replication::row_key;
use sql_replication::source::Recorder;
use sql_store::Transaction;
use sql_types::{Context, Kind, Result, SqlMode, TimeZone, Value};
use std::sync::Arc;

/// How much of the list of a document's types is compared. By default, MySQL cuts it off at 1,024.
const TYPES_LENGTH_MAX: usize = 1000;

/// Records the assertion about a row that has just been recorded, if it needs one.
pub fn record(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    row: &[Value],
) -> Result<()> {
    let Some(table) = generated::definition(session, table) else { return Ok(()) };
    let columns = &generated::analysis(session, &table)?.unlisted;
    if columns.is_empty() {
        return Ok(());
    }
    write(session, txn, &table, row, columns, &[])
}

/// The same for a row that a cascade has updated. The replica has run all cascades of an event by
/// then, so the assertion also holds if a later one has deleted the row or changed the inputs again.
pub fn record_cascade(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    (before, after): (&[Value], &[Value]),
) -> Result<()> {
    let is_changed = |at: usize| before[at] != after[at];
    // The assertion of an earlier cascade does not find a row that has moved.
    let has_moved = key_positions(table).into_iter().any(is_changed);
    let analysis = generated::analysis(session, table)?;
    for (column, inputs) in analysis.affected_by(|at| has_moved || is_changed(at)) {
        if analysis.unlisted.contains(&column) {
            write(session, txn, table, after, &[column], inputs)?;
        }
    }
    Ok(())
}

/// Asserts the values of `columns`. With `inputs`, that applies only if the row still has those.
fn write(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    row: &[Value],
    columns: &[usize],
    inputs: &[usize],
) -> Result<()> {
    // The replica computes virtual columns with the settings of the assertion.
    let virtuals = columns.iter().copied().filter(|at| table.columns[*at].is_virtual());
    let settings = match &Vec::from_iter(virtuals)[..] {
        [] => None,
        virtuals => generated::find_settings(session, txn, table, (row, virtuals), SqlMode(0))?,
    };
    let (zone, mode) = settings.unwrap_or_else(|| (UTC.into(), SqlMode::ALLOW_INVALID_DATES));
    let mut cx = Context::default();
    cx.zone = TimeZone::parse(&zone)?;

    let all = |test: fn(&Column, &Value, &Context) -> Result<String>, positions: &[usize]| {
        let tests = positions.iter().map(|at| test(&table.columns[*at], &row[*at], &cx));
        tests.collect::<Result<Vec<_>>>().map(|it| it.join(" AND "))
    };
    let key = key_positions(table);
    let (name, finds) = (quote_name(&table.name.name), all(equals, &key)?);
    let (holds, applies) = (all(is_identical, columns)?, all(is_identical, inputs)?);
    // Without a key, each assertion would make the replica scan the table.
    let mut problem = key.is_empty().then_some("need a primary key");
    for at in columns {
        if virtual_dates::is_unverifiable(session, txn, table, row, *at)? {
            problem.get_or_insert("may differ for a zero or invalid date");
        }
    }
    // With FOR UPDATE, the replica's filters treat the statement as they treat the table's rows.
    let query = match (problem, inputs) {
        (Some(_), _) => format!("FALSE FROM {name} LIMIT 1"),
        (_, []) => format!("{holds} FROM {name} t WHERE {finds}"),
        _ => format!(
            "COUNT(*) = 0 FROM {name} t WHERE {finds} AND {applies} AND ({holds}) IS NOT TRUE"
        ),
    };
    let failure = problem.unwrap_or("differ from the source");
    // UUID_TO_BIN fails with its argument in the message.
    let text = format!(
        "DO UUID_TO_BIN(IF((SELECT {query} FOR UPDATE), NULL, 'generated columns {failure}'))"
    );
    Recorder::assertion(txn, &table.name.database, text, (zone, mode))
}

fn key_positions(table: &Table) -> Vec<usize> {
    let parts = row_key(table).into_iter().flat_map(|key| &key.parts);
    parts.map(|part| table.position(part.column)).collect()
}

/// A condition for which MySQL can use an index.
fn equals(column: &Column, value: &Value, cx: &Context) -> Result<String> {
    let literal = match value {
        Value::Float(_) | Value::Double(_) => format!("{:e}", value.to_f64(cx)?),
        Value::Enum(number, _) => number.cast_signed().to_string(),
        _ if column.ty.kind == Kind::Bit => value.to_u64(cx)?.to_string(),
        _ if column.ty.is_text() => {
            let charset = column.ty.collation.charset().name();
            format!("_{charset} {}", binary_literal(&stored_bytes(column, value, cx)))
        }
        _ => value.to_sql(cx),
    };
    Ok(format!("{} = {literal}", quote_name(&column.name)))
}

/// A condition that also tells apart the values that compare as equal, such as `a` and `A`.
fn is_identical(column: &Column, value: &Value, cx: &Context) -> Result<String> {
    let name = quote_name(&column.name);
    let has_bytes = || match stored_bytes(column, value, cx) {
        short if short.len() <= SHA256_OUTPUT_LEN => {
            format!("CAST({name} AS BINARY) = {}", binary_literal(&short))
        }
        long => format!("UNHEX(SHA2({name}, 256)) = {}", hex(digest(&SHA256, &long).as_ref())),
    };
    Ok(match value {
        Value::Null => format!("{name} <=> NULL"),
        Value::Float(_) | Value::Double(_) => match value.to_f64(cx)? {
            zero @ 0.0 => format!("{name} = 0 AND SIGN(ATAN2({name}, -1)) = {}", zero.signum()),
            number => format!("{name} * 1e0 = {number:e}"),
        },
        Value::Json(document) => {
            let (there, here) = (documents::types_of(&name), documents::types(document));
            let here = quote_string(&here[..here.len().min(TYPES_LENGTH_MAX)]);
            format!("{} AND LEFT({there}, {TYPES_LENGTH_MAX}) = {here}", has_bytes())
        }
        Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Enum(..) | Value::Bits(_) => {
            equals(column, value, cx)?
        }
        _ => has_bytes(),
    })
}

/// A value as a string in the character set of its column.
fn stored_bytes(column: &Column, value: &Value, cx: &Context) -> Vec<u8> {
    let bytes = value.to_bytes(cx);
    match column.ty.is_text() {
        true => column.ty.collation.charset().encode(&bytes).into_owned(),
        false => bytes.into(),
    }
}

fn binary_literal(bytes: &[u8]) -> String {
    if bytes.is_empty() { "''".into() } else { hex(bytes) }
}
