//! The source's triggers, whose effects a statement event lacks.

use super::connection::{Connection, Flavor};
use crate::replica::sql_text::subject::Trigger;
use sql_query::schema::TableName;
use sql_types::{Collation, Result};
use std::time::Duration;

/// MariaDB looks at the files of every table to list its triggers.
const LISTING_TIMEOUT: Duration = Duration::from_secs(300);
/// The answer to SHOW GRANTS of a server that checks no privileges.
const NO_GRANT_TABLES: u16 = 1290;

/// What is known of the source's triggers.
#[derive(Clone, Copy, Default)]
pub struct Triggers<'a> {
    /// Those that the source has shown.
    pub known: &'a [Trigger],
    /// What the replica's user has the privilege TRIGGER on, unless that is everything.
    pub(crate) grants: Option<&'a [String]>,
    /// The databases that a grant on `*.*` leaves out, if they are known.
    pub(crate) revoked: Option<&'a [String]>,
}

/// Where a user has a privilege that it does not have everywhere.
#[derive(Debug, PartialEq, Eq)]
pub struct Grants {
    pub objects: Vec<String>,
    /// The databases that `partial_revokes` takes out of a grant on `*.*`.
    pub revoked: Vec<String>,
}

impl Triggers<'_> {
    /// Whether the source shows the triggers of a table to the replica's user.
    pub fn are_shown(&self, TableName { database, name }: &TableName) -> bool {
        let [database, name] = [database, name].map(|it| it.replace('`', "``"));
        let covers = |grant: &String| match grant.strip_suffix("`.*") {
            Some(pattern) => {
                let pattern = &pattern.as_bytes()[1..];
                Collation::Binary.like(database.as_bytes(), pattern, Some('\\')) == Ok(true)
            }
            None if grant == "*.*" => self.revoked.is_some_and(|all| !all.contains(&database)),
            None => *grant == format!("`{database}`.`{name}`"),
        };
        self.grants.is_none_or(|grants| grants.iter().any(covers))
    }
}

pub async fn list(connection: &mut Connection) -> Result<Vec<Trigger>> {
    let question = "SELECT EVENT_OBJECT_SCHEMA, EVENT_OBJECT_TABLE, EVENT_MANIPULATION, TRIGGER_NAME \
                    FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA <> 'sys'";
    let usual = std::mem::replace(&mut connection.timeout, LISTING_TIMEOUT);
    let cells = connection.query(question).await?.concat();
    connection.timeout = usual;
    let trigger = |[database, table, event, name]: [String; 4]| Trigger {
        table: TableName { database, name: table },
        event,
        name,
    };
    Ok(cells.as_chunks().0.iter().cloned().map(trigger).collect())
}

/// The objects on which the user has a privilege, or `None` if it has it on all.
pub async fn grants(connection: &mut Connection, privilege: &str) -> Result<Option<Grants>> {
    if connection.flavor == Flavor::Underpin {
        return Ok(None);
    }
    match connection.query("SHOW GRANTS").await {
        Err(error) if error.code == NO_GRANT_TABLES => Ok(None),
        lines => Ok(granted_objects(&lines?.concat(), privilege)),
    }
}

fn granted_objects(lines: &[String], privilege: &str) -> Option<Grants> {
    let includes =
        |list: &str| list.split(", ").any(|it| it == privilege || it == "ALL PRIVILEGES");
    let object = |line: &String| {
        let (privileges, rest) = line.strip_prefix("GRANT ")?.split_once(" ON ")?;
        // The mode ANSI_QUOTES changes the quotes.
        includes(privileges).then_some(rest.split_once(" TO ")?.0.replace('"', "`"))
    };
    let objects = Vec::from_iter(lines.iter().filter_map(object));
    let revoked = |line: &String| {
        let (privileges, rest) = line.strip_prefix("REVOKE ")?.split_once(" ON ")?;
        let quoted = rest.rsplit_once(".* FROM ")?.0;
        let database = quoted.get(1..quoted.len().checked_sub(1)?)?;
        (includes(privileges) && !matches!(database, "mysql" | "sys")).then(|| database.to_owned())
    };
    let revoked = Vec::from_iter(lines.iter().filter_map(revoked));
    let is_partial = objects.iter().all(|it| it != "*.*") || !revoked.is_empty();
    is_partial.then_some(Grants { objects, revoked })
}

#[cfg(test)]
#[test]
fn triggers_are_shown_where_a_grant_has_the_privilege() {
    let lines = [
        "GRANT SELECT, REPLICATION SLAVE ON *.* TO `reader`@`%`",
        r"GRANT INSERT, TRIGGER ON `shop\_%`.* TO `reader`@`%`",
        "GRANT ALL PRIVILEGES ON `blog`.`posts` TO `reader`@`%`",
    ];
    let grants = granted_objects(&lines.map(String::from), "TRIGGER").unwrap();
    let triggers = Triggers { known: &[], grants: Some(&grants.objects), revoked: None };
    let tables = [("shop_1", "t"), ("shop1", "t"), ("blog", "posts"), ("blog", "t")];
    let tables = tables.map(|it| TableName { database: it.0.into(), name: it.1.into() });
    assert_eq!(tables.each_ref().map(|it| triggers.are_shown(it)), [true, false, true, false]);
    assert_eq!(granted_objects(&["GRANT TRIGGER ON *.* TO `reader`@`%`".into()], "TRIGGER"), None);
    let lines = ["GRANT TRIGGER ON *.* TO `r`@`%`", "REVOKE TRIGGER ON `blog`.* FROM `r`@`%`"];
    let Grants { objects, revoked } = granted_objects(&lines.map(String::from), "TRIGGER").unwrap();
    let triggers = Triggers { known: &[], grants: Some(&objects), revoked: Some(&revoked) };
    assert_eq!(tables.map(|it| triggers.are_shown(&it)), [true, true, false, false]);
    for (database, hides) in [("pay", true), ("mysql", false)] {
        let revoke = format!("REVOKE SELECT ON `{database}`.* FROM `reader`@`%`");
        let lines = ["GRANT SELECT ON *.* TO `reader`@`%`".into(), revoke];
        assert_eq!(granted_objects(&lines, "SELECT").is_some(), hides);
    }
}
