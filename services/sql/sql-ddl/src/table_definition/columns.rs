//! Applies the clauses that add, change and drop columns, and checks the result.

use super::draft::{Draft, cannot_drop, check_name};
use super::spatial;
use sql_engine::schema::{expression, plain_column};
use sql_engine::syntax::change::{Change, ColumnPosition};
use sql_engine::syntax::column::{ColumnSpec, DefaultSpec};
use sql_engine::text::quote_name;
use sql_query::describe_expression;
use sql_query::schema::{AutoIncrement, Column, ColumnDefault, Generated, Table, same_name};
use sql_types::{Charset, Collation, Context, Declaration, Error, Kind, Result, Type, Value};

/// InnoDB's limits, which programs may rely on when their data goes back to MySQL.
const COLUMNS_MAX: usize = 1017;
const ROW_BYTES_MAX: u64 = 65_535;

/// Drops, changes and adds columns.
pub fn apply(draft: &mut Draft, changes: &[Change]) -> Result<()> {
    let mut converted = None;
    for change in changes {
        match change {
            Change::DropColumn(name) => drop_column(draft, name)?,
            Change::Convert(text) => {
                // A later COLLATE option is only the table's default.
                let collation = text.resolve()?.unwrap_or_default();
                converted = Some(collation);
                convert(draft, collation, changes)?;
            }
            _ => {}
        }
    }
    let mut defined = Vec::new();
    for change in changes {
        match change {
            Change::AddColumn(spec, place) => {
                let column = define(draft, spec, None, converted)?;
                defined.push((column.id, spec));
                let end = draft.table.columns.len();
                insert(draft, column, place.as_ref(), end)?;
            }
            Change::ReplaceColumn(name, spec, place) => {
                let position = old_position(draft, name)?;
                let old = draft.table.columns.remove(position);
                defined.push((old.id, spec));
                check_storage(&old, spec)?;
                let column = define(draft, spec, Some(old), converted)?;
                insert(draft, column, place.as_ref(), position)?;
            }
            Change::RenameColumn(old, new) => {
                check_name(new, 1166, "column")?;
                let position = old_position(draft, old)?;
                draft.table.columns[position].name.clone_from(new);
            }
            _ => {}
        }
    }
    check_names(draft)?;
    // An expression may name a column that comes later, so all columns must be there first.
    for &(id, spec) in &defined {
        let position = draft.table.position(id);
        set_default(draft, position, spec.default.as_ref())?;
        set_generated(draft, position, spec)?;
    }
    for change in changes {
        match change {
            Change::SetDefault(name, default) => {
                set_default(draft, new_position(&draft.table, name)?, default.as_ref())?;
            }
            Change::SetColumnInvisible(name, invisible) => {
                let position = new_position(&draft.table, name)?;
                draft.table.columns[position].invisible = *invisible;
            }
            _ => {}
        }
    }
    // As in MySQL, only a later SET DEFAULT can give an AUTO_INCREMENT column a default.
    let mut defined = defined.iter().map(|(id, _)| &draft.table.columns[draft.table.position(*id)]);
    let invalid = defined.find(|it| it.auto_increment.is_some() && it.default.is_some());
    invalid.map_or(Ok(()), |it| Err(invalid_default(&it.name)))
}

/// Checks the columns against each other, once the keys are known.
pub fn finish(draft: &mut Draft) -> Result<()> {
    let first_new = draft.old.table.next_column_id;
    for column in &mut draft.table.columns {
        if column.id.0 >= first_new {
            column.absent_value = absent_value(column, draft.cx)?;
        }
    }
    let table = &draft.table;
    if table.columns.iter().all(|column| column.invisible) {
        return Err(match draft.old.table.columns.is_empty() {
            true => Error::new(4028, "A table must have at least one visible column."),
            false => Error::new(1090, "You can't delete all columns with ALTER TABLE"),
        });
    }
    let counters: Vec<_> = table.columns.iter().filter(|c| c.auto_increment.is_some()).collect();
    let is_key = |id| table.indexes.iter().any(|index| index.parts[0].column == id);
    if counters.len() > 1 || counters.iter().any(|column| !is_key(column.id)) {
        let message = "Incorrect table definition; there can be only one auto column and it must \
                       be defined as a key";
        return Err(Error::new(1075, message));
    }
    check_row_size(table)?;
    (0..table.columns.len()).try_for_each(|position| check_expressions(draft, position))
}

