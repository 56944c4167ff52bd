//! The short list of schema changes that are sure to give the source's table and rows here.
//!
//! Any other fails with [`UNCERTAIN`], and the replica then copies its table again. So nothing is
//! lost by leaving a case off the list, and no check looks at the values of a row.

use super::definitions::columns;
use super::determinism::{is_word, varying_part};
use super::{collations, engines, renames, settings, virtuals};
use sql_ddl::replica_safety::{instants, repeat};
use sql_ddl::table_definition::draft::names_other_engine;
use sql_ddl::{alter, conversion, dates, numbering, table_definition};
use sql_engine::binlog::generated;
use sql_engine::catalog::StoredTable;
use sql_engine::execution;
use sql_engine::results::Collected;
use sql_engine::session::Session;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::column::{ColumnSpec, DefaultSpec};
use sql_engine::syntax::cursor::is_string;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::table::partition::PartitionChange;
use sql_engine::text::quote_names;
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_query::syntax::{Token, TokenWithSpan, tokenize};
use sql_replication::{Query, Setting};
use sql_types::{Charset, Error, Kind, Result, SqlMode, Type, Value};

/// The code of the error for a change that is not on the list.
const UNCERTAIN: u16 = 1412;
const NOW: [&str; 4] = ["NOW", "CURRENT_TIMESTAMP", "LOCALTIME", "LOCALTIMESTAMP"];

pub async fn check(
    session: &mut Session,
    seen: &mut virtuals::Seen,
    query: &Query,
    definition: &Definition,
    tokens: &[TokenWithSpan],
) -> Result<()> {
    session.refresh().await?;
    let is_from_cluster = query.settings.contains(&Setting::Cluster);
    if !is_from_cluster {
        require(unusual_setting(query, definition, tokens))?;
        collations::check_options(query, definition.changes())?;
    }
    match definition {
        Definition::CreateTable(table) => {
            let like = table.like.as_ref().map(|it| session.resolve(it)).transpose()?;
            let is_outdated = like.is_some_and(|it| session.replay.copied.contains(&it));
            require((is_outdated || table.query.is_some()).then(|| "another table".into()))?;
            let has_other_engine = names_other_engine(&table.changes) == Some(true);
            engines::check_keys(has_other_engine && !is_from_cluster, &table.changes)
        }
        Definition::AlterTable(name, changes) => {
            let old = session.base_table(&session.resolve(name)?)?;
            let new = table_definition::apply(&old, &session.new_context(), changes)?;
            let reason = if is_from_cluster {
                invented_values(session, query, &old.table, &new.table)
            } else {
                check_definition(session, query, (&old, &new), changes).await?;
                other_rows(query, &old, &new.table, changes)
            };
            virtuals::warn(seen, query.is_mariadb, &new.table)?;
            require_unless_empty(session, &old.table, reason).await
        }
        Definition::RenameTables(pairs) if query.is_mariadb && pairs.len() > 1 => {
            Box::pin(renames::check(session, pairs)).await
        }
        _ => Ok(()),
    }
}

/// OPTIMIZE TABLE changes nothing, unless the source copies the table for it.
pub async fn check_optimize(session: &mut Session, query: &Query, old: &StoredTable) -> Result<()> {
    let has_search = old.table.indexes.iter().any(|it| it.fulltext.is_some());
    let copies = has_search || always_copies(query, old);
    let is_at_risk = copies && !query.settings.contains(&Setting::Cluster);
    let reason = changed_by_copy(query, &old.table, &old.table, &[]).filter(|_| is_at_risk);
    require_unless_empty(session, &old.table, reason).await
}

