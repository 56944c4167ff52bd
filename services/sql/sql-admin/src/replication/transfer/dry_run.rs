//! Tries another server's definitions on a copy of the catalog, which is then thrown away.

use sql_ddl::table_definition;
use sql_ddl::view_columns::drafted_view;
use sql_engine::catalog::{Catalog, Object, StoredTable, StoredView};
use sql_engine::schema::empty_table;
use sql_engine::schema::programs::declared_type;
use sql_engine::session::Session;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::program::{Action, RoutineSpec};
use sql_engine::syntax::table::CreateTable;
use sql_engine::syntax::{self, Statement};
use sql_query::StoredFunction;
use sql_query::schema::TableName;
use sql_types::{Collation, Context, Error, Result, SqlMode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The table that SHOW CREATE TABLE has printed.
pub fn table(database: &str, spec: &CreateTable, cx: &Context) -> Result<StoredTable> {
    // No server prints a query there. It is an unknown option that begins like one.
    if let Some((rest, _)) = &spec.query {
        let rest = String::from_utf8_lossy(rest);
        return Err(Error::unsupported(format!("the table option {rest:.100}")));
    }
    let name = TableName { database: database.into(), name: spec.name.name.clone() };
    table_definition::apply(&empty_table(name, Collation::DEFAULT, false, cx), cx, &spec.changes)
}

/// The errors of the views that could not be created after the tables and functions beside them.
pub fn failing_views(
    session: &mut Session,
    definitions: &[(&TableName, &[u8], SqlMode)],
) -> BTreeMap<TableName, Error> {
    let (cx, mut catalog) = (session.new_context(), Catalog::clone(session.catalog()));
    let (mut views, mut functions) = (Vec::new(), Vec::new());
    for &(name, text, mode) in definitions {
        // The planner finds nothing in a database that the catalog lacks.
        catalog.databases.entry(name.database.clone()).or_insert(Collation::DEFAULT);
        match syntax::parse(text, mode) {
            Ok(Statement::Definition(Definition::CreateTable(spec))) => {
                if let Ok(stored) = table(&name.database, &spec, &cx) {
                    catalog.objects.insert(name.clone(), Object::Table(Arc::new(stored)));
                }
            }
            Ok(Statement::Definition(Definition::CreateView(spec))) => views.push((name, spec)),
            Ok(Statement::Definition(Definition::Program(change))) => {
                if let Action::CreateRoutine(spec) = &change.action {
                    functions.extend(signature(spec).map(|it| (name.clone(), it)));
                }
            }
            _ => {}
        }
    }
    // A view can be planned only after those that it uses.
    loop {
        let (count, mut failures) = (views.len(), BTreeMap::new());
        views.retain(|&(name, ref spec)| {
            match drafted_view(session, (&catalog, &functions), name, spec, &cx) {
                Ok(view) => {
                    let definer = String::new();
                    let stored =
                        StoredView { view, definer, definer_host: None, created_micros: 0 };
                    catalog.objects.insert(name.clone(), Object::View(Arc::new(stored)));
                }
                Err(error) => _ = failures.insert(name.clone(), error),
            }
            failures.contains_key(name)
        });
        if views.len() == count {
            return failures;
        }
    }
}

/// A function that can be planned, but not called.
fn signature(spec: &RoutineSpec) -> Option<StoredFunction> {
    let declared = |ty| declared_type("", ty, Collation::DEFAULT).ok();
    let parameters = spec.parameters.iter().map(|it| Some((it.name.clone(), declared(&it.ty)?)));
    Some(StoredFunction {
        program: Arc::new(()),
        parameters: parameters.collect::<Option<_>>()?,
        result: declared(spec.returns.as_ref()?)?,
        is_deterministic: false,
    })
}
