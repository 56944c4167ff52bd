//! Records a session's changes for the binlog, and begins sending the binlog to a replica.

pub(crate) mod assertion;
pub(crate) mod cascades;
pub mod comments;
pub mod expressions;
pub mod followers;
pub mod gaps;
pub mod generated;
pub mod gtids;
pub mod known;
pub mod repeatable;
pub mod statements;
pub(crate) mod virtual_dates;

pub use sql_replication::source::{COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID};
pub use sql_replication::{is_transient, row_checksum, row_key};

use crate::access;
use crate::session::Session;
use crate::syntax::cursor::{Cursor, bare_word};
use crate::text::quote_name;
use bytes::Bytes;
use sql_query::schema::Table;
use sql_query::syntax::{Token, byte_range, tokenize};
use sql_replication::Query;
use sql_replication::source::{Audience, Dump, DumpSettings, Recorder, RowSettings};
use sql_store::Transaction;
use sql_types::{Collation, Context, Result, SqlMode, Value};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The copy of a table that is being rebuilt is not recorded: the replica makes its own.
pub(crate) fn reports_rows(session: &Session) -> bool {
    session.tables.overlay.is_none() || session.tables.is_filling
}

/// Whether the rows that the session reports go into the binlog.
pub(crate) fn records_rows(session: &Session) -> bool {
    session.variables.logs_changes && reports_rows(session)
}

/// Records a row's values before and after a change, or that the binlog lacks them.
pub fn row_changed(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    change: (Option<&[Value]>, Option<&[Value]>),
) -> Result<()> {
    if table.temporary || !reports_rows(session) {
        return Ok(());
    } else if !session.variables.logs_changes {
        return gaps::note_rows(txn, &table.name);
    }
    let kind = usize::from(change.0.is_some()) + usize::from(change.1.is_none());
    session.engine().statistics.rows_changed[kind].fetch_add(1, Relaxed);
    if session.binlog.statement.is_some() {
        return for_changefeeds(session, txn, table, change);
    }
    let settings = RowSettings {
        foreign_key_checks: session.variables.settings.foreign_key_checks,
        generated_under: generated::settings_to_log(session, txn, table, change)?,
        audience: Audience::All,
        cluster_version: session.engine().context.cluster_version(),
    };
    session.binlog.recorder.row_changed(txn, table, change, settings)?;
    change.1.map_or(Ok(()), |row| assertion::record(session, txn, table, row))
}

/// Records a change that replicas make themselves.
pub fn for_changefeeds(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    change: (Option<&[Value]>, Option<&[Value]>),
) -> Result<()> {
    let settings = RowSettings {
        foreign_key_checks: true,
        generated_under: None,
        audience: Audience::Changefeeds,
        cluster_version: session.engine().context.cluster_version(),
    };
    session.binlog.recorder.row_changed(txn, table, change, settings)
}

/// The replica's system may be in another zone than `SYSTEM` is here.
fn logged_zone(cx: &Context) -> String {
    Some(cx.zone.to_string()).filter(|zone| zone != "SYSTEM").unwrap_or_else(|| "+00:00".into())
}

/// Call this in the transaction that makes a definition public.
pub async fn definition(
    session: &Session,
    cx: &Context,
    txn: &Transaction,
    (database, text): (Option<String>, &[u8]),
) -> Result<()> {
    session.replay.store_checkpoint(txn).await?;
    if !session.variables.logs_changes {
        return Ok(());
    }
    if let Some(origin) = &session.replay.origin {
        Recorder::origin(txn, origin)?;
    }
    let text = hide_extensions(&comments::settle(text, cx.mode)?, cx.mode)?;
    Recorder::definition(
        txn,
        &query(session, cx, database, replace_options(&text, cx.mode)?.into()),
    )
}

/// A statement with the session's settings.
fn query(session: &Session, cx: &Context, database: Option<String>, text: Bytes) -> Query {
    let settings = &session.variables.settings;
    Query {
        text,
        database,
        mode: cx.mode,
        foreign_key_checks: settings.foreign_key_checks,
        client_collation: Collation::Utf8mb4GeneralCi.id(),
        connection_collation: cx.collation.id(),
        server_collation: session.variables.server_collation().id(),
        time_zone: Some(logged_zone(cx)),
        now_micros: cx.now_micros,
        auto_increment: (
            settings.auto_increment_increment as u16,
            settings.auto_increment_offset as u16,
        ),
        utf8mb4_collation: Collation::DEFAULT.id(),
        is_mariadb: false,
        invoker: None,
        settings: Vec::new(),
    }
}

/// Moves the keyword SNOWFLAKE into a comment that MySQL ignores and Underpin reads.
fn hide_extensions(text: &[u8], mode: SqlMode) -> Result<Vec<u8>> {
    let (mut hidden, mut copied) = (Vec::new(), 0);
    for pair in tokenize(text, mode)?.windows(2) {
        let is = |at: usize, word| {
            bare_word(&pair[at].token).is_some_and(|it| it.eq_ignore_ascii_case(word))
        };
        let (before, keyword) = (byte_range(&pair[0]), byte_range(&pair[1]));
        let is_hidden = text[before.end..keyword.start].trim_ascii_end().ends_with(b"/*U!");
        if is(0, "AUTO_INCREMENT") && is(1, "SNOWFLAKE") && !is_hidden {
            hidden.extend([&text[copied..keyword.start], b"/*U! SNOWFLAKE */"].concat());
            copied = keyword.end;
        }
    }
    hidden.extend(&text[copied..]);
    Ok(hidden)
}

