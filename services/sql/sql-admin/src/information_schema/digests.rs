//! `performance_schema.events_statements_summary_by_digest`.

use super::missing_node;
use kit::resources::memory;
use sql_engine::access;
use sql_engine::digests::{Sums, TABLE};
use sql_engine::listing::{Row, row};
use sql_engine::schema::system_tables::{PERFORMANCE_SCHEMA, monitoring_table};
use sql_engine::session::Session;
use sql_engine::syntax::cursor::Name;
use sql_query::schema::TableName;
use sql_types::{Context, DateTime, Level, Result, Value};

/// About what one row takes.
const ROW_BYTES: usize = 4 << 10;

/// The rows of all nodes that answer, the costliest first.
pub async fn rows(session: &mut Session) -> Result<Vec<Row>> {
    let (mut all, missing) = session.engine().digests.read().await;
    memory::hold(all.len() * ROW_BYTES).await?;
    let warnings = missing.into_iter().map(|node| missing_node(node, "its statements are missing"));
    session.warn_at_end(warnings.collect());
    all.sort_by_key(|sums| std::cmp::Reverse(sums.total_nanos));
    Ok(all.into_iter().map(row).collect())
}

/// Whether a statement names this table.
pub fn is_named(session: &Session, name: &Name) -> bool {
    session.resolve(name).is_ok_and(|name| name == own_name())
        && !session.tables.is_temporary(&own_name())
        && monitoring_table(session.catalog(), &own_name()).is_some()
}

/// TRUNCATE, which is not written to the binlog.
pub async fn truncate(session: &mut Session, cx: &Context) -> Result<()> {
    session.access().require(&access::DROP, &own_name())?;
    session.transactions.commit().await?;
    for node in session.engine().digests.clear().await {
        cx.record(Level::Warning, missing_node(node, "it may have kept its statements"));
    }
    Ok(())
}

fn own_name() -> TableName {
    TableName { database: PERFORMANCE_SCHEMA.into(), name: TABLE.into() }
}

/// The columns for what is not measured are 0.
fn row(sums: Sums) -> Row {
    let picos = |nanos: u64| nanos.saturating_mul(1000);
    let time =
        |micros| Value::Timestamp(DateTime { digits: 6, ..DateTime::from_unix_micros(micros) });
    let zeros = |count| vec![Value::UInt(0); count];
    let quantiles = [0.95, 0.99, 0.999].map(|share| Value::from(picos(sums.quantile_nanos(share))));
    let Sums { statements, total_nanos, least_nanos, most_nanos, counts, sample, .. } = sums;
    let durations = [total_nanos, least_nanos, total_nanos / statements.max(1), most_nanos];
    let (seen, nanos) =
        sample.as_ref().map_or((sums.last_micros, 0), |it| (it.seen_micros, it.nanos));
    [
        row![sums.database, sums.digest, sums.shape, statements],
        durations.map(|nanos| Value::from(picos(nanos))).into(),
        row![0_u64, counts.errors, counts.warnings],
        row![counts.rows_affected, counts.rows_sent, counts.rows_examined],
        zeros(11),
        row![counts.without_index],
        zeros(5),
        row![time(sums.first_micros), time(sums.last_micros)],
        quantiles.into(),
        row![sample.map(|it| it.text), time(seen), picos(nanos)],
    ]
    .concat()
}
