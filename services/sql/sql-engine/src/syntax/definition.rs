//! The statements that change the catalog.

use super::account;
use super::change::{Change, IndexKind};
use super::column::CollationSpec;
use super::cursor::{Cursor, Name};
use super::table::{self, CreateTable};
use crate::access::Definer;
use sql_query::syntax::Token;
use sql_types::{Collation, Error, Result, SqlMode};

pub enum Definition {
    CreateDatabase { name: String, if_not_exists: bool, collation: Option<Collation> },
    AlterDatabase { name: Option<String>, collation: Option<Collation> },
    DropDatabase { name: String, if_exists: bool },
    CreateTable(CreateTable),
    AlterTable(Name, Vec<Change>),
    DropTables { names: Vec<Name>, temporary: bool, if_exists: bool },
    RenameTables(Vec<(Name, Name)>),
    Truncate(Name),
    CreateView(CreateView),
    DropViews { names: Vec<Name>, if_exists: bool },
    Program(Box<super::program::ProgramChange>),
}

impl Definition {
    /// The clauses of CREATE TABLE or ALTER TABLE.
    pub fn changes(&self) -> &[Change] {
        match self {
            Definition::CreateTable(table) => &table.changes,
            Definition::AlterTable(_, changes) => changes,
            _ => &[],
        }
    }
}

pub struct CreateView {
    pub name: Name,
    pub existing: ExistingView,
    pub columns: Vec<String>,
    pub query: Vec<u8>,
    /// `None` for the current user.
    pub definer: Option<Definer>,
    pub runs_as_invoker: bool,
    pub materialized: bool,
    pub checks_writes: bool,
}

/// What a statement expects of a view with the same name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExistingView {
    Forbidden,
    Replaced,
    Required,
}

/// The kinds of objects that MySQL has and this server does not.
const MISSING: &[&str] = &["TABLESPACE", "SERVER", "INSTANCE"];

/// Reads what follows CREATE.
pub(crate) fn create(cursor: &mut Cursor, mode: SqlMode) -> Result<Definition> {
    if cursor.take_any(&["DATABASE", "SCHEMA"]).is_some() {
        let (if_not_exists, name) = (cursor.take("IF NOT EXISTS"), cursor.identifier()?);
        let collation = database_options(cursor)?;
        return Ok(Definition::CreateDatabase { name, if_not_exists, collation });
    }
    if let Some(kind) = cursor.take_any(&["TABLE", "TEMPORARY TABLE"]) {
        return table::create(cursor, mode, kind != "TABLE").map(Definition::CreateTable);
    }
    if let Some(kind) =
        cursor.take_any(&["INDEX", "UNIQUE INDEX", "FULLTEXT INDEX", "SPATIAL INDEX"])
    {
        let kind = match kind {
            "INDEX" => IndexKind::Plain,
            "UNIQUE INDEX" => IndexKind::Unique,
            "SPATIAL INDEX" => IndexKind::Spatial,
            _ => IndexKind::FullText(sql_query::schema::TextParser::Words),
        };
        let (name, changes) = table::create_index(cursor, kind)?;
        return Ok(Definition::AlterTable(name, changes));
    }
    let replaces = cursor.take("OR REPLACE");
    view(cursor, if replaces { ExistingView::Replaced } else { ExistingView::Forbidden })
}

/// Reads what follows ALTER.
pub(crate) fn alter(cursor: &mut Cursor, mode: SqlMode) -> Result<Definition> {
    if cursor.take("TABLE") {
        return Ok(Definition::AlterTable(cursor.name()?, table::alter(cursor, mode)?));
    }
    if cursor.take_any(&["DATABASE", "SCHEMA"]).is_some() {
        // As in MySQL, CHARSET is taken for a name here.
        let name = cursor.sees_identifier().then(|| cursor.identifier()).transpose()?;
        return Ok(Definition::AlterDatabase { name, collation: database_options(cursor)? });
    }
    view(cursor, ExistingView::Required)
}

