//! The rows that describe tables and views, in the order of the columns in `system_tables`.

use super::statistics;
use futures_util::future::try_join_all;
use sql_ddl::table_definition::create_table::{action_name, default_text, now_text};
use sql_ddl::table_definition::indexes;
use sql_ddl::table_definition::indexes::public_indexes;
use sql_engine::access::{self, INFORMATION_SCHEMA};
use sql_engine::catalog::{Catalog, Object, StoredTable, StoredView};
use sql_engine::listing::{Row, row};
use sql_engine::schema::is_hidden;
use sql_engine::session::Session;
use sql_query::schema::{AutoIncrement, Column, ColumnDefault, Index, IndexId, Table, TableName};
use sql_query::{layout, store_error};
use sql_types::{Context, DateTime, Kind, Result, Type, Value};

const NULL: Value = Value::Null;

/// The next id of a table's AUTO_INCREMENT column, if it counts.
pub async fn next_id(session: &Session, table: &Table) -> Result<Option<u64>> {
    if !table.columns.iter().any(|it| it.auto_increment == Some(AutoIncrement::Sequential)) {
        return Ok(None);
    }
    let last = session.engine().store.counter(&layout::auto_increment_counter(table.id)).await;
    Ok(Some(last.map_err(store_error)?.saturating_add(1)))
}

pub async fn tables(session: &Session, objects: Vec<&Object>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for chunk in objects.chunks(64) {
        let mut pending = Vec::new();
        for object in chunk {
            pending.push(table_row(session, object));
        }
        rows.extend(try_join_all(pending).await?);
    }
    Ok(rows)
}

pub fn system_view(name: &str) -> Row {
    let name = TableName { database: INFORMATION_SCHEMA.into(), name: name.into() };
    view_row(&name, "SYSTEM VIEW", 0, "")
}

/// The row of PARTITIONS for a row of TABLES that has no named partitions.
pub fn partition(table: &Row) -> Row {
    let sizes =
        table[7..13].iter().map(|it| if it.is_null() { Value::UInt(0) } else { it.clone() });
    let (names, times) = (table[..3].to_vec(), table[14..17].to_vec());
    [names, vec![NULL; 9], sizes.collect(), times, row![NULL, "", "", NULL]].concat()
}

pub fn columns(session: &Session, catalog: &Catalog, object: &Object) -> Vec<Row> {
    match object {
        Object::Table(stored) => table_columns(session, &stored.table, &session.new_context()),
        Object::View(stored) => view_columns(session, catalog, stored).unwrap_or_default(),
    }
}

pub fn table_columns(session: &Session, table: &Table, cx: &Context) -> Vec<Row> {
    let granted = [access::SELECT, access::INSERT, access::UPDATE, access::REFERENCES];
    let granted = granted.iter().filter(|action| match &*table.name.database {
        INFORMATION_SCHEMA => **action == access::SELECT,
        _ => table.temporary || session.access().may(action, &table.name),
    });
    let granted = Vec::from_iter(granted.map(|action| action.name)).join(",");
    let shown = table.columns.iter().filter(|column| !is_hidden(column));
    (1..)
        .zip(shown)
        .map(|(number, column)| column_row(table, column, number, &granted, cx))
        .collect()
}

pub fn view_columns(session: &Session, catalog: &Catalog, stored: &StoredView) -> Result<Vec<Row>> {
    let cx = session.new_context();
    let table = sql_ddl::view_columns::describe_view(session, catalog, &stored.view, &cx)?;
    Ok(table_columns(session, &table, &cx))
}

pub fn view(session: &Session, catalog: &Catalog, object: &Object) -> Option<Row> {
    let Object::View(stored) = object else { return None };
    let TableName { database, name } = stored.view.name.clone();
    let is_shown = session.access().sees_definition(&stored.view.name, &stored.definer);
    let query = if is_shown { &*stored.view.query } else { "" };
    let charset = ("utf8mb4", stored.view.collation.unwrap_or_default().name());
    let definer = stored.shown_definer(session.access().definer_for(&stored.definer));
    let definer = format!("{}@{}", definer.user, definer.host);
    let security = stored.security();
    let check = if stored.view.checks_writes { "CASCADED" } else { "NONE" };
    let updatable = yes_no(sql_ddl::view_columns::is_updatable(session, catalog, &stored.view));
    let start = row!["def", database, name, query, check, updatable];
    Some([start, row![definer, security, charset.0, charset.1]].concat())
}

