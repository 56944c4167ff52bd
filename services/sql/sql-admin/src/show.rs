//! SHOW and DESCRIBE. Most of them pick columns from the rows of `information_schema`.

use super::{show_accounts, show_programs};
use crate::information_schema::{self, definitions, server, status};
use sql_ddl::table_definition::create_table;
use sql_ddl::view_columns::expanded_view;
use sql_engine::access::{self, INFORMATION_SCHEMA};
use sql_engine::binlog::gtids;
use sql_engine::builtins::variables;
use sql_engine::catalog::{Object, StoredTable, StoredView, wrong_kind};
use sql_engine::listing::{LISTING, Listing, Row, row};
use sql_engine::results::{Done, ResultSink};
use sql_engine::schema::{empty_table, system_tables};
use sql_engine::session::Session;
use sql_engine::syntax::cursor::{Name, check_length};
use sql_engine::syntax::program::Kind;
use sql_engine::syntax::show::{Filter, Show, Subject};
use sql_engine::{query, topic_tables};
use sql_query::{VariableScope, restate_view};
use sql_types::{Collation, Context, Result, Value};
use std::sync::Arc;

pub async fn run(
    session: &mut Session,
    cx: &mut Context,
    show: &Show,
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    // The warnings of a statement that failed in an outage must still be readable.
    if !matches!(show.subject, Subject::Warnings { .. } | Subject::WarningCount { .. }) {
        session.refresh().await?;
    }
    if let Subject::Variables { .. } = show.subject {
        gtids::load(session).await?;
    }
    let mut listing = list(session, cx, show).await?;
    match &show.filter {
        None => {}
        Some(Filter::Like(pattern)) => {
            let exact = matches!(
                show.subject,
                Subject::Databases | Subject::Tables(_) | Subject::TableStatus(_)
            );
            let collation = if exact { Collation::Utf8mb4Bin } else { Collation::Utf8mb4GeneralCi };
            let column = match show.subject {
                Subject::Programs(kind, _) => show_programs::filtered_column(kind),
                _ => 0,
            };
            for row in std::mem::take(&mut listing.rows) {
                if collation.like(&row[column].to_bytes(cx), pattern.as_bytes(), Some('\\'))? {
                    listing.rows.push(row);
                }
            }
        }
        Some(Filter::Where(condition)) => {
            let start = format!("SELECT * FROM {INFORMATION_SCHEMA}.{LISTING} WHERE ");
            let statement = sql_query::parse(&[start.as_bytes(), condition].concat(), cx.mode)?;
            session.tables.listing = Some((listing.table, listing.rows));
            let result = query::run_once(session, cx, &statement, sink).await;
            session.tables.listing = None;
            return result;
        }
    }
    // Drivers ask for warnings by themselves, between a query and its FOUND_ROWS().
    let found_rows = session.diagnostics.found_rows;
    let done = listing.send(session, sink).await;
    if let Subject::Warnings { .. } = show.subject {
        session.diagnostics.found_rows = found_rows;
    }
    done
}

