//! MariaDB's own features of tables, and how to do without them.

use crate::binlog::table::{FOR_COMPRESSED, FOR_OLD_TIMES};
use crate::replica::client::catalog::{path, quote};
use crate::replica::client::columns::Column;
use sql_query::schema::TableName;

const OPTIONS: &str = "\n) ENGINE=";

/// Names the feature for which a table cannot be created here. `definition` is what SHOW CREATE
/// TABLE has printed.
pub fn missing(table: &TableName, definition: &str, columns: &[Column]) -> Option<String> {
    let (elements, options) = definition.split_once(OPTIONS)?;
    let alter = format!("on the source, run ALTER TABLE {}", path(table));
    let period = elements.split_once("\n  PERIOD FOR ").and_then(|it| it.1.split(" (").next());
    let own_type = columns.iter().find(|it| matches!(&*it.ty, "uuid" | "inet4" | "inet6"));
    let counted = columns.iter().find(|it| it.default.starts_with("nextval("));
    Some(if options.contains(" SEQUENCE=1") {
        "it is a sequence; use an AUTO_INCREMENT column instead".into()
    } else if options.contains(" WITH SYSTEM VERSIONING") {
        let more = period.map_or("", |_| ", and drop its period and that period's columns with it");
        format!(
            "it is system-versioned; to delete its history {alter} DROP SYSTEM VERSIONING{more}"
        )
    } else if options.starts_with("Aria") {
        format!("its engine is Aria; {alter} ENGINE=InnoDB")
    } else if let Some(period) = period {
        format!("it has a period; {alter} DROP PERIOD FOR {period}")
    } else if let Some(Column { name, ty, .. }) = own_type {
        format!("it has a column of the type {ty}; {alter} MODIFY {} VARCHAR(45)", quote(name))
    } else {
        let name = quote(&counted?.name);
        format!("a default reads a sequence; {alter} ALTER {name} DROP DEFAULT")
    })
}

/// What to do about a column that can be copied, but whose values in the binlog cannot be read.
pub fn unreadable(column: &Column) -> Option<&'static str> {
    [(" /* mariadb-5.3 */", FOR_OLD_TIMES), (" COMPRESSED*/", FOR_COMPRESSED)]
        .into_iter()
        .find_map(|(mark, advice)| column.ty.ends_with(mark).then_some(advice))
}

/// A table that has once been an Aria table still shows options that have no effect.
pub fn without_aria_options(definition: &str) -> String {
    let parts = definition.split_once(OPTIONS).filter(|it| !it.1.starts_with("Aria"));
    let Some((elements, rest)) = parts else { return definition.into() };
    let (options, rest) = rest.split_at(rest.find(['\'', '\n']).unwrap_or(rest.len()));
    let is_arias = |it: &str| it.starts_with("PAGE_CHECKSUM=") || it.starts_with("TRANSACTIONAL=");
    let options = Vec::from_iter(options.split(' ').filter(|it| !is_arias(it))).join(" ");
    format!("{elements}{OPTIONS}{options}{rest}")
}
