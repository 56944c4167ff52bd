//! The source's accounts that use some of its databases.
//!
//! An account is taken if it has a privilege on one of the databases or on something in it, itself or
//! through a role. Only those privileges are taken, each for a database by its name: a pattern or a
//! global privilege would here also cover the databases of other applications.

use super::copy::Copier;
use crate::replica::client::catalog::{self, literal, quote};
use crate::replica::client::connection::{Connection, Flavor};
use sql_types::{Collation, Error, Result};
use std::collections::{BTreeMap, BTreeSet};

/// An account or a role of the source.
#[derive(Clone, Default)]
pub struct Account {
    /// Its name.
    pub name: String,
    /// Its host.
    pub host: String,
    /// Whether it is a role.
    pub is_role: bool,
    /// What follows its name in `CREATE USER`, with the hash of its password.
    pub options: String,
    /// Its privileges, by what follows `ON`.
    pub grants: BTreeMap<String, BTreeSet<String>>,
    /// The quoted names of its roles, each with whether it is active after a login.
    pub roles: BTreeMap<String, bool>,
    /// What it has there and will lack here.
    pub losses: BTreeSet<String>,
    /// Why it cannot be copied.
    pub problem: Option<String>,
}

/// By the names that `information_schema` has for them.
type Accounts = BTreeMap<String, Account>;

impl Account {
    /// `name`@`host`.
    pub fn quoted(&self) -> String {
        format!("{}@{}", quote(&self.name), quote(&self.host))
    }
}

impl Copier<'_> {
    /// The accounts of the databases that pass the filter, with the roles first.
    pub async fn accounts(&mut self) -> Result<Vec<Account>> {
        let databases = catalog::databases(&mut self.connection, &self.source.filter).await?;
        list(&mut self.connection, &databases).await
    }

    /// The host and the port of the source.
    pub fn address(&self) -> String {
        format!("{}:{}", self.source.host, self.source.port)
    }
}

/// The accounts of these databases, with the roles first.
pub async fn list(connection: &mut Connection, databases: &[String]) -> Result<Vec<Account>> {
    if connection.flavor == Flavor::Underpin {
        return Err(Error::unsupported("copying the accounts of a cluster, which shows no hashes"));
    }
    let mut all = read_logins(connection).await.map_err(|error| match error.code {
        1044 | 1142 => Error::new(error.code, "Grant SELECT ON mysql.* to the source's user"),
        _ => error,
    })?;
    read_privileges(connection, databases, &mut all).await?;
    read_roles(connection, &mut all).await?;
    // The import's own account has ALTER only for the switchover.
    let [own] = connection.first_row("SELECT CURRENT_USER()").await?;
    if let Some(own) = own.rsplit_once('@').and_then(|it| all.get_mut(&grantee(it.0, it.1))) {
        own.grants.retain(|_, privileges| privileges.iter().any(|it| it != "ALTER"));
    }
    let mut used = BTreeSet::<String>::new();
    loop {
        let is_used = |it: &&Account| {
            !it.grants.is_empty() || it.roles.keys().any(|role| used.contains(role))
        };
        let next = BTreeSet::from_iter(all.values().filter(is_used).map(Account::quoted));
        if next == std::mem::replace(&mut used, next.clone()) {
            break;
        }
    }
    let mut taken = Vec::from_iter(all.into_values().filter(|it| used.contains(&it.quoted())));
    taken.iter_mut().for_each(|it| it.roles.retain(|role, _| used.contains(role)));
    // Where hosts are not enforced, only the first account of a name can be created.
    taken.sort_by_key(|it| (!it.is_role, it.host != "%"));
    Ok(taken)
}

fn grantee(name: &str, host: &str) -> String {
    format!("'{name}'@'{host}'")
}

async fn rows<const N: usize>(
    connection: &mut Connection,
    query: &str,
) -> Result<Vec<[String; N]>> {
    Ok(connection.query(query).await?.into_iter().filter_map(|row| row.try_into().ok()).collect())
}

async fn read_logins(connection: &mut Connection) -> Result<Accounts> {
    let rest = match connection.flavor {
        Flavor::MariaDb => {
            "JSON_EXTRACT(Priv, '$.account_locked') = 'true', is_role = 'Y', \
             JSON_LENGTH(Priv, '$.auth_or') > 1 FROM mysql.user JOIN mysql.global_priv USING (User, Host)"
        }
        Flavor::MySql5 => "account_locked = 'Y', 0, 0 FROM mysql.user",
        _ => {
            "account_locked = 'Y', account_locked = 'Y' AND password_expired = 'Y' AND \
             authentication_string = '', User_attributes LIKE '%additional_password%' FROM mysql.user"
        }
    };
    let question = format!(
        "SELECT User, Host, plugin, HEX(authentication_string), ssl_type, max_user_connections, \
         password_expired = 'Y', {rest}"
    );
    let mut all = Accounts::new();
    for row in rows(connection, &question).await? {
        let [name, host, plugin, hash, tls, connections, flags @ ..]: [String; 10] = row;
        let [is_expired, is_locked, is_role, has_second] = flags.map(|flag| flag == "1");
        let problem = match () {
            () if is_role => None,
            () if name.is_empty() => Some("it has no name".to_owned()),
            () if !matches!(&*plugin, "caching_sha2_password" | "mysql_native_password") => {
                Some(format!("it logs in with the plugin {plugin}"))
            }
            () if hash.is_empty() && !is_locked => Some("it has no password".to_owned()),
            () if !matches!(&*tls, "" | "ANY") => Some("it requires a certificate".to_owned()),
            () => None,
        };
        let identified = match hash.bytes().all(|it| it.is_ascii_hexdigit()) && !hash.is_empty() {
            true => format!("IDENTIFIED WITH {} AS 0x{hash}", literal(&plugin)),
            false => String::new(),
        };
        let options = format!(
            "{identified} REQUIRE {} WITH MAX_USER_CONNECTIONS {} ACCOUNT {}",
            if tls.is_empty() { "NONE" } else { "SSL" },
            connections.parse::<u32>().unwrap_or(0),
            if is_locked || is_expired { "LOCK" } else { "UNLOCK" },
        );
        let losses = [
            (is_expired && !is_role, "its password has expired, so it is locked"),
            (has_second, "its second password is not copied"),
        ];
        let losses = losses.iter().filter(|it| it.0).map(|it| it.1.to_owned()).collect();
        let key = grantee(&name, &host);
        // MariaDB's roles have no host.
        let host = if host.is_empty() { "%".to_owned() } else { host };
        all.insert(
            key,
            Account { name, host, is_role, options, losses, problem, ..<_>::default() },
        );
    }
    Ok(all)
}

