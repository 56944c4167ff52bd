//! Plans a view's query against a catalog, to find the types of its columns or to expand it.

use crate::table_definition::columns;
use futures_util::future::BoxFuture;
use sql_engine::access::INFORMATION_SCHEMA;
use sql_engine::builtins::{functions, variables};
use sql_engine::catalog::stored::Record;
use sql_engine::catalog::{Catalog, Edit, Object, StoredView};
use sql_engine::schema::{empty_table, plain_column, system_tables};
use sql_engine::session::Session;
use sql_engine::syntax::definition::CreateView;
use sql_engine::text::{quote_name, quote_names};
use sql_query::schema::{Table, TableName, View, same_name};
use sql_query::{Privilege, Relation, Settings, StoredFunction, VariableScope};
use sql_store::Transaction;
use sql_types::{Context, Error, Result, SqlMode, Type, Value};
use std::sync::Arc;

/// A table that has the columns of a view.
pub fn describe_view(
    session: &Session,
    catalog: &Catalog,
    view: &View,
    cx: &Context,
) -> Result<Table> {
    let mut planner = Planner::of(session, catalog, view);
    let name = quote_names([&*view.name.database, &*view.name.name], ".");
    let query = sql_query::parse(format!("SELECT * FROM {name}").as_bytes(), SqlMode::default())?;
    let plan = query.for_description().plan(&mut planner, cx, &[]);
    let plan = plan.map_err(|error| view.failure(error))?;
    let mut table =
        Arc::unwrap_or_clone(empty_table(view.name.clone(), cx.collation, false, cx).table);
    for (name, result) in view.columns.iter().zip(plan.columns().unwrap_or_default()) {
        let mut column =
            plain_column(&mut table, name.clone(), columns::type_for_result(name, &result.ty)?);
        column.ty.nullable = result.ty.nullable;
        column.default =
            result.origin.as_ref().and_then(|(it, at)| it.columns[*at].default.clone());
        table.columns.push(column);
    }
    Ok(table)
}

/// Whether an UPDATE can change any column through a view.
pub fn is_updatable(session: &Session, catalog: &Catalog, view: &View) -> bool {
    let mut planner = Planner::of(session, catalog, view);
    let (name, cx) =
        (quote_names([&*view.name.database, &*view.name.name], "."), session.new_context());
    view.columns.iter().any(|column| {
        let update = format!("UPDATE {name} SET {} = DEFAULT", quote_name(column));
        let update = sql_query::parse(update.as_bytes(), SqlMode::default());
        update.and_then(|update| update.plan(&mut planner, &cx, &[])).is_ok()
    })
}

/// A view whose query has been rewritten by `expand`.
pub fn expanded_view(
    session: &Session,
    catalog: &Catalog,
    view: &View,
    expand: fn(&View, &mut dyn sql_query::Session) -> Result<String>,
) -> Result<Arc<View>> {
    let mut planner = Planner::of(session, catalog, view);
    Ok(Arc::new(View { query: expand(view, &mut planner)?, expanded: true, ..view.clone() }))
}

/// The view that a definition would create, if the catalog also had these functions.
pub fn drafted_view(
    session: &Session,
    (catalog, functions): (&Catalog, &[(TableName, StoredFunction)]),
    name: &TableName,
    spec: &CreateView,
    cx: &Context,
) -> Result<Arc<View>> {
    let mut planner = Planner { session, catalog, functions, database: Some(&name.database) };
    let plan = sql_query::parse(&spec.query, cx.mode)?.plan(&mut planner, cx, &[])?;
    let mut columns = spec.columns.clone();
    if columns.is_empty() {
        columns.extend(plan.columns().unwrap_or_default().iter().map(|it| it.name.clone()));
    }
    Ok(Arc::new(View {
        name: name.clone(),
        query: sql_query::syntax::portable(&spec.query, cx.mode)?,
        default_database: Some(name.database.clone()),
        columns,
        definer: None,
        authors: Default::default(),
        materialized: spec.materialized,
        checks_writes: spec.checks_writes,
        collation: Some(cx.collation),
        expanded: false,
    }))
}