async fn list(session: &Session, cx: &Context, show: &Show) -> Result<Listing> {
    let pattern = match &show.filter {
        Some(Filter::Like(pattern)) => format!(" ({pattern})"),
        _ => String::new(),
    };
    Ok(match &show.subject {
        Subject::Databases => {
            let rows = information_schema::schemata(session, session.catalog());
            let rows = rows.into_iter().map(|row| vec![row[1].clone()]).collect();
            Listing::of([&*format!("Database{pattern}:name")].into_iter(), rows)
        }
        Subject::Tables(database) => {
            tables(session, database.as_deref(), &pattern, show.full).await?
        }
        Subject::TableStatus(database) => table_status(session, database.as_deref()).await?,
        Subject::Columns(name) => columns(session, cx, name, show.full).await?,
        Subject::Indexes(name) => {
            let rows = object(session, name)
                .await?
                .as_table()
                .map(|it| definitions::statistics(session, it));
            let headings = "Table,Non_unique:int,Key_name,Seq_in_index:uint,Column_name,Collation,\
                Cardinality:int,Sub_part:int,Packed,Null,Index_type,Comment,Index_comment,Visible,\
                Expression:text";
            let positions: Vec<usize> = [2, 3].into_iter().chain(5..18).collect();
            Listing::picked(headings, &positions, &rows.unwrap_or_default())
        }
        Subject::CreateTable(name) => definition(session, cx, object(session, name).await?).await?,
        Subject::CreateView(name) => {
            session.access().require_if_strict(&access::SELECT, &session.resolve(name)?)?;
            match object(session, name).await? {
                Object::Table(stored) => return Err(wrong_kind(&stored.table.name, "VIEW")),
                view => definition(session, cx, view).await?,
            }
        }
        Subject::CreateDatabase { name, if_not_exists } => {
            let name = database(session, Some(name))?;
            let collation =
                session.catalog().collation_of(&name).unwrap_or(Collation::Utf8mb3GeneralCi);
            let text = create_table::database(&name, collation, *if_not_exists);
            Listing::with("Database,Create Database", vec![row![name, text]])
        }
        Subject::Variables { global } => {
            Listing::with("Variable_name,Value", status::variables(session, cx, *global))
        }
        Subject::Status { global } => {
            Listing::with("Variable_name,Value", status::counters(session, *global))
        }
        Subject::Warnings { errors_only, limit: (offset, count) } => {
            let all = session.diagnostics.warnings.iter();
            let shown =
                all.filter(|it| !errors_only || matches!(it.level, sql_types::Level::Error));
            let rows =
                shown.map(|it| row![it.level.name(), u64::from(it.error.code), &*it.error.message]);
            let rows = rows.skip(*offset as usize).take(*count as usize).collect();
            Listing::with("Level,Code:uint,Message", rows)
        }
        Subject::WarningCount { errors_only } => {
            let name = if *errors_only { "error_count" } else { "warning_count" };
            let count = variables::read(session, VariableScope::Session, name)?;
            Listing::with(&format!("@@session.{name}:uint"), vec![vec![count]])
        }
        Subject::Processes => {
            let mut rows = server::processes(session).await;
            for row in rows.iter_mut().filter(|_| !show.full) {
                row[7] =
                    row[7].as_str().map(|text| text.chars().take(100).collect::<String>()).into();
            }
            Listing::with("Id:uint,User,Host,db,Command,Time:int,State,Info", rows)
        }
        Subject::Grants(user, using) => {
            show_accounts::grants(session, cx, user.as_ref(), using.as_ref()).await?
        }
        Subject::CreateUser(user) => show_accounts::create_user(session, cx, user).await?,
        Subject::Privileges => show_accounts::privileges(),
        Subject::Engines => {
            Listing::with("Engine,Support,Comment,Transactions,XA,Savepoints", server::engines())
        }
        Subject::InnodbStatus => {
            session.access().require_on_server(&access::PROCESS)?;
            let status = Box::pin(session.engine().incidents.gather()).await.innodb_status();
            Listing::with("Type,Name,Status:text", vec![row!["InnoDB", "", status]])
        }
        Subject::Collations => {
            let headings = "Collation,Charset,Id:uint,Default,Compiled,Sortlen:uint,Pad_attribute";
            Listing::with(headings, server::collations())
        }
        Subject::Charsets => {
            let headings = "Charset,Description,Default collation,Maxlen:uint";
            Listing::picked(headings, &[0, 2, 1, 3], &server::charsets())
        }
        Subject::Programs(kind @ (Kind::Trigger | Kind::Event), name) => {
            show_programs::list(session, *kind, Some(&database(session, name.as_deref())?)).await?
        }
        Subject::Programs(kind, _) => show_programs::list(session, *kind, None).await?,
        Subject::CreateProgram(kind, name) => show_programs::definition(session, *kind, name)?,
        Subject::Nothing(headings) => Listing::new(headings),
    })
}

/// The name of a database that exists and that the user may see.
fn database(session: &Session, name: Option<&str>) -> Result<String> {
    let name = session.database_or_current(name)?;
    if !session.sees_database(session.catalog(), &name) {
        return Err(session.access().database_denied(&name));
    }
    if !system_tables::is_system_database(&name) {
        session.catalog().collation_of(&name)?;
    }
    Ok(name)
}

/// A table or view that the user may see.
async fn object(session: &Session, name: &Name) -> Result<Object> {
    let name = session.resolve(name)?;
    if let Some(temporary) = session.tables.temporary(&name) {
        return Ok(Object::Table(Arc::clone(temporary)));
    }
    if system_tables::has_topic_tables(session.catalog(), &name.database) {
        return topic_tables::object(session, &name).await;
    }
    check_length(&name.name)?;
    if !session.access().sees(&name) {
        session.access().require(&access::SELECT, &name)?;
    }
    let table = match system_tables::monitoring_table(session.catalog(), &name) {
        Some(table) => table,
        None if name.database == INFORMATION_SCHEMA => system_tables::table(&name.name)?,
        None => return system_tables::object(session.catalog(), &name).cloned(),
    };
    let empty = empty_table(name, Collation::DEFAULT, false, &Context::default());
    Ok(Object::Table(Arc::new(StoredTable { table, ..empty })))
}

