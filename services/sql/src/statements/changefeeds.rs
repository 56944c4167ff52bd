//! CREATE CHANGEFEED, DROP CHANGEFEED and SHOW CHANGEFEEDS.

use crate::access;
use crate::listing::{Listing, row};
use crate::session::Session;
use crate::syntax::replication::ChangefeedCommand;
use crate::text::quote_name;
use replication::changefeed::Changefeed;
use sql_query::store_error;
use sql_types::{Error, Result};
use topics::permissions::{self, MANAGE, WRITE};

pub async fn change(session: &Session, change: &ChangefeedCommand) -> Result<()> {
    let feeds = &session.engine.replication.changefeeds;
    match change {
        ChangefeedCommand::Create { topic, tables, start } => {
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
        ChangefeedCommand::Drop { topic, if_exists } => {
            match feeds.remove(topic).await? || *if_exists {
                true => Ok(()),
                false => Err(Error::new(1051, format!("Unknown changefeed '{topic}'"))),
            }
        }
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
