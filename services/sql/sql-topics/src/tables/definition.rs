//! The columns of a topic's table, and of `underpin_groups.offsets`.

use super::{GROUPS, TOPICS, fields};
use schemas::Field;
use sql_query::schema::{
    Column, ColumnId, Index, IndexId, IndexPart, IndexState, Table, TableId, TableKind, TableName,
};
use sql_types::{Collation, Kind, Type, Value};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, LazyLock};

/// The columns that every topic has. Those of its schema follow.
pub const OWN_COLUMNS: [&str; 6] =
    ["_partition", "_offset", "_timestamp", "_key", "_value", "_headers"];
/// As many columns as InnoDB allows.
const COLUMNS_MAX: usize = 1_017;
/// The rows of the offsets are stored under this id, so it must never change.
const OFFSETS_ID: TableId = TableId(u64::from_be_bytes(*b"\xffoffsets"));

/// The table `underpin_groups.offsets`. Its rows are stored, so its columns keep their ids.
pub fn offsets_table() -> Arc<Table> {
    static TABLE: LazyLock<Arc<Table>> = LazyLock::new(|| {
        let exact = Collation::from_name("utf8mb4_0900_bin").expect("it is built in");
        let columns = [
            ("group_id", Type::varchar(1_000, exact)),
            ("topic", Type::varchar(249, exact)),
            ("partition_id", Type::new(Kind::Int)),
            ("next_offset", Type::bigint()),
        ];
        let columns = columns.into_iter().map(|(name, ty)| (name, ty.not_null()));
        let mut table = table(OFFSETS_ID, (GROUPS, "offsets"), TableKind::Offsets, columns);
        let part = |it: &Column| IndexPart { column: it.id, prefix: None, descending: false };
        table.indexes.push(Index {
            id: IndexId::PRIMARY,
            name: "PRIMARY".into(),
            parts: table.columns[..3].iter().map(part).collect(),
            unique: true,
            state: IndexState::Public,
            revision: sql_query::revision::REVISION,
            invisible: false,
            comment: String::new(),
            fulltext: None,
        });
        Arc::new(table)
    });
    Arc::clone(&TABLE)
}

/// Every column takes NULL, which is what ORMs send for the attributes that were not set.
pub fn topic_table(topic: &str, schema: Option<u32>, fields: &[Field]) -> Arc<Table> {
    let timestamp = Type { kind: Kind::Timestamp, ..Type::datetime(3) };
    let types = [
        Type::new(Kind::Int),
        Type::bigint(),
        timestamp,
        fields::blob(),
        fields::blob(),
        Type::json(),
    ];
    let of_schema = fields.iter().map(|field| (&*field.name, fields::column_type(field.kind)));
    let columns = OWN_COLUMNS.into_iter().zip(types).chain(of_schema);
    // The id only tells the tables of one statement apart.
    let mut hasher = DefaultHasher::new();
    topic.hash(&mut hasher);
    let columns = columns.map(|(name, ty)| (name, ty.with_nullable(true)));
    Arc::new(table(TableId(hasher.finish()), (TOPICS, topic), TableKind::Topic { schema }, columns))
}

/// The fields that can be columns. SQL cannot tell names apart that differ only in case, so
/// none of those is a column.
pub fn usable(mut fields: Vec<Field>) -> Vec<Field> {
    let mut counts = BTreeMap::from(OWN_COLUMNS.map(|name| (name.to_owned(), 1_u32)));
    fields.iter().for_each(|field| *counts.entry(field.name.to_lowercase()).or_default() += 1);
    fields.retain(|field| !field.name.is_empty() && counts[&field.name.to_lowercase()] == 1);
    fields.truncate(COLUMNS_MAX - OWN_COLUMNS.len());
    fields
}

fn table<'a>(
    id: TableId,
    (database, name): (&str, &str),
    kind: TableKind,
    columns: impl Iterator<Item = (&'a str, Type)>,
) -> Table {
    let column = |(id, (name, ty)): (u32, (&str, Type))| Column {
        id: ColumnId(id),
        name: name.to_owned(),
        ty,
        default: None,
        absent_value: Value::Null,
        on_update_now: false,
        auto_increment: None,
        generated: None,
        invisible: false,
        comment: String::new(),
    };
    let columns: Vec<Column> = (1..).zip(columns).map(column).collect();
    Table {
        id,
        name: TableName { database: database.to_owned(), name: name.to_owned() },
        kind,
        next_column_id: columns.len() as u32 + 1,
        columns,
        indexes: Vec::new(),
        foreign_keys: Vec::new(),
        checks: Vec::new(),
        temporary: false,
        collation: Collation::DEFAULT.name().to_owned(),
        comment: String::new(),
        next_index_id: 1,
        partitioning: None,
    }
}
