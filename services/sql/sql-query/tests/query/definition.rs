//! Just enough of CREATE TABLE and CREATE VIEW for these tests. The real DDL is in `sql-ddl`.

use std::sync::Arc;

use sql_types::{Context, Declaration, Kind, Type, Value};
use underpin_sql_query::Relation;
use underpin_sql_query::schema::*;

/// A view must list its columns.
pub fn create(sql: &str, number: usize, hides_indexes: bool) -> (String, Relation) {
    let short = sql.split(' ').nth(2).unwrap().to_owned();
    let name = TableName { database: "d".into(), name: short.clone() };
    if sql.starts_with("CREATE VIEW") {
        let (columns, query) = (list(sql, "VIEW"), sql.split_once(" AS ").unwrap().1.into());
        let view = View {
            name,
            query,
            default_database: Some("d".into()),
            columns,
            definer: None,
            authors: Default::default(),
            materialized: false,
            checks_writes: false,
            collation: None,
            expanded: false,
        };
        return (short, Relation::View(Arc::new(view)));
    }
    let mut table = Table {
        id: TableId(number as u64),
        name,
        columns: Vec::new(),
        indexes: Vec::new(),
        foreign_keys: Vec::new(),
        checks: Vec::new(),
        temporary: false,
        collation: String::new(),
        comment: String::new(),
        next_column_id: 0,
        next_index_id: 0,
        partitioning: None,
        kind: Default::default(),
    };
    for item in list(sql, "TABLE") {
        let first = item.split(' ').next().unwrap();
        match first {
            "PRIMARY" | "UNIQUE" | "KEY" => {
                add_index(&mut table, first, &list(&item, first), hides_indexes)
            }
            "FOREIGN" => add_foreign_key(&mut table, &item),
            "CHECK" => {
                let expression = list(&item, "CHECK").join(", ");
                table.checks.push(Check { name: "c".into(), expression, enforced: true });
            }
            name => {
                table.columns.push(column(name, &item, table.columns.len()));
                if item.contains("PRIMARY KEY") {
                    add_index(&mut table, "PRIMARY", &[name.into()], false);
                }
            }
        }
    }
    (short, Relation::Table(Arc::new(table)))
}

/// Returns the items in the first parentheses after `word`.
fn list(text: &str, word: &str) -> Vec<String> {
    let (mut items, mut depth) = (vec![String::new()], 0);
    for c in text.split_once(word).unwrap().1.split_once('(').unwrap().1.chars() {
        depth += i32::from(c == '(') - i32::from(c == ')');
        match c {
            _ if depth < 0 => break,
            ',' if depth == 0 => items.push(String::new()),
            _ => items.last_mut().unwrap().push(c),
        }
    }
    items.iter().map(|item| item.trim().into()).collect()
}

fn column(name: &str, item: &str, id: usize) -> Column {
    let declared = item.split(' ').nth(1).unwrap();
    let kind = match declared.split('(').next().unwrap() {
        "TINYINT" => Kind::TinyInt,
        "INT" => Kind::Int,
        "BIGINT" => Kind::BigInt,
        "DECIMAL" => Kind::Decimal,
        "VARCHAR" => Kind::VarChar,
        "DATE" => Kind::Date,
        "DATETIME" => Kind::DateTime,
        "TIMESTAMP" => Kind::Timestamp,
        "ENUM" => Kind::Enum,
        "JSON" => Kind::Json,
        other => panic!("unknown type {other}"),
    };
    let mut sizes = declared.split(['(', ',', ')']).filter_map(|size| size.parse().ok());
    let (length, scale) = (sizes.next(), sizes.next());
    let labels = declared.split('\'').skip(1).step_by(2).map(String::from).collect();
    let ty =
        Type::declare(name, Declaration { kind, length, scale, labels, ..Declaration::default() });
    let ty = ty.unwrap().with_nullable(!item.contains("NOT NULL"));
    let default = item.split_once(" DEFAULT ").map(|(_, value)| match value.starts_with('(') {
        true => ColumnDefault::Expression(value.into()),
        false => {
            let value = Value::from(value.trim_matches('\''));
            ColumnDefault::Value(
                sql_types::store(value, &ty, name, 1, &Context::default()).unwrap(),
            )
        }
    });
    let generated = item.contains(" AS (").then(|| Generated {
        expression: list(item, " AS").join(", "),
        stored: item.contains("STORED"),
    });
    Column {
        id: ColumnId(id as u32),
        name: name.into(),
        ty,
        default,
        absent_value: Value::Null,
        on_update_now: false,
        auto_increment: item.contains("AUTO_INCREMENT").then_some(AutoIncrement::Sequential),
        generated,
        invisible: false,
        comment: String::new(),
    }
}

pub fn add_index(table: &mut Table, kind: &str, parts: &[String], invisible: bool) {
    let primary = kind == "PRIMARY";
    let parts = parts.iter().map(|part| {
        let words: Vec<&str> = part.split([' ', '(', ')']).collect();
        let at = table.column_named(words[0]).unwrap();
        table.columns[at].ty.nullable &= !primary;
        let prefix = words.iter().find_map(|word| word.parse().ok());
        IndexPart { column: table.columns[at].id, prefix, descending: words.contains(&"DESC") }
    });
    let parts: Vec<IndexPart> = parts.collect();
    let first = &table.columns[table.position(parts[0].column)].name;
    table.indexes.push(Index {
        id: if primary { IndexId::PRIMARY } else { IndexId(table.indexes.len() as u32 + 1) },
        name: if primary { kind.into() } else { first.clone() },
        parts,
        unique: kind != "KEY",
        state: IndexState::Public,
        fulltext: None,
        revision: underpin_sql_query::revision::REVISION,
        invisible: invisible && !primary,
        comment: String::new(),
    });
}

fn add_foreign_key(table: &mut Table, item: &str) {
    let action = |event: &str| match item.split_once(event).map_or("", |(_, rest)| rest) {
        rest if rest.starts_with("CASCADE") => ReferentialAction::Cascade,
        rest if rest.starts_with("SET NULL") => ReferentialAction::SetNull,
        _ => ReferentialAction::NoAction,
    };
    let names = list(item, "FOREIGN");
    add_index(table, "KEY", &names, false);
    let columns = names.iter().map(|name| table.columns[table.column_named(name).unwrap()].id);
    let parent = item.split_once("REFERENCES ").unwrap().1.split(' ').next().unwrap();
    let key = ForeignKey {
        name: "f".into(),
        columns: columns.collect(),
        parent: TableName { database: "d".into(), name: parent.into() },
        parent_columns: list(item, "REFERENCES"),
        on_delete: action("ON DELETE "),
        on_update: action("ON UPDATE "),
    };
    table.foreign_keys.push(key);
}
