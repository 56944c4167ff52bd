//! The rows of `information_schema.PARTITIONS`.

use super::{definitions, statistics};
use sql_ddl::table_definition::partition_text::{description, expression, method};
use sql_engine::catalog::Catalog;
use sql_engine::listing::{Row, row};
use sql_engine::session::Session;
use sql_query::schema::TableName;
use sql_types::{Context, Value};

/// The rows for one row of TABLES. A view or a table without partitions has one without a name.
pub fn rows(session: &Session, catalog: &Catalog, table: &Row, cx: &Context) -> Vec<Row> {
    let (unnamed, text) = (definitions::partition(table), |at: usize| table[at].to_text(cx));
    let stored = catalog.table(&TableName { database: text(1), name: text(2) });
    let Some((stored, all)) = stored.and_then(|it| Some((it, it.table.partitioning.as_ref()?)))
    else {
        return vec![unnamed];
    };
    let known = session.statistics_of(stored);
    let counts = known.partitions.iter();
    let counts =
        std::collections::HashMap::<_, _>::from_iter(counts.map(|(name, rows)| (name, *rows)));
    let rows = (1_u64..).zip(&all.partitions).map(|(number, it)| {
        let count = counts.get(&it.name).copied().unwrap_or(0);
        let place = row![&*it.name, Value::Null, number, Value::Null, method(all), Value::Null];
        let values = row![expression(all), Value::Null, description(all, it, cx)];
        let sizes = statistics::sizes(stored, &known, count);
        let end = row![&*it.comment, "default", Value::Null];
        [&unnamed[..3], &place, &values, &sizes, &unnamed[18..22], &end].concat()
    });
    rows.collect()
}
