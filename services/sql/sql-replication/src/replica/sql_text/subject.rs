//! What a statement of the source is about. Only its words are read, because it may have parts
//! that the parser here does not know.

use crate::binlog::event::{self, Event};
use crate::binlog::query::{Query, unquote};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::syntax::{byte_range, tokens, transcode};
use sql_types::{Charset, Collation};

const PROGRAMS: [&str; 5] = ["TRIGGER", "PROCEDURE", "FUNCTION", "EVENT", "PACKAGE"];
/// The other words that say what CREATE, ALTER or DROP is about.
const KINDS: [&str; 11] = [
    "TABLE",
    "TABLES",
    "VIEW",
    "SEQUENCE",
    "INDEX",
    "DATABASE",
    "SCHEMA",
    "USER",
    "ROLE",
    "SERVER",
    "TABLESPACE",
];
/// The words that may stand between a verb or a kind and the first name.
const FILLERS: [&str; 10] = [
    "IF",
    "NOT",
    "EXISTS",
    "TABLE",
    "INTO",
    "FROM",
    "IGNORE",
    "LOW_PRIORITY",
    "HIGH_PRIORITY",
    "DELAYED",
];

#[derive(Debug, PartialEq)]
pub enum Subject {
    Database(String),
    /// The names are those of one table or view, or pairs of an old and a new name.
    Tables(Tables),
    Dropped(Tables),
    Program(Program),
    /// The rows of a single table.
    Rows(TableName),
    Other,
}

#[derive(Debug, Default, PartialEq)]
pub struct Tables {
    pub names: Vec<TableName>,
    pub is_view: bool,
    /// Whether a query fills the table.
    pub has_query: bool,
    /// Whether the statement alone defines the table.
    pub is_new: bool,
}

/// A trigger, a stored routine or an event.
#[derive(Debug, PartialEq)]
pub struct Program {
    pub verb: &'static str,
    pub kind: &'static str,
    pub name: TableName,
    pub if_exists: bool,
    /// Whether its body may change rows.
    pub may_write: bool,
    /// For a new trigger, one for each kind of statement that fires it.
    pub triggers: Vec<Trigger>,
}

/// A trigger of the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// Its table.
    pub table: TableName,
    /// `INSERT`, `UPDATE` or `DELETE`.
    pub event: String,
    /// Its name, which earlier versions have not stored.
    #[serde(default)]
    pub name: String,
}

struct Words<'a> {
    text: &'a [u8],
    all: Vec<Vec<u8>>,
    database: &'a str,
}

impl Subject {
    pub fn of(query: &Query) -> Subject {
        Words::of(query).subject().unwrap_or(Subject::Other)
    }

    /// The subject of a transaction that begins with a definition.
    pub fn of_definition(events: &[Event]) -> Option<Subject> {
        let first = events.first().filter(|event| event.kind == event::QUERY)?;
        let (query, _) = Query::from_event(first, false).ok()?;
        // A statement that changes rows may be long.
        let verb = tokens(&query.text, query.mode).next()?.ok()?;
        let is_verb = |it: &&str| query.text[byte_range(&verb)].eq_ignore_ascii_case(it.as_bytes());
        ["CREATE", "ALTER", "DROP", "RENAME"].iter().any(is_verb).then(|| Subject::of(&query))
    }

    /// Whether it may give a table of this name another definition.
    pub fn concerns(&self, table: &TableName) -> bool {
        match self {
            Subject::Database(name) => *name == table.database,
            Subject::Tables(it) | Subject::Dropped(it) => it.names.contains(table),
            _ => false,
        }
    }
}

/// All words of a statement, without the quotes of names.
pub fn names(query: &Query) -> Vec<String> {
    Words::of(query).all.iter().map(|word| unquote(word)).collect()
}

/// The tables of an OPTIMIZE TABLE.
pub fn optimized_tables(query: &Query) -> Vec<TableName> {
    let words = Words::of(query);
    let first = words.find(0, "TABLE").or(words.find(0, "TABLES"));
    let first = first.filter(|_| words.is(0, "OPTIMIZE"));
    first.and_then(|at| words.list(at + 1, &[","])).unwrap_or_default()
}

