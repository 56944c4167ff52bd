//! SQL's schema changes.
//!
//! Each takes the metadata locks of its tables, which waits for the transactions that use them,
//! and then changes the catalog in one transaction. So a statement happens completely or not at
//! all, even if it names several tables.
//!
//! | module | what it does |
//! | --- | --- |
//! | `table_definition` | computes and prints a table's definition, without I/O |
//! | `view_columns` | plans a view's query to find its columns |
//! | `operation` | takes the metadata locks, and publishes the edit of the catalog |
//! | `references` | foreign keys between tables |
//! | `create`, `drop`, `alter`, `view` | the statements |
//! | `programs` | the statements about procedures, functions, triggers and events |
//! | `build` | builds indexes while the table is written |
//! | `rebuild` | copies or checks a table while it is written |
//! | `partitions` | removes the rows of dropped and truncated partitions |
//! | `switch` | puts an altered definition in place of the old one |
//! | `replace` | puts the tables that a replica has copied again in place of the old ones |
//! | `repair` | repairs the indexes whose entries an earlier release has computed |
//! | `retry` | says which failures builds, rebuilds and repairs retry |
//! | `copy` | converts rows to a new definition, and copies a locked table |
//! | `batch_size` | chooses how many rows a copy or a build handles at a time |
//! | `numbering` | gives the rows of a table the ids of a new AUTO_INCREMENT column |
//! | `dates` | decides what happens to stored dates that the statement's mode forbids |
//! | `conversion` | finds the columns whose values a change may affect |
//! | `replica_safety` | gives replicas and changefeeds the same result |

pub mod alter;
pub mod batch_size;
mod build;
pub mod conversion;
mod copy;
mod create;
pub mod dates;
mod drop;
pub mod numbering;
mod operation;
mod partitions;
mod programs;
mod rebuild;
pub mod references;
mod repair;
pub mod replace;
pub mod replica_safety;
mod retry;
mod switch;
pub mod table_definition;
mod view;
pub mod view_columns;

use futures_util::future::BoxFuture;
use operation::Operation;
pub use operation::amend;
use sql_engine::catalog::Catalog;
use sql_engine::catalog::programs::StoredProgram;
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_engine::session::lock_order::LockOrder;
use sql_engine::syntax::definition::Definition;
use sql_query::Outcome;
use sql_types::{Context, Result};
use std::sync::Arc;

/// Runs a statement. The future is boxed, so that its code is compiled only in this crate.
pub fn execute<'a>(
    session: &'a mut Session,
    cx: &'a mut Context,
    definition: &'a Definition,
    text: &'a [u8],
) -> BoxFuture<'a, Result<Outcome>> {
    Box::pin(async move {
        let is_temporary = match definition {
            Definition::CreateTable(table) => table.temporary,
            Definition::DropTables { temporary, .. } => *temporary,
            _ => false,
        };
        if is_temporary {
            session.transactions.check_temporary()?;
        } else {
            session.transactions.commit().await?;
            session.refresh().await?;
            session.check_writable()?;
        }
        let (mut attempt, user_variables) = (1, session.user_variables.clone());
        let mut order = LockOrder::default();
        loop {
            let (mode, mut operation) = (cx.mode, Operation::new(session, cx, text));
            let txn = operation.txn.clone();
            operation.order = order;
            let created = match definition {
                Definition::CreateTable(table) if !table.temporary => Some(table.name.name.clone()),
                _ => operation.session.programs.table_in_creation.clone(),
            };
            let outer =
                std::mem::replace(&mut operation.session.programs.table_in_creation, created);
            let result = Box::pin(run(&mut operation, definition)).await;
            order = operation.order;
            cx.mode = mode;
            session.programs.table_in_creation = outer;
            (session.tables.overlay, session.tables.is_filling) = (None, false);
            session.forget_plans();
            txn.rollback().await;
            match result {
                Err(error) if order.retries(&error, attempt) && !is_temporary => attempt += 1,
                result => return result,
            }
            // The query of CREATE TABLE … SELECT may have assigned some.
            session.user_variables.clone_from(&user_variables);
            cx.take_warnings();
        }
    })
}

async fn run(op: &mut Operation<'_>, definition: &Definition) -> Result<Outcome> {
    replica_safety::check_statement(op, definition)?;
    let affected_rows = match definition {
        Definition::CreateDatabase { name, if_not_exists, collation } => {
            create::database(op, name, *if_not_exists, *collation).await?
        }
        Definition::AlterDatabase { name, collation } => {
            alter::database(op, name.as_deref(), *collation).await?
        }
        Definition::DropDatabase { name, if_exists } => {
            drop::database(op, name, *if_exists).await?
        }
        Definition::CreateTable(table) => return create::table(op, table).await,
        Definition::AlterTable(name, changes) => return alter::table(op, name, changes).await,
        Definition::DropTables { names, temporary, if_exists } => {
            drop::tables(op, names, *temporary, *if_exists).await.map(|()| 0)?
        }
        Definition::RenameTables(pairs) => alter::rename(op, pairs).await.map(|()| 0)?,
        Definition::Truncate(name) => drop::truncate(op, name).await.map(|()| 0)?,
        Definition::CreateView(view) => view::create(op, view).await.map(|()| 0)?,
        Definition::Program(change) => programs::change(op, change).await.map(|()| 0)?,
        Definition::DropViews { names, if_exists } => {
            view::drop(op, names, *if_exists).await.map(|()| 0)?
        }
    };
    Ok(Outcome { affected_rows, ..Outcome::default() })
}

/// Drops or disables an event whose schedule has ended.
pub fn complete_event<'a>(
    session: &'a mut Session,
    event: &'a StoredProgram,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let cx = &mut session.new_context();
        programs::events::complete(&mut Operation::new(session, cx, b""), event).await
    })
}

/// Starts the work that a catalog asks for and that nobody may be doing: index builds, rebuilds
/// and repetitions of rows whose node has died, and repairs of outdated indexes.
pub fn resume(engine: &Arc<Engine>, catalog: &Catalog) {
    build::watch(engine, catalog);
    rebuild::watch(engine, catalog);
    replica_safety::repeat::watch(engine, catalog);
    repair::watch(engine, catalog);
}
