//! A change of a row as the records that Debezium's MySQL connector makes of it, with its JSON
//! converter, `schemas.enable=false` and `decimal.handling.mode=string`.

use crate::Identity;
use crate::binlog::shape::Shape;
use crate::binlog::table::RowChange;
use crate::source::Position;
use base::base64;
use bytes::Bytes;
use serde_json::{Value as Json, json};
use sql_types::{Context, DateTime, Kind, Type, Value};
use topics::Record;

const DAY_MICROS: i64 = 86_400_000_000;

/// What the records of one event share.
pub struct Envelope<'a> {
    /// The name of the changefeed.
    pub name: &'a str,
    pub shape: &'a Shape,
    pub identity: &'a Identity,
    pub transaction: u64,
    /// Where the transaction begins.
    pub position: Position,
    /// When it was committed.
    pub time_ms: i64,
}

impl Envelope<'_> {
    /// A deletion is followed by a tombstone, and a new key is a deletion and an insertion.
    /// `number` counts the transaction's earlier records.
    pub fn records(&self, change: &RowChange, number: u64) -> Vec<Record> {
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let [old_key, new_key] = [before, after].map(|row| row.and_then(|row| self.key(row)));
        let record = |key: &Option<Bytes>, value| Record {
            timestamp_ms: self.time_ms,
            key: key.clone(),
            value,
            ..Record::default()
        };
        if before.is_some() && after.is_some() && old_key == new_key {
            return vec![record(&new_key, Some(self.value("u", before, after, number)))];
        }
        let mut records = Vec::new();
        if before.is_some() {
            records.push(record(&old_key, Some(self.value("d", before, None, number))));
            records.extend(old_key.is_some().then(|| record(&old_key, None)));
        }
        if after.is_some() {
            let number = number + records.len() as u64;
            records.push(record(&new_key, Some(self.value("c", None, after, number))));
        }
        records
    }

    /// The record of a row that a snapshot has read.
    pub fn read(&self, row: &[Value], number: u64) -> Record {
        let (key, value) = (self.key(row), Some(self.value("r", None, Some(row), number)));
        Record { timestamp_ms: self.time_ms, key, value, ..Record::default() }
    }

    /// The record that says that all rows of the table are gone. Its key names the table.
    pub fn truncation(&self) -> Record {
        let value = format!("{{{}}}", self.members("t", 0)).into();
        let key = Some(json!([self.shape.name.database, self.shape.name.name]).to_string().into());
        Record { timestamp_ms: self.time_ms, key, value: Some(value), ..Record::default() }
    }

    fn key(&self, row: &[Value]) -> Option<Bytes> {
        let key = &self.shape.key;
        // Two rows must not get the same key.
        let exact =
            |value: &Value, ty: &Type| invalid_date(value).unwrap_or_else(|| field(value, ty));
        (!key.is_empty()).then(|| self.object(row, key.iter().copied(), exact).into())
    }

    fn value(
        &self,
        op: &str,
        before: Option<&[Value]>,
        after: Option<&[Value]>,
        row: u64,
    ) -> Bytes {
        let mut invalid = Json::Null;
        for (side, row) in [("before", before), ("after", after)] {
            for (value, (name, _)) in row.unwrap_or_default().iter().zip(&self.shape.columns) {
                if let Some(text) = invalid_date(value) {
                    invalid[side][name] = text;
                }
            }
        }
        let mut members = self.members(op, row);
        if !invalid.is_null() {
            members += &format!(r#","invalid_dates":{invalid}"#);
        }
        let image = |row: &[Value]| self.object(row, 0..row.len(), field);
        let [before, after] = [before, after].map(|row| row.map_or("null".into(), image));
        format!(r#"{{"before":{before},"after":{after},{members}}}"#).into()
    }

    /// The members of a value that follow its rows.
    fn members(&self, op: &str, row: u64) -> String {
        let (uuid, number) = self.identity.gtid(self.transaction);
        let source = json!({
            "version": env!("CARGO_PKG_VERSION"),
            "connector": "mysql",
            "name": self.name,
            "ts_ms": self.time_ms,
            "snapshot": if op == "r" { "true" } else { "false" },
            "db": self.shape.name.database,
            "table": self.shape.name.name,
            "server_id": self.identity.server_id,
            "gtid": format!("{uuid}:{number}"),
            "file": self.position.file_name(),
            "pos": self.position.offset,
            "row": row,
        });
        let rest = format!(r#""op":"{op}","ts_ms":{},"transaction":null"#, self.time_ms);
        format!(r#""source":{source},{rest}"#)
    }

    /// The members are in the order of the columns.
    fn object(
        &self,
        row: &[Value],
        positions: impl Iterator<Item = usize>,
        field: fn(&Value, &Type) -> Json,
    ) -> String {
        let member = |at: usize| {
            let (name, ty) = &self.shape.columns[at];
            format!("{}:{}", json!(name), field(&row[at], ty))
        };
        format!("{{{}}}", Vec::from_iter(positions.map(member)).join(","))
    }
}

/// Whether a record is one of [`Envelope::truncation`].
pub fn is_truncation(record: &Record) -> bool {
    record.value.as_ref().is_some_and(|value| value.starts_with(br#"{"source":"#))
}

/// The text of a date that does not exist, such as 0000-00-00 or 2020-02-31.
fn invalid_date(value: &Value) -> Option<Json> {
    let (Value::Date(time) | Value::DateTime(time) | Value::Timestamp(time)) = value else {
        return None;
    };
    (!exists(time)).then(|| json!(value.to_text(&Context::default())))
}

fn exists(time: &DateTime) -> bool {
    time.day != 0
        && time.month != 0
        && DateTime::from_unix_micros(time.unix_micros()).day == time.day
}

fn field(value: &Value, ty: &Type) -> Json {
    // Debezium gives a date that does not exist as NULL, or else as the epoch.
    let micros = |time: &DateTime| match exists(time) {
        true => Some(time.unix_micros()),
        false => (!ty.nullable).then_some(0),
    };
    match value {
        Value::Null => Json::Null,
        Value::Int(number) => json!(number),
        Value::UInt(number) => json!(number),
        // Widening it would show digits that it does not have.
        Value::Float(number) => json!(number.to_string().parse::<f64>().ok()),
        Value::Double(number) => json!(number),
        Value::Bits(bits) if ty.kind == Kind::Bit && ty.length == 1 => json!(bits[..] != [0]),
        Value::Bits(bits) => json!(base64::encode(&Vec::from_iter(bits.iter().rev().copied()))),
        Value::Binary(bytes) => json!(base64::encode(bytes)),
        Value::Date(date) => json!(micros(date).map(|it| it.div_euclid(DAY_MICROS))),
        Value::DateTime(time) if ty.scale > 3 => json!(micros(time)),
        Value::DateTime(time) => json!(micros(time).map(|it| it.div_euclid(1000))),
        Value::Timestamp(time) => json!(micros(time).map(|micros| {
            let time = DateTime { digits: ty.scale, ..DateTime::from_unix_micros(micros) };
            time.to_string().replace(' ', "T") + "Z"
        })),
        Value::Time(time) => json!(time.micros),
        Value::Decimal(_) | Value::Text(_) | Value::Enum(..) | Value::Json(_) => {
            json!(value.to_text(&Context::default()))
        }
    }
}