/// A setting or a form with which the text may define something else on the source.
fn unusual_setting(
    query: &Query,
    definition: &Definition,
    tokens: &[TokenWithSpan],
) -> Option<String> {
    // A source leaves its temporary tables out of a DROP, and logs other tables' full definitions.
    let may_mean_temporary = match definition {
        Definition::CreateTable(table) => table.like.is_some(),
        Definition::AlterTable(..) | Definition::RenameTables(_) | Definition::Truncate(_) => true,
        _ => false,
    };
    let timestamps = || columns(definition).filter(|it| it.ty.kind == Kind::Timestamp);
    let is_implicit =
        |it: &ColumnSpec| it.nullable.is_none_or(|null| !null && it.default.is_none());
    let matters = |setting: &Setting| match setting {
        Setting::ThreadSpecific if may_mean_temporary => Some("the session's temporary tables"),
        Setting::ImplicitTimestamps if timestamps().any(is_implicit) => {
            Some("explicit_defaults_for_timestamp=OFF")
        }
        Setting::MaxDb if timestamps().next().is_some() => Some("sql_mode=MAXDB"),
        Setting::EmptyStringIsNull if settings::has_empty_string(tokens) => {
            Some("EMPTY_STRING_IS_NULL")
        }
        _ => None,
    };
    let has_default = definition.changes().iter().any(|it| it.new_default().is_some());
    let is_read_otherwise = query.is_mariadb
        && has_default
        && (settings::rounds_fractions(query) || has_own_default(query, definition, tokens));
    let own = is_read_otherwise.then_some("how MariaDB reads its defaults");
    query.settings.iter().find_map(matters).or(own).map(String::from)
}

/// Whether a default is `x'…'`, a literal of a time, or `(NOW())`.
fn has_own_default(query: &Query, definition: &Definition, tokens: &[TokenWithSpan]) -> bool {
    let is_hex = |change: &Change| {
        matches!(change.new_default(), Some((_, DefaultSpec::Literal(Value::Bits(_), _))))
    };
    let is_any = |token: &_, words: &[&str]| words.iter().any(|word| is_word(token, word));
    let is_own = |at: usize| {
        let first = tokens[at..].iter().find(|it| it.token != Token::LParen);
        let words: &[&str] = match tokens[at].token {
            Token::LParen => &NOW,
            _ => &["DATE", "TIME", "TIMESTAMP"],
        };
        first.is_some_and(|it| is_any(it, words))
    };
    let has_hex = query.text.windows(2).any(|it| it.eq_ignore_ascii_case(b"x'"));
    has_hex && definition.changes().iter().any(is_hex)
        || (1..tokens.len()).any(|at| is_word(&tokens[at - 1], "DEFAULT") && is_own(at))
}

/// Fails if even an empty table may get another definition than on the source.
async fn check_definition(
    session: &Session,
    query: &Query,
    (old, new): (&StoredTable, &StoredTable),
    changes: &[Change],
) -> Result<()> {
    super::cascades::check_change(session.catalog(), query, (old, &new.table), changes)?;
    engines::check_keys(new.has_other_engine, changes)?;
    engines::check_conversion(session, old, changes).await?;
    let converts = changes.iter().any(|it| matches!(it, Change::Convert(_)));
    let sets_default = |column: &Column| {
        let is_it = |it: &Change| match it {
            Change::SetDefault(name, _) => sql_query::schema::same_name(name, &column.name),
            _ => false,
        };
        changes.iter().any(is_it)
    };
    require(old.table.columns.iter().find_map(|column| {
        let name = &column.name;
        if converts && !column.ty.labels().concat().is_ascii() {
            Some(format!("how the labels of the column {name} are converted"))
        } else {
            (query.is_mariadb && (column.on_update_now || column.ty.is_blob()))
                .then(|| format!("how MariaDB changes the default of the column {name}"))
                .filter(|_| sets_default(column))
        }
    }))
}

/// A cluster runs its own statements as its source did, except where they invent values.
fn invented_values(session: &Session, query: &Query, old: &Table, new: &Table) -> Option<String> {
    let varies = |column: &Column| match &column.default {
        Some(ColumnDefault::Expression(sql)) if column.id.0 >= old.next_column_id => {
            varying_part(&tokenize(sql.as_bytes(), SqlMode::default()).ok()?)
        }
        _ => None,
    };
    // The rows that follow such a statement show whether a saved binlog has got the same ids.
    let may_differ = match query.text.ends_with(repeat::ROWS_FOLLOW) {
        true => !session.replay.replays_saved(),
        false => !numbering::has_certain_order(old),
    };
    let numbers = numbering::column(old, new).filter(|_| may_differ);
    new.columns.iter().find_map(varies).or(numbers.map(|_| "the order of rows".into()))
}

