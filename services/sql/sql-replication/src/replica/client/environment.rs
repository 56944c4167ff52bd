//! What the source's statements depend on and its binlog does not tell.
//!
//! An event names the time zone `SYSTEM` without saying which that is, a statement event leaves out
//! what triggers did, and a definition does not say whether its table is temporary. No event has the
//! precision of divisions or the default engine. The receiver asks the source about these.

use super::catalog::{IS_USERS, path};
use super::connection::Connection;
use super::functions::Functions;
use super::triggers::{self, Triggers};
use super::zone;
use crate::binlog::event::{self, Event};
use crate::binlog::query::{Query, Setting};
use crate::replica::sql_text::subject::{self, Program, Subject, Trigger};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::syntax::{byte_range, tokenize};
use sql_types::{Error, Result};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Environment {
    zone: SystemZone,
    /// All that the source has had in this epoch, since the relay log may be older than a removal.
    triggers: Vec<Trigger>,
    /// What the replica's user has the privilege TRIGGER on, unless that is everything.
    trigger_grants: Option<Vec<String>>,
    /// The databases that a grant of it on everything leaves out.
    trigger_revokes: Option<Vec<String>>,
    /// With a filter, the names in lower case of the source's views and stored functions. Through
    /// these, a statement can change a table that it does not name.
    indirections: BTreeSet<String>,
    pub functions: Functions,
    /// Whether the source may have logged statements about temporary tables in this epoch.
    pub logs_temporary_tables: bool,
    /// The global `div_precision_increment`, once the source has been asked for it.
    division_digits: Option<u8>,
    /// Whether `lower_case_table_names` is set.
    pub ignores_case: bool,
    /// Whether the global `default_storage_engine` is another than InnoDB.
    has_other_engine: bool,
    /// Whether MySQL's global `old_alter_table` has been on in this epoch.
    has_old_alter_table: bool,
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

impl Environment {
    /// `earlier` is an answer of a source that has kept running, and so has kept its system time zone.
    pub async fn ask(
        connection: &mut Connection,
        has_filter: bool,
        earlier: Option<&Environment>,
    ) -> Result<Environment> {
        let question = "SELECT @@global.system_time_zone, @@global.binlog_format, \
                        @@global.div_precision_increment, @@global.default_storage_engine, \
                        @@global.lower_case_table_names";
        let [name, format, digits, engine, case] = connection.first_row(question).await?;
        let zone = match earlier {
            Some(earlier) => earlier.zone.clone(),
            None if name == "UTC" => SystemZone::Utc,
            None => {
                let found = zone::identify(connection, None).await?;
                found.map_or(SystemZone::Unknown(name), SystemZone::Known)
            }
        };
        connection.query("SET NAMES utf8mb4").await?;
        let grants = triggers::grants(connection, "TRIGGER").await?;
        let (trigger_grants, trigger_revokes) = grants.map(|it| (it.objects, it.revoked)).unzip();
        let has_old_alter_table = connection.flavor.is_mysql()
            && connection.first_row("SELECT @@global.old_alter_table").await? == ["1"];
        let mut indirections = BTreeSet::new();
        if has_filter {
            for question in [
                "SELECT TABLE_NAME FROM information_schema.VIEWS WHERE TABLE_SCHEMA",
                "SELECT ROUTINE_NAME FROM information_schema.ROUTINES \
                 WHERE ROUTINE_TYPE = 'FUNCTION' AND ROUTINE_SCHEMA",
            ] {
                let names = connection.query(&format!("{question} {IS_USERS}")).await?.concat();
                indirections.extend(names.iter().map(|name| name.to_lowercase()));
            }
        }
        Ok(Environment {
            zone,
            triggers: triggers::list(connection).await?,
            trigger_grants,
            trigger_revokes,
            indirections,
            functions: Functions::ask(connection).await?,
            logs_temporary_tables: format != "ROW",
            division_digits: digits.parse().ok(),
            ignores_case: case != "0",
            has_other_engine: engine != "InnoDB",
            has_old_alter_table,
        })
    }

    pub fn triggers(&self) -> Triggers<'_> {
        let (grants, revoked) = (self.trigger_grants.as_deref(), self.trigger_revokes.as_deref());
        Triggers { known: &self.triggers, grants, revoked }
    }

    /// Whether the source's system time zone is one that is known here.
    pub fn knows_zone(&self) -> bool {
        !matches!(self.zone, SystemZone::Unknown(_))
    }

    /// Whether [`Environment::note`] may learn something from a definition.
    pub fn is_about(subject: &Subject, has_filter: bool) -> bool {
        match subject {
            Subject::Program(program) => program.verb == "CREATE",
            Subject::Tables(tables) => tables.names.len() > 1 || tables.is_view && has_filter,
            _ => false,
        }
    }

    /// Learns from a definition what the source may no longer show when it is asked.
    pub fn note(&mut self, subject: &Subject, has_filter: bool) {
        let (mut triggers, mut indirect) = (Vec::new(), None);
        match subject {
            Subject::Program(program) => {
                triggers.clone_from(&program.triggers);
                self.functions.note(program);
                indirect = (program.kind == "FUNCTION").then_some(&program.name);
            }
            Subject::Tables(tables) if tables.is_view => indirect = tables.names.first(),
            Subject::Tables(tables) => {
                for [old, new] in tables.names.as_chunks().0 {
                    let moved = self.triggers.iter().chain(&triggers).filter(|it| it.table == *old);
                    let moved = moved.map(|it| Trigger { table: new.clone(), ..it.clone() });
                    triggers.extend(Vec::from_iter(moved));
                    if self.indirections.contains(&old.name.to_lowercase()) {
                        self.indirections.insert(new.name.to_lowercase());
                    }
                }
            }
            _ => {}
        }
        self.indirections.extend(indirect.filter(|_| has_filter).map(|it| it.name.to_lowercase()));
        self.add_triggers(&triggers);
    }

    /// Fails at the end of a trigger or a function that was never seen, since it may have run.
    pub fn check_program(&self, program: &Program) -> Result<()> {
        let Program { verb, kind, name, if_exists, .. } = program;
        let is_known = |it: &Trigger| it.table.database == name.database && it.name == name.name;
        // Only a source that logs statements logs those about temporary tables.
        if (*verb, *kind, *if_exists) == ("DROP", "TRIGGER", false)
            && self.logs_temporary_tables
            && self.triggers().are_shown(name)
            && !self.triggers.iter().any(is_known)
        {
            return Err(Error::unsupported(format!(
                "dropping the trigger {}.{}, which the source had dropped before it was asked, so \
                 earlier statement events may lack its changes; skip this and COMPARE WITH \
                 REPLICATION SOURCE",
                name.database, name.name
            )));
        }
        self.functions.check(program)
    }

    /// Fails if a definition has a name that means another table here than on the source.
    pub fn check_case(&self, query: &Query, subject: &Subject) -> Result<()> {
        if !self.ignores_case {
            return Ok(());
        }
        let mut names = match subject {
            Subject::Database(name) => vec![name.clone()],
            Subject::Tables(it) | Subject::Dropped(it) => it.names.iter().map(path).collect(),
            _ => Vec::new(),
        };
        let words = subject::names(query);
        for at in (0..words.len()).filter(|at| words[*at].eq_ignore_ascii_case("REFERENCES")) {
            names.extend(words[at + 1..].iter().take_while(|it| *it != "(").take(3).cloned());
        }
        names.iter().find(|it| **it != it.to_lowercase()).map_or(Ok(()), |name| {
            Err(Error::unsupported(format!(
                "the name {name}, whose case the source ignores; run the statement here in lower \
                 case, and skip it"
            )))
        })
    }

    /// Fails if a statement on a table that the filter leaves out may change other tables.
    pub fn check_confined(&self, query: &Query, written: Option<&TableName>) -> Result<()> {
        let fires = written.is_some_and(|table| {
            !self.triggers().are_shown(table) || self.triggers.iter().any(|it| it.table == *table)
        });
        let is_indirect = |name: &String| self.indirections.contains(&name.to_lowercase());
        if fires || subject::names(query).iter().any(is_indirect) {
            return Err(Error::unsupported(
                "leaving out a statement event that may change other tables through a trigger, a \
                 view or a stored function; set binlog_format=ROW on the source",
            ));
        }
        Ok(())
    }

    /// Whether a transaction may have given a table a trigger.
    pub fn may_change_with(events: &[Event]) -> bool {
        let first = events.first().filter(|event| event.kind == event::QUERY);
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

    /// Whether an event creates a temporary table. Its session may have had another
    /// `binlog_format` than the server.
    pub fn creates_temporary_table(event: &Event) -> bool {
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
        event.kind == event::QUERY
            && Query::from_event(event, false).is_ok_and(|(query, _)| creates(query))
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
        query.settings.extend(self.has_old_alter_table.then_some(Setting::OldAlterTable));
    }

    pub fn update(&mut self, newer: &Environment) {
        self.division_digits = newer.division_digits;
        self.ignores_case = newer.ignores_case;
        self.has_other_engine = newer.has_other_engine;
        self.has_old_alter_table |= newer.has_old_alter_table;
        self.trigger_grants.clone_from(&newer.trigger_grants);
        self.zone.clone_from(&newer.zone);
        self.logs_temporary_tables |= newer.logs_temporary_tables;
        self.trigger_revokes.clone_from(&newer.trigger_revokes);
        self.indirections.extend(newer.indirections.iter().cloned());
        self.functions.update(&newer.functions);
        self.add_triggers(&newer.triggers);
    }

    fn add_triggers(&mut self, triggers: &[Trigger]) {
        for trigger in triggers {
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
            SystemZone::Known(zone) => {
                used.clone_from(zone);
                query.settings.push(Setting::SystemZone);
            }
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
