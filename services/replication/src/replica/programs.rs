//! The source's procedures, functions, triggers and events, which an import copies.

use super::connection::Connection;
use super::copy::{Target, texts};
use super::filter::Filter;
use super::inventory::{IS_USERS, SETTINGS, answered, literal, path, quote};
use sql_query::schema::TableName;
use sql_types::{Collation, Result, SqlMode};

/// Each lists the kind, the database, the name, the definer and the table. Triggers come in the
/// order in which they run.
const QUESTIONS: [(&str, &str); 3] = [
    (
        "SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER, '' \
         FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA",
        "1, 2, 3",
    ),
    (
        "SELECT 'TRIGGER', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER, EVENT_OBJECT_TABLE \
         FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA",
        "2, 5, ACTION_ORDER, 3",
    ),
    (
        "SELECT 'EVENT', EVENT_SCHEMA, EVENT_NAME, DEFINER, '' FROM information_schema.EVENTS \
         WHERE EVENT_SCHEMA",
        "2, 3",
    ),
];

/// A stored program of the source.
#[derive(Clone, PartialEq, Eq)]
pub struct Program {
    /// Such as `TRIGGER`.
    pub kind: String,
    pub name: TableName,
    pub definer: String,
    /// That of a trigger.
    pub table: Option<TableName>,
    /// Or why it cannot be read.
    pub definition: std::result::Result<Definition, String>,
}

/// The answer to SHOW CREATE.
#[derive(Clone, PartialEq, Eq)]
pub struct Definition {
    text: String,
    mode: String,
    zone: Option<String>,
    client_charset: String,
    collation: String,
    database_collation: String,
}

/// The programs that pass a filter.
pub async fn list(connection: &mut Connection, filter: &Filter) -> Result<Vec<Program>> {
    let mut programs = Vec::new();
    for (question, order) in QUESTIONS {
        let cells = connection.query(&format!("{question} {IS_USERS} ORDER BY {order}")).await?;
        for [kind, database, name, definer, table] in cells.concat().as_chunks().0.iter().cloned() {
            let named = |name| TableName { database: database.clone(), name };
            let (name, table) = (named(name), (kind == "TRIGGER").then(|| named(table)));
            if !filter.has_database(&database) || table.iter().any(|it| !filter.has_table(it)) {
                continue;
            }
            let shown = connection.query(&format!("SHOW CREATE {kind} {}", path(&name))).await;
            let shown = answered(shown)?.map_err(|error| error.message);
            let definition = shown.and_then(|rows| Definition::read(&kind, rows.concat()));
            programs.push(Program { kind, name, definer, table, definition });
        }
    }
    Ok(programs)
}

impl Program {
    /// Such as `the trigger shop.audit`.
    pub fn description(&self) -> String {
        format!("the {} {}.{}", self.kind.to_lowercase(), self.name.database, self.name.name)
    }

    /// Why it cannot be created here, as far as that is known without trying.
    pub fn problem(&self, target: &mut dyn Target) -> Option<String> {
        let definition = match &self.definition {
            Ok(definition) => definition,
            Err(problem) => return Some(problem.clone()),
        };
        let mode = SqlMode::parse(&definition.mode);
        let inspected =
            mode.and_then(|mode| target.inspect_program(definition.text.as_bytes(), mode));
        inspected.err().map(|error| error.message)
    }

    /// Creates it in place of any that an earlier run has left.
    pub async fn create(&self, target: &mut dyn Target) -> Result<()> {
        let Ok(definition) = &self.definition else { return Ok(()) };
        let database = quote(&self.name.database);
        target.execute(format!("USE {database}").as_bytes()).await?;
        target
            .execute(format!("DROP {} IF EXISTS {}", self.kind, path(&self.name)).as_bytes())
            .await?;
        // Its variables have the collation that its database had when it was created.
        let current = texts(target, "SELECT @@collation_database").await?.concat().concat();
        let is_known = Collation::from_name(&definition.database_collation).is_ok();
        let differs = is_known && current != definition.database_collation;
        let alter =
            |collation: &str| format!("ALTER DATABASE {database} COLLATE {}", quote(collation));
        if differs {
            target.execute(alter(&definition.database_collation).as_bytes()).await?;
        }
        let mut result = target.execute(definition.settings().as_bytes()).await;
        if result.is_ok() {
            result = target.execute(definition.text.as_bytes()).await;
        }
        target.execute(SETTINGS.as_bytes()).await?;
        if differs {
            target.execute(alter(&current).as_bytes()).await?;
        }
        result
    }
}

impl Definition {
    fn read(kind: &str, mut cells: Vec<String>) -> std::result::Result<Definition, String> {
        let zone = (kind == "EVENT" && cells.len() > 2).then(|| cells.remove(2));
        let hidden = "the source hides its body; grant SELECT ON *.* or SHOW_ROUTINE to the user";
        let cells = cells.first_chunk().cloned().filter(|cells: &[String; 6]| !cells[2].is_empty());
        let [_, mode, text, client_charset, collation, database_collation] = cells.ok_or(hidden)?;
        // MySQL 8 always behaves as this mode of earlier servers asks.
        let mode =
            Vec::from_iter(mode.split(',').filter(|it| *it != "NO_AUTO_CREATE_USER")).join(",");
        Ok(Definition { text, mode, zone, client_charset, collation, database_collation })
    }

    fn settings(&self) -> String {
        let zone = literal(self.zone.as_deref().unwrap_or("+00:00"));
        let [mode, client, collation] =
            [&self.mode, &self.client_charset, &self.collation].map(|it| literal(it));
        format!(
            "SET sql_mode = {mode}, time_zone = {zone}, character_set_client = {client}, \
             collation_connection = {collation}"
        )
    }
}