/// A session that can plan but not run anything.
struct Planner<'a> {
    session: &'a Session,
    catalog: &'a Catalog,
    /// Those that the catalog does not have yet.
    functions: &'a [(TableName, StoredFunction)],
    database: Option<&'a str>,
}

impl<'a> Planner<'a> {
    fn of(session: &'a Session, catalog: &'a Catalog, view: &'a View) -> Planner<'a> {
        Planner { session, catalog, functions: &[], database: view.default_database.as_deref() }
    }
}

fn not_run<'a, T: Send + 'a>() -> BoxFuture<'a, Result<T>> {
    Box::pin(std::future::ready(Err(Error::internal("the plan was made only for its columns"))))
}

impl sql_query::Session for Planner<'_> {
    fn database(&self) -> Option<&str> {
        self.database
    }

    fn settings(&self) -> Settings {
        Settings::default()
    }

    fn relation(&mut self, name: &TableName) -> Result<Option<Relation>> {
        if name.database.eq_ignore_ascii_case(INFORMATION_SCHEMA) {
            return system_tables::table(&name.name).map(|it| Some(Relation::Virtual(it)));
        }
        let monitoring = system_tables::monitoring_table(self.catalog, name).map(Relation::Virtual);
        Ok(monitoring
            .or_else(|| system_tables::object(self.catalog, name).ok().map(Object::relation)))
    }

    fn children(&mut self, _: &TableName) -> Vec<Arc<Table>> {
        Vec::new()
    }

    fn check_privilege(&mut self, _: Privilege, _: &TableName) -> Result<()> {
        Ok(())
    }

    fn virtual_rows<'a>(
        &'a mut self,
        _: &'a Table,
        _: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>> {
        not_run()
    }

    fn system_variable(&mut self, scope: VariableScope, name: &str) -> Result<Value> {
        variables::read(self.session, scope, name)
    }

    fn user_variable(&self, _: &str) -> Option<(Value, Type)> {
        None
    }

    fn set_user_variable(&mut self, _: &str, _: Value, _: Type) {}

    fn function_type(&self, name: &str, arguments: &[Type]) -> Option<Result<Type>> {
        functions::result_type(name, arguments.len())
    }

    fn call<'a>(&'a mut self, _: &'a str, _: &'a [Value]) -> BoxFuture<'a, Result<Value>> {
        not_run()
    }

    fn stored_function(&mut self, name: &TableName) -> Option<StoredFunction> {
        let is_named =
            |it: &TableName| it.database == name.database && same_name(&it.name, &name.name);
        let drafted = self.functions.iter().find(|it| is_named(&it.0));
        drafted.map(|it| it.1.clone()).or_else(|| self.catalog.programs.function(name))
    }

    fn snowflake_id(&mut self) -> BoxFuture<'_, Result<u64>> {
        not_run()
    }

    fn check_cancelled(&self) -> Result<()> {
        Ok(())
    }

    fn row_changed(
        &mut self,
        _: &Transaction,
        _: &Arc<Table>,
        _: Option<&[Value]>,
        _: Option<&[Value]>,
    ) -> Result<()> {
        Ok(())
    }
}

/// Expands the views that an earlier release has stored, before `edit` changes what they name. A
/// view that cannot be expanded now, as when its table is missing, stays as it is.
pub(crate) fn expand_stored(session: &Session, edit: &mut Edit) -> Result<()> {
    let mut views = Vec::new();
    for object in edit.catalog().objects.values() {
        if let Object::View(stored) = object
            && !stored.view.expanded
        {
            let expand = sql_query::expand_stored_view;
            match expanded_view(session, edit.catalog(), &stored.view, expand) {
                Ok(view) => views.push(StoredView { view, ..StoredView::clone(stored) }),
                Err(error) if error.is_interruption() => return Err(error),
                Err(_) => {}
            }
        }
    }
    views.into_iter().try_for_each(|view| edit.put(Record::View(view)))
}
