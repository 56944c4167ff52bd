//! `ANALYZE TABLE … UPDATE HISTOGRAM` and `DROP HISTOGRAM`.
//!
//! The planner has histograms of its own for all columns. Those that a user asks for are kept in
//! MySQL's format for `information_schema.COLUMN_STATISTICS`. Only they are listed there, because
//! mysqldump writes an ANALYZE statement for each one that it finds.

use serde_json::json;
use sql_engine::access;
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::Histogram;
use sql_engine::listing::{Listing, row};
use sql_engine::results::{Done, ResultSink};
use sql_engine::session::Session;
use sql_engine::syntax::HistogramChange;
use sql_engine::syntax::cursor::Name;
use sql_query::schema::{Column, ColumnId, Table, TableName};
use sql_query::statistics::{Effort, Frequencies};
use sql_types::{Context, DateTime, Function, Kind, Result, Type, Value};

/// The histograms of one table, which every node keeps in memory, are not longer than this.
const BYTES_MAX: usize = 512 << 10;
/// The columns of one statement.
const COLUMNS_MAX: usize = 64;
/// latin1_swedish_ci, which MySQL names for values that are not text.
const NUMBERS_COLLATION: u16 = 8;

/// A histogram that is to be made.
#[derive(Clone, Copy)]
pub struct Wanted {
    pub column: ColumnId,
    pub buckets: u64,
    pub is_automatic: bool,
}

/// Lines of the result: whether each is an error, and its text.
type Lines = Vec<(bool, String)>;

pub async fn run(
    session: &mut Session,
    cx: &mut Context,
    (names, change): (&[Name], &HistogramChange),
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    session.transactions.commit().await?;
    let names = names.iter().map(|name| session.resolve(name)).collect::<Result<Vec<_>>>()?;
    for name in &names {
        session.access().require(&access::SELECT, name)?;
        session.access().require(&access::INSERT, name)?;
    }
    session.refresh().await?;
    let (table, lines) = match &names[..] {
        [name] => {
            let lines = match apply(session, cx, name, change).await {
                Err(error) if matches!(error.code, 1049 | 1146 | 1347) => {
                    vec![(true, error.message)]
                }
                lines => lines?,
            };
            (format!("{}.{}", name.database, name.name), lines)
        }
        _ => {
            let message = "Only one table can be specified while modifying histogram statistics.";
            (String::new(), vec![(true, message.into())])
        }
    };
    let kind = |is_error| if is_error { "Error" } else { "status" };
    let rows =
        lines.into_iter().map(|(is_error, text)| row![&*table, "histogram", kind(is_error), text]);
    Listing::with("Table,Op,Msg_type,Msg_text", rows.collect()).send(session, sink).await
}

/// The histograms that are made again with each sample.
pub fn automatic(stored: &StoredTable) -> Vec<Wanted> {
    let all = stored.current_histograms().filter(|(_, it)| it.is_automatic);
    let wanted =
        all.map(|(_, it)| Wanted { column: it.column, buckets: it.buckets, is_automatic: true });
    wanted.take(COLUMNS_MAX).collect()
}

/// Whether a column of this type can have a histogram.
pub fn has_order(ty: &Type) -> bool {
    ty.kind != Kind::Json && !ty.is_spatial()
}

/// Puts new histograms in place of the old ones of their columns, as far as they fit.
pub fn replace(stored: &mut StoredTable, new: Vec<Histogram>) {
    let mut all = Vec::from_iter(stored.current_histograms().map(|(_, it)| it.clone()));
    for histogram in new {
        all.retain(|it| it.column != histogram.column);
        if all.iter().chain([&histogram]).map(|it| it.json.len()).sum::<usize>() <= BYTES_MAX {
            all.push(histogram);
        }
    }
    stored.histograms = all;
}

/// Makes a histogram in MySQL's format. `rate` is the share of the rows that were sampled.
pub fn build(
    column: &Column,
    wanted: Wanted,
    (found, rate): (&Frequencies, f64),
    cx: &Context,
) -> Result<Histogram> {
    let (Wanted { buckets, is_automatic, .. }, ty) = (wanted, &column.ty);
    let is_singleton = found.values.len() as u64 <= buckets;
    let (mut all, mut sum, mut first) = (Vec::new(), 0.0, 0);
    for (at, (value, share)) in found.values.iter().enumerate() {
        sum += share;
        let end = (1.0 - found.nulls) * (all.len() + 1) as f64 / buckets as f64;
        let is_full = sum >= end - 1e-12 && all.len() as u64 + 1 < buckets;
        if is_singleton {
            all.push(json!([shown(value, cx)?, sum.min(1.0)]));
        } else if is_full || at + 1 == found.values.len() {
            let distinct = (at + 1 - first) as u64 * found.distinct / found.values.len() as u64;
            let (low, high) = (shown(&found.values[first].0, cx)?, shown(value, cx)?);
            all.push(json!([low, high, sum.min(1.0), distinct.max(1)]));
            first = at + 1;
        }
    }
    let now = Value::DateTime(DateTime::from_unix_micros(cx.now_micros));
    let json = json!({
        "buckets": all,
        "data-type": type_name(ty),
        "auto-update": is_automatic,
        "null-values": found.nulls,
        "collation-id": if ty.is_string() { ty.collation.id() } else { NUMBERS_COLLATION },
        "last-updated": shown(&now, cx)?,
        "sampling-rate": rate,
        "histogram-type": if is_singleton { "singleton" } else { "equi-height" },
        "number-of-buckets-specified": buckets,
    });
    Ok(Histogram { column: column.id, ty: ty.sql(), buckets, is_automatic, json: json.to_string() })
}

