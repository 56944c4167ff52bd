//! The sizes of databases, tables and the binlog. A user's database has the size of the tables that
//! it sees.

use kit::usage::{Item, Question};
use sql_engine::access::Access;
use sql_engine::catalog::Object;
use sql_engine::engine::Engine;
use sql_query::layout::table_range;
use sql_store::restore::BUCKET;
use std::sync::Arc;

const DATABASE: &str = "sql-database";
const TABLE: &str = "sql-table";
const BINLOG: &str = "sql-binlog";

pub fn register(engine: &Arc<Engine>) {
    let own = Arc::clone(engine);
    engine
        .context
        .meter(&[DATABASE, TABLE, BINLOG], move |question| measure(Arc::clone(&own), question));
}

async fn measure(engine: Arc<Engine>, question: Question) -> Result<Vec<Item>, String> {
    let db = engine.store.database();
    // Asking for the catalog would start SQL in a cluster that does not use it.
    if !is_admitted(&engine, &question) || !db.reach(&BUCKET).await.map_err(|it| it.to_string())? {
        return Ok(Vec::new());
    }
    let catalog = engine.newest_catalog().await.map_err(|error| error.message)?;
    let caller = question.viewer.map(|(caller, _)| caller);
    let access = Access::new(Arc::clone(&engine.users), caller, String::new());
    let (mut databases, mut ranges) = (Vec::new(), Vec::new());
    for name in catalog.databases.keys() {
        if question.database.as_ref().is_some_and(|wanted| wanted != name) {
            continue;
        }
        let seen = Vec::from_iter(catalog.objects_in(name).filter(|it| access.sees(it.name())));
        if !seen.is_empty() || access.sees_all_in(name) {
            let tables = Vec::from_iter(seen.into_iter().filter_map(Object::as_table));
            ranges.extend(tables.iter().map(|it| table_range(it.table.id)));
            databases.push((name, tables));
        }
    }
    let sizes = engine.store.sizes(&ranges).await.map_err(|error| error.to_string())?;
    let (mut sizes, mut items) = (sizes.into_iter(), Vec::new());
    for (name, tables) in databases {
        let mut sum = 0;
        for (stored, bytes) in tables.into_iter().zip(&mut sizes) {
            let item = Item::new(TABLE, &stored.table.name.name, bytes);
            items.push(Item { database: Some(name.clone()), ..item });
            sum += bytes;
        }
        items.push(Item::new(DATABASE, name, sum));
    }
    if question.database.is_none() && access.may_see_replication() {
        let bytes = engine.store.feed_size().await.map_err(|error| error.to_string())?;
        items.push(Item::new(BINLOG, "binlog", bytes));
    }
    Ok(items)
}

/// An account's host and options hold here as they do on MySQL's ports.
fn is_admitted(engine: &Engine, question: &Question) -> bool {
    question.viewer.as_ref().is_none_or(|(caller, connection)| {
        let directory = engine.users.recent(caller);
        directory.of(caller).is_none_or(|account| account.admit(connection).is_ok())
    })
}
