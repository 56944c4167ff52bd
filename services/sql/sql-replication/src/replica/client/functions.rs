//! MariaDB's stored functions. The rows that one changes have the annotation of its first
//! statement, so with partial row images a later REPLACE would pass for an UPDATE.

use super::connection::{Connection, Flavor};
use super::filter::lower_case;
use crate::replica::sql_text::subject::{Program, may_write};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::ops::Range;

const NO_SUCH_TABLE: u16 = 1146;
/// The errors of a connection, as opposed to the answers of a server.
const CLIENT_ERRORS: Range<u16> = 2000..3000;

/// What is known of all functions that the source has had in this epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Functions {
    /// In lower case.
    names: BTreeSet<TableName>,
    has_writer: bool,
    /// Whether the replica's user could not list them when it last asked.
    are_hidden: bool,
    /// Whether the global `binlog_row_image` has been another than `FULL`.
    has_partial_images: bool,
}

impl Functions {
    pub async fn ask(connection: &mut Connection) -> Result<Functions> {
        let mut functions = Functions::default();
        if connection.flavor != Flavor::MariaDb {
            return Ok(functions);
        }
        let [image] = connection.first_row("SELECT @@global.binlog_row_image").await?;
        functions.has_partial_images = image != "FULL";
        // information_schema would leave out those that the user may not run.
        let question =
            "SELECT db, name, body FROM mysql.proc WHERE type <> 'PROCEDURE' AND db <> 'sys'";
        let cells = match connection.query(question).await {
            Err(error) if error.code == NO_SUCH_TABLE => Vec::new(),
            Err(error) if !CLIENT_ERRORS.contains(&error.code) => {
                return Ok(Functions { are_hidden: true, ..functions });
            }
            rows => rows?.concat(),
        };
        for [database, name, body] in cells.as_chunks().0 {
            let name = TableName { database: database.clone(), name: name.clone() };
            functions.names.insert(lower_case(&name));
            functions.has_writer |= may_write(body.as_bytes());
        }
        Ok(functions)
    }

    /// Whether an annotation may be that of a function's statement.
    pub fn may_change_rows(&self) -> bool {
        self.has_writer || self.are_hidden
    }

    pub fn note(&mut self, program: &Program) {
        if (program.verb, program.kind) == ("CREATE", "FUNCTION") {
            self.names.insert(lower_case(&program.name));
            self.has_writer |= program.may_write;
        }
    }

    pub fn update(&mut self, newer: &Functions) {
        self.names.extend(newer.names.iter().cloned());
        self.has_writer |= newer.has_writer;
        self.are_hidden = newer.are_hidden;
        self.has_partial_images |= newer.has_partial_images;
    }

    /// Fails at the end of a function that was never seen, since annotations were trusted.
    pub fn check(&self, Program { verb, kind, name, if_exists, .. }: &Program) -> Result<()> {
        if (*verb, *kind, *if_exists) == ("DROP", "FUNCTION", false)
            && self.has_partial_images
            && !self.may_change_rows()
            && !self.names.contains(&lower_case(name))
        {
            return Err(Error::unsupported(format!(
                "dropping the function {}.{}, which the source had dropped before it was asked, so \
                 an earlier update may have been its REPLACE; skip this and COMPARE WITH \
                 REPLICATION SOURCE",
                name.database, name.name
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
#[test]
fn statements_write_and_functions_on_strings_do_not() {
    for (text, writes) in [
        ("CREATE OR REPLACE FUNCTION f(last_update TEXT) RETURNS TEXT RETURN 1", false),
        ("RETURN replace(INSERT(a, 1, 1, 'b'), 'c', 'd')", false),
        ("BEGIN replace`t` VALUES (1); RETURN 1; END", true),
        ("BEGIN UPDATE(t) SET a = 1; RETURN 1; END", true),
        ("BEGIN\ncall p(); RETURN 1; END", true),
    ] {
        assert_eq!(may_write(text.as_bytes()), writes, "{text}");
    }
}
