//! A source that converts a table from UTF-8 to latin1 keeps the bytes of its labels, so `é` becomes
//! `Ã©`. A replica does the same.
//!
//! What becomes of the rows that have such a label depends on the source's algorithm. In place, they
//! keep its number. A copy looks the old text up among the new labels, and finds none: that is an
//! error in strict mode, and otherwise drops the label from the row. MariaDB always copies.

use super::definitions::count_to_two;
use crate::schema::columns::garbled;
use crate::session::Session;
use crate::syntax::change::{Change, Requirement};
use crate::syntax::definition::Definition;
use crate::text::quote_name;
use replication::{Query, Setting};
use sql_query::schema::{Column, Table};
use sql_types::{Charset, Collation, Kind, Result, Type};
use std::sync::Arc;

/// Adds a change for each column whose fate on the source is certain. The others stop the replica.
pub async fn adopt(
    session: &mut Session,
    query: &Query,
    definition: &mut Definition,
) -> Result<()> {
    let Definition::AlterTable(name, changes) = definition else { return Ok(()) };
    let target = changes.iter().rev().find_map(|change| match change {
        Change::Convert(to) => to.resolve().ok().flatten(),
        _ => None,
    });
    let Some(target) = target.filter(|it| it.charset() == Charset::Latin1) else { return Ok(()) };
    session.refresh().await?;
    let stored = session.base_table(&session.resolve(name)?)?;
    let table = Arc::clone(&stored.table);
    let has_other_engine =
        stored.has_other_engine || query.settings.contains(&Setting::OtherEngine);
    // A strict statement that has succeeded has made no copy.
    // Whether it has made one also decides if a generated column has seen the old or the new text.
    let is_certain = !has_other_engine
        && table.columns.iter().all(|it| it.generated.is_none())
        && query.mode.is_strict() != (query.is_mariadb || must_copy(&table, changes));
    for Column { name, ty, .. } in &table.columns {
        let is_utf8 = matches!(ty.collation.charset(), Charset::Utf8mb4 | Charset::Utf8mb3);
        let is_used = format!("LENGTH({0}) <> CHAR_LENGTH({0})", quote_name(name));
        if is_utf8
            && !ty.labels().concat().is_ascii()
            && !changes.iter().any(|it| it.discards(name))
            && (is_certain && !finds_another(ty, target)
                || count_to_two(session, &table, &is_used).await? == 0)
        {
            changes.insert(0, Change::GarbleLabels(name.clone()));
        }
    }
    Ok(())
}

/// Whether MySQL is sure to copy the table: it is asked to, or must convert a stored text.
fn must_copy(table: &Table, changes: &[Change]) -> bool {
    let is_converted = |it: &Column| {
        it.ty.is_text()
            && !matches!(it.ty.kind, Kind::Enum | Kind::Set)
            && it.ty.collation.charset() != Charset::Latin1
            && it.generated.is_none()
            && !changes.iter().any(|change| change.discards(&it.name))
    };
    changes.iter().any(|it| matches!(it, Change::Requires(Requirement::Copy)))
        || table.columns.iter().any(is_converted)
}

/// Whether a copy could take a label for another, as `é` for `e`.
fn finds_another(ty: &Type, target: Collation) -> bool {
    let new = Vec::from_iter(ty.labels().iter().map(|it| garbled(it)));
    ty.labels().iter().filter(|it| !it.is_ascii()).any(|label| {
        let storable = |it: char| if Charset::Latin1.contains(it) { it } else { '?' };
        let label = String::from_iter(label.chars().map(storable));
        new.iter().any(|it| target.compare(it.as_bytes(), label.as_bytes()).is_eq())
    })
}