/// Whether a program's text has a word that may begin a change of rows.
pub fn may_write(text: &[u8]) -> bool {
    let text = text.to_ascii_uppercase();
    let pieces = text.split_inclusive(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    let mut previous = &b""[..];
    pieces.map(<[u8]>::trim_ascii).filter(|piece| !piece.is_empty()).any(|piece| {
        let follows_or = std::mem::replace(&mut previous, piece) == b"OR";
        // With a parenthesis, INSERT and REPLACE are functions on strings.
        let is_call = piece.ends_with(b"(");
        match piece.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_').next() {
            Some(b"UPDATE" | b"DELETE" | b"CALL") => true,
            Some(b"INSERT" | b"REPLACE") => !is_call && !follows_or,
            _ => false,
        }
    })
}

impl Words<'_> {
    fn of(query: &Query) -> Words<'_> {
        let charset = Collation::from_id(query.client_collation).map(Collation::charset);
        let text = transcode(&query.text, charset.unwrap_or(Charset::Binary), false, query.mode);
        let all = tokens(&text, query.mode).map_while(Result::ok);
        let all = all.map(|token| text[byte_range(&token)].to_vec()).collect();
        Words { text: &query.text, all, database: query.database.as_deref().unwrap_or_default() }
    }

    fn subject(&self) -> Option<Subject> {
        let verbs = [
            "CREATE", "ALTER", "DROP", "RENAME", "TRUNCATE", "INSERT", "REPLACE", "UPDATE",
            "DELETE",
        ];
        let single = |name| Subject::Tables(Tables { names: vec![name], ..Tables::default() });
        match self.among(0, &verbs)? {
            verb @ ("CREATE" | "ALTER" | "DROP") => self.definition(verb),
            "RENAME" => {
                self.among(1, &["TABLE", "TABLES"])?;
                let names = self.list(self.after_fillers(2), &[",", "TO"])?;
                Some(Subject::Tables(Tables { names, ..Tables::default() }))
            }
            "TRUNCATE" => Some(single(self.name(self.after_fillers(1))?.0)),
            verb => {
                let (name, end) = self.name(self.after_fillers(1))?;
                let is_single = match verb {
                    "UPDATE" => self.is(end, "SET"),
                    "DELETE" => {
                        end == self.all.len()
                            || self.among(end, &["WHERE", "ORDER", "LIMIT"]).is_some()
                    }
                    _ => true,
                };
                is_single.then_some(Subject::Rows(name))
            }
        }
    }

    fn definition(&self, verb: &'static str) -> Option<Subject> {
        let kind = |at| Some((at, self.among(at, &KINDS).or_else(|| self.among(at, &PROGRAMS))?));
        let (at, kind) = (1..self.all.len()).find_map(kind)?;
        let (start, is_conditional) = (self.after_fillers(at + 1), self.is(at + 1, "IF"));
        let mut tables = Tables { is_view: kind == "VIEW", ..Tables::default() };
        match kind {
            "DATABASE" | "SCHEMA" => {
                let options = ["DEFAULT", "CHARACTER", "CHAR", "CHARSET", "COLLATE"];
                return Some(Subject::Database(match self.among(start, &options) {
                    Some(_) if verb == "ALTER" => self.database.to_owned(),
                    _ => unquote(self.all.get(start)?),
                }));
            }
            "USER" | "ROLE" | "SERVER" | "TABLESPACE" => return None,
            "INDEX" => tables.names.push(self.name(self.find(start, "ON")? + 1)?.0),
            _ if PROGRAMS.contains(&kind) => {
                let (name, end) = self.name(start)?;
                let is_new_trigger = (verb, kind) == ("CREATE", "TRIGGER");
                let triggers = if is_new_trigger { self.triggers(&name, end)? } else { Vec::new() };
                let (if_exists, may_write) = (is_conditional, may_write(self.text));
                let program = Program { verb, kind, name, if_exists, may_write, triggers };
                return Some(Subject::Program(program));
            }
            _ if verb == "DROP" && self.is(1, "TEMPORARY") => return None,
            _ if verb == "DROP" => {
                return Some(Subject::Dropped(Tables {
                    names: self.list(start, &[","])?,
                    ..tables
                }));
            }
            _ => {
                let (name, end) = self.name(start)?;
                tables.names.push(name);
                if verb == "ALTER" {
                    tables.names.extend((end..self.all.len()).find_map(|at| self.second_table(at)));
                } else if kind == "TABLE" {
                    tables.has_query = self.find(end, "SELECT").is_some();
                    let is_like = self.is(end, "LIKE") || self.is(end + 1, "LIKE");
                    // In a text that the source has written itself, a `?` may stand for an emoji.
                    let is_exact = !self.text.contains(&b'?');
                    tables.is_new = !is_conditional && !tables.has_query && !is_like && is_exact;
                }
            }
        }
        Some(Subject::Tables(tables))
    }

    /// The new name of a table, or the one that it exchanges a partition with.
    fn second_table(&self, at: usize) -> Option<TableName> {
        let skipped = match self.among(at + 1, &["TO", "AS", "TABLE", "COLUMN", "INDEX", "KEY"]) {
            Some("TABLE") if self.is(at, "WITH") => 2,
            Some("TO" | "AS") if self.is(at, "RENAME") => 2,
            None if self.is(at, "RENAME") => 1,
            _ => return None,
        };
        Some(self.name(at + skipped)?.0)
    }

    fn triggers(&self, name: &TableName, from: usize) -> Option<Vec<Trigger>> {
        let on = self.find(from, "ON")?;
        // A trigger lies in the database of its table.
        let (mut table, end) = self.name(on + 1)?;
        if end == on + 2 {
            table.database.clone_from(&name.database);
        }
        let events = (from..on).filter_map(|at| self.among(at, &["INSERT", "UPDATE", "DELETE"]));
        let trigger = |event: &str| Trigger {
            table: table.clone(),
            event: event.into(),
            name: name.name.clone(),
        };
        Some(events.map(trigger).collect())
    }

    fn is(&self, at: usize, word: &str) -> bool {
        self.all.get(at).is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes()))
    }

    fn among(&self, at: usize, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|word| self.is(at, word))
    }

    fn find(&self, from: usize, word: &str) -> Option<usize> {
        (from..self.all.len()).find(|at| self.is(*at, word))
    }

    fn after_fillers(&self, from: usize) -> usize {
        (from..).find(|at| self.among(*at, &FILLERS).is_none()).unwrap_or(from)
    }

    /// A name, and the position after it.
    fn name(&self, at: usize) -> Option<(TableName, usize)> {
        // MariaDB takes `.name` for a table of the default database.
        let at = at + usize::from(self.is(at, "."));
        let first = unquote(self.all.get(at)?);
        Some(match self.is(at + 1, ".") {
            true => (TableName { database: first, name: unquote(self.all.get(at + 2)?) }, at + 3),
            false => (TableName { database: self.database.into(), name: first }, at + 1),
        })
    }

    /// The name at a position, and those after each later separator.
    fn list(&self, first: usize, separators: &[&'static str]) -> Option<Vec<TableName>> {
        let follows = |at: &usize| *at == first || self.among(at - 1, separators).is_some();
        (first..self.all.len()).filter(follows).map(|at| Some(self.name(at)?.0)).collect()
    }
}

