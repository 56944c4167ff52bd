//! Stops the writers of single databases on a source whose other databases stay in use.
//!
//! MySQL 8.0.22 and later have `ALTER DATABASE … READ ONLY`. It waits for the transactions that use the
//! database, also stops administrators, and outlasts a restart.

use crate::replica::client::catalog::{self, answered, quote};
use crate::replica::client::connection::{Connection, Flavor};
use crate::replica::client::filter::Filter;
use crate::replica::client::triggers::{self, Triggers};
use sql_query::schema::TableName;
use sql_types::{Error, Result};

const OPTIONS: &str = "SELECT SCHEMA_NAME, OPTIONS FROM information_schema.SCHEMATA_EXTENSIONS";

/// The source's read-only databases, or `None` if it cannot have any.
pub async fn read_only_databases(connection: &mut Connection) -> Result<Option<Vec<String>>> {
    if connection.flavor != Flavor::MySql {
        return Ok(None);
    }
    let name = |row: Vec<String>| match &row[..] {
        [name, options] if options.contains("READ ONLY=1") => Some(name.clone()),
        _ => None,
    };
    let rows = answered(connection.query(OPTIONS).await)?.ok();
    Ok(rows.map(|rows| rows.into_iter().filter_map(name).collect()))
}

/// The followed databases that still take writes. The inner error says why a switchover cannot
/// change that, and what to do instead.
pub async fn writable_databases(
    connection: &mut Connection,
    filter: &Filter,
) -> Result<Result<Vec<String>>> {
    let mut names = catalog::databases(connection, filter).await?;
    let by_hand = |why: &str| {
        let message = format!(
            "{why}. Stop the programs that write to the followed tables of {:.300}, for example by \
             locking their accounts and ending their connections. Then run COMPARE WITH REPLICATION \
             SOURCE and PROMOTE REPLICA",
            names.join(", ")
        );
        Ok(Err(Error::new(1235, message)))
    };
    if !filter.tables.is_empty() {
        return by_hand("the source cannot make single tables read-only");
    }
    let Some(read_only) = read_only_databases(connection).await? else {
        return by_hand("only MySQL 8.0.22 and later can make single databases read-only");
    };
    names.retain(|name| !read_only.contains(name));
    if let Some(grants) = triggers::grants(connection, "ALTER").await? {
        let (objects, revoked) = (Some(&grants.objects[..]), Some(&grants.revoked[..]));
        let granted = Triggers { known: &[], grants: objects, revoked };
        let whole = |name: &String| TableName { database: name.clone(), name: String::new() };
        if let Some(name) = names.iter().find(|name| !granted.are_shown(&whole(name))) {
            let message = format!(
                "the source's user cannot make the database read-only; grant ALTER ON {}.* to it",
                quote(name)
            );
            return Ok(Err(Error::new(1227, message)));
        }
    }
    Ok(Ok(names))
}

pub async fn set_read_only(
    connection: &mut Connection,
    names: &[String],
    is_on: bool,
) -> Result<()> {
    connection.query("SET lock_wait_timeout = 10").await?;
    for name in names {
        let statement = format!("ALTER DATABASE {} READ ONLY = {}", quote(name), u8::from(is_on));
        connection.query(&statement).await.map_err(|error| {
            let advice = if error.code == 1205 { "; end the transactions that use it" } else { "" };
            Error::new(error.code, format!("{statement} has failed: {}{advice}", error.message))
        })?;
    }
    Ok(())
}