/// Reads what follows DROP.
pub(crate) fn drop(cursor: &mut Cursor) -> Result<Definition> {
    if cursor.take("INDEX") {
        let (name, changes) = table::drop_index(cursor)?;
        return Ok(Definition::AlterTable(name, changes));
    }
    refuse_missing(cursor)?;
    let temporary = cursor.take("TEMPORARY");
    let kind = cursor.expect_any(&["TABLE", "TABLES", "VIEW", "DATABASE", "SCHEMA"])?;
    let if_exists = cursor.take("IF EXISTS");
    if matches!(kind, "DATABASE" | "SCHEMA") {
        return Ok(Definition::DropDatabase { name: cursor.identifier()?, if_exists });
    }
    let names = cursor.list(Cursor::name)?;
    cursor.take_any(&["RESTRICT", "CASCADE"]);
    Ok(match kind {
        "VIEW" => Definition::DropViews { names, if_exists },
        _ => Definition::DropTables { names, temporary, if_exists },
    })
}

/// Reads what follows RENAME.
pub(crate) fn rename(cursor: &mut Cursor) -> Result<Definition> {
    cursor.expect_any(&["TABLE", "TABLES"])?;
    let pair = |cursor: &mut Cursor| {
        let old = cursor.name()?;
        cursor.expect("TO")?;
        Ok((old, cursor.name()?))
    };
    cursor.list(pair).map(Definition::RenameTables)
}

/// Whether the statement drops, if it exists, something that cannot exist here.
pub(crate) fn drops_nothing(cursor: &Cursor) -> bool {
    MISSING.iter().any(|kind| cursor.sees(&format!("DROP {kind} IF EXISTS")))
}

fn refuse_missing(cursor: &mut Cursor) -> Result<()> {
    match cursor.take_any(MISSING) {
        Some(kind) => Err(Error::unsupported(kind)),
        None => Ok(()),
    }
}

fn database_options(cursor: &mut Cursor) -> Result<Option<Collation>> {
    let mut text = CollationSpec::default();
    loop {
        cursor.take("DEFAULT");
        if cursor.take("ENCRYPTION") {
            if !cursor.skip_equals().string()?.eq_ignore_ascii_case("N") {
                return Err(Error::unsupported("ENCRYPTION"));
            }
        } else if !text.take(cursor)? {
            return text.resolve();
        }
    }
}

fn view(cursor: &mut Cursor, existing: ExistingView) -> Result<Definition> {
    let materialized = cursor.take("ALGORITHM")
        && cursor.skip_equals().expect_any(&["UNDEFINED", "MERGE", "TEMPTABLE"])? == "TEMPTABLE";
    let named = cursor.take("DEFINER");
    let account = if named { account::user(cursor.skip_equals())? } else { account::User::CURRENT };
    let host = account.host().to_owned();
    let definer = account.name.map(|user| Definer { user, host });
    let runs_as_invoker =
        !cursor.take("SQL SECURITY DEFINER") && cursor.take("SQL SECURITY INVOKER");
    refuse_missing(cursor)?;
    cursor.expect("VIEW")?;
    let name = cursor.name()?;
    let listed = cursor.peek() == &Token::LParen;
    let columns = if listed { cursor.group(Cursor::identifier)? } else { Vec::new() };
    cursor.expect("AS")?;
    if cursor.ends_with("LOCAL CHECK OPTION") {
        return Err(Error::unsupported("WITH LOCAL CHECK OPTION"));
    }
    let options = ["WITH CHECK OPTION", "WITH CASCADED CHECK OPTION"];
    let checked = options.into_iter().find_map(|option| cursor.rest_before(option));
    let (checks_writes, query) = (checked.is_some(), checked.unwrap_or_else(|| cursor.rest()));
    let query = cursor.checked_query(query)?;
    let view = CreateView {
        name,
        existing,
        columns,
        query,
        definer,
        runs_as_invoker,
        materialized,
        checks_writes,
    };
    Ok(Definition::CreateView(view))
}