/// Replaces the values of options that would mean something else on a replica.
///
/// A table behaves as InnoDB here. With MyISAM, a replica would not run the cascades of foreign
/// keys, and with MEMORY it would lose the rows at a restart. And a replica may need another
/// algorithm or lock for a change than this cluster.
fn replace_options(text: &[u8], mode: SqlMode) -> Result<Vec<u8>> {
    let (tokens, mut named, mut copied) = (tokenize(text, mode)?, Vec::new(), 0);
    let verbs =
        ["CREATE TABLE", "ALTER TABLE", "CREATE INDEX", "CREATE UNIQUE INDEX", "DROP INDEX"];
    let is_table = Cursor::new(text, &tokens).take_any(&verbs).is_some();
    for at in (1..tokens.len()).filter(|_| is_table) {
        let mut before = Cursor::new(text, &tokens[at - 1..]);
        let mut cursor = Cursor::new(text, &tokens[at..]);
        let Some(option) = cursor.take_any(&["ENGINE", "ALGORITHM", "LOCK"]) else { continue };
        // A column may be called `engine`, in an expression or where it gets a new name.
        if before.take_any(&["CHANGE", "COLUMN"]).is_some() {
            continue;
        }
        let count = |token: Token| tokens[..at].iter().filter(|it| it.token == token).count();
        let value = at + 1 + usize::from(cursor.take_token(&Token::Eq));
        let replacement: &[u8] =
            match (option, &*cursor.word_or_string().unwrap_or_default().to_lowercase()) {
                ("ENGINE", "myisam" | "memory" | "heap") => b" InnoDB ",
                ("ALGORITHM", "instant" | "inplace")
                | ("LOCK", "none" | "shared" | "exclusive") => b" DEFAULT ",
                _ => continue,
            };
        if count(Token::LParen) == count(Token::RParen) {
            let place = byte_range(&tokens[value]);
            named.extend([&text[copied..place.start], replacement].concat());
            copied = place.end;
        }
    }
    Ok([&named, &text[copied..]].concat())
}

/// A CREATE VIEW or ALTER VIEW that names its definer, who would otherwise be a replica's applier.
pub fn with_definer(text: &[u8], mode: SqlMode, definer: &access::Definer) -> Result<Vec<u8>> {
    let tokens = tokenize(text, mode)?;
    let start_of = |words: &[&str]| {
        let is_one = |word: &str| words.iter().any(|it| it.eq_ignore_ascii_case(word));
        let found = tokens.iter().find(|it| bare_word(&it.token).is_some_and(is_one));
        found.map_or(text.len(), |token| byte_range(token).start)
    };
    let (start, end) = (start_of(&["DEFINER", "SQL", "VIEW"]), start_of(&["SQL", "VIEW"]));
    let clause = format!("DEFINER = {}@{} ", quote_name(&definer.user), quote_name(&definer.host));
    Ok([&text[..start], clause.as_bytes(), &text[end..]].concat())
}

pub(crate) async fn dump(session: &mut Session, command: u8, payload: Bytes) -> Result<Dump> {
    session.access().require_on_server(&access::REPLICATE)?;
    session.transactions.rollback().await;
    let variable = |name: &str| {
        let names = ["source", "master"].map(|prefix| format!("{prefix}_{name}"));
        names.iter().find_map(|name| Some(&session.user_variables.get(name)?.0))
    };
    let nanos = variable("heartbeat_period").and_then(|it| it.to_u64(&Context::default()).ok());
    let heartbeat = nanos.filter(|it| *it > 0).map(|it| Duration::from_nanos(it.max(1_000_000)));
    let checksum = variable("binlog_checksum").and_then(Value::as_str).map(String::from);
    // MariaDB stops at any assertion, since it lacks the function.
    let runs_assertions = matches!(&session.binlog.client_program[..], b"mysqld" | b"mysqlbinlog")
        || is_mariadb(session);
    let identity = session.engine().identity().await?;
    let executed = session.engine().executed().await?.gtids;
    let host = session.access().caller().map(|it| it.address.ip().to_string()).unwrap_or_default();
    let settings = DumpSettings { host, heartbeat, checksum, runs_assertions, executed };
    session.process().begin(Some(crate::process::BINLOG_DUMP.as_bytes()), None);
    Dump::begin(&session.engine().store, identity, (command, payload), settings).await
}

/// MariaDB names no program. A cluster and some change-capture tools announce MariaDB's capability
/// too, but they also send a UUID.
fn is_mariadb(session: &Session) -> bool {
    let has = |name: &str| session.user_variables.get(name).is_some();
    has("mariadb_slave_capability") && !has("slave_uuid")
}

#[cfg(test)]
#[test]
fn only_the_bare_keyword_snowflake_is_hidden() {
    let hide = |text: &str| hide_extensions(text.as_bytes(), SqlMode::default()).unwrap();
    let hidden = "CREATE TABLE snowflake (id BIGINT auto_increment /*U! SNOWFLAKE */ KEY)";
    let bare = "CREATE TABLE snowflake (id BIGINT auto_increment snowflake KEY)";
    assert_eq!([hide(bare), hide(hidden)], [hidden.as_bytes(); 2]);
}
