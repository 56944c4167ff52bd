//! Lets statements use the databases `underpin_topics` and `underpin_groups`.
//!
//! Their tables are not in the catalog, and the planner cannot wait for a request. So it gets the
//! table that the node knows. If planning fails, the tables that it has asked for are loaded, and
//! before a plan runs, they are checked. After a change, the statement is planned again.
//!
//! The permissions of topics and groups apply to these tables, and those of SQL do not.

use crate::access::Access;
use crate::catalog::{Catalog, Object, StoredTable};
use crate::schema::empty_table;
use crate::schema::system_tables::has_topic_tables;
use crate::session::Session;
use sql_query::schema::{Table, TableKind, TableName};
use sql_query::{Plan, Privilege, Statement};
use sql_topics::tables::{Client, GROUPS, SCHEMA_LASTS, TOPICS, offsets_table};
use sql_types::{Collation, Context, Error, Result, Value};
use std::sync::Arc;
use std::time::Duration;
use topics::permissions::{GROUP, MANAGE, READ, WRITE};

/// The tables as a user reaches them.
pub(crate) fn client(session: &Session, user: &Access) -> Client {
    Client::new(&session.engine().topic_tables, user.context(), user.callers())
}

/// A table for the planner.
pub(crate) fn table(session: &mut Session, name: &TableName) -> Result<Arc<Table>> {
    let mut found = Some(offsets_table()).filter(|table| table.name == *name);
    if name.database == TOPICS {
        found = session.engine().topic_tables.known(&name.name);
        session.plans.asked.topics.push((name.name.clone(), found.as_ref().map(|it| it.kind)));
    }
    found.ok_or_else(|| Error::no_such_table(&name.database, &name.name))
}

/// The permissions on groups are checked for each row.
pub(crate) fn check_privilege(
    session: &Session,
    user: &Access,
    it: Privilege,
    table: &TableName,
) -> Result<()> {
    let (action, verb) = match it {
        Privilege::Execute => return Err(user.database_denied(&table.database)),
        _ if table.database == GROUPS => return Ok(()),
        Privilege::Select | Privilege::SelectOrUpdate | Privilege::SelectOrDelete => {
            (READ, "SELECT")
        }
        Privilege::Insert => (WRITE, "INSERT"),
        Privilege::Update | Privilege::Delete | Privilege::LockRows => {
            let message = format!(
                "The target table {} is not updatable: the records of a topic can be inserted and \
                 selected, but not changed, deleted or locked",
                table.name
            );
            return Err(Error::new(1288, message));
        }
    };
    let allowed = client(session, user).authorize(&action, &table.name);
    allowed.map_err(|cause| {
        let denied = user.table_denied(verb, &table.name);
        match user.limiting_author() {
            // The one who lacks the permission may be a program's author.
            Some(_) => Error::new(denied.code, format!("{}; {}", denied.message, cause.message)),
            None => denied,
        }
    })
}

/// Whether the user sees the offsets of the group that is the only argument.
pub(crate) fn may_use_group(session: &Session, arguments: &[Value]) -> Value {
    let group = arguments.first().and_then(Value::as_str);
    group.is_some_and(|group| client(session, session.access()).may(&GROUP, group)).into()
}

/// Loads the tables that the planner has asked for, and returns whether it would get others now.
pub(crate) async fn reload(
    session: &Session,
    asked: &[(String, Option<TableKind>)],
) -> Result<bool> {
    let mut has_changed = false;
    for (topic, kind) in asked {
        let current = session.engine().topic_tables.load(topic, Duration::ZERO).await?;
        has_changed |= current.map(|table| table.kind) != *kind;
    }
    Ok(has_changed)
}

/// Plans a statement with the current tables of its topics.
pub(crate) async fn plan(
    session: &mut Session,
    statement: &Statement,
    cx: &mut Context,
    values: &[Value],
) -> Result<Plan> {
    loop {
        let (planned, asked) = session.plan(statement, cx, values);
        if !Box::pin(reload(session, &asked.topics)).await? {
            return planned;
        }
        cx.take_warnings();
    }
}

/// Whether the topics among a plan's tables still exist, and have the same columns.
pub(crate) async fn are_current(
    session: &mut Session,
    tables: &[(Arc<Table>, bool)],
) -> Result<bool> {
    for (table, _) in tables.iter().filter(|it| matches!(it.0.kind, TableKind::Topic { .. })) {
        let current = session.engine().topic_tables.load(&table.name.name, SCHEMA_LASTS);
        if current.await?.is_none_or(|current| current.kind != table.kind) {
            session.plans.invalidate();
            return Ok(false);
        }
    }
    Ok(true)
}

/// A table that the user sees.
pub async fn object(session: &Session, name: &TableName) -> Result<Object> {
    let found = objects(session, session.catalog(), &name.database, Some(&name.name)).await?.pop();
    if found.is_none() {
        // A user must not learn which topics exist from the kind of error.
        check_privilege(session, session.access(), Privilege::Select, name)?;
    }
    found.ok_or_else(|| Error::no_such_table(&name.database, &name.name))
}

/// The tables of a database that the user sees, or the one of them with a name. There are none
/// unless it is one of the two.
pub async fn objects(
    session: &Session,
    catalog: &Catalog,
    database: &str,
    name: Option<&str>,
) -> Result<Vec<Object>> {
    let mut tables = Vec::new();
    if !has_topic_tables(catalog, database) {
        return Ok(Vec::new());
    } else if database == GROUPS {
        tables.extend(
            Some(offsets_table()).filter(|it| name.is_none_or(|name| it.name.name == name)),
        );
    } else {
        let (known, user) = (&session.engine().topic_tables, client(session, session.access()));
        let (names, age) = match name {
            Some(name) => (vec![name.to_owned()], Duration::ZERO),
            None => (known.names().await?, SCHEMA_LASTS),
        };
        for name in names {
            if [READ, WRITE, MANAGE].iter().any(|action| user.may(action, &name)) {
                tables.extend(known.load(&name, age).await?);
            }
        }
    }
    let object = |table: Arc<Table>| {
        let empty = empty_table(table.name.clone(), Collation::DEFAULT, false, &Context::default());
        Object::Table(Arc::new(StoredTable { table, ..empty }))
    };
    Ok(tables.into_iter().map(object).collect())
}