async fn apply(
    session: &mut Session,
    cx: &mut Context,
    name: &TableName,
    change: &HistogramChange,
) -> Result<Lines> {
    let stored = session.base_table(name)?;
    if stored.table.temporary {
        return Ok(vec![(
            true,
            "Cannot create histogram statistics for a temporary table.".into(),
        )]);
    }
    let mut columns = change.columns.clone();
    columns.sort();
    let Some(buckets) = change.buckets else { return remove(session, name, &columns).await };
    let positions = Vec::from_iter(columns.iter().map(|name| eligible(&stored.table, name)));
    let wanted = positions.iter().flatten().take(COLUMNS_MAX);
    let is_automatic = change.is_automatic;
    let wanted = Vec::from_iter(wanted.map(|&at| Wanted {
        column: stored.table.columns[at].id,
        buckets,
        is_automatic,
    }));
    let mut made = Vec::new();
    if !wanted.is_empty() {
        let sampled = super::sample(session, cx, name, Effort::Requested, &wanted).await?;
        made = sampled.histograms.clone();
        super::store(session, vec![sampled]).await?;
    }
    let now = session.base_table(name)?;
    let is_stored = |position: usize| {
        let own = |it: &&Histogram| it.column == stored.table.columns[position].id;
        made.iter().find(own).is_some_and(|it| now.histograms.contains(it))
    };
    let line = |(name, position): (&String, std::result::Result<usize, &str>)| match position {
        Ok(at) if is_stored(at) => {
            (false, format!("Histogram statistics created for column '{name}'."))
        }
        Ok(_) => (
            true,
            format!(
                "Unable to build histogram statistics for column '{name}': a statement makes at most \
             {COLUMNS_MAX}, and a table keeps at most {BYTES_MAX} bytes of them."
            ),
        ),
        Err(fault) => (true, format!("The column '{name}' {fault}.")),
    };
    Ok(columns.iter().zip(positions).map(line).collect())
}

async fn remove(session: &mut Session, name: &TableName, columns: &[String]) -> Result<Lines> {
    let mut edit = session.edit_catalog().await?;
    let (mut stored, mut lines) =
        (StoredTable::clone(edit.catalog().base_table(name)?), Vec::new());
    replace(&mut stored, Vec::new());
    for name in columns {
        let id = stored.table.column_named(name).map(|at| stored.table.columns[at].id);
        lines.push(match stored.histograms.iter().position(|it| Some(it.column) == id) {
            Some(at) => {
                stored.histograms.remove(at);
                (false, format!("Histogram statistics removed for column '{name}'."))
            }
            None => (true, format!("No histogram statistics found for column '{name}'.")),
        });
    }
    edit.put_table(stored)?;
    edit.commit().await?;
    session.refresh().await.map(|()| lines)
}

/// The position of a column, or why MySQL makes no histogram of it.
fn eligible(table: &Table, name: &str) -> std::result::Result<usize, &'static str> {
    let position = table.column_named(name).ok_or("does not exist")?;
    let column = &table.columns[position];
    let mut unique = table.indexes.iter().filter(|index| index.unique);
    if !has_order(&column.ty) {
        Err("has an unsupported data type")
    } else if unique.any(|it| matches!(&it.parts[..], [part] if part.column == column.id)) {
        Err("is covered by a single-part unique index")
    } else {
        Ok(position)
    }
}

fn type_name(ty: &Type) -> &'static str {
    match ty.kind {
        Kind::Enum | Kind::Set | Kind::Decimal | Kind::Date | Kind::Time => ty.name(),
        Kind::Float | Kind::Double => "double",
        Kind::BigInt if ty.unsigned => "uint",
        _ if ty.has_date() => "datetime",
        _ if ty.is_string() => "string",
        _ => "int",
    }
}

fn shown(value: &Value, cx: &Context) -> Result<serde_json::Value> {
    Ok(match value {
        Value::Int(number) => json!(number),
        Value::UInt(number) | Value::Enum(number, _) => json!(number),
        Value::Bits(_) => json!(value.to_u64(cx)?),
        Value::Float(_) | Value::Double(_) | Value::Decimal(_) => json!(value.to_f64(cx)?),
        Value::DateTime(time) | Value::Timestamp(time) => {
            json!(Value::DateTime(DateTime { digits: 6, ..*time }).to_text(cx))
        }
        Value::Time(time) => json!(Value::Time(sql_types::Time { digits: 6, ..*time }).to_text(cx)),
        Value::Text(bytes) | Value::Binary(bytes) => {
            let encode = Function::resolve("to_base64", &[Type::varbinary(255).into()], cx)?;
            let text = encode.call(&[Value::Binary(bytes.clone())], cx)?.to_text(cx);
            json!(format!("base64:type254:{}", text.replace('\n', "")))
        }
        other => json!(other.to_text(cx)),
    })
}