fn visible<'a>(session: &'a Session, database: &'a str) -> impl Iterator<Item = &'a Object> {
    session.catalog().objects_in(database).filter(|object| session.access().sees(object.name()))
}

async fn tables(
    session: &Session,
    name: Option<&str>,
    pattern: &str,
    full: bool,
) -> Result<Listing> {
    let name = database(session, name)?;
    let kind = |object: &Object| if object.as_table().is_some() { "BASE TABLE" } else { "VIEW" };
    let topics = topic_tables::objects(session, session.catalog(), &name, None).await?;
    let mut rows: Vec<Row> =
        visible(session, &name).chain(&topics).map(|it| row![&*it.name().name, kind(it)]).collect();
    if name == INFORMATION_SCHEMA {
        rows.extend(system_tables::names().map(|name| row![name, "SYSTEM VIEW"]));
    }
    let monitoring = system_tables::monitoring_names(session.catalog(), &name);
    let monitoring = monitoring.filter(|table| session.access().sees(table));
    rows.extend(monitoring.map(|table| row![&*table.name, "SYSTEM VIEW"]));
    let (heading, width) = (format!("Tables_in_{name}{pattern}:name"), 1 + usize::from(full));
    rows.iter_mut().for_each(|row| row.truncate(width));
    Ok(Listing::of([&*heading, "Table_type"].into_iter().take(width), rows))
}

async fn table_status(session: &Session, name: Option<&str>) -> Result<Listing> {
    let name = database(session, name)?;
    let topics = topic_tables::objects(session, session.catalog(), &name, None).await?;
    let objects = visible(session, &name).chain(&topics).collect();
    let headings = "Name:name,Engine,Version:int,Row_format,Rows:uint,Avg_row_length:uint,\
        Data_length:uint,Max_data_length:uint,Index_length:uint,Data_free:uint,Auto_increment:uint,\
        Create_time:time,Update_time:time,Check_time:time,Collation,Checksum:int,Create_options,\
        Comment:text";
    let positions: Vec<usize> = [2].into_iter().chain(4..21).collect();
    Ok(Listing::picked(headings, &positions, &definitions::tables(session, objects).await?))
}

async fn columns(session: &Session, cx: &Context, name: &Name, full: bool) -> Result<Listing> {
    let rows = match object(session, name).await? {
        Object::Table(stored) => definitions::table_columns(session, &stored.table, cx),
        Object::View(stored) => definitions::view_columns(session, session.catalog(), &stored)?,
    };
    if !full {
        let headings = "Field,Type:text,Null,Key,Default:text,Extra";
        return Ok(Listing::picked(headings, &[3, 15, 6, 16, 5, 17], &rows));
    }
    let headings = "Field,Type:text,Collation,Null,Key,Default:text,Extra,Privileges,Comment:text";
    Ok(Listing::picked(headings, &[3, 15, 14, 6, 16, 5, 17, 18, 19], &rows))
}

async fn definition(session: &Session, cx: &Context, object: Object) -> Result<Listing> {
    let name = Value::from(&*object.name().name);
    Ok(match &object {
        Object::Table(stored) => {
            let next_id = definitions::next_id(session, &stored.table).await?;
            Listing::with(
                "Table,Create Table",
                vec![row![name, create_table::table(stored, next_id, cx)?]],
            )
        }
        Object::View(stored) => {
            session.access().require_if_strict(&access::SHOW_VIEW, &stored.view.name)?;
            let collation = stored.view.collation.unwrap_or(Collation::DEFAULT);
            // A view whose table is missing is shown as it is stored.
            let view = expanded_view(session, session.catalog(), &stored.view, restate_view);
            let view = match view {
                Err(error) if !error.is_interruption() => stored.view.clone(),
                view => view?,
            };
            let stored = StoredView { view, ..StoredView::clone(stored) };
            let definer = stored.shown_definer(session.access().definer_for(&stored.definer));
            let text = create_table::view(&stored, &definer);
            let row = row![name, text, "utf8mb4", collation.name()];
            let headings = "View,Create View,character_set_client,collation_connection";
            show_programs::with_authors(session, (headings, row), &stored.view.authors)
        }
    })
}
