//! The definitions of procedures, functions, triggers and events.

use crate::access::Definer;
use crate::syntax::program::event::Status;
use crate::syntax::program::{Kind, ParameterMode};
use serde::{Deserialize, Serialize};
use sql_query::schema::{Authors, TableName};
use sql_query::{StoredFunction, Timing, TriggerEvent};
use sql_types::{Collation, Error, SqlMode, Type};
use std::collections::BTreeMap;
use std::sync::Arc;

/// All stored programs.
#[derive(Clone, Default)]
pub struct Programs {
    all: BTreeMap<ProgramKey, Arc<StoredProgram>>,
    /// The triggers of each table, by event, timing and order.
    triggers: BTreeMap<TableName, Vec<Arc<StoredProgram>>>,
}

/// What names a program. The case of its name does not matter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct ProgramKey {
    pub database: String,
    pub kind: Kind,
    /// In lower case.
    pub name: String,
}

/// A procedure, a function, a trigger or an event.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct StoredProgram {
    pub name: TableName,
    pub definer: Definer,
    /// The users whose rights outside SQL limit those that a definer lends to it.
    #[serde(default, skip_serializing_if = "Authors::is_empty")]
    pub authors: Authors,
    /// The settings under which its text is read and run.
    pub mode: u64,
    pub client: Collation,
    pub collation: Collation,
    /// The default of its variables.
    pub database_collation: Collation,
    pub body: String,
    pub comment: String,
    pub created_micros: i64,
    pub altered_micros: i64,
    pub detail: Detail,
}

/// What depends on a program's kind.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Detail {
    Routine(Routine),
    Trigger(Trigger),
    Event(Event),
}

/// A procedure or a function.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Routine {
    pub parameters: Vec<(String, ParameterMode, Type)>,
    /// The parameters as they were written.
    pub parameter_text: String,
    /// Only a function has this.
    pub returns: Option<Type>,
    pub is_deterministic: bool,
    /// Such as `READS SQL DATA`.
    pub data_access: String,
    pub runs_as_invoker: bool,
    /// Whether its definer has only what is granted, and not the privileges of a creator.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_grants: bool,
    /// The action that its creator still has, if a REVOKE has taken only the other one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_action: Option<String>,
}

/// When a trigger runs.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Trigger {
    /// It lies in the trigger's database.
    pub table: String,
    pub timing: Timing,
    pub event: TriggerEvent,
    /// Of the triggers with the same timing and event, the lowest runs first.
    pub order: u32,
}

/// When an event runs.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Event {
    /// The generation of the catalog that has created it. It names the record of its last run.
    pub id: u64,
    pub schedule: Schedule,
    pub time_zone: String,
    pub status: Status,
    /// Whether it stays when its schedule has ended.
    pub is_preserved: bool,
    /// The id of the server on which it was defined.
    pub originator: u32,
    /// Since when it has been enabled with this schedule, if that was before its last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled_micros: Option<i64>,
}

/// Times are seconds since the Unix epoch.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Schedule {
    pub starts: i64,
    pub ends: Option<i64>,
    /// Without this, the event runs once.
    pub interval: Option<Interval>,
}

/// The period of a recurring event.
#[derive(Clone, Serialize, Deserialize)]
pub struct Interval {
    /// Such as `HOUR_MINUTE`.
    pub unit: String,
    /// Months if the unit is made of them, and otherwise seconds.
    pub length: i64,
}

impl Programs {
    /// The program of a kind with this name.
    pub fn get(&self, kind: Kind, name: &TableName) -> Option<&Arc<StoredProgram>> {
        self.all.get(&ProgramKey::new(kind, name))
    }