const SHORTER_TEXTS: [Kind; 3] = [Kind::TinyText, Kind::Text, Kind::MediumText];

/// The smallest kind of TEXT for the characters of a column that CONVERT TO has converted.
fn smallest_text(old: &Type, collation: Collation) -> Kind {
    if old.is_text() && old.is_blob() {
        return old.kind;
    }
    let bytes = old.characters() * u64::from(collation.charset().max_bytes());
    let holds = |kind: &Kind| Type { collation, ..Type::new(*kind) }.max_bytes() >= bytes;
    SHORTER_TEXTS.into_iter().find(holds).unwrap_or(Kind::LongText)
}

/// `converted` is the collation of a CONVERT TO in the statement, which overrides that of a text. As in
/// MySQL, a modified TEXT or BLOB below the LONG size and without a length then takes its size from the
/// old column.
fn define(
    draft: &mut Draft,
    spec: &ColumnSpec,
    old: Option<Column>,
    converted: Option<Collation>,
) -> Result<Column> {
    let name = &spec.name;
    check_name(name, 1166, "column")?;
    let mut declaration = spec.ty.declaration(converted.unwrap_or(draft.collation()?))?;
    if let Some(collation) = converted
        && spec.ty.text.resolve()?.is_some_and(|it| it != Collation::Binary)
    {
        declaration.collation = collation;
    }
    let is_sized = SHORTER_TEXTS.contains(&declaration.kind) && declaration.length.is_none();
    if let Some(old) = old.as_ref().filter(|_| converted.is_some() && is_sized) {
        declaration.kind = smallest_text(&old.ty, declaration.collation);
    }
    declaration.labels = storable(&declaration.labels, declaration.collation.charset());
    let ty = match spec.ty.geometry {
        Some(class) => Type::geometry(class),
        None => Type::declare(name, declaration)?,
    };
    let ty = spatial::with_srid(ty, spec.srid)?;
    // MySQL keeps such a space, and the type here would lose it.
    if ty.collation == Collation::Binary && spec.ty.labels.iter().any(|it| it.ends_with(' ')) {
        return Err(Error::unsupported(format!(
            "a binary label that ends with a space, in '{name}'"
        )));
    }
    if let Some(digits) = spec.on_update_now
        && !accepts_now(&ty, digits)
    {
        return Err(Error::new(1294, format!("Invalid ON UPDATE clause for '{name}' column")));
    }
    let counts = match spec.auto_increment {
        None => true,
        Some(AutoIncrement::Sequential) => ty.is_integer(),
        Some(AutoIncrement::Snowflake) => ty.kind == Kind::BigInt,
    };
    if !counts {
        return Err(Error::new(1063, format!("Incorrect column specifier for column '{name}'")));
    }
    let base = old.unwrap_or_else(|| plain_column(&mut draft.table, String::new(), Type::null()));
    draft.explicit_collations.retain(|id| *id != base.id);
    if ty.is_text() && (spec.ty.binary || spec.ty.text.resolve()?.is_some()) {
        draft.explicit_collations.push(base.id);
    }
    Ok(Column {
        name: name.clone(),
        ty: ty.with_nullable(spec.nullable.unwrap_or(true) && spec.auto_increment.is_none()),
        default: None,
        on_update_now: spec.on_update_now.is_some(),
        auto_increment: spec.auto_increment,
        generated: None,
        invisible: spec.invisible,
        comment: spec.comment.clone(),
        ..base
    })
}

/// As in MySQL, a label gets a `?` for each character that its character set lacks.
fn storable(labels: &[String], charset: Charset) -> Vec<String> {
    let fits = |character: char| charset.contains(character);
    let replace =
        |label: &String| label.chars().map(|it| if fits(it) { it } else { '?' }).collect();
    labels.iter().map(replace).collect()
}

