//! The tables of the database `mysql`, and those of `information_schema` about roles.

use super::privileges::{self, Level};
use crate::creators::Creators;
use sql_engine::access::{ALTER_ROUTINE, EXECUTE, routine_parts, rule_parts};
use sql_engine::listing::{Row, row};
use sql_engine::session::Session;
use sql_engine::users::{self, Account, Directory, HIDDEN_PASSWORD};
use sql_query::schema::Table;
use sql_types::Value;
use std::collections::{BTreeMap, BTreeSet};

const NULL: Value = Value::Null;

/// The columns that are not named after their privilege.
const COLUMNS: &[(&str, &str)] = &[
    ("Show_db_priv", "SHOW DATABASES"),
    ("Create_tmp_table_priv", "CREATE TEMPORARY TABLES"),
    ("Repl_slave_priv", "REPLICATION SLAVE"),
    ("Repl_client_priv", "REPLICATION CLIENT"),
    ("Create_role_priv", "CREATE USER"),
    ("Drop_role_priv", "CREATE USER"),
];

/// The rows of a table of `mysql`. Whoever may read it sees all accounts.
pub async fn mysql(session: &Session, table: &Table) -> Vec<Row> {
    let (directory, mut rows) = (session.engine().users.read(), Vec::new());
    let creators = Creators::read(session.catalog(), &directory);
    for account in Vec::from_iter(directory.all()) {
        let (name, host) = (&*account.name, &*account.host);
        let granted = |level| privileges::granted(session, account, level);
        match &*table.name.name {
            "user" => {
                let has_password = session.engine().users.has_password(account).await;
                let global = granted(Level::Global).into_values().flatten().collect();
                rows.push(user(table, account, global, has_password));
            }
            "db" => rows.extend(granted(Level::Database).into_iter().map(|(on, given)| {
                let flags = table.columns[3..].iter().map(|it| flag(&it.name, account, &given));
                row![host, &*on[0], name].into_iter().chain(flags).collect()
            })),
            "tables_priv" => rows.extend(granted(Level::Table).into_iter().map(|(on, given)| {
                row![host, &*on[0], name, &*on[1], "", NULL, set_of(&given), ""]
            })),
            "procs_priv" => rows.extend(routine_grants(account, &creators.with_grants(account))),
            "global_grants" => {
                let dynamic =
                    granted(Level::Global).into_values().flatten().filter(|it| it.contains('_'));
                rows.extend(
                    dynamic.map(|it| row![name, host, it, letter(account.user.administrator)]),
                );
            }
            "role_edges" => {
                let roles = directory.roles(&account.roles);
                rows.extend(roles.iter().map(|it| row![&*it.host, &*it.name, host, name, "N"]));
            }
            "default_roles" => {
                let roles = directory.roles(&account.default_roles);
                rows.extend(roles.iter().map(|it| row![host, name, &*it.host, &*it.name]));
            }
            // There are no privileges on columns and no proxy users.
            _ => {}
        }
    }
    rows
}

/// The rows of a table about the session's own roles.
pub fn roles(session: &Session, table: &str) -> Vec<Row> {
    let directory = session.engine().users.read();
    let Some(own) = session.access().caller().and_then(|it| directory.of(it)) else {
        return Vec::new();
    };
    let active = session.access().roles() & &own.roles;
    let is_default = |role: &Account| word(own.default_roles.contains(&role.user.name));
    match table {
        "ENABLED_ROLES" => {
            let enabled = directory.roles(&active).into_iter();
            enabled.map(|it| row![&*it.name, &*it.host, is_default(it), "NO"]).collect()
        }
        "APPLICABLE_ROLES" => applicable(&directory, own),
        _ => directory
            .closure(&active)
            .into_iter()
            .flat_map(|it| table_grants(session, it))
            .collect(),
    }
}

/// USER_ATTRIBUTES, which lists the accounts. None has attributes.
pub fn attributes(session: &Session) -> Vec<Row> {
    let directory = session.engine().users.read();
    let shown = privileges::visible(session, &directory);
    shown.into_iter().map(|it| row![&*it.name, &*it.host, NULL]).collect()
}

