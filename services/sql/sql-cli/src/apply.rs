//! The section `[sql_databases.NAME]` of `underpin apply`.

use super::{failure, items};
use kit::apply::{self, Change, Items, KeyKind, Section, expected};
use kit::cli::Remote;
use kit::cli::report::Failed;
use serde_json::{Value, json};
use sql_ddl::table_definition::draft::check_name;
use sql_engine::schema::system_tables::is_system_database;
use sql_engine::syntax::cursor::check_length;
use sql_engine::text::quote_name;
use sql_types::Collation;

const COLLATION: &str = "collation";

/// The section of `underpin apply` that creates databases.
#[derive(Debug)]
pub struct Databases;

impl Section for Databases {
    fn name(&self) -> &'static str {
        "sql_databases"
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        vec![(COLLATION, KeyKind::Kept)]
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        if is_system_database(name) {
            return Err("this name belongs to a built-in database".into());
        }
        check_name(name, 1102, "database").and(check_length(name)).map_err(|it| it.to_string())
    }

    fn normalize(&self, _: &str, _: &str, value: &Value) -> Result<Value, String> {
        let collation = value.as_str().and_then(|name| Collation::from_name(name).ok());
        let wrong = || expected(value, "a name from SHOW COLLATION, such as \"utf8mb4_bin\"");
        collation.map(|it| it.name().into()).ok_or_else(wrong)
    }

    fn read(&self, remote: &dyn Remote, _: Option<&Items>) -> Result<Items, Failed> {
        let query = "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA";
        let item = |row: &Value| {
            let name = row[0].as_str().filter(|name| !is_system_database(name))?;
            Some((name.to_owned(), apply::settings([(COLLATION, row[1].clone())])))
        };
        Ok(items(&run(remote, query)?["results"][0]["rows"]).iter().filter_map(item).collect())
    }

    fn write(&self, remote: &dyn Remote, change: &Change) -> Result<(), Failed> {
        let verb = if change.before.is_none() { "CREATE" } else { "ALTER" };
        let collate = change.value(COLLATION).as_str().map(|name| format!(" COLLATE {name}"));
        let (name, collate) = (quote_name(&change.name), collate.unwrap_or_default());
        run(remote, &format!("{verb} DATABASE {name}{collate}")).map(drop)
    }
}

fn run(remote: &dyn Remote, statement: &str) -> Result<Value, Failed> {
    let answer = remote.http("POST", "/v1/sql", Some(&json!({"sql": statement})))?.json()?;
    if answer["error"].is_null() { Ok(answer) } else { Err(failure(&answer["error"])) }
}