async fn read_privileges(
    connection: &mut Connection,
    databases: &[String],
    all: &mut Accounts,
) -> Result<()> {
    let of = |view: &str, columns: &str| {
        format!(
            "SELECT GRANTEE, {columns}, PRIVILEGE_TYPE FROM information_schema.{view}_PRIVILEGES"
        )
    };
    let mut grant = |grantee: &str, on: String, privilege: &str| {
        if let Some(account) = all.get_mut(grantee) {
            account.grants.entry(on).or_default().insert(privilege.to_uppercase());
        }
    };
    let on_databases: Vec<[String; 3]> = rows(connection, &of("SCHEMA", "TABLE_SCHEMA")).await?;
    for name in databases {
        let exact = name.replace('%', "\\%");
        let is_exact = |pattern: &String| pattern.replace("\\_", "_") == exact;
        let named =
            BTreeSet::from_iter(on_databases.iter().filter(|it| is_exact(&it[1])).map(|it| &it[0]));
        for [grantee, pattern, privilege] in &on_databases {
            let like = Collation::Binary.like(name.as_bytes(), pattern.as_bytes(), Some('\\'));
            // A grant on the name itself hides those on patterns.
            if is_exact(pattern) || like == Ok(true) && !named.contains(grantee) {
                grant(grantee, format!("{}.*", quote(&exact)), privilege);
            }
        }
    }
    let on_tables = rows(connection, &of("TABLE", "TABLE_SCHEMA, TABLE_NAME")).await?;
    for [grantee, database, table, privilege] in on_tables {
        if databases.contains(&database) {
            grant(&grantee, format!("{}.{}", quote(&database), quote(&table)), &privilege);
        }
    }
    let on_routines = "SELECT User, Host, Db, Routine_type, Routine_name, Proc_priv FROM \
                       mysql.procs_priv WHERE Routine_type IN ('FUNCTION', 'PROCEDURE')";
    for [user, host, database, kind, name, privileges] in rows(connection, on_routines).await? {
        for privilege in privileges.split(',').filter(|_| databases.contains(&database)) {
            let on = format!("{kind} {}.{}", quote(&database), quote(&name));
            grant(&grantee(&user, &host), on, privilege);
        }
    }
    let on_columns = rows(connection, &of("COLUMN", "TABLE_SCHEMA, TABLE_NAME")).await?;
    for [grantee, database, table, _] in on_columns {
        if let Some(account) = all.get_mut(&grantee).filter(|_| databases.contains(&database)) {
            account.grants.entry(format!("{}.{}", quote(&database), quote(&table))).or_default();
            account
                .losses
                .insert(format!("privileges on columns of {database}.{table} are not copied"));
        }
    }
    let global = "SELECT GRANTEE, GROUP_CONCAT(PRIVILEGE_TYPE SEPARATOR ', ') FROM \
                  information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE <> 'USAGE' GROUP BY 1";
    for [grantee, privileges] in rows(connection, global).await? {
        if let Some(account) = all.get_mut(&grantee) {
            account.losses.insert(format!("global privileges are not copied: {privileges:.200}"));
        }
    }
    Ok(())
}

async fn read_roles(connection: &mut Connection, all: &mut Accounts) -> Result<()> {
    let question = match connection.flavor {
        Flavor::MySql5 => return Ok(()),
        // The creator of a role is given it with the right to pass it on, and does not use it.
        Flavor::MariaDb => {
            "SELECT User, Host, Role, '%', default_role = Role FROM mysql.roles_mapping JOIN \
             mysql.user USING (User, Host) WHERE Admin_option = 'N' OR default_role = Role"
        }
        _ => {
            "SELECT TO_USER, TO_HOST, FROM_USER, FROM_HOST, @@activate_all_roles_on_login OR \
             USER IS NOT NULL FROM mysql.role_edges LEFT JOIN mysql.default_roles ON (USER, HOST, \
             DEFAULT_ROLE_USER, DEFAULT_ROLE_HOST) = (TO_USER, TO_HOST, FROM_USER, FROM_HOST)"
        }
    };
    for [user, user_host, name, host, is_default] in rows(connection, question).await? {
        if let Some(account) = all.get_mut(&grantee(&user, &user_host)) {
            account
                .roles
                .insert(Account { name, host, ..<_>::default() }.quoted(), is_default == "1");
        }
    }
    Ok(())
}