fn applicable(directory: &Directory, own: &Account) -> Vec<Row> {
    let mut rows = Vec::new();
    for grantee in [own].into_iter().chain(directory.closure(&own.roles)) {
        for role in directory.roles(&grantee.roles) {
            let names = [own, grantee, role].map(|it| row![&*it.name, &*it.host]).concat();
            let is_default = grantee.default_roles.contains(&role.user.name);
            rows.push([names, row!["NO", word(is_default), "NO"]].concat());
        }
    }
    rows
}

fn routine_grants(account: &Account, rules: &[String]) -> Vec<Row> {
    let mut actions: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for (action, resource) in rules.iter().filter_map(|rule| rule_parts(rule)) {
        if let Some(routine) = routine_parts(resource) {
            actions.entry(routine).or_default().insert(action);
        }
    }
    let mut rows = Vec::new();
    for ((database, kind, name), given) in actions {
        let labels = [(EXECUTE.name, "Execute"), (ALTER_ROUTINE.name, "Alter Routine")];
        let granted = labels.into_iter().filter(|it| given.contains(it.0) || given.contains("*"));
        let granted = Vec::from_iter(granted.map(|(_, label)| label)).join(",");
        rows.push(row![&*account.host, database, &*account.name, name, kind, "", granted, NULL]);
    }
    rows
}

/// Who has granted a privilege is not recorded.
fn table_grants(session: &Session, role: &Account) -> Vec<Row> {
    let describe = |(on, given): (Vec<String>, Vec<&str>)| {
        row![NULL, NULL, &*role.name, &*role.host, "def", &*on[0], &*on[1], set_of(&given), "NO"]
    };
    privileges::granted(session, role, Level::Table).into_iter().map(describe).collect()
}

fn user(table: &Table, account: &Account, given: Vec<&str>, has_password: bool) -> Row {
    let is_role = account.has(users::IS_ROLE);
    let is_closed = has_password || !account.user.has_login && !is_role;
    let value = |column: &str| match column {
        "Host" => Value::from(&*account.host),
        "User" => Value::from(&*account.name),
        "ssl_type" if account.has(users::REQUIRES_TLS) => "ANY".into(),
        "ssl_type" | "ssl_cipher" | "x509_issuer" | "x509_subject" => "".into(),
        "max_questions" | "max_updates" | "max_connections" => Value::UInt(0),
        "max_user_connections" => Value::UInt(account.max_connections()),
        "plugin" => "caching_sha2_password".into(),
        "authentication_string" => if is_closed { HIDDEN_PASSWORD } else { "" }.into(),
        "password_expired" => letter(is_role).into(),
        "account_locked" => letter(account.is_locked()).into(),
        _ if column.ends_with("_priv") => flag(column, account, &given),
        _ => NULL,
    };
    table.columns.iter().map(|column| value(&column.name)).collect()
}

/// The value of a column such as `Create_view_priv`.
fn flag(column: &str, account: &Account, given: &[&str]) -> Value {
    let plain = column.trim_end_matches("_priv").replace('_', " ").to_uppercase();
    let name = COLUMNS.iter().find(|(known, _)| *known == column).map_or(&*plain, |it| it.1);
    letter(given.contains(&name) || name == "GRANT" && account.user.administrator).into()
}

/// Privileges as the labels of `tables_priv.Table_priv`.
fn set_of(given: &[&str]) -> String {
    let label = |name: &&str| match *name {
        "CREATE VIEW" => "Create View".to_owned(),
        _ => format!("{}{}", &name[..1], name[1..].to_lowercase()),
    };
    Vec::from_iter(given.iter().map(label)).join(",")
}

fn letter(is_so: bool) -> &'static str {
    if is_so { "Y" } else { "N" }
}

fn word(is_so: bool) -> &'static str {
    if is_so { "YES" } else { "NO" }
}