/// Making a column virtual would discard its values.
fn check_storage(old: &Column, spec: &ColumnSpec) -> Result<()> {
    let was_virtual = old.generated.as_ref().is_some_and(|generated| !generated.stored);
    if was_virtual != (spec.generated.is_some() && !spec.stored) {
        let message = "'Changing the STORED status' is not supported for generated columns.";
        return Err(Error::new(3106, message));
    }
    Ok(())
}

fn insert(
    draft: &mut Draft,
    column: Column,
    place: Option<&ColumnPosition>,
    usual: usize,
) -> Result<()> {
    if draft.table.columns.len() >= COLUMNS_MAX {
        return Err(Error::new(1117, "Too many columns"));
    }
    let position = match place {
        None => usual,
        Some(ColumnPosition::First) => 0,
        Some(ColumnPosition::After(name)) => new_position(&draft.table, name)? + 1,
    };
    draft.table.columns.insert(position, column);
    Ok(())
}

fn new_position(table: &Table, name: &str) -> Result<usize> {
    table.column_named(name).ok_or_else(|| Error::unknown_column(name, &table.name.name))
}

/// The position of the column that had this name before the statement, or that it added.
fn old_position(draft: &Draft, name: &str) -> Result<usize> {
    let old = &draft.old.table;
    let id = old.column_named(name).map(|position| old.columns[position].id);
    let kept = draft.table.columns.iter().position(|column| Some(column.id) == id);
    kept.map_or_else(|| new_position(&draft.table, name), Ok)
}

fn drop_column(draft: &mut Draft, name: &str) -> Result<()> {
    let table = &mut draft.table;
    let column = table.columns.remove(table.column_named(name).ok_or_else(|| cannot_drop(name))?);
    if let Some(key) = table.foreign_keys.iter().find(|key| key.columns.contains(&column.id)) {
        let key = &key.name;
        let message =
            format!("Cannot drop column '{name}': needed in a foreign key constraint '{key}'");
        return Err(Error::new(1828, message));
    }
    table.checks.retain(|check| {
        let named = expression::columns(&check.expression);
        named.is_empty() || named.iter().any(|other| !same_name(other, name))
    });
    // An index that loses a part has other entries, so it becomes a new index.
    for index in &mut table.indexes {
        let before = index.parts.len();
        index.parts.retain(|part| part.column != column.id);
        if index.parts.len() < before && index.id != sql_query::schema::IndexId::PRIMARY {
            index.id.0 = table.next_index_id;
            table.next_index_id += 1;
        }
    }
    table.indexes.retain(|index| !index.parts.is_empty());
    Ok(())
}

/// CONVERT TO CHARACTER SET. A TEXT grows so that it holds as many characters as before.
fn convert(draft: &mut Draft, collation: Collation, changes: &[Change]) -> Result<()> {
    draft.explicit_collations.clear();
    for column in draft.table.columns.iter_mut().filter(|column| column.ty.is_text()) {
        let old = &column.ty;
        if !old.labels().is_empty() && changes.iter().any(|it| it.discards(&column.name)) {
            continue;
        }
        let wider = collation.charset().max_bytes() > old.collation.charset().max_bytes();
        let kind = match old.kind {
            Kind::TinyText if wider => Kind::Text,
            Kind::Text if wider => Kind::MediumText,
            Kind::MediumText if wider => Kind::LongText,
            kind => kind,
        };
        let length = matches!(kind, Kind::Char | Kind::VarChar).then_some(old.length.into());
        let labels = storable(old.labels(), collation.charset());
        // MySQL keeps the bytes of such labels, although they are invalid in the new character set.
        if labels.as_slice() != old.labels() {
            return Err(Error::unsupported(format!(
                "CONVERT TO CHARACTER SET with labels that the new character set lacks; first \
                 change the column '{}' with MODIFY",
                column.name
            )));
        }
        let declaration = Declaration { kind, length, collation, labels, ..Declaration::default() };
        column.ty = Type::declare(&column.name, declaration)?.with_nullable(old.nullable);
    }
    Ok(())
}

