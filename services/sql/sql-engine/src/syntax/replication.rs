//! Parses the statements of replication, in their present and their older spellings.

use super::Statement;
use super::cursor::{Cursor, Name};
use sql_query::schema::TableName;
use sql_query::syntax::Token;
use sql_replication::changefeed::Start;
use sql_replication::replica::Roles;
use sql_types::{Error, Result, Value};
use std::collections::BTreeSet;

pub enum Command {
    /// The names of the options lack their `SOURCE_` or `MASTER_`.
    ChangeSource(Vec<(String, Value)>),
    /// Each rule replaces the earlier one of its kind.
    ChangeFilter(Vec<Rule>),
    Start(Roles),
    Stop(Roles),
    Reset {
        all: bool,
    },
    Promote {
        /// Without a choice, it fences a source that is lost, and fails if the source answers.
        fences: Option<bool>,
    },
    /// `COPY TABLE … FROM REPLICATION SOURCE`.
    CopyTables(Vec<Name>),
    Purge(String),
    /// With the text of the expression.
    PurgeBefore(Vec<u8>),
    ShowReaders,
    /// With the server id of a replica.
    DropReader(u64),
    ShowReplica {
        old_names: bool,
    },
    ShowPosition {
        /// Whether it is that of the open transaction's snapshot.
        of_snapshot: bool,
    },
    ShowReplicas {
        old_names: bool,
    },
    ShowFormerSource,
    ShowFiles,
    ShowEvents {
        file: Option<String>,
        offset: u32,
        /// The offset and the count of LIMIT.
        limit: (u64, u64),
    },
    Changefeed(ChangefeedCommand),
    ShowChangefeeds,
}

/// A rule of CHANGE REPLICATION FILTER.
pub enum Rule {
    Databases(BTreeSet<String>),
    IgnoredDatabases(BTreeSet<String>),
    Tables(BTreeSet<TableName>),
    IgnoredTables(BTreeSet<TableName>),
}

/// The statements that read another server's tables.
pub enum Transfer {
    Check,
    Copy {
        accepts_uncertain: bool,
    },
    CopyAccounts,
    Compare,
    /// With the options that say how the replica is reached.
    CompareReplica(Vec<(String, Value)>),
    Switchover {
        accepts_uncertain: bool,
    },
}

/// Reads a statement if it is one of these.
pub(crate) fn parse(cursor: &mut Cursor) -> Result<Option<Statement>> {
    let statement = match transfer(cursor)? {
        Some(transfer) => Statement::Transfer(transfer),
        None => match command(cursor)? {
            Some(command) => Statement::Replication(command),
            None => return Ok(None),
        },
    };
    if cursor.sees("UNTIL") {
        return Err(Error::unsupported("START REPLICA UNTIL"));
    } else if cursor.take("FOR CHANNEL") && !cursor.word_or_string()?.is_empty() {
        return Err(Error::unsupported("named replication channels"));
    }
    Ok(Some(statement))
}

fn transfer(cursor: &mut Cursor) -> Result<Option<Transfer>> {
    Ok(Some(if cursor.take("COMPARE WITH REPLICA") {
        Transfer::CompareReplica(cursor.list(option)?)
    } else if cursor.take("CHECK REPLICATION SOURCE") {
        Transfer::Check
    } else if cursor.take("COPY FROM REPLICATION SOURCE") {
        Transfer::Copy { accepts_uncertain: cursor.take("ACCEPT UNCERTAIN") }
    } else if cursor.take("COPY ACCOUNTS FROM REPLICATION SOURCE") {
        Transfer::CopyAccounts
    } else if cursor.take("COMPARE WITH REPLICATION SOURCE") {
        Transfer::Compare
    } else if cursor.take("SWITCHOVER") {
        Transfer::Switchover { accepts_uncertain: cursor.take("ACCEPT UNCERTAIN") }
    } else {
        return Ok(None);
    }))
}

