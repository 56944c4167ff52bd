//! The steps of an import: check the source, copy its data, and compare both sides.
//!
//! The `replication` library reads the source. It writes and reads here through a session of its own.

use super::Request;
use crate::listing::{Listing, row};
use crate::process::Process;
use crate::results::{Collected, Done, Presentation, ResultSink};
use crate::session::Session;
use crate::syntax::replication::Transfer;
use crate::{access, execution};
use futures_util::future::BoxFuture;
use replication::replica::{Comparison, Copier, Digest, Target};
use sql_query::schema::{Table, TableName};
use sql_query::{ResultColumn, RowSink};
use sql_types::{Error, Level, Result, Value};
use std::sync::Arc;

struct Worker {
    session: Session,
    /// The client's, which shows the progress.
    process: Arc<Process>,
}

#[derive(Default)]
struct Digester {
    columns: Vec<ResultColumn>,
    presentation: Presentation,
    digest: Digest,
}

pub async fn run(session: &mut Session, step: Transfer, sink: &mut dyn ResultSink) -> Result<Done> {
    session.access.require_on_server(&access::ADMIN)?;
    session.transactions.commit().await?;
    let listing = session.process.interruptible(perform(session, step)).await??;
    listing.send(session, sink).await
}

async fn perform(session: &Session, transfer: Transfer) -> Result<Listing> {
    let (engine, process) = (&session.engine, Arc::clone(&session.process));
    let mut copier = Copier::connect(&engine.replication.replica).await?;
    let mut worker = Worker { session: Session::internal(Arc::clone(engine)).await?, process };
    worker.session.replication.copies_rows = true;
    Ok(match transfer {
        Transfer::Check => {
            let rows = copier.obstacles().await?.into_iter();
            Listing::with("Kind,Name:text", rows.map(|it| row![&*it[0], &*it[1]]).collect())
        }
        Transfer::Copy => {
            let counts = copier.copy(&mut worker, engine.identity().await?).await?.into_iter();
            Listing::with(
                "Table,Rows:uint",
                counts.map(|(table, count)| row![table, count]).collect(),
            )
        }
        Transfer::Compare => {
            let row = |Comparison { table, theirs, ours }| match ours {
                Ok(ours) => row![
                    table,
                    theirs.rows,
                    ours.rows,
                    if ours == theirs { "same" } else { "different" }
                ],
                Err(error) => row![table, theirs.rows, Value::Null, error.message],
            };
            let rows = copier.compare(&mut worker).await?.into_iter().map(row).collect();
            Listing::with("Table,Source_Rows:uint,Rows:uint,Result:text", rows)
        }
    })
}

impl Target for Worker {
    fn execute<'a>(&'a mut self, statement: &'a [u8]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            execution::collect(&mut self.session, statement, &mut Collected::default()).await
        })
    }

    fn insert<'a>(
        &'a mut self,
        name: &'a TableName,
        statement: &'a [u8],
        parameters: &'a [Value],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let session = &mut self.session;
            let defined = Arc::clone(&session.catalog.base_table(name)?.table);
            // The statement sees the stored generated columns as ordinary ones.
            let (mut table, mut has_stored) = (Table::clone(&defined), false);
            for column in &mut table.columns {
                has_stored |= column.generated.take_if(|it| it.stored).is_some();
            }
            session.overlay = has_stored.then(|| Arc::new(table));
            session.replication.fills_table = true;
            let result = run_with(session, statement, parameters).await;
            (session.overlay, session.replication.fills_table) = (None, false);
            result?;
            let version = |it: &Table| (it.id, it.next_column_id, it.next_index_id);
            if has_stored && version(&session.catalog.base_table(name)?.table) != version(&defined)
            {
                return Err(Error::new(1412, "the table was altered while it was copied"));
            }
            let diagnostics = &session.diagnostics;
            let mut warnings = diagnostics.warnings.iter().take(diagnostics.reported);
            let changed = warnings.find(|it| !matches!(it.level, Level::Note));
            changed.map_or(Ok(()), |warning| Err::<(), Error>(warning.error.clone()))
        })
    }

    fn digest<'a>(&'a mut self, query: &'a str) -> BoxFuture<'a, Result<Digest>> {
        Box::pin(async move {
            let mut digester = Digester::default();
            execution::execute(&mut self.session, Request::Text(query.as_bytes()), &mut digester)
                .await?;
            Ok(digester.digest)
        })
    }

    fn report(&self, progress: String) {
        self.process.set_state(progress);
    }
}

async fn run_with(session: &mut Session, statement: &[u8], parameters: &[Value]) -> Result<()> {
    let sink = &mut Collected::default();
    if parameters.is_empty() {
        return execution::collect(session, statement, sink).await;
    }
    let (mut prepared, _) = execution::prepare(session, statement).await?;
    execution::execute(session, Request::Prepared(&mut prepared, parameters), sink).await.map(drop)
}

impl ResultSink for Digester {
    fn begin(&mut self, columns: &[ResultColumn], presentation: Presentation) {
        (self.columns, self.presentation) = (columns.to_vec(), presentation);
    }
}

impl RowSink for Digester {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        let texts = row
            .iter()
            .zip(&self.columns)
            .map(|(value, it)| value.display(&it.ty, &self.presentation.cx));
        self.digest.add(&Vec::from_iter(texts));
        Ok(false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}
