//! What the source's accounts may do with some of its databases.
//!
//! Each privilege is taken for a database by its name. A pattern or a global privilege would here
//! also cover the databases of other applications.

use super::account::{Accounts, Grants, Scope, grantee};
use crate::replica::client::connection::{Connection, Flavor};
use serde::Deserialize;
use sql_query::schema::TableName;
use sql_types::{Collation, Error, Result};
use std::collections::{BTreeMap, BTreeSet};

/// The global privileges that apply to a database, each after its column of `mysql.user`.
const GLOBAL: [(&str, &str); 18] = [
    ("Select_priv", "SELECT"),
    ("Insert_priv", "INSERT"),
    ("Update_priv", "UPDATE"),
    ("Delete_priv", "DELETE"),
    ("Create_priv", "CREATE"),
    ("Drop_priv", "DROP"),
    ("References_priv", "REFERENCES"),
    ("Index_priv", "INDEX"),
    ("Alter_priv", "ALTER"),
    ("Create_tmp_table_priv", "CREATE TEMPORARY TABLES"),
    ("Lock_tables_priv", "LOCK TABLES"),
    ("Execute_priv", "EXECUTE"),
    ("Create_view_priv", "CREATE VIEW"),
    ("Show_view_priv", "SHOW VIEW"),
    ("Create_routine_priv", "CREATE ROUTINE"),
    ("Alter_routine_priv", "ALTER ROUTINE"),
    ("Event_priv", "EVENT"),
    ("Trigger_priv", "TRIGGER"),
];

/// What MySQL's `partial_revokes` takes out of an account's global privileges.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Restriction {
    database: String,
    privileges: BTreeSet<String>,
}

/// Adds what is granted on these databases and on what they contain, and notes the global
/// privileges among the losses.
pub(super) async fn read(
    connection: &mut Connection,
    databases: &[String],
    all: &mut Accounts,
) -> Result<()> {
    let of = |view: &str, columns: &str| {
        format!(
            "SELECT GRANTEE, {columns}, PRIVILEGE_TYPE FROM information_schema.{view}_PRIVILEGES"
        )
    };
    let mut grant = |grantee: &str, on: Scope, privilege: &str| {
        if let Some(account) = all.get_mut(grantee) {
            account.grants.entry(on).or_default().insert(privilege.to_uppercase());
        }
    };
    let on_databases: Vec<[String; 3]> = connection.rows(&of("SCHEMA", "TABLE_SCHEMA")).await?;
    for name in databases {
        let exact = name.replace('%', "\\%");
        let is_exact = |pattern: &String| pattern.replace("\\_", "_") == exact;
        let named =
            BTreeSet::from_iter(on_databases.iter().filter(|it| is_exact(&it[1])).map(|it| &it[0]));
        for [grantee, pattern, privilege] in &on_databases {
            let like = Collation::Binary.like(name.as_bytes(), pattern.as_bytes(), Some('\\'));
            // A grant on the name itself hides those on patterns.
            if is_exact(pattern) || like == Ok(true) && !named.contains(grantee) {
                grant(grantee, Scope::Database(name.clone()), privilege);
            }
        }
    }
    let on_tables = connection.rows(&of("TABLE", "TABLE_SCHEMA, TABLE_NAME")).await?;
    for [grantee, database, name, privilege] in on_tables {
        if databases.contains(&database) {
            grant(&grantee, Scope::Table(TableName { database, name }), &privilege);
        }
    }
    let on_routines = "SELECT User, Host, Db, Routine_type, Routine_name, Proc_priv FROM \
                       mysql.procs_priv WHERE Routine_type IN ('FUNCTION', 'PROCEDURE')";
    for [user, host, database, kind, name, privileges] in connection.rows(on_routines).await? {
        if databases.contains(&database) {
            let on = Scope::Routine(kind, TableName { database, name });
            privileges.split(',').for_each(|it| grant(&grantee(&user, &host), on.clone(), it));
        }
    }
    let on_columns = connection.rows(&of("COLUMN", "TABLE_SCHEMA, TABLE_NAME")).await?;
    for [grantee, database, name, privilege] in on_columns {
        if let Some(account) = all.get_mut(&grantee).filter(|_| databases.contains(&database)) {
            let on = Scope::Table(TableName { database, name });
            account.column_grants.entry(on).or_default().insert(privilege);
        }
    }
    let applied = GLOBAL.map(|(_, name)| format!("'{name}'")).join(", ");
    let global = format!(
        "SELECT GRANTEE, GROUP_CONCAT(IF(PRIVILEGE_TYPE IN ({applied}), NULL, PRIVILEGE_TYPE) \
         SEPARATOR ', ') FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE <> 'USAGE' \
         GROUP BY 1"
    );
    for [grantee, on_server] in connection.rows(&global).await? {
        let Some(account) = all.get_mut(&grantee) else { continue };
        account.losses.insert("its global privileges hold only in the imported databases".into());
        if !on_server.is_empty() {
            let more = if on_server.len() > 200 { "…" } else { "" };
            account.losses.insert(format!("on the server, it does not get {on_server:.200}{more}"));
        }
    }
    Ok(())
}

/// What each account's global privileges allow in these databases. MariaDB's `information_schema`
/// lacks those of roles, so they are read from `mysql.user`.
pub(super) async fn read_global(
    connection: &mut Connection,
    databases: &[String],
) -> Result<BTreeMap<String, Grants>> {
    let restrictions = match connection.flavor {
        Flavor::MySql => "COALESCE(JSON_EXTRACT(User_attributes, '$.Restrictions'), '[]')",
        _ => "'[]'",
    };
    let columns = GLOBAL.map(|it| it.0).join(", ");
    let question = format!("SELECT User, Host, {restrictions}, {columns} FROM mysql.user");
    let mut all = BTreeMap::new();
    for row in connection.rows::<{ 3 + GLOBAL.len() }>(&question).await? {
        let [name, host, restrictions, flags @ ..] = row;
        let account = grantee(&name, &host);
        let restrictions: Vec<Restriction> =
            serde_json::from_str(&restrictions).map_err(|why| {
                Error::internal(format!(
                    "the source's partial revokes of {account} are unreadable: {why}"
                ))
            })?;
        let on_database = |database: &String| {
            let revoked = restrictions.iter().find(|it| it.database == *database);
            let held = GLOBAL.iter().zip(&flags).filter(|(_, flag)| *flag == "Y");
            let mut held = BTreeSet::from_iter(held.map(|((_, name), _)| (*name).to_owned()));
            held.retain(|name| revoked.is_none_or(|it| !it.privileges.contains(name)));
            (!held.is_empty()).then(|| (Scope::Database(database.clone()), held))
        };
        all.insert(account, databases.iter().filter_map(on_database).collect());
    }
    Ok(all)
}
