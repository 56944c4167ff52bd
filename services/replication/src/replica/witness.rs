//! Tells whether the source's table can still confirm the values that a definition has computed.
//!
//! The source has moved on since. That does no harm as long as the name means the same column of
//! the same rows, and each row that has changed or gone there will do so here by a row event.

use super::relay::Relayed;
use super::state::Coordinates;
use super::{Source, inventory, subject, tail};
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use sql_query::schema::TableName;
use sql_types::Result;

/// Whether a statement after a position in the source's binlog may have ended that.
pub async fn is_spoiled(
    source: &Source,
    mut position: Coordinates,
    (table, column): (&TableName, &str),
) -> Result<bool> {
    let [database, table, column] = [&*table.database, &*table.name, column].map(str::to_uppercase);
    let spoils = |event: &Event| {
        let Ok((query, _)) = Query::from_event(event, false) else { return true };
        let words = Vec::from_iter(subject::names(&query).iter().map(|it| it.to_uppercase()));
        let is_default = query.database.is_some_and(|it| it.to_uppercase() == database);
        words.contains(&table)
            && (is_default || words.contains(&database))
            && hides_values(&Vec::from_iter(words.iter().map(String::as_str)), &column)
    };
    let (mut found, mut has_ended) = (false, false);
    while !found && !has_ended {
        let visit = |relayed: &Relayed, _: &mut _| {
            found |= relayed.events.iter().filter(|it| it.kind == event::QUERY).any(spoils);
        };
        has_ended = tail::read(inventory::connect(source).await?, &mut position, visit).await?;
    }
    Ok(found)
}

/// Whether a statement about the table takes the name from it or from the column, derives something
/// from the column, or changes rows without row events. The words are in upper case and unquoted.
fn hides_values(words: &[&str], column: &str) -> bool {
    let has_any = |wanted: &[&str]| words.iter().any(|it| wanted.contains(it));
    let begins_clause = |rest: &[&str]| match rest {
        ["CHANGE", "COLUMN", old, new, ..] | ["CHANGE", old, new, ..] => {
            *old == column && (new != old || !rest.contains(&"AS"))
        }
        // It may become an ordinary column, whose values no longer follow its inputs.
        ["MODIFY", "COLUMN", name, ..] | ["MODIFY", name, ..] => {
            *name == column && !rest.contains(&"AS")
        }
        ["RENAME", "COLUMN", name, "TO", ..] => *name == column,
        ["RENAME", "INDEX" | "KEY", _, "TO", ..] => false,
        ["RENAME" | "IGNORE", ..] => true,
        ["EXCHANGE" | "TRUNCATE" | "DROP" | "CONVERT", "PARTITION" | "TABLE", ..] => true,
        ["DROP", "COLUMN", name, ..] | ["DROP", name, ..] => *name == column,
        ["AS" | "DEFAULT", "(", rest @ ..] => {
            let mut depth = 1;
            let mut inside = rest.iter().take_while(|it| {
                depth += i32::from(**it == "(") - i32::from(**it == ")");
                depth > 0
            });
            inside.any(|it| *it == column)
        }
        ["FOREIGN" | "REFERENCES", rest @ ..] => rest.contains(&column),
        _ => false,
    };
    match words {
        ["ALTER" | "RENAME", ..] => {
            has_any(&["TABLE", "TABLES"]) && (0..words.len()).any(|at| begins_clause(&words[at..]))
        }
        ["CREATE", "TABLE", ..] => {
            has_any(&["SELECT"]) || has_any(&["REFERENCES"]) && has_any(&[column])
        }
        ["INSERT", ..] => has_any(&["SELECT", "UPDATE", "IGNORE"]),
        ["UPDATE" | "DELETE" | "REPLACE", ..] => true,
        _ => false,
    }
}

#[cfg(test)]
#[test]
fn only_renames_and_uses_of_the_column_hide_its_values() {
    for (statement, expected) in [
        ("RENAME TABLE T TO U", true),
        ("ALTER TABLE T RENAME INDEX", true),
        ("ALTER TABLE T RENAME INDEX A TO B", false),
        ("ALTER TABLE T RENAME COLUMN G TO H", true),
        ("ALTER TABLE T CHANGE A B INT", false),
        ("ALTER TABLE T TRUNCATE PARTITION P", true),
        ("DELETE FROM T WHERE G > 1", true),
        ("ALTER TABLE T ADD H INT AS ( G )", true),
        ("ALTER TABLE T ADD FOREIGN KEY ( G ) REFERENCES P ( K )", true),
        ("ALTER TABLE T CHANGE G G INT AS ( A / 2 )", false),
        ("CREATE VIEW V AS SELECT G FROM T", false),
        ("ALTER TABLE T ADD C INT DEFAULT ( 0 ) AFTER G", false),
        ("CREATE TABLE C ( FOREIGN KEY ( K ) REFERENCES T ( G ) )", true),
        ("ALTER TABLE T MODIFY G INT", true),
        ("DROP TABLE T", false),
    ] {
        assert_eq!(
            hides_values(&Vec::from_iter(statement.split(' ')), "G"),
            expected,
            "{statement}"
        );
    }
}
