//! CREATE CHANGEFEED, DROP CHANGEFEED and SHOW CHANGEFEEDS.

use crate::access;
use crate::information_schema::row;
use crate::session::Session;
use crate::show::Listing;
use crate::syntax::cursor::Cursor;
use crate::text::quote_name;
use replication::changefeed::{Changefeed, Start};
use sql_query::store_error;
use sql_types::{Error, Result};
use sqlparser::tokenizer::Token;
use topics::permissions::{self, MANAGE, WRITE};

pub enum Change {
    Create { topic: String, tables: Vec<(String, Option<String>)>, start: Start },
    Drop { topic: String, if_exists: bool },
}

/// `CREATE CHANGEFEED topic [FOR db.table, db.*] [FROM START | FROM number]`, after its first words.
pub fn parse_create(cursor: &mut Cursor) -> Result<Change> {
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
    Ok(Change::Create { topic, tables, start })
}

pub fn parse_drop(cursor: &mut Cursor) -> Result<Change> {
    let if_exists = cursor.take("IF EXISTS");
    Ok(Change::Drop { topic: cursor.word_or_string()?, if_exists })
}

pub async fn change(session: &Session, change: &Change) -> Result<()> {
    let feeds = &session.engine.replication.changefeeds;
    match change {
        Change::Create { topic, tables, start } => {
            session.access.require_on_server(&access::REPLICATE)?;
            let rules = permissions::context(&session.engine.context);
            for action in [MANAGE, WRITE] {
                let caller = session.access.caller();
                if caller.is_some_and(|caller| rules.authorize(caller, &action, topic).is_err()) {
                    let rule = format!("topics:{}:{topic}", action.name);
                    let message = format!("Access denied; you need the permission {rule}");
                    return Err(Error::new(1227, message));
                }
            }
            feeds.create(topic, tables.clone(), *start).await
        }
        Change::Drop { topic, if_exists } => match feeds.remove(topic).await? || *if_exists {
            true => Ok(()),
            false => Err(Error::new(1051, format!("Unknown changefeed '{topic}'"))),
        },
    }
}

pub async fn listing(session: &Session) -> Result<Listing> {
    let feeds = session.engine.replication.changefeeds.list().await?;
    let end = session.engine.store.newest().await.map_err(store_error)?.feed_sequence + 1;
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
