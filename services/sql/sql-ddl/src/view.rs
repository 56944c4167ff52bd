//! CREATE VIEW, ALTER VIEW and DROP VIEW.

use super::operation::Operation;
use crate::table_definition::draft::check_name;
use crate::view_columns::expanded_view;
use sql_engine::catalog::stored::{Key, Record};
use sql_engine::catalog::{Object, StoredView, wrong_kind};
use sql_engine::syntax::cursor::{NAME_MAX, Name};
use sql_engine::syntax::definition::{CreateView, ExistingView};
use sql_engine::text::quote_names;
use sql_engine::{access, binlog};
use sql_query::schema::{View, same_name};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

pub async fn create(op: &mut Operation<'_>, statement: &CreateView) -> Result<()> {
    let name = op.session.resolve(&statement.name)?;
    check_name(&name.name, 1103, "table")?;
    op.session.access().require(&access::CREATE_VIEW, &name)?;
    if statement.existing != ExistingView::Forbidden {
        op.session.access().require(&access::DROP, &name)?;
    }
    let user = op.session.access();
    let named = statement.definer.as_ref().map(|it| user.user_of(it));
    let (definer, account) = match named.filter(|name| name != user.user()) {
        Some(other) if other != user.account_name() => {
            user.require_on_server(&access::ANY_DEFINER)?;
            (other.clone(), other)
        }
        _ => (user.user().to_owned(), user.account_name()),
    };
    let logged = match statement.definer {
        Some(_) => op.text.to_vec(),
        None => binlog::with_definer(op.text, op.cx.mode, &user.definer_for(&account))?,
    };
    op.lock(|_| [name.clone()].into()).await?;
    let mut edit = op.edit().await?;
    match (edit.catalog().object(&name), statement.existing) {
        (_, ExistingView::Forbidden) | (Err(_), ExistingView::Replaced) => {
            edit.check_vacant(&name)?;
        }
        (Err(error), ExistingView::Required) => return Err(error),
        (Ok(Object::Table(_)), _) => return Err(wrong_kind(&name, "VIEW")),
        (Ok(Object::View(_)), _) => edit.remove(Key::Object(name.clone()))?,
    }
    // The query is planned without the old view, so that no view comes to contain itself.
    let catalog = op.session.replace_catalog(Arc::new(edit.catalog().clone()));
    let columns = column_names(op, statement);
    op.session.replace_catalog(catalog);
    let query = sql_query::syntax::portable(&statement.query, op.cx.mode)?;
    let default_database = op.session.database.clone();
    let (columns, account) = (columns?, (!statement.runs_as_invoker).then_some(account));
    let CreateView { materialized, checks_writes, .. } = *statement;
    let view = View {
        name,
        query,
        default_database,
        columns,
        definer: account,
        authors: op.session.authors()?,
        materialized,
        checks_writes,
        collation: Some(op.cx.collation),
        expanded: false,
    };
    let view = expanded_view(op.session, edit.catalog(), &view, sql_query::expand_view)?;
    let definer_host = statement.definer.as_ref().map(|it| it.host.clone());
    let created_micros = op.cx.now_micros;
    edit.put(Record::View(StoredView { view, definer, definer_host, created_micros }))?;
    op.session.locks.fence(edit.transaction());
    op.publish_as(edit, op.session.database.clone(), &logged).await
}

pub async fn drop(op: &mut Operation<'_>, names: &[Name], if_exists: bool) -> Result<()> {
    let names =
        names.iter().map(|name| op.session.resolve(name)).collect::<Result<BTreeSet<_>>>()?;
    names.iter().try_for_each(|name| op.session.access().require(&access::DROP, name))?;
    let (mut edit, mut missing) = (op.edit().await?, BTreeSet::new());
    let mut logged = Vec::new();
    for name in &names {
        match edit.catalog().objects.get(name) {
            Some(Object::View(_)) => edit.remove(Key::Object(name.clone()))?,
            Some(Object::Table(_)) => {
                op.tolerate(if_exists, wrong_kind(name, "VIEW"))?;
                continue;
            }
            None => _ = missing.insert(name.clone()),
        }
        logged.push(quote_names([&*name.database, &*name.name], "."));
    }
    if !missing.is_empty() {
        op.tolerate(if_exists, super::drop::unknown_tables(&missing))?;
    }
    // A MySQL replica would stop at the name of a table, in spite of IF EXISTS.
    if logged.len() == names.len() {
        return op.publish(edit).await;
    } else if logged.is_empty() {
        return Ok(());
    }
    op.publish_text(edit, format!("DROP VIEW IF EXISTS {}", logged.join(", ")).as_bytes()).await
}

fn column_names(op: &mut Operation, statement: &CreateView) -> Result<Vec<String>> {
    let query = sql_query::parse(&statement.query, op.cx.mode)?;
    if query.parameter_count() > 0 {
        return Err(Error::new(1351, "View's SELECT contains a variable or parameter"));
    }
    let (plan, asked) = op.session.plan(&query, op.cx, &[]);
    let is_stored = |it: &(Arc<sql_query::schema::Table>, bool)| it.0.kind == Default::default();
    let has_offsets = plan.as_ref().is_ok_and(|plan| !plan.tables().iter().all(is_stored));
    if has_offsets || !asked.topics.is_empty() {
        return Err(Error::unsupported("views of topics and of their offsets"));
    }
    let plan = plan?;
    if let Some((table, _)) = plan.tables().iter().find(|(table, _)| table.temporary) {
        let message = format!("View's SELECT refers to a temporary table '{}'", table.name.name);
        return Err(Error::new(1352, message));
    }
    let columns = plan.columns().ok_or_else(|| Error::syntax("a view must be a query"))?;
    let mut names = statement.columns.clone();
    if names.is_empty() {
        for (number, column) in (1..).zip(columns) {
            let fits = (1..=NAME_MAX).contains(&column.name.chars().count());
            names.push(if fits { column.name.clone() } else { format!("Name_exp_{number}") });
        }
    } else if names.len() != columns.len() {
        let message = "In definition of view, derived table or common table expression, SELECT \
                       list and column names list have different column counts";
        return Err(Error::new(1353, message));
    }
    for (position, name) in names.iter().enumerate() {
        if names[..position].iter().any(|earlier| same_name(earlier, name)) {
            return Err(Error::new(1060, format!("Duplicate column name '{name}'")));
        }
    }
    Ok(names)
}
