//! CREATE CHANGEFEED, DROP CHANGEFEED and SHOW CHANGEFEEDS.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_ddl::batch_size::{BATCH_ROWS_FIRST, next_batch};
use sql_engine::access;
use sql_engine::engine::Engine;
use sql_engine::listing::{Listing, row};
use sql_engine::session::Session;
use sql_engine::syntax::replication::ChangefeedCommand;
use sql_engine::text::quote_name;
use sql_query::{Environment, TableWriter, store_error};
use sql_replication::changefeed::{Changefeed, ReadTables, Snapshot};
use sql_store::{Isolation, Mode, Wait};
use sql_types::{Context, Error, Result};
use std::sync::Arc;
use topics::permissions::{self, MANAGE, WRITE};

/// Reads tables for the snapshots of running changefeeds.
pub struct TableReader(pub Arc<Engine>);

impl ReadTables for TableReader {
    fn read<'a>(&'a self, snapshot: &'a mut Snapshot<'_>) -> BoxFuture<'a, Result<()>> {
        Box::pin(
            async move { read(&mut Session::internal(Arc::clone(&self.0)).await?, snapshot).await },
        )
    }
}

pub(crate) async fn change(session: &mut Session, change: &ChangefeedCommand) -> Result<()> {
    let feeds = Arc::clone(&session.engine().replication.changefeeds);
    match change {
        ChangefeedCommand::Create { topic, tables, start } => {
            session.access().require_on_server(&access::REPLICATE)?;
            let rules = permissions::context(session.access().context());
            for action in [MANAGE, WRITE] {
                if rules.authorize_all(&session.access().callers(), &action, topic).is_err() {
                    let rule = format!("topics:{}:{topic}", action.name);
                    let message = format!("Access denied; you need the permission {rule}");
                    return Err(Error::new(1227, message));
                }
            }
            // Two snapshots must not be mixed in one topic.
            let (name, wait) =
                (format!("changefeed\0{topic}"), Wait::For(session.variables.metadata_lock_wait()));
            let locked = session.store().lock_name(name.as_bytes(), Mode::Exclusive, wait).await;
            let _creator = locked.map_err(store_error)?;
            match start {
                Some(start) => feeds.create(topic, tables.clone(), *start).await,
                None => {
                    let mut snapshot = Snapshot::begin(&feeds, topic, tables).await?;
                    read(session, &mut snapshot).await?;
                    snapshot.finish().await
                }
            }
        }
        ChangefeedCommand::Drop { topic, if_exists } => {
            match feeds.remove(topic).await? || *if_exists {
                true => Ok(()),
                false => Err(Error::new(1051, format!("Unknown changefeed '{topic}'"))),
            }
        }
    }
}

async fn read(session: &mut Session, snapshot: &mut Snapshot<'_>) -> Result<()> {
    // The definitions must be those of the snapshot.
    let (transaction, at) = loop {
        let txn = session.store().begin(Isolation::RepeatableRead);
        let at = txn.snapshot().await.map_err(store_error)?;
        session.catch_up(at.catalog_version).await?;
        if session.catalog().version == at.catalog_version {
            break (txn, at);
        }
    };
    let (catalog, context) = (Arc::clone(session.catalog()), &mut Context::new(0, 0));
    snapshot.read_at(at);
    for table in Vec::from_iter(
        catalog.tables().map(|it| &it.table).filter(|it| snapshot.includes(&it.name)),
    ) {
        let reader = TableWriter::new(Arc::clone(table), session, context)?;
        let (mut after, mut size) = (None::<Bytes>, BATCH_ROWS_FIRST);
        loop {
            session
                .process()
                .set_state(format!("publishing a snapshot: {} rows done", snapshot.count()));
            let environment = Environment { session, transaction: &transaction, context };
            let rows = reader.read_rows(environment, after.as_deref(), size, false).await?;
            snapshot.add(table, &rows, after.is_none()).await?;
            let Some(last) = rows.last() else { break };
            (after, size) = (Some(last.key.clone()), next_batch(&rows));
        }
    }
    Ok(())
}

pub(crate) async fn listing(session: &Session) -> Result<Listing> {
    let feeds = session.engine().replication.changefeeds.list().await?;
    let end = session.engine().store.newest().await.map_err(store_error)?.feed_sequence + 1;
    let row = |feed: Changefeed| {
        let name = |(database, table): &(String, Option<String>)| {
            format!("{}.{}", quote_name(database), table.as_deref().map_or("*".into(), quote_name))
        };
        let tables = Vec::from_iter(feed.tables.iter().map(name)).join(", ");
        let tables = if tables.is_empty() { "*.*".into() } else { tables };
        let next = feed.next_transaction();
        row![feed.topic, tables, next, end.saturating_sub(next), feed.error.unwrap_or_default()]
    };
    let headings = "Topic,Tables:text,Next_Transaction:uint,Transactions_Behind:uint,Error:text";
    Ok(Listing::with(headings, feeds.into_iter().map(row).collect()))
}
