//! The steps of a move: check the source, copy its data, compare both sides, and switch over.
//!
//! The `sql-replication` library reads the source. It writes and reads here through a session of its own.

mod accounts;
mod dry_run;
mod gaps;
mod parts;
mod views;

use super::promotion::{self, Promotion};
use super::set_options;
use futures_util::future::BoxFuture;
use sql_engine::binlog::expressions;
use sql_engine::engine::Engine;
use sql_engine::execution::run_with;
use sql_engine::listing::{Listing, row};
use sql_engine::process::Process;
use sql_engine::results::{Collected, Done, Presentation, ResultSink};
use sql_engine::session::Session;
use sql_engine::session::replication::protection;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::replication::Transfer;
use sql_engine::syntax::{self, Statement};
use sql_engine::{access, execution};
use sql_query::schema::{Table, TableName};
use sql_query::{ResultColumn, RowSink};
use sql_replication::replica::{
    Account, Comparison, Copied, Copier, Gap, ProgramParts, RowVisitor, Source, Target,
    ViewFindings, compare_with_replica,
};
use sql_replication::source::Recorder;
use sql_types::{Collation, Context, Error, Level, Result, SqlMode, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

struct Worker {
    session: Session,
    /// The client's, which shows the progress.
    process: Arc<Process>,
}

/// Hands rows on as the text protocol has them.
struct Relay<'a> {
    columns: Vec<ResultColumn>,
    presentation: Presentation,
    visit: RowVisitor<'a>,
}

pub(crate) async fn run(
    session: &mut Session,
    cx: &Context,
    step: &Transfer,
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    session.access().require_on_server(&access::ADMIN)?;
    session.transactions.commit().await?;
    let process = Arc::clone(session.process());
    let listing = process.interruptible(Box::pin(perform(session, cx, step))).await??;
    listing.send(session, sink).await
}

/// A session for the replica's copies of single tables, whose changes are logged with `origin`.
pub fn open_target(
    engine: Arc<Engine>,
    origin: Vec<u8>,
) -> BoxFuture<'static, Result<Box<dyn Target>>> {
    Box::pin(async move {
        let mut session = Session::for_replication(engine).await?;
        session.replay.origin = Some(origin);
        Ok(Box::new(Worker { process: Arc::clone(session.process()), session }) as Box<dyn Target>)
    })
}

async fn perform(session: &mut Session, cx: &Context, transfer: &Transfer) -> Result<Listing> {
    let (engine, process) = (Arc::clone(session.engine()), Arc::clone(session.process()));
    let replica = &*engine.replication.replica;
    let worker =
        &mut Worker { session: Session::for_replication(Arc::clone(&engine)).await?, process };
    worker.session.limit_to(&session.access().authors());
    Ok(match transfer {
        Transfer::Check => {
            let found = Copier::connect(replica, false).await?.findings(worker).await?.into_iter();
            let rows = found.map(|it| row![it.kind, it.name, it.effect]);
            Listing::with("Kind,Name:text,Effect:text", rows.collect())
        }
        Transfer::Copy { accepts_uncertain } => {
            let own = engine.identity().await?;
            let mut copier = Copier::connect(replica, *accepts_uncertain).await?;
            let tables = copier.copy(worker, own).await?.into_iter();
            let row = |Copied { table, rows }| {
                row![table, rows.clone().ok(), rows.err().unwrap_or_default()]
            };
            Listing::with("Table,Rows:uint,Error:text", tables.map(row).collect())
        }
        Transfer::CopyAccounts => {
            accounts::copy(session, &mut Copier::connect(replica, false).await?).await?
        }
        Transfer::Compare => {
            verdicts("Source", Copier::connect(replica, false).await?.compare(worker).await?)
        }
        Transfer::CompareReplica(options) => {
            let mut server = Source::default();
            set_options(&mut server, options, cx)?;
            verdicts("Replica", compare_with_replica(replica, &server, worker).await?)
        }
        Transfer::Switchover { accepts_uncertain } => {
            let exclusion = replica.locks.exclude_others().await?;
            let mut copier = Copier::connect(replica, *accepts_uncertain).await?;
            let handed_over = copier.hand_over(worker).await?;
            promotion::promote(session, &exclusion, Promotion::Switchover, &handed_over).await?
        }
    })
}

fn verdicts(other: &str, comparisons: Vec<Comparison>) -> Listing {
    let row = |it: &Comparison| {
        row![
            &*it.table,
            it.theirs,
            it.ours,
            it.result(),
            it.differences.as_deref().or(it.caveat.as_deref()).unwrap_or_default()
        ]
    };
    let headings = format!("Table,{other}_Rows:uint,Rows:uint,Result:text,Differences:text");
    Listing::with(&headings, comparisons.iter().map(row).collect())
}

