//! Makes a replicated definition give the source's table and rows, or refuses it.

use super::computed::Under;
use super::{
    cascades, collations, computed, determinism, engines, filled, invalid_dates, partitions,
    renames, repeated_hour, rounding, settings,
};
use crate::binlog::generated;
use crate::catalog::StoredTable;
use crate::ddl::{alter, conversion, instants, numbering, repeat};
use crate::results::Collected;
use crate::schema::draft::names_other_engine;
use crate::schema::expression;
use crate::session::Session;
use crate::syntax::change::Change;
use crate::syntax::column::{ColumnSpec, DefaultSpec};
use crate::syntax::cursor::Cursor;
use crate::syntax::definition::Definition;
use crate::syntax::{self, Statement};
use crate::text::{quote_name, quote_names};
use crate::{execution, schema};
use replication::replica::dialect;
use replication::{Query, Setting};
use sql_query::OnDuplicate;
use sql_query::schema::{AutoIncrement, Column, ColumnDefault, Table};
use sql_query::syntax::{Token, TokenWithSpan, byte_range, tokenize};
use sql_types::{Error, Kind, Result, SqlMode, Type, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What the type JSON is another name for on MariaDB.
const MARIADB_JSON: &[u8] = b"LONGTEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

const NOW: [&str; 4] = ["NOW", "CURRENT_TIMESTAMP", "LOCALTIME", "LOCALTIMESTAMP"];

/// The text that means here what `text` meant on the source.
pub fn translate(query: &Query, text: &[u8]) -> Result<Vec<u8>> {
    let tokens = tokenize(text, query.mode)?;
    let mut cursor = Cursor::new(text, &tokens);
    let kind = cursor
        .take_any(&["CREATE", "ALTER"])
        .and_then(|_| cursor.take_any(&["TABLE", "DATABASE", "SCHEMA"]));
    let Some(kind) = kind else { return Ok(text.to_vec()) };
    let text = dialect::with_collations(text, query.mode, query.utf8mb4_collation)?;
    if kind != "TABLE" || !query.is_mariadb {
        return Ok(text);
    }
    let text = dialect::with_constraint_names(&text, query.mode)?;
    let text = dialect::with_text_defaults(&text, query.mode)?;
    with_json_as_text(dialect::with_foreign_keys(&text, query.mode)?, query.mode)
}

/// Fails if a statement could leave other rows or other rules for them than on the source.
pub async fn check(
    session: &mut Session,
    query: &Query,
    definition: &Definition,
    tokens: &[TokenWithSpan],
) -> Result<()> {
    check_settings(query, definition, tokens)?;
    check_typed_defaults(query, tokens)?;
    rounding::check_constants(query)?;
    collations::check_options(query, changes(definition))?;
    let is_fractional =
        |it: &ColumnSpec| Type::new(it.ty.kind).is_temporal() && it.ty.length > Some(0);
    check_default_times(query, tokens, columns(definition).any(is_fractional))?;
    match definition {
        Definition::CreateTable(table) => {
            if let Some((text, on_duplicate)) = &table.query {
                let converts = columns(definition).next().is_some();
                let is_plain = !converts && *on_duplicate == OnDuplicate::Fail;
                determinism::refuse(
                    (!is_plain).then(|| "how CREATE TABLE stores a query's rows".into()),
                )?;
                check_copy(session, query, text, tokens).await?;
            }
            check_hex_defaults(query, None, &table.changes)?;
            let has_other_engine = names_other_engine(&table.changes) == Some(true);
            engines::check_keys(has_other_engine && !table.ignores_foreign_keys, &table.changes)?;
            let is_virtual_time = |it: &ColumnSpec| {
                it.generated.is_some() && !it.stored && Type::new(it.ty.kind).is_temporal()
            };
            if query.is_mariadb && columns(definition).any(is_virtual_time) {
                session.refresh().await?;
                let (name, cx) = (session.resolve(&table.name)?, session.new_context());
                let collation = session.catalog.collation_of(&name.database)?;
                let empty = schema::draft::empty(name, collation, false, &cx);
                computed::check_fractions(&schema::apply(&empty, &cx, &table.changes)?.table, &cx)?;
            }
            Ok(())
        }
        Definition::AlterTable(name, changes) => {
            session.refresh().await?;
            let old = session.base_table(&session.resolve(name)?)?;
            let new = schema::apply(&old, &session.new_context(), changes)?;
            let is_reported = query.settings.contains(&Setting::OtherEngine);
            engines::check_keys(new.has_other_engine || is_reported, changes)?;
            cascades::check_change(&session.catalog, query, (&old, &new.table), changes)?;
            engines::check_conversion(session, query, &old, changes).await?;
            if query.is_mariadb {
                Box::pin(rounding::check_alter(session, query, &old.table, &new.table)).await?;
                check_on_update(&old.table, changes)?;
                check_text_defaults(&new.table, changes)?;
                Box::pin(filled::check(session, &old.table, &new.table)).await?;
                let is_fractional = |it: &Column| it.ty.is_temporal() && it.ty.scale > 0;
                check_default_times(query, tokens, new.table.columns.iter().any(is_fractional))?;
                computed::check_fractions(&new.table, &session.new_context())?;
            }
            check_hex_defaults(query, Some(&*old.table), changes)?;
            partitions::check(session, query, (&old.table, &new.table), changes).await?;
            check_defaults(session, &old.table, &new.table).await?;
            if query.text.ends_with(repeat::ROWS_FOLLOW) {
                return Ok(());
            }
            Box::pin(check_generated(session, query, &old.table, &new.table, changes)).await?;
            Box::pin(repeated_hour::check(session, query, (&old.table, &new.table), changes))
                .await?;
            if may_hide_copy(query, changes) {
                Box::pin(invalid_dates::check(session, query, &old.table, &new.table)).await?;
            }
            check_overflow(session, query, &old.table, &new.table, changes).await?;
            check_conversions(session, query, &old.table, &new.table).await?;
            check_numbering(session, query, &old, &new.table).await
        }
        Definition::RenameTables(pairs) if query.is_mariadb && pairs.len() > 1 => {
            Box::pin(renames::check(session, pairs)).await
        }
        _ => Ok(()),
    }
}

/// Checks the query of CREATE TABLE … SELECT.
async fn check_copy(
    session: &mut Session,
    query: &Query,
    text: &[u8],
    tokens: &[TokenWithSpan],
) -> Result<()> {
    session.refresh().await?;
    let cx = session.new_context();
    let select = sql_query::parse(text, query.mode).map_err(determinism::advise)?;
    let plan = select.plan(session, &cx, &[]).map_err(determinism::advise)?;
    settings::check_change(query, tokens, plan.tables())?;
    determinism::shape(session, (&select, &plan), &[], &cx).map(drop)
}

/// MariaDB reads `x'31'` as the string `'1'`, where MySQL reads the number 49.
fn check_hex_defaults(query: &Query, old: Option<&Table>, changes: &[Change]) -> Result<()> {
    let is_misread = |change: &Change| {
        let (kind, default) = match change {
            Change::AddColumn(spec, _) | Change::ReplaceColumn(_, spec, _) => {
                (Some(spec.ty.kind), &spec.default)
            }
            Change::SetDefault(name, default) => {
                (old.and_then(|it| Some(it.columns[it.column_named(name)?].ty.kind)), default)
            }
            _ => return false,
        };
        matches!(default, Some(DefaultSpec::Literal(Value::Bits(_), _)))
            && kind.is_some_and(|it| it == Kind::Year || Type::new(it).is_numeric())
    };
    let has_quoted = || query.text.windows(2).any(|it| it.eq_ignore_ascii_case(b"x'"));
    if query.is_mariadb && changes.iter().any(is_misread) && has_quoted() {
        return Err(Error::unsupported(
            "x'…' as the default of a number, which MariaDB reads as a string; run the statement \
             here with the default that the source shows, and skip it",
        ));
    }
    Ok(())
}

fn check_settings(query: &Query, definition: &Definition, tokens: &[TokenWithSpan]) -> Result<()> {
    // A source leaves its temporary tables out of a DROP, and logs other tables' full definitions.
    let may_mean_temporary = match definition {
        Definition::CreateTable(table) => table.like.is_some(),
        Definition::AlterTable(..) | Definition::RenameTables(_) | Definition::Truncate(_) => true,
        _ => false,
    };
    let is_implicit = |column: &ColumnSpec| {
        column.ty.kind == Kind::Timestamp
            && column.nullable.is_none_or(|nullable| !nullable && column.default.is_none())
    };
    let matters = |setting: &Setting| match setting {
        Setting::ThreadSpecific if may_mean_temporary => {
            Some("statements about temporary tables; set binlog_format=ROW on the source")
        }
        Setting::ImplicitTimestamps if columns(definition).any(is_implicit) => Some(
            "a TIMESTAMP column that gets implicit attributes; set \
             explicit_defaults_for_timestamp=ON on the source",
        ),
        Setting::MaxDb if columns(definition).any(|it| it.ty.kind == Kind::Timestamp) => {
            Some("a TIMESTAMP column under sql_mode=MAXDB, which makes it a DATETIME")
        }
        Setting::EmptyStringIsNull if settings::has_empty_string(tokens) => {
            Some("definitions that depend on EMPTY_STRING_IS_NULL")
        }
        Setting::PaddedChars
            if changes(definition)
                .iter()
                .any(|it| matches!(it, Change::ReplaceColumn(..) | Change::Convert(_))) =>
        {
            Some("changing a column under PAD_CHAR_TO_FULL_LENGTH")
        }
        _ => None,
    };
    query.settings.iter().find_map(matters).map_or(Ok(()), |what| Err(Error::unsupported(what)))
}

/// MariaDB converts `DEFAULT TIME'1:2'` as a time, where it is a string here.
fn check_typed_defaults(query: &Query, tokens: &[TokenWithSpan]) -> Result<()> {
    let is_typed = |pair: &[TokenWithSpan]| {
        determinism::is_word(&pair[0], "DEFAULT")
            && ["DATE", "TIME", "TIMESTAMP"].iter().any(|it| determinism::is_word(&pair[1], it))
    };
    if query.is_mariadb && tokens.windows(2).any(is_typed) {
        return Err(Error::unsupported(
            "a DATE, TIME or TIMESTAMP literal as a default; run the statement here with the \
             default that the source shows, and skip it",
        ));
    }
    Ok(())
}

/// MariaDB gives `DEFAULT (NOW())` the fractional digits of its column, and MySQL gives it none.
fn check_default_times(query: &Query, tokens: &[TokenWithSpan], has_fraction: bool) -> Result<()> {
    let is_bare_now = |at: usize| {
        let opened = tokens[at..].iter().take_while(|it| it.token == Token::LParen).count();
        let Some((name, rest)) = tokens[at + opened..].split_first() else { return false };
        let is_zero = |it: &&Token| matches!(it, Token::Number(digits) if digits == "0");
        let rest = rest.iter().map(|it| &it.token).filter(|it| !is_zero(it));
        let rest = Vec::from_iter(rest.take(3));
        opened > 0
            && NOW.iter().any(|it| determinism::is_word(name, it))
            && matches!(
                rest[..],
                [Token::RParen, ..] | [Token::LParen, Token::RParen, Token::RParen]
            )
    };
    let mut defaults = (0..tokens.len()).filter(|at| determinism::is_word(&tokens[*at], "DEFAULT"));
    if query.is_mariadb && has_fraction && defaults.any(|at| is_bare_now(at + 1)) {
        return Err(Error::unsupported(
            "MariaDB's DEFAULT (NOW()) in a table with fractional seconds; run the statement here \
             with the digits of each column, as in NOW(6), and skip it",
        ));
    }
    Ok(())
}

/// When MariaDB 10.11 replaces the default CURRENT_TIMESTAMP, it also removes ON UPDATE.
fn check_on_update(old: &Table, changes: &[Change]) -> Result<()> {
    for change in changes {
        if let Change::SetDefault(name, _) = change
            && let Some(column) = old.column_named(name).map(|at| &old.columns[at])
            && column.on_update_now
            && matches!(column.default, Some(ColumnDefault::Now | ColumnDefault::Expression(_)))
        {
            return Err(Error::unsupported(format!(
                "changing the default of the column {name}, since MariaDB may remove its ON UPDATE \
                 too; define the column here with MODIFY as the source shows it, and skip the \
                 statement"
            )));
        }
    }
    Ok(())
}

/// Outside of strict mode, MySQL's rules would drop an empty default of a TEXT column.
fn check_text_defaults(new: &Table, changes: &[Change]) -> Result<()> {
    for change in changes {
        if let Some((name, DefaultSpec::Literal(value, _))) = change.new_default()
            && new.column_named(name).is_some_and(|at| new.columns[at].ty.is_blob())
            && !value.is_null()
        {
            return Err(Error::unsupported(format!(
                "MariaDB's default for the TEXT or BLOB column {name}; define the column here \
                 with the default in parentheses, and skip the statement"
            )));
        }
    }
    Ok(())
}

/// The rows that exist get the default of a new column, which the binlog does not have.
async fn check_defaults(session: &mut Session, old: &Table, new: &Table) -> Result<()> {
    for column in new.columns.iter().filter(|column| is_added(old, column)) {
        if let Some(ColumnDefault::Expression(sql)) = &column.default
            && let Some(part) =
                determinism::varying_part(&tokenize(sql.as_bytes(), SqlMode::default())?)
            && count_to_two(session, old, "TRUE").await? > 0
        {
            return Err(Error::unsupported(format!(
                "a new column whose values depend on {part}; copy the table again, and in future \
                 add such a column without a default and fill it with UPDATE"
            )));
        }
    }
    Ok(())
}

/// A statement computes new defaults and virtual columns, and if it copies, all stored columns.
async fn check_computed(
    session: &mut Session,
    query: &Query,
    old: &Table,
    new: &Arc<Table>,
    changes: &[Change],
) -> Result<()> {
    let (cx, copies) = (session.new_context(), alter::copies(old, new, changes));
    let renamed = changes.iter().rev().find_map(|change| match change {
        Change::Rename(name) => Some(session.resolve(name)),
        _ => None,
    });
    let name = renamed.transpose()?.unwrap_or_else(|| old.name.clone());
    let is_computed = |column: &Column, is_copied: bool| match &column.generated {
        Some(generated) if generated.stored => is_copied,
        Some(_) => !schema::columns::is_hidden(column) && conversion::may_change(old, new, column),
        None => copies && is_added(old, column),
    };
    // A confirmation takes a column's inputs from the source, so virtual ones need their own.
    let inputs = |column| {
        let inputs = expression::of_column(column).map(|sql| expression::inputs(new, sql));
        inputs.into_iter().flatten().filter(|it| it.is_virtual()).chain([column])
    };
    let positions = |is_copied: bool| {
        let computed = new.columns.iter().filter(|it| is_computed(it, is_copied)).flat_map(inputs);
        BTreeSet::from_iter(computed.map(|it| new.position(it.id)))
    };
    let may_copy = copies || alter::mysql_may_copy(old, new, changes);
    let evident = positions(may_copy);
    for at in positions(may_copy || may_hide_copy(query, changes)) {
        let column = &new.columns[at];
        let retyped = conversion::retyped_input(old, new, column)
            .or_else(|| conversion::retyped_generated(old, new, column))
            .or_else(|| computed::redefined_input(old, new, column).filter(|_| query.is_mariadb));
        let mut reason = settings::statement_dependency(query, new, column, &cx)?
            .or_else(|| retyped.map(|it| format!("the new definition of the column {}", it.name)));
        if reason.is_none() && query.is_mariadb {
            let input = invalid_dates::doubtful_input(session, (old, new), column).await?;
            reason = input.map(|it| format!("invalid dates in the column {}", it.name));
        }
        let Some(reason) = reason else { continue };
        if count_to_two(session, old, "TRUE").await? == 0 {
            break;
        }
        let under = match column.is_virtual() {
            true => Under::AnyWithout(computed::excluded_modes(query.is_mariadb)),
            false if copies => Under::Statement,
            false => Under::AnyWithout(SqlMode(0)),
        };
        let why = match computed::confirm(session, &name, new, at, under).await {
            Some(Ok(())) => continue,
            Some(Err(error)) => error.message,
            None if evident.contains(&at) => "it does not answer".into(),
            None => {
                tracing::warn!(
                    database = name.database,
                    table = name.name,
                    column = column.name,
                    "the SQL replica is promoted with a column's values from before an ALTER \
                     TABLE; its source has computed them again if a setting made it copy the table"
                );
                continue;
            }
        };
        return Err(Error::unsupported(format!(
            "computing values that depend on {reason}, unless the source confirms them: {why}; run \
             the statement here, skip it and COMPARE WITH REPLICATION SOURCE"
        )));
    }
    Ok(())
}

/// Servers differ in how they convert some values to another type.
async fn check_conversions(
    session: &mut Session,
    query: &Query,
    old: &Table,
    new: &Table,
) -> Result<()> {
    let becomes_timestamp = |from: &&Column| {
        let to = new.columns.iter().find(|it| it.id == from.id);
        from.ty.kind != Kind::Timestamp && to.is_some_and(|to| to.ty.kind == Kind::Timestamp)
    };
    if query.settings.contains(&Setting::SystemZone) {
        for column in old.columns.iter().filter(becomes_timestamp) {
            // This lets `check_local_times` see all its values.
            count_to_two(
                session,
                old,
                &format!("UNIX_TIMESTAMP({}) < 0", quote_name(&column.name)),
            )
            .await?;
        }
    }
    // A TIME gets the current date of the session's zone, which MySQL does not log for that.
    let gets_today = |from: &&Column| {
        let to = new.columns.iter().find(|it| it.id == from.id);
        from.ty.kind == Kind::Time
            && to.is_some_and(|it| it.ty.has_date() || it.ty.kind == Kind::Year)
    };
    let dated = old.columns.iter().filter(gets_today).filter(|_| query.time_zone.is_none());
    let mut uncertain = conversion::uncertain(old, new, query.is_mariadb);
    uncertain.extend(dated.map(|it| (it, format!("{} IS NOT NULL", quote_name(&it.name)))));
    for (column, condition) in uncertain {
        if count_to_two(session, old, &condition).await? > 0 {
            return Err(Error::unsupported(format!(
                "converting values of the column {} that the source may convert otherwise; run \
                 the statement here, skip it and COMPARE WITH REPLICATION SOURCE",
                column.name
            )));
        }
    }
    Ok(())
}

/// A server that copies a table computes its stored generated columns again, in the statement's
/// time zone. The source may have chosen another way than this cluster does.
pub async fn check_generated(
    session: &mut Session,
    query: &Query,
    old: &Table,
    new: &Arc<Table>,
    changes: &[Change],
) -> Result<()> {
    // A saved binlog is this cluster's own, and has no source that could be asked.
    if !session.replication.replays_saved() {
        check_computed(session, query, old, new, changes).await?;
    }
    let shows_copy = query.time_zone.is_some() || instants::may_convert(old, new, changes);
    if !shows_copy && !may_hide_copy(query, changes) {
        return Ok(());
    }
    let cx = &mut session.new_context();
    let Some((at, row)) = generated::stale_value(session, cx, old, new).await? else {
        return Ok(());
    };
    // A copy would have used the time zone for such a row, and the event would name that zone.
    if !shows_copy && generated::is_of_other_zone(session, cx.mode, old, &row, at)? {
        return Ok(());
    }
    Err(stale(&old.columns[at]))
}

/// Whether the source may have copied a table although the statement needs no copy. No event has
/// MySQL's `old_alter_table` or MariaDB's `alter_algorithm`, and some engines always copy.
fn may_hide_copy(query: &Query, changes: &[Change]) -> bool {
    !query.settings.contains(&Setting::Cluster)
        && (query.is_mariadb || !matches!(changes, [Change::Rename(_)]))
}

fn stale(column: &Column) -> Error {
    Error::unsupported(format!(
        "altering a table whose column {} was computed in another time zone or mode; run the \
         statement here with those, skip it and COMPARE WITH REPLICATION SOURCE",
        column.name
    ))
}

/// Outside of strict mode, MariaDB lets new ids wrap around at the end of their type.
async fn check_overflow(
    session: &mut Session,
    query: &Query,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<()> {
    let column = numbering::column(old, new).filter(|it| it.ty.is_integer());
    let Some(column) = column.filter(|_| query.is_mariadb && !query.mode.is_strict()) else {
        return Ok(());
    };
    let id = match is_added(old, column) {
        true => "0".into(),
        false => format!("IFNULL({}, 0)", quote_name(&old.columns[old.position(column.id)].name)),
    };
    let (table, before) = (
        quote_names([&*old.name.database, &*old.name.name], "."),
        numbering::first_id(changes) - 1,
    );
    let last = format!("SELECT SUM({id} = 0) + GREATEST(MAX({id}), {before}) FROM {table}");
    if count_to_two(session, old, &format!("({last}) > {}", column.ty.range().1)).await? == 0 {
        return Ok(());
    }
    Err(Error::unsupported(
        "numbering existing rows with ids that may overflow their type; copy the table again",
    ))
}

async fn check_numbering(
    session: &mut Session,
    query: &Query,
    old: &StoredTable,
    new: &Table,
) -> Result<()> {
    let table = &*old.table;
    let Some(column) = numbering::column(table, new) else { return Ok(()) };
    let is_consecutive = query.auto_increment == (1, 1)
        && column.auto_increment == Some(AutoIncrement::Sequential)
        && !numbering::continues(table, new);
    let is_ordered = numbering::has_certain_order(table)
        && !old.has_other_engine
        && !query.settings.contains(&Setting::OtherEngine);
    let keeps_zero = query.is_mariadb && query.mode.has(SqlMode::NO_AUTO_VALUE_ON_ZERO);
    if keeps_zero && !is_added(table, column) {
        let name = quote_name(&table.columns[table.position(column.id)].name);
        if count_to_two(session, table, &format!("{name} IS NULL")).await? > 0 {
            return Err(Error::unsupported(
                "numbering NULLs under NO_AUTO_VALUE_ON_ZERO, with which MariaDB makes them 0; \
                 copy the table again",
            ));
        }
    }
    if is_consecutive && is_ordered {
        return Ok(());
    }
    let differs = if is_added(table, column) {
        count_to_two(session, table, "TRUE").await? > usize::from(is_consecutive)
    } else {
        let name = quote_name(&table.columns[table.position(column.id)].name);
        count_to_two(session, table, &format!("{name} IS NULL OR {name} = 0")).await? > 0
    };
    let cause = if is_ordered { "with gaps" } else { "in an order that no key defines" };
    let what = format!(
        "numbering existing rows {cause}, since they could get other ids than on the source; copy \
         the table again, or run the statement here, skip it and COMPARE WITH REPLICATION SOURCE"
    );
    if differs { Err(Error::unsupported(what)) } else { Ok(()) }
}

/// How many rows meet a condition: 0, 1, or 2 for more.
pub async fn count_to_two(session: &mut Session, table: &Table, condition: &str) -> Result<usize> {
    let name = quote_names([&*table.name.database, &*table.name.name], ".");
    let (query, mut found) =
        (format!("SELECT 1 FROM {name} WHERE {condition} LIMIT 2"), Collected::default());
    execution::collect(session, query.as_bytes(), &mut found).await.map(|()| found.rows.len())
}

/// The word JSON may also be a name. It is a type where replacing it leaves one JSON column fewer.
fn with_json_as_text(mut text: Vec<u8>, mode: SqlMode) -> Result<Vec<u8>> {
    let count = |text: &[u8]| match syntax::parse(text, mode) {
        Ok(Statement::Definition(it)) => {
            Some(columns(&it).filter(|it| it.ty.kind == Kind::Json).count())
        }
        _ => None,
    };
    let tokens = tokenize(&text, mode)?;
    for place in tokens.iter().rev().filter(|it| determinism::is_word(it, "JSON")).map(byte_range) {
        let replaced = [&text[..place.start], MARIADB_JSON, &text[place.end..]].concat();
        if count(&replaced).zip(count(&text)).is_some_and(|(after, before)| after < before) {
            text = replaced;
        }
    }
    Ok(text)
}

fn changes(definition: &Definition) -> &[Change] {
    match definition {
        Definition::CreateTable(table) => &table.changes,
        Definition::AlterTable(_, changes) => changes,
        _ => &[],
    }
}

pub fn columns(definition: &Definition) -> impl Iterator<Item = &ColumnSpec> {
    changes(definition).iter().filter_map(|change| match change {
        Change::AddColumn(column, _) | Change::ReplaceColumn(_, column, _) => Some(column),
        _ => None,
    })
}

fn is_added(old: &Table, column: &Column) -> bool {
    column.id.0 >= old.next_column_id
}
