//! The rows that describe the server.

use sql_engine::access;
use sql_engine::listing::{Row, row};
use sql_engine::process::BINLOG_DUMP;
use sql_engine::session::Session;
use sql_types::{Charset, Collation, Value};

const NULL: Value = Value::Null;

/// The sessions of the whole cluster. Without the permission `process`, only the user's own.
pub async fn processes(session: &Session) -> Vec<Row> {
    let owner =
        session.access().caller().filter(|_| !session.access().may_on_server(&access::PROCESS));
    let mut rows = session.engine().processes.list(owner.map(|caller| &caller.user[..])).await;
    if session.access().is_deleted() {
        rows.retain(|row| row.id == session.process().id);
    }
    let row = |it: sql_engine::process::ProcessRow| {
        let command = match it.text.as_deref() {
            Some(BINLOG_DUMP) => BINLOG_DUMP,
            Some(_) => "Query",
            None => "Sleep",
        };
        let id = u64::from(it.id);
        row![id, it.user, it.host, it.database, command, it.seconds as i64, &*it.state, it.text]
    };
    rows.into_iter().map(row).collect()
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
