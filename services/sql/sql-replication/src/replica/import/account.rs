//! An account of the source, with its privileges.

use crate::replica::client::catalog::{path, quote};
use sql_query::schema::TableName;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An account or a role of the source.
#[derive(Clone, Default)]
pub struct Account {
    /// Its name.
    pub name: String,
    /// Its host.
    pub host: String,
    /// Whether it is a role.
    pub is_role: bool,
    /// Whether an application can log in as it.
    pub logs_in: bool,
    /// What follows its name in `CREATE USER`, with the hash of its password. A definer that nobody
    /// is to log in as may have none.
    pub options: Option<String>,
    /// Its privileges.
    pub grants: Grants,
    /// Those that it has only on some columns of a table.
    pub column_grants: Grants,
    /// The quoted names of its roles, each with whether it is active after a login.
    pub roles: BTreeMap<String, bool>,
    /// What runs as it, such as `the trigger shop.audit`.
    pub defines: Vec<String>,
    /// What it has there and will lack here.
    pub losses: BTreeSet<String>,
    /// Why it cannot be copied.
    pub problem: Option<String>,
    /// Whether it logs in only through the source's Unix socket.
    pub(super) uses_socket: bool,
}

/// By the names that `information_schema` has for them.
pub(super) type Accounts = BTreeMap<String, Account>;

/// What a privilege is granted on. It is displayed as it follows `ON`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Everything in a database.
    Database(String),
    /// A table or a view.
    Table(TableName),
    /// A routine, after its kind.
    Routine(String, TableName),
}

/// The names of privileges, by what they are granted on.
pub type Grants = BTreeMap<Scope, BTreeSet<String>>;

impl Account {
    /// `name`@`host`.
    pub fn quoted(&self) -> String {
        format!("{}@{}", quote(&self.name), quote(&self.host))
    }

    pub(super) fn has_grants(&self) -> bool {
        !self.grants.is_empty() || !self.column_grants.is_empty()
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Scope::Database(name) => write!(out, "{}.*", quote(&name.replace('%', "\\%"))),
            Scope::Table(name) => write!(out, "{}", path(name)),
            Scope::Routine(kind, name) => write!(out, "{kind} {}", path(name)),
        }
    }
}

/// The key of an account in [`Accounts`].
pub(super) fn grantee(name: &str, host: &str) -> String {
    format!("'{name}'@'{host}'")
}