/// Checks that names are distinct, and that no expression has lost a column.
fn check_names(draft: &Draft) -> Result<()> {
    let table = &draft.table;
    for (position, column) in table.columns.iter().enumerate() {
        if table.column_named(&column.name) != Some(position) {
            return Err(Error::new(1060, format!("Duplicate column name '{}'", column.name)));
        }
    }
    for old in &draft.old.table.columns {
        let name = &old.name;
        if table.column_named(name).is_some_and(|position| table.columns[position].id == old.id) {
            continue;
        }
        if let Some(check) = table.checks.iter().find(|c| expression::mentions(&c.expression, name))
        {
            let message = format!(
                "Check constraint '{}' uses column '{name}', hence column cannot be dropped or \
                 renamed.",
                check.name
            );
            return Err(Error::new(3959, message));
        }
        if table.columns.iter().filter_map(expression_of).any(|e| expression::mentions(e, name)) {
            let message = format!("Column '{name}' has a generated column dependency.");
            return Err(Error::new(3108, message));
        }
    }
    Ok(())
}

fn expression_of(column: &Column) -> Option<&str> {
    match (&column.generated, &column.default) {
        (Some(Generated { expression, .. }), _)
        | (_, Some(ColumnDefault::Expression(expression))) => Some(expression),
        _ => None,
    }
}

fn accepts_now(ty: &Type, digits: u64) -> bool {
    matches!(ty.kind, Kind::DateTime | Kind::Timestamp) && u64::from(ty.scale) == digits
}

fn invalid_default(column: &str) -> Error {
    Error::new(1067, format!("Invalid default value for '{column}'"))
}

fn set_default(draft: &mut Draft, position: usize, spec: Option<&DefaultSpec>) -> Result<()> {
    let column = &draft.table.columns[position];
    let (name, ty) = (&column.name, &column.ty);
    let invalid = || invalid_default(name);
    let default = match spec {
        None => None,
        Some(DefaultSpec::Literal(Value::Null, _)) if column.auto_increment.is_some() => None,
        Some(DefaultSpec::Literal(Value::Null, _)) if column.ty.nullable => None,
        Some(DefaultSpec::Literal(Value::Null, _)) => return Err(invalid()),
        Some(DefaultSpec::Expression(_)) if column.auto_increment.is_some() => {
            return Err(invalid());
        }
        Some(DefaultSpec::Now(digits)) if accepts_now(ty, *digits) => Some(ColumnDefault::Now),
        Some(DefaultSpec::Now(_)) => return Err(invalid()),
        Some(DefaultSpec::Expression(text)) => {
            let text = expression::normalize(text, &draft.table, draft.cx)?;
            Some(ColumnDefault::Expression(text))
        }
        Some(DefaultSpec::Literal(value, _)) if ty.is_blob() || ty.kind == Kind::Json => {
            let message =
                format!("BLOB, TEXT, GEOMETRY or JSON column '{name}' can't have a default value");
            if draft.cx.mode.is_strict() || value.as_str() != Some("") {
                return Err(Error::new(1101, message));
            }
            draft.cx.record(sql_types::Level::Warning, Error::new(1101, message));
            None
        }
        Some(DefaultSpec::Literal(value, charset)) => {
            let mut cx = Context::new(draft.cx.now_micros, 0);
            (cx.mode, cx.zone, cx.strict) = (draft.cx.mode, draft.cx.zone.clone(), true);
            let value = sql_types::recode_literal(value, *charset, draft.cx.collation, ty);
            let stored =
                sql_types::store(value.clone(), ty, name, 1, &cx).map_err(|_| invalid())?;
            // Unlike a value, a default does not get a `?` for a character that the labels lack.
            let marks = |it: &Value| it.to_text(&cx).matches('?').count();
            if matches!(ty.kind, Kind::Enum | Kind::Set)
                && value.as_str().is_some_and(|text| !text.is_ascii())
                && marks(&stored) > marks(&value)
            {
                return Err(invalid());
            }
            Some(ColumnDefault::Value(stored))
        }
    };
    draft.table.columns[position].default = default;
    Ok(())
}