/// Why the source may have other rows after an ALTER TABLE, if the table has any.
fn other_rows(query: &Query, old: &StoredTable, new: &Table, changes: &[Change]) -> Option<String> {
    let (always_copies, old) = (always_copies(query, old), &*old.table);
    let before = |column: &Column| old.columns.iter().find(|it| it.id == column.id);
    if let Some(column) = new.columns.iter().find(|it| !has_sure_values(query, old, new, it)) {
        let verb = if before(column).is_some() { "converts" } else { "fills" };
        return Some(format!("how the source {verb} the column {}", column.name));
    }
    let drops_partition =
        matches!(table_definition::partitions::clause(changes), Some(PartitionChange::Drop(_)));
    if drops_partition && query.settings.contains(&Setting::OldAlterTable) {
        return Some("old_alter_table".into());
    }
    let is_rewritten = |column: &Column| match before(column) {
        Some(before) => !is_stored_alike(&before.ty, &column.ty),
        None => matches!(column.default, Some(ColumnDefault::Expression(_))),
    };
    // A column that only gets a new name, default or comment needs no copy.
    let asks_for_copy = |change: &Change| {
        !matches!(change, Change::ReplaceColumn(..))
            && alter::mysql_may_copy(old, new, std::slice::from_ref(change))
    };
    let virtuals = |table: &Table| table.columns.iter().filter(|it| it.is_virtual()).count();
    let source_copies = always_copies && !matches!(changes, [Change::Rename(_)])
        || new.columns.iter().any(is_rewritten)
        || changes.iter().any(asks_for_copy)
        || changes.len() > 1 && virtuals(old) != virtuals(new)
        || old.primary_key().is_some() && new.primary_key().is_none();
    if source_copies {
        changed_by_copy(query, old, new, changes)
    } else {
        recomputed(new).filter(|_| alter::copies(old, new, changes))
    }
}

fn always_copies(query: &Query, table: &StoredTable) -> bool {
    table.has_other_engine || query.settings.contains(&Setting::OldAlterTable)
}

/// What a server may change when it copies a table, although the statement does not ask for it.
fn changed_by_copy(query: &Query, old: &Table, new: &Table, changes: &[Change]) -> Option<String> {
    let zone = query.time_zone.as_deref().unwrap_or("SYSTEM");
    // MariaDB keeps the instants, but a MySQL replica of this cluster would not.
    let moves_instants = !instants::at_risk(zone, old, new).is_empty()
        && (!query.is_mariadb || instants::needs_zone(old, new, changes));
    let reason = if moves_instants {
        "TIMESTAMPs of the hour that the clocks repeat, which MySQL moves".into()
    } else if !dates::at_risk(query.mode, old, new).is_empty() {
        "invalid dates, which the source clears outside of strict mode".into()
    } else if query.is_mariadb && new.partitioning.is_some() {
        "how MariaDB moves rows between partitions".into()
    } else {
        return recomputed(new);
    };
    Some(reason)
}

fn recomputed(table: &Table) -> Option<String> {
    generated::has_stored(table).then(|| "when stored generated columns are computed again".into())
}

/// Whether every server leaves the same values in a column of the existing rows.
fn has_sure_values(query: &Query, old: &Table, new: &Table, column: &Column) -> bool {
    let Some(before) = old.columns.iter().find(|it| it.id == column.id) else {
        let is_computed = match &column.default {
            Some(ColumnDefault::Expression(sql)) => !is_constant(sql),
            _ => column.auto_increment.is_some() || column.generated.is_some(),
        };
        return column.is_virtual() || !is_computed;
    };
    let (from, to, is_strict) = (&before.ty, &column.ty, query.mode.is_strict());
    match (&before.generated, &column.generated) {
        _ if column.is_virtual() => true,
        (Some(_), Some(_)) => !conversion::may_change(old, new, column),
        (None, None) => {
            // A strict statement fails at a NULL, except that a TIMESTAMP gets the current time.
            (to.nullable || !from.nullable || is_strict && to.kind != Kind::Timestamp)
                && (column.auto_increment.is_none() || before.auto_increment.is_some())
                && (is_stored_alike(&from.clone().with_nullable(to.nullable), to)
                    || keeps_values(from, to, is_strict)
                        && !query.settings.contains(&Setting::PaddedChars))
        }
        _ => false,
    }
}

