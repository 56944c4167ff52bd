//! SHOW and DESCRIBE.

use super::account::{self, Roles, User};
use super::cursor::{Cursor, Name};
use super::program::Kind;
use sql_query::syntax::Token;
use sql_types::{Error, Result};

pub struct Show {
    pub subject: Subject,
    pub full: bool,
    pub filter: Option<Filter>,
}

pub enum Subject {
    Databases,
    Tables(Option<String>),
    TableStatus(Option<String>),
    Columns(Name),
    Indexes(Name),
    CreateTable(Name),
    CreateView(Name),
    CreateDatabase {
        name: String,
        if_not_exists: bool,
    },
    Variables {
        global: bool,
    },
    Status {
        global: bool,
    },
    /// SHOW WARNINGS and SHOW ERRORS, with the offset and count of LIMIT.
    Warnings {
        errors_only: bool,
        limit: (u64, u64),
    },
    WarningCount {
        errors_only: bool,
    },
    Processes,
    /// With the roles after USING.
    Grants(Option<User>, Option<Roles>),
    CreateUser(User),
    Privileges,
    Engines,
    InnodbStatus,
    Collations,
    Charsets,
    /// The stored programs of a kind. Triggers and events are those of one database.
    Programs(Kind, Option<String>),
    CreateProgram(Kind, Name),
    /// A list of things that cannot exist here, with its headings.
    Nothing(&'static str),
}

pub enum Filter {
    /// A pattern for the first column.
    Like(String),
    /// The text of a condition.
    Where(Vec<u8>),
}

const PLUGINS: &str = "Name,Status,Type,Library,License";
const OPEN_TABLES: &str = "Database,Table,In_use,Name_locked";

/// Reads what follows SHOW.
pub(crate) fn parse(cursor: &mut Cursor) -> Result<Show> {
    cursor.take("EXTENDED");
    let full = cursor.take("FULL");
    let global = cursor.take_any(&["GLOBAL", "SESSION", "LOCAL"]) == Some("GLOBAL");
    let subject = subject(cursor, global)?;
    let filter = match cursor.take_any(&["LIKE", "WHERE"]) {
        Some("LIKE") => Some(Filter::Like(cursor.string()?)),
        Some(_) => Some(Filter::Where(cursor.expression()?)),
        None => None,
    };
    Ok(Show { subject, full, filter })
}

/// Reads what follows DESCRIBE, if that is a table.
pub(crate) fn describe(cursor: &mut Cursor) -> Result<Show> {
    let subject = Subject::Columns(cursor.long_name()?);
    let filter = (!cursor.is_done()).then(|| cursor.word_or_string()).transpose()?;
    Ok(Show { subject, full: false, filter: filter.map(Filter::Like) })
}

fn subject(cursor: &mut Cursor, global: bool) -> Result<Subject> {
    let is_created = |kind: &Kind| cursor.take(&format!("CREATE {}", kind.name()));
    if let Some(kind) = Kind::ALL.into_iter().find(is_created) {
        return Ok(Subject::CreateProgram(kind, cursor.name()?));
    }
    let mut sees = |alternatives: &[&'static str]| cursor.take_any(alternatives).is_some();
    Ok(if sees(&["DATABASES", "SCHEMAS"]) {
        Subject::Databases
    } else if sees(&["TABLES"]) {
        Subject::Tables(database(cursor)?)
    } else if sees(&["TABLE STATUS"]) {
        Subject::TableStatus(database(cursor)?)
    } else if sees(&["COLUMNS", "FIELDS"]) {
        Subject::Columns(table(cursor)?)
    } else if sees(&["INDEX", "INDEXES", "KEYS"]) {
        Subject::Indexes(table(cursor)?)
    } else if sees(&["CREATE TABLE"]) {
        Subject::CreateTable(cursor.long_name()?)
    } else if sees(&["CREATE VIEW"]) {
        Subject::CreateView(cursor.name()?)
    } else if sees(&["CREATE DATABASE", "CREATE SCHEMA"]) {
        let if_not_exists = cursor.take("IF NOT EXISTS");
        Subject::CreateDatabase { name: cursor.identifier()?, if_not_exists }
    } else if sees(&["VARIABLES"]) {
        Subject::Variables { global }
    } else if sees(&["STATUS"]) {
        Subject::Status { global }
    } else if sees(&["PROCESSLIST"]) {
        Subject::Processes
    } else if sees(&["GRANTS"]) {
        let user = cursor.take("FOR").then(|| account::user(cursor)).transpose()?;
        let using = cursor.take("USING").then(|| cursor.list(account::user)).transpose()?;
        Subject::Grants(user, using.map(Roles::Listed))
    } else if sees(&["CREATE USER"]) {
        Subject::CreateUser(account::user(cursor)?)
    } else if sees(&["PRIVILEGES"]) {
        Subject::Privileges
    } else if sees(&["ENGINES", "STORAGE ENGINES"]) {
        Subject::Engines
    } else if sees(&["ENGINE INNODB STATUS"]) {
        Subject::InnodbStatus
    } else if sees(&["COLLATION"]) {
        Subject::Collations
    } else if sees(&["CHARACTER SET", "CHAR SET", "CHARSET"]) {
        Subject::Charsets
    } else if sees(&["FUNCTION STATUS"]) {
        Subject::Programs(Kind::Function, None)
    } else if sees(&["PROCEDURE STATUS"]) {
        Subject::Programs(Kind::Procedure, None)
    } else if sees(&["PLUGINS"]) {
        Subject::Nothing(PLUGINS)
    } else if sees(&["TRIGGERS"]) {
        Subject::Programs(Kind::Trigger, database(cursor)?)
    } else if sees(&["EVENTS"]) {
        Subject::Programs(Kind::Event, database(cursor)?)
    } else if sees(&["OPEN TABLES"]) {
        database(cursor).map(|_| Subject::Nothing(OPEN_TABLES))?
    } else {
        warnings(cursor)?
    })
}

fn warnings(cursor: &mut Cursor) -> Result<Subject> {
    let counts = cursor.take("COUNT");
    if counts {
        [Token::LParen, Token::Mul, Token::RParen]
            .iter()
            .try_for_each(|t| cursor.expect_token(t))?;
    }
    let known = ["ENGINE", "PROFILE", "PROFILES", "CREATE", "BINARY", "BINLOG", "REPLICA"];
    if let Some(word) = cursor.take_any(&known) {
        return Err(Error::unsupported(format!("SHOW {word} {}", cursor.keyword()).trim_end()));
    }
    let errors_only = cursor.expect_any(&["WARNINGS", "ERRORS"])? == "ERRORS";
    if counts {
        return Ok(Subject::WarningCount { errors_only });
    }
    let mut limit = (0, u64::MAX);
    if cursor.take("LIMIT") {
        limit.1 = cursor.number()?;
        if cursor.take_token(&Token::Comma) {
            limit = (limit.1, cursor.number()?);
        }
    }
    Ok(Subject::Warnings { errors_only, limit })
}

fn database(cursor: &mut Cursor) -> Result<Option<String>> {
    cursor.take_any(&["FROM", "IN"]).map(|_| cursor.identifier()).transpose()
}

fn table(cursor: &mut Cursor) -> Result<Name> {
    cursor.expect_any(&["FROM", "IN"])?;
    let name = cursor.long_name()?;
    Ok(Name { database: database(cursor)?.or(name.database), name: name.name })
}
