//! The rows that describe the server.

use sql_engine::access;
use sql_engine::listing::{Row, row};
use sql_engine::process::{BINLOG_DUMP, ProcessRow, Progress};
use sql_engine::session::Session;
use sql_types::{Charset, Collation, Value};

const NULL: Value = Value::Null;

/// Which of the cluster's sessions a table lists.
#[derive(PartialEq)]
pub enum Whose {
    /// Those of the user who asks.
    Own,
    /// With the permission `process` all, and otherwise the user's own.
    Visible,
}

async fn sessions(session: &Session, whose: Whose) -> Vec<ProcessRow> {
    let sees_all = whose == Whose::Visible && session.access().may_on_server(&access::PROCESS);
    let owner = session.access().caller().filter(|_| !sees_all);
    let mut rows = session.engine().processes.list(owner.map(|caller| &caller.user[..])).await;
    if session.access().is_deleted() {
        rows.retain(|row| row.id == session.process().id);
    }
    rows
}

/// The process list.
pub async fn processes(session: &Session) -> Vec<Row> {
    let row = |it: ProcessRow| {
        let command = match it.text.as_deref() {
            Some(BINLOG_DUMP) => BINLOG_DUMP,
            Some(_) => "Query",
            None => "Sleep",
        };
        let id = u64::from(it.id);
        row![id, it.user, it.host, it.database, command, it.seconds as i64, &*it.state, it.text]
    };
    sessions(session, Whose::Visible).await.into_iter().map(row).collect()
}

/// What the sessions' clients have said about themselves.
pub async fn attributes(session: &Session, whose: Whose) -> Vec<Row> {
    let rows = |ProcessRow { id, attributes, .. }| {
        let numbered = (0_i64..).zip(attributes.0);
        numbered.map(move |(position, (name, value))| row![u64::from(id), name, value, position])
    };
    sessions(session, whose).await.into_iter().flat_map(rows).collect()
}

/// The statements that are passing through a table. Their work is counted in rows.
pub async fn stages(session: &Session) -> Vec<Row> {
    let row = |process: ProcessRow| {
        let Progress { stage, rows_done, rows_estimated } = process.progress?;
        let event = row![u64::from(process.id), 0_u64, NULL, format!("stage/sql/{stage}")];
        Some([event, vec![NULL; 4], row![rows_done, rows_estimated, NULL, NULL]].concat())
    };
    sessions(session, Whose::Visible).await.into_iter().filter_map(row).collect()
}

/// The same sessions as threads, each of which has the id of its connection.
pub async fn threads(session: &Session) -> Vec<Row> {
    let thread = |mut process: Row| {
        // Unlike the process list, this table has no ports.
        let host = process[2].as_str().and_then(|address| address.rsplit_once(':'));
        process[2] = host.map(|(host, _)| host.trim_matches(['[', ']']).to_owned()).into();
        let start = row![process[0].clone(), "thread/sql/one_connection", "FOREGROUND"];
        let rest = row![NULL, NULL, "YES", "NO", NULL, NULL, NULL, "PRIMARY"];
        [start, process, rest, row![0_u64, 0_u64, 0_u64, 0_u64, "NO"]].concat()
    };
    processes(session).await.into_iter().map(thread).collect()
}

pub fn engines() -> Vec<Row> {
    let about = "Underpin's replicated store, with transactions, row locks and foreign keys";
    vec![row!["InnoDB", "DEFAULT", about, "YES", "YES", "YES"]]
}

/// MySQL 8.4's keywords. The same ones are reserved here.
pub fn keywords() -> Vec<Row> {
    let words = sql_engine::digests::MYSQL_KEYWORDS.split_ascii_whitespace();
    words.map(|word| row![word, sql_query::syntax::is_reserved(word)]).collect()
}

pub fn charsets() -> Vec<Row> {
    let row = |it: &Charset| {
        row![it.name(), it.default_collation().name(), it.name(), u64::from(it.max_bytes())]
    };
    let mut all = Charset::ALL.to_vec();
    all.sort_by_key(|it| it.name());
    all.iter().map(row).collect()
}

pub fn collations() -> Vec<Row> {
    let row = |it: &Collation| {
        let default = if it.charset().default_collation() == *it { "Yes" } else { "" };
        let (id, pad) = (u64::from(it.id()), if it.pads() { "PAD SPACE" } else { "NO PAD" });
        row![it.name(), it.charset().name(), id, default, "Yes", u64::from(it.pads()), pad]
    };
    Collation::ALL.iter().map(row).collect()
}