/// Whether an expression is one literal, or an empty JSON array or object.
fn is_constant(sql: &str) -> bool {
    let tokens = tokenize(sql.as_bytes(), SqlMode::default()).unwrap_or_default();
    let words = ["_utf8mb4", "_utf8mb3", "JSON_ARRAY", "JSON_OBJECT", "NULL"];
    let mut parts = tokens.iter().filter(|it| !matches!(it.token, Token::LParen | Token::RParen));
    let is_literal =
        |it: &TokenWithSpan| is_string(&it.token) || matches!(it.token, Token::Number(_));
    match (parts.next(), parts.next(), parts.next()) {
        (Some(only), None, None) => is_literal(only) || words.iter().any(|it| is_word(only, it)),
        (Some(first), Some(text), None) => {
            words[..2].iter().any(|it| is_word(first, it)) && is_string(&text.token)
        }
        _ => false,
    }
}

fn is_stored_alike(from: &Type, to: &Type) -> bool {
    from.nullable == to.nullable
        && alter::holds_the_same(from, to)
        && alter::holds_the_same(to, from)
}

/// Whether each value stays as it is. A strict statement fails at one that does not fit.
fn keeps_values(from: &Type, to: &Type, is_strict: bool) -> bool {
    let is_string =
        |ty: &Type| (Kind::Char..=Kind::LongText).contains(&ty.kind) && !ty.is_spatial();
    let growth = match (from.collation.charset(), to.collation.charset()) {
        (from, to) if from == to => Some(1),
        (Charset::Utf8mb3, Charset::Utf8mb4) => Some(1),
        (Charset::Latin1, Charset::Utf8mb4) => Some(3),
        _ => None,
    };
    match (from.kind, to.kind) {
        _ if from.is_integer() && to.is_integer() => {
            is_strict || to.range().0 <= from.range().0 && from.range().1 <= to.range().1
        }
        (Kind::Decimal, Kind::Decimal) => from.scale <= to.scale && is_strict,
        (Kind::DateTime | Kind::Timestamp | Kind::Time, _) => {
            from.kind == to.kind && from.scale <= to.scale
        }
        (Kind::Enum | Kind::Set, _) => {
            let is_plain = |label: &String| label.is_ascii() && !label.is_empty();
            from.kind == to.kind
                && to.labels().starts_with(from.labels())
                && (from.collation == to.collation
                    || growth.is_some() && from.labels().iter().all(is_plain))
        }
        // A CHAR removes the spaces at the end of a text, and pads a binary string.
        (kind, Kind::Char) if kind != Kind::Char || !to.is_text() => false,
        _ if is_string(from) && is_string(to) => growth.is_some_and(|growth| match to.is_blob() {
            true => from.max_bytes() * growth <= to.max_bytes(),
            false => is_strict || !from.is_blob() && from.length <= to.length,
        }),
        _ => false,
    }
}

async fn require_unless_empty(
    session: &mut Session,
    table: &Table,
    reason: Option<String>,
) -> Result<()> {
    if reason.is_none() {
        return Ok(());
    }
    let name = quote_names([&*table.name.database, &*table.name.name], ".");
    let (query, mut found) = (format!("SELECT 1 FROM {name} LIMIT 1"), Collected::default());
    execution::collect(session, query.as_bytes(), &mut found).await?;
    require(reason.filter(|_| !found.rows.is_empty()))
}

fn require(reason: Option<String>) -> Result<()> {
    reason.map_or(Ok(()), |it| Err(Error::new(UNCERTAIN, format!("The result depends on {it}"))))
}