fn command(cursor: &mut Cursor) -> Result<Option<Command>> {
    let mut sees = |alternatives: &[&'static str]| cursor.take_any(alternatives).is_some();
    let command = if sees(&["CHANGE REPLICATION SOURCE TO", "CHANGE MASTER TO"]) {
        Command::ChangeSource(cursor.list(option)?)
    } else if sees(&["CHANGE REPLICATION FILTER"]) {
        Command::ChangeFilter(cursor.list(rule)?)
    } else if sees(&["START REPLICA", "START SLAVE"]) {
        Command::Start(roles(cursor))
    } else if sees(&["STOP REPLICA", "STOP SLAVE"]) {
        Command::Stop(roles(cursor))
    } else if sees(&["RESET REPLICA", "RESET SLAVE"]) {
        Command::Reset { all: cursor.take("ALL") }
    } else if sees(&["COPY TABLE"]) {
        let names = cursor.list(Cursor::name)?;
        cursor.expect("FROM REPLICATION SOURCE")?;
        Command::CopyTables(names)
    } else if sees(&["PROMOTE REPLICA"]) {
        let choice = cursor.take_any(&["WITH FENCING", "WITHOUT FENCING"]);
        Command::Promote { fences: choice.map(|it| it == "WITH FENCING") }
    } else if sees(&["SHOW FORMER SOURCE"]) {
        Command::ShowFormerSource
    } else if sees(&["PURGE BINARY LOGS TO", "PURGE MASTER LOGS TO"]) {
        Command::Purge(cursor.string()?)
    } else if sees(&["PURGE BINARY LOGS BEFORE", "PURGE MASTER LOGS BEFORE"]) {
        Command::PurgeBefore(cursor.expression()?)
    } else if sees(&["SHOW BINLOG READERS"]) {
        Command::ShowReaders
    } else if sees(&["DROP BINLOG READER"]) {
        Command::DropReader(cursor.number()?)
    } else if sees(&["SHOW REPLICA STATUS"]) {
        Command::ShowReplica { old_names: false }
    } else if sees(&["SHOW REPLICAS"]) {
        Command::ShowReplicas { old_names: false }
    } else if sees(&["SHOW SLAVE HOSTS"]) {
        Command::ShowReplicas { old_names: true }
    } else if sees(&["SHOW SLAVE STATUS"]) {
        Command::ShowReplica { old_names: true }
    } else if sees(&["SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"]) {
        Command::ShowPosition { of_snapshot: cursor.take("FOR SNAPSHOT") }
    } else if sees(&["SHOW BINARY LOGS", "SHOW MASTER LOGS"]) {
        Command::ShowFiles
    } else if sees(&["SHOW BINLOG EVENTS"]) {
        show_events(cursor)?
    } else if sees(&["CREATE CHANGEFEED"]) {
        Command::Changefeed(create_changefeed(cursor)?)
    } else if sees(&["DROP CHANGEFEED"]) {
        Command::Changefeed(drop_changefeed(cursor)?)
    } else if sees(&["SHOW CHANGEFEEDS"]) {
        Command::ShowChangefeeds
    } else {
        return Ok(None);
    };
    Ok(Some(command))
}

fn show_events(cursor: &mut Cursor) -> Result<Command> {
    let file = cursor.take("IN").then(|| cursor.string()).transpose()?;
    let offset = if cursor.take("FROM") { cursor.number()? } else { 0 };
    let mut limit = (0, u64::MAX);
    if cursor.take("LIMIT") {
        limit.1 = cursor.number()?;
        if cursor.take_token(&Token::Comma) {
            limit = (limit.1, cursor.number()?);
        } else if cursor.take("OFFSET") {
            limit.0 = cursor.number()?;
        }
    }
    Ok(Command::ShowEvents { file, offset: u32::try_from(offset).unwrap_or(u32::MAX), limit })
}

fn option(cursor: &mut Cursor) -> Result<(String, Value)> {
    let name = cursor.word()?.to_uppercase().replace("SOURCE_", "").replace("MASTER_", "");
    cursor.expect_token(&Token::Eq)?;
    let value = if name == "USE_GTID" {
        (!cursor.word()?.eq_ignore_ascii_case("no")).into()
    } else {
        cursor.literal()?
    };
    Ok((name, value))
}

fn rule(cursor: &mut Cursor) -> Result<Rule> {
    let table = |cursor: &mut Cursor| {
        let database = cursor.identifier()?;
        cursor.expect_token(&Token::Period)?;
        Ok(TableName { database, name: cursor.word()? })
    };
    Ok(match &*cursor.word()?.to_uppercase() {
        "REPLICATE_DO_DB" => Rule::Databases(names(cursor, Cursor::identifier)?),
        "REPLICATE_IGNORE_DB" => Rule::IgnoredDatabases(names(cursor, Cursor::identifier)?),
        "REPLICATE_DO_TABLE" => Rule::Tables(names(cursor, table)?),
        "REPLICATE_IGNORE_TABLE" => Rule::IgnoredTables(names(cursor, table)?),
        other => return Err(Error::unsupported(format!("the filter {other}"))),
    })
}

/// Reads `= (…)`, which may be empty.
fn names<'a, T: Ord>(
    cursor: &mut Cursor<'a>,
    name: impl FnMut(&mut Cursor<'a>) -> Result<T>,
) -> Result<BTreeSet<T>> {
    cursor.expect_token(&Token::Eq)?;
    cursor.expect_token(&Token::LParen)?;
    let names = if cursor.peek() == &Token::RParen { Vec::new() } else { cursor.list(name)? };
    cursor.expect_token(&Token::RParen).map(|()| names.into_iter().collect())
}

fn roles(cursor: &mut Cursor) -> Roles {
    let mut named = Vec::new();
    while let Some(role) = cursor.take_any(&["IO_THREAD", "RELAY_THREAD", "SQL_THREAD"]) {
        named.push(role == "SQL_THREAD");
        cursor.take_token(&Token::Comma);
    }
    match named.is_empty() {
        true => Roles::BOTH,
        false => Roles { receiver: named.contains(&false), applier: named.contains(&true) },
    }
}

/// A statement that creates or drops a changefeed.
pub enum ChangefeedCommand {
    /// Without a start, it begins with a snapshot.
    Create {
        topic: String,
        tables: Vec<(String, Option<String>)>,
        start: Option<Start>,
    },
    Drop {
        topic: String,
        if_exists: bool,
    },
}

/// `CREATE CHANGEFEED topic [FOR db.table, db.*] [FROM START | FROM number | WITH SNAPSHOT]`, after
/// its first words.
fn create_changefeed(cursor: &mut Cursor) -> Result<ChangefeedCommand> {
    let table = |cursor: &mut Cursor| {
        let database = cursor.identifier()?;
        cursor.expect_token(&Token::Period)?;
        let is_all = cursor.take_token(&Token::Mul);
        Ok((database, if is_all { None } else { Some(cursor.word()?) }))
    };
    let topic = cursor.word_or_string()?;
    let tables = if cursor.take("FOR") { cursor.list(table)? } else { Vec::new() };
    let start = match cursor.take_any(&["FROM START", "FROM", "WITH SNAPSHOT"]) {
        None => Some(Start::Now),
        Some("FROM START") => Some(Start::Oldest),
        Some("FROM") => Some(Start::At(cursor.number()?)),
        Some(_) => None,
    };
    Ok(ChangefeedCommand::Create { topic, tables, start })
}

fn drop_changefeed(cursor: &mut Cursor) -> Result<ChangefeedCommand> {
    let if_exists = cursor.take("IF EXISTS");
    Ok(ChangefeedCommand::Drop { topic: cursor.word_or_string()?, if_exists })
}