pub fn statistics(session: &Session, stored: &StoredTable) -> Vec<Row> {
    let (table, known) = (&*stored.table, session.statistics_of(stored));
    let (database, name, mut rows) = (&*table.name.database, &*table.name.name, Vec::new());
    for index in public_indexes(table) {
        for (number, part) in (1_u64..).zip(&index.parts) {
            let column = indexes::column_of(table, part);
            let expression = column.generated.as_ref().filter(|_| is_hidden(column));
            let mut row =
                row!["def", database, name, !index.unique, database, &*index.name, number];
            row.extend(row![
                expression.is_none().then_some(&*column.name),
                index.fulltext.is_none().then_some(if part.descending { "D" } else { "A" }),
                statistics::cardinality(&known, index, number as usize),
                part.prefix.map(i64::from),
                NULL,
                if column.ty.nullable { "YES" } else { "" },
                match index.fulltext {
                    Some(_) => "FULLTEXT",
                    None if column.ty.is_spatial() => "SPATIAL",
                    None => "BTREE",
                },
                "",
                &*index.comment,
                yes_no(!index.invisible),
                expression.map(|generated| &*generated.expression),
            ]);
            rows.push(row);
        }
    }
    rows
}

pub fn key_columns(table: &Table) -> Vec<Row> {
    let (database, mut rows) = (&*table.name.database, Vec::new());
    let mut push = |constraint: &str, column: &Column, number: u64, target: Row| {
        let own = row!["def", database, constraint, "def", database, &*table.name.name];
        rows.push([own, row![&*column.name, number], target].concat());
    };
    for index in public_indexes(table).filter(|index| index.unique) {
        let parts = (1..).zip(index.parts.iter().map(|part| indexes::column_of(table, part)));
        for (number, column) in parts.filter(|(_, column)| !is_hidden(column)) {
            push(&index.name, column, number, vec![NULL; 4]);
        }
    }
    for key in &table.foreign_keys {
        for (number, (id, target)) in (1..).zip(key.columns.iter().zip(&key.parent_columns)) {
            let target = row![number, &*key.parent.database, &*key.parent.name, &**target];
            push(&key.name, &table.columns[table.position(*id)], number, target);
        }
    }
    rows
}

pub fn constraints(table: &Table) -> Vec<Row> {
    let kind = |index: &Index| if index.id == IndexId::PRIMARY { "PRIMARY KEY" } else { "UNIQUE" };
    let keys = public_indexes(table).filter(|it| it.unique).map(|it| (&it.name, kind(it), true));
    let foreign = table.foreign_keys.iter().map(|key| (&key.name, "FOREIGN KEY", true));
    let checks = table.checks.iter().map(|check| (&check.name, "CHECK", check.enforced));
    let (database, table) = (&*table.name.database, &*table.name.name);
    let row = |(name, kind, enforced): (&String, &str, bool)| {
        row!["def", database, &**name, database, table, kind, yes_no(enforced)]
    };
    keys.chain(foreign).chain(checks).map(row).collect()
}

pub fn checks(table: &Table) -> Vec<Row> {
    let database = &*table.name.database;
    table.checks.iter().map(|it| row!["def", database, &*it.name, &*it.expression]).collect()
}

pub fn references(catalog: &Catalog, table: &Table) -> Vec<Row> {
    let mut rows = Vec::new();
    for key in &table.foreign_keys {
        let index = catalog.table(&key.parent).and_then(|parent| {
            let parent = &parent.table;
            let positions = key.parent_columns.iter().filter_map(|name| parent.column_named(name));
            let ids: Vec<_> = positions.map(|position| parent.columns[position].id).collect();
            parent.indexes.iter().find(|index| indexes::begins_with(index, &ids))
        });
        let mut row = row!["def", &*table.name.database, &*key.name, "def", &*key.parent.database];
        row.extend(row![index.map(|index| &*index.name), "NONE", action_name(key.on_update)]);
        row.extend(row![action_name(key.on_delete), &*table.name.name, &*key.parent.name]);
        rows.push(row);
    }
    rows
}

fn yes_no(yes: bool) -> &'static str {
    if yes { "YES" } else { "NO" }
}

fn time(micros: i64) -> Value {
    Value::DateTime(DateTime { micros: 0, digits: 0, ..DateTime::from_unix_micros(micros) })
}