impl Target for Worker {
    fn execute<'a>(&'a mut self, statement: &'a [u8]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // Another user may have changed the source before the import has excluded that.
            self.session.limit_to_source().await?;
            execution::collect(&mut self.session, statement, &mut Collected::default()).await
        })
    }

    fn insert<'a>(
        &'a mut self,
        name: &'a TableName,
        statement: &'a [u8],
        parameters: &'a [Value],
        truncations: usize,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (origin, session) = (self.session.replay.origin.clone(), &mut self.session);
            if origin.is_some() {
                run_with(session, b"BEGIN", &[]).await?;
            }
            let defined = Arc::clone(&session.catalog().base_table(name)?.table);
            // The statement sees the stored generated columns as ordinary ones.
            let (mut table, mut has_stored) = (Table::clone(&defined), false);
            for column in &mut table.columns {
                has_stored |= column.generated.take_if(|it| it.stored).is_some();
            }
            session.tables.overlay = has_stored.then(|| Arc::new(table));
            session.tables.is_filling = true;
            let result = run_with(session, statement, parameters).await;
            (session.tables.overlay, session.tables.is_filling) = (None, false);
            result?;
            let version = |it: &Table| (it.id, it.next_column_id, it.next_index_id);
            if has_stored
                && version(&session.catalog().base_table(name)?.table) != version(&defined)
            {
                return Err(Error::new(1412, "the table was altered while it was copied"));
            }
            let diagnostics = &session.diagnostics;
            let warnings = diagnostics.warnings.iter().take(diagnostics.reported);
            let changes = warnings.filter(|it| !matches!(it.level, Level::Note));
            let changed = changes.clone().find(|it| it.error.code != 1265);
            let changed = changed.or(changes.clone().nth(truncations));
            changed.map_or(Ok(()), |warning| Err::<(), Error>(warning.error.clone()))?;
            let Some((origin, txn)) = origin.zip(session.transactions.open()) else {
                return Ok(());
            };
            Recorder::origin(&txn, &origin)?;
            run_with(session, b"COMMIT", &[]).await
        })
    }

    fn read<'a>(&'a mut self, query: &'a str, visit: RowVisitor<'a>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut relay =
                Relay { columns: Vec::new(), presentation: Presentation::default(), visit };
            execution::stream(&mut self.session, query.as_bytes(), &mut relay).await
        })
    }

    fn inspect(&mut self, database: &str, definition: &[u8]) -> Result<Vec<TableName>> {
        let cx = self.session.new_context();
        let Statement::Definition(Definition::CreateTable(table)) =
            syntax::parse(definition, cx.mode)?
        else {
            return Ok(Vec::new());
        };
        let stored = dry_run::table(database, &table, &cx)?;
        Ok(stored.table.foreign_keys.iter().map(|key| key.parent.clone()).collect())
    }

    fn inspect_views(
        &mut self,
        all: &[(&TableName, &[u8], SqlMode)],
    ) -> BTreeMap<TableName, Error> {
        dry_run::failing_views(&mut self.session, all)
    }

    fn inspect_table(&mut self, definition: &[u8]) -> Result<Arc<Table>> {
        parts::table(definition, &self.session.new_context())
    }

    fn inspect_generated(&mut self, definition: &[u8]) -> Result<Vec<(String, String)>> {
        let (table, mut found) = (self.inspect_table(definition)?, Vec::new());
        for column in &table.columns {
            found.extend(
                expressions::unlisted_call(&table, column)?.map(|it| (column.name.clone(), it)),
            );
        }
        Ok(found)
    }

    fn catalog_generation(&mut self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move { Ok(self.session.engine().newest_catalog().await?.generation) })
    }

    fn inspect_rules(&mut self, definition: &[u8]) -> Result<BTreeSet<String>> {
        parts::of_table(definition, &self.session.new_context())
    }

    fn reserve<'a>(&'a mut self, databases: &'a BTreeSet<String>) -> BoxFuture<'a, Result<()>> {
        Box::pin(protection::mark_imported(&mut self.session, databases))
    }

    fn inspect_program(&mut self, definition: &[u8], mode: SqlMode) -> Result<ProgramParts> {
        parts::of_program(definition, mode)
    }

    fn create_program<'a>(
        &'a mut self,
        definition: &'a [u8],
        database_collation: Option<Collation>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.session.replay.database_collation = database_collation;
            let result = self.execute(definition).await;
            self.session.replay.database_collation = None;
            result
        })
    }

    fn compare_view<'a>(
        &'a mut self,
        view: &'a TableName,
        definition: &'a str,
    ) -> BoxFuture<'a, Result<ViewFindings>> {
        Box::pin(views::differences(self, view, definition))
    }

    fn inspect_accounts<'a>(
        &'a mut self,
        accounts: &'a [Account],
        address: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Gap>>> {
        Box::pin(async move { gaps::Sides::read(&self.session, accounts, address).await?.gaps() })
    }

    fn replace_tables<'a>(
        &'a mut self,
        dropped: &'a BTreeSet<TableName>,
        copies: &'a BTreeMap<TableName, TableName>,
    ) -> BoxFuture<'a, Result<()>> {
        sql_ddl::replace::tables(&mut self.session, dropped, copies)
    }

    fn report(&self, progress: String) {
        self.process.set_state(progress);
    }
}

impl ResultSink for Relay<'_> {
    fn begin(&mut self, columns: &[ResultColumn], presentation: Presentation) {
        (self.columns, self.presentation) = (columns.to_vec(), presentation);
    }
}

impl RowSink for Relay<'_> {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        let texts = row
            .iter()
            .zip(&self.columns)
            .map(|(value, it)| value.display(&it.ty, &self.presentation.cx));
        (self.visit)(&Vec::from_iter(texts));
        Ok(false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}
