//! Skips the `AUTO_INCREMENT` ids that the old cluster may have given out since its data was saved.

use sql_engine::catalog::Object;
use sql_engine::engine::Engine;
use sql_query::layout::auto_increment_counter;
use sql_query::schema::AutoIncrement;
use sql_query::store_error;
use sql_store::Isolation;
use sql_store::restore::BUCKET;
use sql_types::Result;
use std::sync::Arc;

pub fn register(engine: &Arc<Engine>) {
    let own = Arc::clone(engine);
    engine.context.at_reopening(move |margin| {
        let engine = Arc::clone(&own);
        async move {
            // Asking for the catalog would start SQL in a cluster that does not use it.
            match engine.store.database().reach(&BUCKET).await {
                Ok(true) => skip_ids(&engine, margin).await.map_err(|error| error.message),
                unused => unused.map(drop).map_err(|error| error.to_string()),
            }
        }
    });
}

async fn skip_ids(engine: &Arc<Engine>, margin: u64) -> Result<()> {
    let (catalog, mut counters) = (engine.newest_catalog().await?, Vec::new());
    for database in catalog.databases.keys() {
        for stored in catalog.objects_in(database).filter_map(Object::as_table) {
            let mut columns = stored.table.columns.iter();
            let column = columns.find(|it| it.auto_increment == Some(AutoIncrement::Sequential));
            let greatest = column.map(|it| it.ty.range().1 as u64);
            counters.extend(greatest.map(|it| (auto_increment_counter(stored.table.id), it)));
        }
    }
    let transaction = engine.store.begin(Isolation::ReadCommitted);
    for (counter, greatest) in counters {
        let last = engine.store.counter(&counter).await.map_err(store_error)?;
        // A small type keeps half of the ids that it has left.
        let skipped = margin.min(greatest.saturating_sub(last) / 2);
        transaction.raise_counter(&counter, last + skipped).await.map_err(store_error)?;
    }
    transaction.commit().await.map(drop).map_err(store_error)
}
