//! `information_schema`: tables whose rows are computed from the catalog when a query reads them.
//!
//! A user sees the tables on which it has any privilege. The tables about locks are computed here
//! too, also those of `performance_schema` and `sys`, and the accounts in `mysql`.

mod accounts;
pub mod definitions;
pub mod digests;
mod lock_table;
mod locks;
pub mod partitions;
pub mod privileges;
pub mod programs;
pub mod server;
pub mod statistics;
pub mod status;
pub mod unused_indexes;

use privileges::Level;
use server::Whose;
use sql_engine::access::INFORMATION_SCHEMA;
use sql_engine::catalog::{Catalog, Object, StoredTable};
use sql_engine::listing::{Row, row};
use sql_engine::schema::system_tables::{MYSQL, has_topic_tables, names};
use sql_engine::session::Session;
use sql_query::schema::Table;
use sql_types::{Collation, Error, Result, Value};

/// The rows of a table. `equal` names columns that the query compares with constants.
pub async fn rows(session: &Session, table: &Table, equal: &[(usize, Value)]) -> Result<Vec<Row>> {
    let catalog = session.engine().newest_catalog().await?;
    let wanted = |names: &[&str]| {
        let is_named = |position: usize| names.contains(&&*table.columns[position].name);
        equal.iter().find(|(position, _)| is_named(*position)).and_then(|(_, value)| value.as_str())
    };
    let (database, name) =
        (wanted(&["TABLE_SCHEMA", "CONSTRAINT_SCHEMA"]), wanted(&["TABLE_NAME"]));
    // Tools that copy all tables must not find those of the topics.
    let named = database.or(session.database.as_deref()).unwrap_or_default();
    let topics = sql_engine::topic_tables::objects(session, &catalog, named, name).await?;
    let objects = || visible(session, &catalog, database, name).chain(&topics);
    let of_tables = |rows: &dyn Fn(&StoredTable) -> Vec<Row>| {
        objects().filter_map(Object::as_table).flat_map(|stored| rows(stored)).collect()
    };
    let mut rows = match &*table.name.name {
        _ if table.name.database == MYSQL => accounts::mysql(session, table).await,
        "SCHEMATA" => schemata(session, &catalog),
        "TABLES" | "PARTITIONS" => definitions::tables(session, objects().collect()).await?,
        "COLUMNS" => {
            let shown = objects().filter(|it| {
                session.access().sees_columns(it.name())
                    || has_topic_tables(&catalog, &it.name().database)
            });
            shown.flat_map(|it| definitions::columns(session, &catalog, it)).collect()
        }
        "VIEWS" => objects().filter_map(|it| definitions::view(session, &catalog, it)).collect(),
        "STATISTICS" => of_tables(&|stored| definitions::statistics(session, stored)),
        "COLUMN_STATISTICS" => of_tables(&|stored| statistics::histograms(session, stored)),
        "KEY_COLUMN_USAGE" => of_tables(&|stored| definitions::key_columns(&stored.table)),
        "TABLE_CONSTRAINTS" => of_tables(&|stored| definitions::constraints(&stored.table)),
        "CHECK_CONSTRAINTS" => of_tables(&|stored| definitions::checks(&stored.table)),
        "REFERENTIAL_CONSTRAINTS" => of_tables(&|it| definitions::references(&catalog, &it.table)),
        "USER_PRIVILEGES" => privileges::rows(session, Level::Global),
        "SCHEMA_PRIVILEGES" => privileges::rows(session, Level::Database),
        "TABLE_PRIVILEGES" => privileges::rows(session, Level::Table),
        name @ ("APPLICABLE_ROLES" | "ENABLED_ROLES" | "ROLE_TABLE_GRANTS") => {
            accounts::roles(session, name)
        }
        "USER_ATTRIBUTES" => accounts::attributes(session),
        "KEYWORDS" => server::keywords(),
        name @ ("global_status" | "session_status") => {
            status::counters(session, name == "global_status")
        }
        name @ ("global_variables" | "session_variables") => {
            status::variables(session, &session.new_context(), name == "global_variables")
        }
        "ROUTINES" => programs::routines(session, &catalog),
        "PARAMETERS" => programs::parameters(session, &catalog),
        "TRIGGERS" => programs::triggers(session, &catalog),
        "EVENTS" => programs::events(session, &catalog).await?,
        "PROCESSLIST" => server::processes(session).await,
        "threads" => server::threads(session).await,
        "session_connect_attrs" => server::attributes(session, Whose::Visible).await,
        "session_account_connect_attrs" => server::attributes(session, Whose::Own).await,
        "events_stages_current" => server::stages(session).await,
        "INNODB_TRX" => locks::transactions(session, &catalog).await?,
        "data_locks" => locks::data_locks(session, &catalog).await?,
        "data_lock_waits" => locks::data_lock_waits(session, &catalog).await?,
        "metadata_locks" => locks::metadata_locks(session, &catalog).await?,
        "innodb_lock_waits" => locks::innodb_lock_waits(session, &catalog).await?,
        "ENGINES" => server::engines(),
        "CHARACTER_SETS" => server::charsets(),
        "COLLATIONS" | "COLLATION_CHARACTER_SET_APPLICABILITY" => server::collations(),
        // The others list what cannot exist here, such as tablespaces.
        _ => Vec::new(),
    };
    let lists_tables = matches!(&*table.name.name, "TABLES" | "PARTITIONS");
    if lists_tables && database.is_none_or(|name| name == INFORMATION_SCHEMA) {
        rows.extend(names().map(definitions::system_view));
    }
    if table.name.name == "PARTITIONS" {
        let cx = session.new_context();
        rows =
            rows.iter().flat_map(|table| partitions::rows(session, &catalog, table, &cx)).collect();
    }
    rows.iter_mut().for_each(|row| row.truncate(table.columns.len()));
    Ok(rows)
}

/// The warning that a node's part is missing, with what follows from that.
fn missing_node(node: u64, result: &str) -> Error {
    Error::new(1105, format!("Node {node} does not answer, so {result}"))
}

/// The tables and views that a user sees, in all databases or in one.
pub fn visible<'a>(
    session: &'a Session,
    catalog: &'a Catalog,
    database: Option<&'a str>,
    name: Option<&'a str>,
) -> impl Iterator<Item = &'a Object> {
    // These are hints, so whatever a collation may call equal is kept.
    let fits = |wanted: Option<&str>, found: &str| {
        let is_exact = |wanted: &str| wanted.is_ascii() && found.is_ascii();
        wanted.is_none_or(|it| !is_exact(it) || it.trim_end().eq_ignore_ascii_case(found))
    };
    let databases = catalog.databases.keys().filter(move |found| fits(database, found));
    let objects = databases.flat_map(|database| catalog.objects_in(database));
    objects.filter(move |object| {
        fits(name, &object.name().name) && session.access().sees(object.name())
    })
}

pub fn schemata(session: &Session, catalog: &Catalog) -> Vec<Row> {
    let mut databases = catalog.databases.clone();
    databases.insert(INFORMATION_SCHEMA.into(), Collation::Utf8mb3GeneralCi);
    databases.retain(|name, _| session.sees_database(catalog, name));
    let row = |(name, collation): (String, Collation)| {
        row!["def", name, collation.charset().name(), collation.name(), Value::Null, "NO"]
    };
    databases.into_iter().map(row).collect()
}