    /// By database, kind and name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<StoredProgram>> {
        self.all.values()
    }

    /// All programs of a database.
    pub fn in_database<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Arc<StoredProgram>> {
        let first = ProgramKey { database: name.into(), kind: Kind::ALL[0], name: String::new() };
        self.all.range(first..).take_while(move |(key, _)| key.database == name).map(|it| it.1)
    }

    /// The triggers of a table.
    pub fn triggers_of(&self, table: &TableName) -> &[Arc<StoredProgram>] {
        self.triggers.get(table).map_or(&[], Vec::as_slice)
    }

    /// The triggers of all tables, in the order of each table's.
    pub fn triggers(&self) -> impl Iterator<Item = &Arc<StoredProgram>> {
        self.triggers.values().flatten()
    }

    /// The stored function of this name, as the planner needs it.
    pub fn function(&self, name: &TableName) -> Option<StoredFunction> {
        let program = self.get(Kind::Function, name)?;
        let routine = program.routine()?;
        let parameters = routine.parameters.iter().map(|(name, _, ty)| (name.clone(), ty.clone()));
        Some(StoredFunction {
            program: Arc::<StoredProgram>::clone(program),
            parameters: parameters.collect(),
            result: routine.returns.clone()?,
            is_deterministic: routine.is_deterministic,
        })
    }

    pub(super) fn insert(&mut self, program: StoredProgram) {
        let program = Arc::new(program);
        if let Some(table) = program.table() {
            let triggers = self.triggers.entry(table).or_default();
            triggers.push(Arc::clone(&program));
            triggers.sort_by_key(|it| it.trigger().map(|it| (it.event, it.timing, it.order)));
        }
        self.all.insert(program.key(), program);
    }

    pub(super) fn remove(&mut self, key: &ProgramKey) {
        let Some(old) = self.all.remove(key) else { return };
        let Some(table) = old.table() else { return };
        let triggers = self.triggers.entry(table.clone()).or_default();
        triggers.retain(|it| !Arc::ptr_eq(it, &old));
        if triggers.is_empty() {
            self.triggers.remove(&table);
        }
    }
}

impl ProgramKey {
    /// The key of a program with this name.
    pub fn new(kind: Kind, name: &TableName) -> ProgramKey {
        ProgramKey { database: name.database.clone(), kind, name: name.name.to_lowercase() }
    }
}

impl StoredProgram {
    /// Its kind.
    pub fn kind(&self) -> Kind {
        match &self.detail {
            Detail::Routine(Routine { returns: None, .. }) => Kind::Procedure,
            Detail::Routine(_) => Kind::Function,
            Detail::Trigger(_) => Kind::Trigger,
            Detail::Event(_) => Kind::Event,
        }
    }

    /// Its key in the catalog.
    pub fn key(&self) -> ProgramKey {
        ProgramKey::new(self.kind(), &self.name)
    }

    /// The mode in which it runs.
    pub fn sql_mode(&self) -> SqlMode {
        SqlMode(self.mode)
    }

    /// Its details if it is a procedure or a function.
    pub fn routine(&self) -> Option<&Routine> {
        if let Detail::Routine(routine) = &self.detail { Some(routine) } else { None }
    }

    /// Its details if it is a trigger.
    pub fn trigger(&self) -> Option<&Trigger> {
        if let Detail::Trigger(trigger) = &self.detail { Some(trigger) } else { None }
    }

    /// Its details if it is an event.
    pub fn event(&self) -> Option<&Event> {
        if let Detail::Event(event) = &self.detail { Some(event) } else { None }
    }

    /// The account that has a privilege on a routine without a grant, as its creator.
    pub fn owner(&self, action: &kit::Action) -> Option<&Definer> {
        let routine = self.routine()?;
        let is_kept = routine.kept_action.as_deref() == Some(action.name);
        (!routine.needs_grants || is_kept).then_some(&self.definer)
    }

    /// The table of a trigger.
    pub fn table(&self) -> Option<TableName> {
        Some(TableName {
            database: self.name.database.clone(),
            name: self.trigger()?.table.clone(),
        })
    }
}

/// The error for a program that does not exist.
pub fn missing(kind: Kind, TableName { database, name }: &TableName) -> Error {
    match kind {
        Kind::Trigger => Error::new(1360, "Trigger does not exist"),
        Kind::Event => Error::new(1539, format!("Unknown event '{name}'")),
        _ => Error::new(1305, format!("{} {database}.{name} does not exist", kind.name())),
    }
}