#[cfg(test)]
#[test]
fn statements_name_their_tables() {
    let named = |text: &'static str| {
        let names = match Subject::of(&Query { database: Some("d".into()), ..Query::control(text) })
        {
            Subject::Tables(it) | Subject::Dropped(it) => it.names,
            Subject::Rows(name) => vec![name],
            Subject::Program(it) => it.triggers.into_iter().map(|it| it.table).collect(),
            Subject::Database(name) => return name,
            Subject::Other => return "?".into(),
        };
        Vec::from_iter(names.iter().map(|it| format!("{}.{}", it.database, it.name))).join(" ")
    };
    for (text, expected) in [
        ("CREATE TABLE IF NOT EXISTS e.`a``b` (x TEXT, FULLTEXT (x))", "e.a`b"),
        ("ALTER TABLE t RENAME COLUMN a TO b, RENAME TO e.u", "d.t e.u"),
        ("RENAME TABLE a TO b, e.c TO a", "d.a d.b e.c d.a"),
        ("DROP TABLE `a`,`e`.`b` /* generated by server */", "d.a e.b"),
        ("CREATE UNIQUE INDEX event ON t (a)", "d.t"),
        (
            "CREATE ALGORITHM=MERGE DEFINER=`user`@`%` SQL SECURITY DEFINER VIEW v AS SELECT 1",
            "d.v",
        ),
        ("/*!50003 CREATE*/ /*!50003 TRIGGER e.x AFTER DELETE ON t FOR EACH ROW DO 1 */", "e.t"),
        ("ALTER DATABASE CHARSET latin1", "d"),
        ("INSERT IGNORE INTO t SELECT * FROM u", "d.t"),
        ("DELETE FROM t WHERE a", "d.t"),
        ("DELETE FROM t USING t, u", "?"),
        ("UPDATE t, u SET u.a = 1", "?"),
        ("CREATE USER event", "?"),
    ] {
        assert_eq!(named(text), expected, "{text}");
    }
}
