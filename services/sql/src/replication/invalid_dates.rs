//! Finds the invalid dates with which a schema change may have had other results on the source.
//!
//! A server clears them if it [copies the table](crate::ddl::dates), which no event shows.

use super::definitions::count_to_two;
use crate::binlog::generated::{BATCH_ROWS, isolated_writer};
use crate::ddl::dates;
use crate::schema::expression;
use crate::session::Session;
use crate::text::quote_name;
use replication::{Query, Setting};
use sql_query::Environment;
use sql_query::schema::{Column, Table};
use sql_store::Isolation;
use sql_types::{Error, Result};

/// Fails if a statement is not strict, and a row has a date that its mode forbids.
pub async fn check(session: &mut Session, query: &Query, old: &Table, new: &Table) -> Result<()> {
    let columns = dates::at_risk(query.mode, old, new);
    if columns.is_empty()
        || query.settings.contains(&Setting::Cluster)
        || session.replication.replays_saved()
    {
        return Ok(());
    }
    let context = &mut session.new_context().quiet();
    let (reader, mut after) = (isolated_writer(session, old, context)?, None::<bytes::Bytes>);
    loop {
        session.process.check()?;
        let transaction = &session.store.begin(Isolation::ReadCommitted);
        let environment = Environment { session, transaction, context };
        let rows = reader.read_rows(environment, after.as_deref(), BATCH_ROWS, false).await?;
        for &at in &columns {
            let column @ Column { name, .. } = &old.columns[at];
            for value in rows.iter().map(|row| &row.values[at]) {
                if dates::is_cleared(value, column, context) {
                    return Err(Error::unsupported(format!(
                        "altering a table with {} in the column {name}, which the source clears if \
                         it copies the table; run the statement here, skip it and COMPARE WITH \
                         REPLICATION SOURCE",
                        value.to_sql(context)
                    )));
                }
            }
        }
        let Some(last) = rows.last() else { return Ok(()) };
        after = Some(last.key.clone());
    }
}

/// An input of a computed column that may have a day which does not exist, or one of the year 0.
/// MariaDB's functions treat these otherwise than MySQL's.
pub async fn doubtful_input<'a>(
    session: &mut Session,
    (old, new): (&Table, &'a Table),
    column: &Column,
) -> Result<Option<&'a Column>> {
    let Some(sql) = expression::of_column(column) else { return Ok(None) };
    for input in Vec::from_iter(expression::inputs(new, sql).filter(|it| it.ty.has_date())) {
        let is_plain = expression::of_column(input).is_none();
        if input.id.0 >= old.next_column_id && is_plain && input.absent_value.is_null() {
            continue;
        }
        let is_same = |it: &&Column| it.id == input.id && it.ty == input.ty;
        let Some(before) = old.columns.iter().find(is_same) else { return Ok(Some(input)) };
        let d = quote_name(&before.name);
        let condition =
            format!("YEAR({d}) * MONTH({d}) * DAY({d}) = 0 OR DAY({d}) > DAY(LAST_DAY({d}))");
        if count_to_two(session, old, &condition).await? > 0 {
            return Ok(Some(input));
        }
    }
    Ok(None)
}
