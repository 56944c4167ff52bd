//! The session in which the replica's applier runs.

use crate::catalog::metadata_lock;
use crate::ddl;
use crate::engine::Engine;
use crate::session::Session;
use crate::syntax::{self, Statement, cursor::Cursor, definition::Definition};
use crate::text::quote_string;
use futures_util::future::BoxFuture;
use replication::replica::{self, Claim};
use replication::{Query, RowChange};
use sql_query::schema::{Table, TableName};
use sql_query::{Environment, TableWriter, store_error};
use sql_store::{Mode, Transaction, Wait};
use sql_types::{Charset, Collation, Error, Result, SqlMode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The statements about the source's users. Users are not replicated.
const ACCOUNTS: &[&str] = &[
    "CREATE USER",
    "CREATE OR REPLACE USER",
    "ALTER USER",
    "DROP USER",
    "RENAME USER",
    "GRANT",
    "REVOKE",
    "SET PASSWORD",
    "CREATE ROLE",
    "DROP ROLE",
    "SET DEFAULT ROLE",
];
/// The statements that change neither rows nor definitions.
const MAINTENANCE: &[&str] = &["FLUSH", "ANALYZE", "OPTIMIZE", "REPAIR"];

struct Applier {
    session: Session,
    /// For the catalog's version and for `foreign_key_checks`.
    writers: BTreeMap<(TableName, bool), Arc<TableWriter>>,
    writers_version: u64,
}

pub fn open(engine: Arc<Engine>) -> BoxFuture<'static, Result<Box<dyn replica::Session>>> {
    Box::pin(async move {
        let session = Session::internal(engine).await?;
        let applier = Applier { session, writers: BTreeMap::new(), writers_version: 0 };
        Ok(Box::new(applier) as Box<dyn replica::Session>)
    })
}

impl replica::Session for Applier {
    fn open<'a>(
        &'a mut self,
        txn: &'a Transaction,
        name: &'a TableName,
    ) -> BoxFuture<'a, Result<Arc<Table>>> {
        Box::pin(async move {
            let wait = Wait::For(self.session.variables.metadata_lock_wait());
            txn.lock_name(&metadata_lock(name), Mode::Shared, wait).await.map_err(store_error)?;
            self.session.catch_up(txn.catalog_version()).await?;
            Ok(Arc::clone(&self.session.catalog.base_table(name)?.table))
        })
    }

    fn apply<'a>(
        &'a mut self,
        txn: &'a Transaction,
        table: Arc<Table>,
        changes: Vec<RowChange>,
        foreign_key_checks: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Applier { session, writers, writers_version } = self;
            session.variables.settings.foreign_key_checks = foreign_key_checks;
            let mut cx = session.new_context();
            cx.mode = SqlMode::NO_AUTO_VALUE_ON_ZERO;
            if std::mem::replace(writers_version, session.catalog.version)
                != session.catalog.version
            {
                writers.clear();
            }
            let key = (table.name.clone(), foreign_key_checks);
            if !writers.contains_key(&key) {
                writers.insert(key.clone(), Arc::new(TableWriter::new(table, session, &cx)?));
            }
            for RowChange { before, after } in &changes {
                let environment = Environment { session, transaction: txn, context: &mut cx };
                writers[&key].apply_row(environment, before.as_deref(), after.as_deref()).await?;
            }
            Ok(())
        })
    }

    fn define<'a>(&'a mut self, query: &'a Query, claim: Claim) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let charset = Collation::from_id(query.client_collation).map(Collation::charset);
            let text = charset
                .filter(|it| *it == Charset::Latin1)
                .unwrap_or(Charset::Binary)
                .decode(&query.text);
            self.session.replication.claim = Some((claim, false));
            let result = define(&mut self.session, query, &text).await;
            self.session.replication.claim = None;
            let shown = String::from_utf8_lossy(&text);
            result.map_err(|error| {
                Error::new(error.code, format!("{}, in '{shown:.200}'", error.message))
            })
        })
    }
}

async fn define(session: &mut Session, query: &Query, text: &[u8]) -> Result<()> {
    let tokens = sql_query::syntax::tokenize(text, query.mode)?;
    let mut cursor = Cursor::new(text, &tokens);
    if let Some(verb) = cursor.take_any(ACCOUNTS) {
        tracing::warn!(
            "the SQL source has run {verb}; users are not replicated, so repeat it here"
        );
        return Ok(());
    } else if cursor.take_any(MAINTENANCE).is_some() {
        return Ok(());
    }
    let definition = match syntax::parse(text, query.mode)? {
        Statement::Definition(definition) => definition,
        Statement::Nothing => return Ok(()),
        _ => {
            return Err(Error::unsupported(
                "statement events; set binlog_format=ROW on the source",
            ));
        }
    };
    let server = Collation::from_id(query.server_collation);
    if server.is_none() && matches!(definition, Definition::CreateDatabase { collation: None, .. })
    {
        return Err(Error::unsupported(format!(
            "the source's collation number {}",
            query.server_collation
        )));
    }
    let settings = format!(
        "SET sql_mode = '{}', foreign_key_checks = {}, collation_server = {}, \
         collation_connection = {}, time_zone = {}, timestamp = {}.{:06}",
        SqlMode(query.mode.0 & !SqlMode::PAD_CHAR_TO_FULL_LENGTH.0),
        u8::from(query.foreign_key_checks),
        quote_string(server.unwrap_or_default().name()),
        quote_string(Collation::from_id(query.connection_collation).unwrap_or_default().name()),
        quote_string(query.time_zone.as_deref().unwrap_or("SYSTEM")),
        query.now_micros / 1_000_000,
        query.now_micros % 1_000_000,
    );
    session.collect(settings.as_bytes(), &mut Default::default()).await?;
    session.database.clone_from(&query.database);
    let mut cx = session.new_context();
    ddl::execute(session, &mut cx, &definition, text).await.map(drop)
}
