//! The definitions of databases, tables, views and stored programs, and the global variables.
//!
//! The catalog is stored beside the rows, so a definition and its data change in one transaction.
//! Each node keeps it in memory as an immutable [`Catalog`]. That copy needs no invalidation:
//! every snapshot and every granted lock reports the version of the catalog, and a statement that
//! sees a newer version than it was planned with loads the changes and is planned again.

mod cache;
mod edit;
pub mod programs;
mod schedule;
pub mod stored;

pub use cache::Cache;
pub use edit::Edit;
pub use stored::{Build, StoredTable, StoredView};

use sql_query::Relation;
use sql_query::schema::{Table, TableName};
use sql_topics::tables::{GROUPS, TOPICS};
use sql_types::{Collation, Error, Result, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stored::{Key, Record};

/// The whole catalog at one version.
#[derive(Clone, Default)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Catalog {
    /// The store's `catalog_version`.
    pub version: u64,
    /// How many edits have been committed.
    pub generation: u64,
    /// The databases, with their default collations.
    pub databases: BTreeMap<String, Collation>,
    pub objects: BTreeMap<TableName, Object>,
    pub programs: programs::Programs,
    /// The variables that SET GLOBAL has changed.
    pub globals: BTreeMap<String, Value>,
    /// For each parent, the tables that have a foreign key to it.
    children: BTreeMap<TableName, BTreeSet<TableName>>,
}

/// Tables and views share one namespace.
#[derive(Clone)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub enum Object {
    Table(Arc<StoredTable>),
    View(Arc<StoredView>),
}

impl Catalog {
    /// A database's default collation. It fails if there is no such database.
    pub fn collation_of(&self, database: &str) -> Result<Collation> {
        self.check_not_built_in(database)?;
        self.databases.get(database).copied().ok_or_else(|| Error::unknown_database(database))
    }

    /// Fails for the databases of the topics and the offsets, whose tables are not in the catalog.
    pub fn check_not_built_in(&self, database: &str) -> Result<()> {
        if ![TOPICS, GROUPS].contains(&database) || self.databases.contains_key(database) {
            return Ok(());
        }
        let message = format!(
            "Access denied to database '{database}': its tables cannot be created, changed, dropped, \
             locked or checked; manage topics with 'underpin topic', and dump with --single-transaction"
        );
        Err(Error::new(1044, message))
    }

    /// A table, but not a view.
    pub fn table(&self, name: &TableName) -> Option<&Arc<StoredTable>> {
        self.objects.get(name).and_then(Object::as_table)
    }

    /// The present entry of a table, unless another table has its name by now.
    pub fn entry_of(&self, table: &Table) -> Option<&Arc<StoredTable>> {
        self.table(&table.name).filter(|it| it.table.id == table.id)
    }

    /// All tables.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<StoredTable>> {
        self.objects.values().filter_map(Object::as_table)
    }

    /// The object of this name, or the error that MySQL gives for a missing one.
    pub fn object(&self, name: &TableName) -> Result<&Object> {
        self.collation_of(&name.database)?;
        self.objects.get(name).ok_or_else(|| Error::no_such_table(&name.database, &name.name))
    }

    /// Like [`object`](Self::object), but a view is an error too.
    pub fn base_table(&self, name: &TableName) -> Result<&Arc<StoredTable>> {
        self.object(name)?.as_table().ok_or_else(|| wrong_kind(name, "BASE TABLE"))
    }

    /// The tables and views of a database, by name.
    pub fn objects_in<'a>(&'a self, database: &'a str) -> impl Iterator<Item = &'a Object> {
        let first = TableName { database: database.to_owned(), name: String::new() };
        let inside = self.objects.range(first..).take_while(move |(n, _)| n.database == database);
        inside.map(|(_, object)| object)
    }

    /// The tables that have a foreign key to `parent`, which may be among them.
    pub fn children(&self, parent: &TableName) -> impl Iterator<Item = &Arc<StoredTable>> {
        self.children.get(parent).into_iter().flatten().filter_map(|child| self.table(child))
    }

    /// Whether a foreign key changes rows when those of this table change.
    pub fn cascades_from(&self, parent: &TableName) -> bool {
        let mut keys = self.children(parent).flat_map(|child| &child.table.foreign_keys);
        keys.any(|key| key.parent == *parent && key.changes_rows())
    }

    /// Sets or removes one entry.
    fn apply(&mut self, key: &Key, record: Option<Record>) -> Result<()> {
        match key {
            Key::Database(name) => drop(self.databases.remove(name)),
            Key::Global(name) => drop(self.globals.remove(name)),
            Key::Object(name) => self.remove_object(name),
            Key::Program(key) => self.programs.remove(key),
        }
        match record {
            None => {}
            Some(Record::Database { name, collation }) => {
                self.databases.insert(name, Collation::from_name(&collation)?);
            }
            Some(Record::Global { name, value }) => drop(self.globals.insert(name, value)),
            Some(Record::Program(program)) => self.programs.insert(program),
            Some(Record::View(view)) => {
                self.objects.insert(view.view.name.clone(), Object::View(Arc::new(view)));
            }
            Some(Record::Table(stored)) => {
                let name = stored.table.name.clone();
                for key in &stored.table.foreign_keys {
                    self.children.entry(key.parent.clone()).or_default().insert(name.clone());
                }
                self.objects.insert(name, Object::Table(Arc::new(stored)));
            }
        }
        Ok(())
    }

    fn remove_object(&mut self, name: &TableName) {
        let Some(Object::Table(old)) = self.objects.remove(name) else { return };
        for key in &old.table.foreign_keys {
            let children = self.children.entry(key.parent.clone()).or_default();
            children.remove(name);
            if children.is_empty() {
                self.children.remove(&key.parent);
            }
        }
    }
}

impl Object {
    /// Its database and name.
    pub fn name(&self) -> &TableName {
        match self {
            Object::Table(stored) => &stored.table.name,
            Object::View(stored) => &stored.view.name,
        }
    }

    /// What the planner sees of it.
    pub fn relation(&self) -> Relation {
        match self {
            Object::Table(stored) => Relation::Table(Arc::clone(&stored.table)),
            Object::View(stored) => Relation::View(Arc::clone(&stored.view)),
        }
    }

    /// `None` for a view.
    pub fn as_table(&self) -> Option<&Arc<StoredTable>> {
        match self {
            Object::Table(stored) => Some(stored),
            Object::View(_) => None,
        }
    }
}

/// The error for a view where a table is needed, or the other way round.
pub fn wrong_kind(name: &TableName, expected: &str) -> Error {
    Error::new(1347, format!("'{}.{}' is not {expected}", name.database, name.name))
}

/// The name of a table's metadata lock. Writers and open transactions hold it shared, and a change
/// of the definition holds it exclusively.
pub fn metadata_lock(name: &TableName) -> Vec<u8> {
    format!("table\0{}\0{}", name.database, name.name).into_bytes()
}

/// The table whose metadata lock has this name.
pub fn locked_table(lock: &[u8]) -> Option<TableName> {
    let (database, name) = str::from_utf8(lock).ok()?.strip_prefix("table\0")?.split_once('\0')?;
    Some(TableName { database: database.to_owned(), name: name.to_owned() })
}
