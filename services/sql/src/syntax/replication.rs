//! Parses the statements of replication, in their present and their older spellings.

use super::Statement;
use super::cursor::Cursor;
use replication::changefeed::Start;
use replication::replica::Roles;
use sql_types::{Error, Result, Value};
use sqlparser::tokenizer::Token;

pub enum Command {
    /// The names of the options lack their `SOURCE_` or `MASTER_`.
    ChangeSource(Vec<(String, Value)>),
    Start(Roles),
    Stop(Roles),
    Reset {
        all: bool,
    },
    Promote,
    Purge(String),
    ShowReplica {
        old_names: bool,
    },
    ShowPosition,
    ShowFiles,
    Changefeed(ChangefeedCommand),
    ShowChangefeeds,
}

/// The steps of an import.
#[derive(Clone, Copy)]
pub enum Transfer {
    Check,
    Copy,
    Compare,
}

/// Reads a statement if it is one of these.
pub fn parse(cursor: &mut Cursor) -> Result<Option<Statement>> {
    let statement = match transfer(cursor) {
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

fn transfer(cursor: &mut Cursor) -> Option<Transfer> {
    let steps = [
        ("CHECK REPLICATION SOURCE", Transfer::Check),
        ("COPY FROM REPLICATION SOURCE", Transfer::Copy),
        ("COMPARE WITH REPLICATION SOURCE", Transfer::Compare),
    ];
    steps.into_iter().find_map(|(words, step)| cursor.take(words).then_some(step))
}

fn command(cursor: &mut Cursor) -> Result<Option<Command>> {
    let mut sees = |alternatives: &[&'static str]| cursor.take_any(alternatives).is_some();
    let command = if sees(&["CHANGE REPLICATION SOURCE TO", "CHANGE MASTER TO"]) {
        Command::ChangeSource(cursor.list(option)?)
    } else if sees(&["START REPLICA", "START SLAVE"]) {
        Command::Start(roles(cursor))
    } else if sees(&["STOP REPLICA", "STOP SLAVE"]) {
        Command::Stop(roles(cursor))
    } else if sees(&["RESET REPLICA", "RESET SLAVE"]) {
        Command::Reset { all: cursor.take("ALL") }
    } else if sees(&["PROMOTE REPLICA"]) {
        Command::Promote
    } else if sees(&["PURGE BINARY LOGS TO", "PURGE MASTER LOGS TO"]) {
        Command::Purge(cursor.string()?)
    } else if sees(&["SHOW REPLICA STATUS"]) {
        Command::ShowReplica { old_names: false }
    } else if sees(&["SHOW SLAVE STATUS"]) {
        Command::ShowReplica { old_names: true }
    } else if sees(&["SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"]) {
        Command::ShowPosition
    } else if sees(&["SHOW BINARY LOGS", "SHOW MASTER LOGS"]) {
        Command::ShowFiles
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
    Create { topic: String, tables: Vec<(String, Option<String>)>, start: Start },
    Drop { topic: String, if_exists: bool },
}

/// `CREATE CHANGEFEED topic [FOR db.table, db.*] [FROM START | FROM number]`, after its first words.
fn create_changefeed(cursor: &mut Cursor) -> Result<ChangefeedCommand> {
    let table = |cursor: &mut Cursor| {
        let database = cursor.identifier()?;
        cursor.expect_token(&Token::Period)?;
        let is_all = cursor.take_token(&Token::Mul);
        Ok((database, if is_all { None } else { Some(cursor.word()?) }))
    };
    let topic = cursor.word_or_string()?;
    let tables = if cursor.take("FOR") { cursor.list(table)? } else { Vec::new() };
    let start = match cursor.take_any(&["FROM START", "FROM"]) {
        None => Start::Now,
        Some("FROM") => Start::At(cursor.number()?),
        Some(_) => Start::Oldest,
    };
    Ok(ChangefeedCommand::Create { topic, tables, start })
}

fn drop_changefeed(cursor: &mut Cursor) -> Result<ChangefeedCommand> {
    let if_exists = cursor.take("IF EXISTS");
    Ok(ChangefeedCommand::Drop { topic: cursor.word_or_string()?, if_exists })
}