async fn table_row(session: &Session, object: &Object) -> Result<Row> {
    let stored @ StoredTable { table, options, created_micros, .. } = match object {
        Object::Table(stored) => &**stored,
        Object::View(it) => return Ok(view_row(&it.view.name, "VIEW", it.created_micros, "VIEW")),
    };
    let options = options.iter().map(|(name, value)| format!("{}={value}", name.to_lowercase()));
    let partitioned = table.partitioning.as_ref().map(|_| "partitioned".to_owned());
    let options = options.chain(partitioned).collect::<Vec<_>>().join(" ");
    let mut row = row!["def", &*table.name.database, &*table.name.name, "BASE TABLE", "InnoDB"];
    let known = session.statistics_of(stored);
    row.extend(row![10_i64, "Dynamic"]);
    row.extend(statistics::sizes(stored, &known, known.rows));
    row.extend(row![next_id(session, table).await?, time(*created_micros), NULL, NULL]);
    row.extend(row![&*table.collation, NULL, options, &*table.comment]);
    Ok(row)
}

fn view_row(name: &TableName, kind: &str, created_micros: i64, comment: &str) -> Row {
    let start = row!["def", &*name.database, &*name.name, kind];
    [start, vec![NULL; 10], vec![time(created_micros)], vec![NULL; 5], row![comment]].concat()
}

fn column_row(table: &Table, column: &Column, number: u64, privileges: &str, cx: &Context) -> Row {
    let ty = &column.ty;
    let mut row = row!["def", &*table.name.database, &*table.name.name, &*column.name, number];
    row.extend(row![default_text(column, cx), yes_no(column.ty.nullable), ty.name()]);
    row.extend(sizes(ty));
    row.extend(row![
        ty.is_text().then(|| ty.collation.charset().name()),
        ty.is_text().then(|| ty.collation.name()),
        ty.sql(),
        key_kind(table, column),
        extra(column),
        privileges,
        &*column.comment,
        column.generated.as_ref().map_or("", |generated| &generated.expression),
        ty.spatial.and_then(|it| it.srid).map(u64::from),
    ]);
    row
}

/// The lengths in characters and in bytes, the precision, the scale and the digits of a time.
pub fn sizes(ty: &Type) -> Row {
    let bytes = (ty.is_string() && !ty.is_spatial()).then(|| ty.max_bytes() as i64);
    let characters = bytes.map(|bytes| if ty.is_blob() { bytes } else { ty.length.into() });
    let has_scale =
        (ty.is_numeric() && !matches!(ty.kind, Kind::Bit | Kind::Year)) && ty.scale <= 30;
    let has_digits = matches!(ty.kind, Kind::Time | Kind::DateTime | Kind::Timestamp);
    let [scale, digits] = [has_scale, has_digits].map(|has| has.then_some(u64::from(ty.scale)));
    row![characters, bytes, ty.precision().map(u64::from), scale, digits]
}

fn key_kind(table: &Table, column: &Column) -> &'static str {
    // Without a primary key, the first unique key that cannot hold NULL is shown as one.
    let identifies = |index: &&Index| {
        let is_whole = |part| !indexes::column_of(table, part).ty.nullable && part.prefix.is_none();
        index.unique && index.parts.iter().all(is_whole)
    };
    let primary = table.primary_key().or_else(|| public_indexes(table).find(identifies));
    let led = || public_indexes(table).filter(|index| index.parts[0].column == column.id);
    match () {
        () if primary.is_some_and(|key| key.parts.iter().any(|it| it.column == column.id)) => "PRI",
        () if led().any(|index| index.unique && index.parts.len() == 1) => "UNI",
        () if led().next().is_some() => "MUL",
        () => "",
    }
}

fn extra(column: &Column) -> String {
    let computed =
        matches!(column.default, Some(ColumnDefault::Now | ColumnDefault::Expression(_)));
    let stored = column.generated.as_ref().map(|generated| generated.stored);
    let words = [
        (column.auto_increment.is_some(), "auto_increment".to_owned()),
        (computed, "DEFAULT_GENERATED".into()),
        (column.on_update_now, format!("on update {}", now_text(&column.ty))),
        (stored == Some(true), "STORED GENERATED".into()),
        (stored == Some(false), "VIRTUAL GENERATED".into()),
        (column.invisible, "INVISIBLE".into()),
    ];
    let words = words.into_iter().filter_map(|(applies, word)| applies.then_some(word));
    words.collect::<Vec<_>>().join(" ")
}
