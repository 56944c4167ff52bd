//! The databases and tables that another server has.

use super::connection::Connection;
use super::filter::Filter;
use super::login;
use super::options::Source;
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::time::Duration;

/// The server may be silent while it sorts or waits for a lock.
pub const TIMEOUT: Duration = Duration::from_secs(600);
pub const IS_USERS: &str = "NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
/// Both sides read and write values under these settings.
pub const SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', foreign_key_checks = 0, \
    sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', group_concat_max_len = 1073741824, \
    sql_select_limit = 18446744073709551615, autocommit = 1, completion_type = 'NO_CHAIN' \
    /*!50708 , max_execution_time = 0 */ /*M!100101 , max_statement_time = 0 */";

/// A table or a view.
#[derive(Clone, PartialEq, Eq)]
pub struct Object {
    pub name: TableName,
    pub is_view: bool,
    /// Whether a snapshot covers its rows. It does not with an engine such as MyISAM.
    pub has_snapshots: bool,
}

/// Opens a connection for reading whole tables.
pub async fn connect(server: &Source) -> Result<Connection> {
    let mut connection = login::connect(server, 0).await?;
    connection.query(&format!("{SETTINGS}, net_write_timeout = 3600")).await?;
    connection.timeout = TIMEOUT;
    Ok(connection)
}

pub async fn databases(connection: &mut Connection, filter: &Filter) -> Result<Vec<String>> {
    let names = connection.query(&databases_query()).await?.concat();
    Ok(names.into_iter().filter(|name| filter.has_database(name)).collect())
}

pub fn databases_query() -> String {
    format!(
        "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME {IS_USERS} ORDER BY 1"
    )
}

pub async fn objects(connection: &mut Connection, filter: &Filter) -> Result<Vec<Object>> {
    Ok(read_objects(connection.query(&objects_query()).await?, filter))
}

pub fn objects_query() -> String {
    format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, ENGINE FROM information_schema.TABLES \
         WHERE TABLE_SCHEMA {IS_USERS} ORDER BY 1, 2"
    )
}

/// Reads the result of [`objects_query`].
pub fn read_objects(rows: Vec<Vec<String>>, filter: &Filter) -> Vec<Object> {
    let object = |row: Vec<String>| {
        let [database, name, kind, engine] = <[String; 4]>::try_from(row).ok()?;
        let name = TableName { database, name };
        Some(Object { name, is_view: kind == "VIEW", has_snapshots: engine == "InnoDB" })
    };
    rows.into_iter().filter_map(object).filter(|it| filter.has_table(&it.name)).collect()
}

/// Separates a server's refusal of one statement from the loss of the connection.
pub fn answered<T>(result: Result<T>) -> Result<std::result::Result<T, Error>> {
    match result {
        Err(error) if (2000..3000).contains(&error.code) => Err(error),
        result => Ok(result),
    }
}

pub fn path(table: &TableName) -> String {
    format!("{}.{}", quote(&table.database), quote(&table.name))
}

pub fn quote(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A string as SHOW CREATE TABLE writes it.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
