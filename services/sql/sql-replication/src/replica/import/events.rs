//! Which of the source's events run.
//!
//! A replica holds all events back, and cannot always tell from its own copy whether the source does too.

use super::semantics::Caveat;
use super::target::{Target, texts};
use crate::replica::client::catalog::IS_USERS;
use crate::replica::client::connection::Connection;
use crate::replica::client::filter::Filter;
use sql_query::schema::TableName;
use sql_types::Result;
use std::collections::BTreeSet;

const SCHEDULER: &str = "SELECT @@global.event_scheduler";

/// The source's events that pass a filter.
#[derive(Default)]
pub struct Events {
    pub enabled: BTreeSet<TableName>,
    pub disabled: BTreeSet<TableName>,
}

impl Events {
    pub async fn read(connection: &mut Connection, filter: &Filter) -> Result<Events> {
        let question = format!(
            "SELECT EVENT_SCHEMA, EVENT_NAME, STATUS FROM information_schema.EVENTS \
             WHERE EVENT_SCHEMA {IS_USERS}"
        );
        let mut events = Events::default();
        for [database, name, status] in connection.rows(&question).await? {
            let set = if status == "ENABLED" { &mut events.enabled } else { &mut events.disabled };
            set.extend(filter.has_database(&database).then_some(TableName { database, name }));
        }
        Ok(events)
    }

    /// Tells if only one side's scheduler would run the enabled events.
    pub async fn caveat(
        &self,
        connection: &mut Connection,
        target: &mut dyn Target,
    ) -> Result<Option<Caveat>> {
        let Some(TableName { database, name }) = self.enabled.first() else { return Ok(None) };
        let [theirs] = connection.first_row(SCHEDULER).await?;
        let ours = texts(target, SCHEDULER).await?.concat().concat();
        let why = match (theirs == "ON", ours == "ON") {
            (true, false) => format!(
                "events such as {database}.{name} run only on the source, so run SET GLOBAL \
                 event_scheduler = ON here"
            ),
            (false, true) => format!(
                "it is off on the source, so enabled events such as {database}.{name} would begin \
                 to run here; disable those on the source that must not"
            ),
            _ => return Ok(None),
        };
        Ok(Some(Caveat { name: "SETTING event_scheduler".into(), why }))
    }
}
