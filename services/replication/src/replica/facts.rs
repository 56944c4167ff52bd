//! What the source's statements depend on and its binlog does not tell.
//!
//! An event names the time zone `SYSTEM` without saying which that is, a statement event leaves out
//! what triggers did, and a definition does not say whether its table is temporary. No event has the
//! precision of divisions or the default engine. The receiver asks the source about these.

use super::connection::Connection;
use super::relay::Relayed;
use super::zone;
use crate::binlog::event;
use crate::binlog::query::{Query, Setting};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::syntax::{byte_range, tokenize};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::time::Duration;

/// MariaDB looks at the files of every table to list its triggers.
const LISTING_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    zone: SystemZone,
    /// All that the source has had in this epoch, since the relay log may be older than a removal.
    pub triggers: Vec<Trigger>,
    /// Whether the source may have logged statements about temporary tables in this epoch.
    #[serde(default)]
    pub logs_temporary_tables: bool,
    /// The global `div_precision_increment`, once the source has been asked for it.
    #[serde(default)]
    division_digits: Option<u8>,
    /// Whether the global `default_storage_engine` is another than InnoDB.
    #[serde(default)]
    has_other_engine: bool,
    /// The tables not known to be InnoDB when a statement of this epoch depended on their engine.
    #[serde(default)]
    pub other_engine_tables: BTreeSet<TableName>,
}

/// A trigger of the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// Its table.
    pub table: TableName,
    /// `INSERT`, `UPDATE` or `DELETE`.
    pub event: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum SystemZone {
    #[default]
    Utc,
    /// An offset, or a name of the IANA database.
    Known(String),
    /// The source's abbreviation of a zone whose rules are not known here.
    Unknown(String),
}

impl Facts {
    pub async fn ask(connection: &mut Connection) -> Result<Facts> {
        let question = "SELECT @@global.system_time_zone, @@global.binlog_format, \
                        @@global.div_precision_increment, @@global.default_storage_engine";
        let [name, format, digits, engine] = connection.first_row(question).await?;
        let zone = match name == "UTC" {
            true => SystemZone::Utc,
            false => {
                let found = zone::identify(connection).await?;
                found.map_or(SystemZone::Unknown(name), SystemZone::Known)
            }
        };
        let question = "SELECT EVENT_OBJECT_SCHEMA, EVENT_OBJECT_TABLE, EVENT_MANIPULATION \
                        FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA <> 'sys'";
        connection.query("SET NAMES utf8mb4").await?;
        let usual = std::mem::replace(&mut connection.timeout, LISTING_TIMEOUT);
        let cells = connection.query(question).await?.concat();
        connection.timeout = usual;
        let trigger = |[database, name, event]: [String; 3]| Trigger {
            table: TableName { database, name },
            event,
        };
        let triggers = cells.as_chunks().0.iter().cloned().map(trigger).collect();
        Ok(Facts {
            zone,
            triggers,
            logs_temporary_tables: format != "ROW",
            division_digits: digits.parse().ok(),
            has_other_engine: engine != "InnoDB",
            other_engine_tables: BTreeSet::new(),
        })
    }

    /// The table of a definition whose effect depends on the table's engine: it adds a foreign key,
    /// or may number existing rows.
    pub fn needs_engine_of(relayed: &Relayed) -> Option<TableName> {
        let first = relayed.events.first().filter(|event| event.kind == event::QUERY)?;
        let (query, _) = Query::from_event(first, false).ok()?;
        let has = |keyword: &[u8]| {
            let mut words = query.text.split(|byte| !byte.is_ascii_alphabetic() && *byte != b'_');
            words.any(|word| word.eq_ignore_ascii_case(keyword))
        };
        if has(b"ENGINE") && has(b"InnoDB") && query.table_after("CREATE").is_some() {
            return None;
        }
        match has(b"REFERENCES") && (has(b"CASCADE") || has(b"SET")) {
            true => defined_table(&query),
            false => has(b"AUTO_INCREMENT").then(|| query.table_after("ALTER"))?,
        }
    }