fn set_generated(draft: &mut Draft, position: usize, spec: &ColumnSpec) -> Result<()> {
    let Some(text) = &spec.generated else { return Ok(()) };
    if spec.default.is_some() || spec.auto_increment.is_some() || spec.on_update_now.is_some() {
        return Err(Error::new(1221, "Incorrect usage of DEFAULT and generated column"));
    }
    let expression = expression::normalize(text, &draft.table, draft.cx)?;
    let is_date = |it: &Column| it.ty.kind == Kind::Date && quote_name(&it.name) == expression;
    if draft.table.columns[position].ty.takes_date_with_time()
        && draft.table.columns.iter().any(is_date)
    {
        // Columns of earlier releases have YYYYMMDD here, and MySQL has YYYYMMDD000000.
        return Err(Error::unsupported(format!(
            "the DATE {expression} as a generated number; write {expression} + 0 for YYYYMMDD"
        )));
    }
    draft.table.columns[position].generated = Some(Generated { expression, stored: spec.stored });
    Ok(())
}

fn check_expressions(draft: &Draft, position: usize) -> Result<()> {
    let (table, column) = (&draft.table, &draft.table.columns[position]);
    let Some(text) = expression_of(column) else { return Ok(()) };
    let (info, name) = (describe_expression(text, table, draft.cx)?, &column.name);
    if column.generated.is_some() && !info.deterministic {
        let message =
            format!("Expression of generated column '{name}' contains a disallowed function.");
        return Err(Error::new(3763, message));
    }
    for used in info.columns {
        if table.columns[used].auto_increment.is_some() {
            let message =
                format!("Generated column '{name}' cannot refer to auto-increment column.");
            return Err(Error::new(3109, message));
        }
        if used >= position && expression_of(&table.columns[used]).is_some() {
            let message =
                "Generated column can refer only to generated columns defined prior to it.";
            return Err(Error::new(3107, message));
        }
    }
    Ok(())
}

/// What the rows that exist get for a new column.
fn absent_value(column: &Column, cx: &Context) -> Result<Value> {
    match &column.default {
        Some(ColumnDefault::Value(value)) => Ok(value.clone()),
        Some(ColumnDefault::Now) => {
            sql_types::store(cx.now(column.ty.scale), &column.ty, &column.name, 1, cx)
        }
        _ if column.ty.nullable => Ok(Value::Null),
        _ => Ok(column.ty.zero()),
    }
}

fn check_row_size(table: &Table) -> Result<()> {
    let size = |ty: &Type| match ty.kind {
        Kind::Char | Kind::VarChar => ty.max_bytes(),
        _ => 0,
    };
    if table.columns.iter().map(|column| size(&column.ty)).sum::<u64>() > ROW_BYTES_MAX {
        let message = format!(
            "Row size too large. The maximum row size for the used table type, not counting \
             BLOBs, is {ROW_BYTES_MAX}. You have to change some columns to TEXT or BLOBs"
        );
        return Err(Error::new(1118, message));
    }
    Ok(())
}

/// The column that CREATE TABLE ... SELECT makes for a value of this type.
pub fn type_for_result(name: &str, ty: &Type) -> Result<Type> {
    let mut ty = ty.clone();
    ty.coercibility = sql_types::Coercibility::Implicit;
    let declare = |kind, length, collation| {
        Type::declare(name, Declaration { kind, length, collation, ..Declaration::default() })
    };
    match ty.kind {
        Kind::Null => declare(Kind::VarChar, Some(0), Collation::Binary),
        Kind::Char | Kind::VarChar if ty.length > 16_383 => {
            declare(Kind::LongText, None, ty.collation)
        }
        Kind::Char | Kind::VarChar if ty.length > 512 => declare(Kind::Text, None, ty.collation),
        _ => Ok(ty),
    }
}