    /// Whether a table of the source is not InnoDB, or is gone or hidden from the user. The session
    /// that created it may have had a default engine of its own, which no event has.
    pub async fn ask_engine(connection: &mut Connection, table: &TableName) -> Result<bool> {
        let hex = |name: &str| String::from_iter(name.bytes().map(|byte| format!("{byte:02x}")));
        let question = format!(
            "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = _utf8mb4 x'{}' \
             AND TABLE_NAME = _utf8mb4 x'{}' AND ENGINE = 'InnoDB'",
            hex(&table.database),
            hex(&table.name)
        );
        Ok(connection.query(&question).await?.is_empty())
    }

    /// Whether a transaction may have given a table a trigger.
    pub fn may_change_with(relayed: &Relayed) -> bool {
        let first = relayed.events.first().filter(|event| event.kind == event::QUERY);
        let Some(Ok((query, _))) = first.map(|it| Query::from_event(it, false)) else {
            return false;
        };
        let is_keyword = |word: &[u8]| {
            word.eq_ignore_ascii_case(b"TRIGGER") || word.eq_ignore_ascii_case(b"RENAME")
        };
        // The words are searched first, because most statements are not worth reading.
        query.text.split(|byte| !byte.is_ascii_alphabetic()).any(is_keyword)
            && tokenize(&query.text, query.mode).ok().is_none_or(|tokens| {
                tokens.iter().any(|token| is_keyword(&query.text[byte_range(token)]))
            })
    }

    /// Whether a transaction creates a temporary table. Its session may have had another
    /// `binlog_format` than the server.
    pub fn creates_temporary_table(relayed: &Relayed) -> bool {
        let creates = |Query { text, mode, .. }: Query| {
            let is_keyword = |word: &[u8]| word.eq_ignore_ascii_case(b"TEMPORARY");
            text.split(|byte| !byte.is_ascii_alphabetic()).any(is_keyword)
                && tokenize(&text, mode).ok().is_none_or(|tokens| {
                    let mut words = tokens.iter().map(|token| &text[byte_range(token)]);
                    // OR REPLACE may stand between the two.
                    words.next().is_some_and(|word| word.eq_ignore_ascii_case(b"CREATE"))
                        && words.take(3).any(is_keyword)
                })
        };
        let mut events = relayed.events.iter().filter(|event| event.kind == event::QUERY);
        events.any(|event| Query::from_event(event, false).is_ok_and(|(query, _)| creates(query)))
    }

    /// A source marks all statements of a procedure once it has used a temporary table. If it logs
    /// none about such tables, a marked definition is about a stored one.
    pub fn resolve_temporary(&self, definition: &mut Query) {
        if !self.logs_temporary_tables {
            definition.settings.retain(|setting| *setting != Setting::ThreadSpecific);
        }
    }

    /// Adds the source's global settings, which a session has unless it has set its own.
    pub fn add_settings(&self, query: &mut Query) {
        query.settings.extend(self.division_digits.map(Setting::DivisionDigits));
        query.settings.extend(self.has_other_engine.then_some(Setting::OtherDefaultEngine));
        if !self.other_engine_tables.is_empty()
            && defined_table(query).is_some_and(|it| self.other_engine_tables.contains(&it))
        {
            query.settings.push(Setting::OtherEngine);
        }
    }

    pub fn update(&mut self, newer: &Facts) {
        self.division_digits = newer.division_digits;
        self.has_other_engine = newer.has_other_engine;
        self.zone.clone_from(&newer.zone);
        self.logs_temporary_tables |= newer.logs_temporary_tables;
        for trigger in &newer.triggers {
            if !self.triggers.contains(trigger) {
                self.triggers.push(trigger.clone());
            }
        }
    }

    /// Replaces the zone `SYSTEM`. A source names a zone only if the statement has used it.
    pub fn resolve_zone(&self, query: &mut Query) -> Result<()> {
        let Some(used) = query.time_zone.as_mut().filter(|zone| *zone == "SYSTEM") else {
            return Ok(());
        };
        match &self.zone {
            SystemZone::Utc => {}
            SystemZone::Known(zone) => used.clone_from(zone),
            SystemZone::Unknown(name) => {
                return Err(Error::unsupported(format!(
                    "statements in the source's system time zone {name}, which matches no zone \
                     that is known here; set time_zone on the source to an offset or a name"
                )));
            }
        }
        Ok(())
    }
}

fn defined_table(query: &Query) -> Option<TableName> {
    query.table_after("CREATE").or_else(|| query.table_after("ALTER"))
}
