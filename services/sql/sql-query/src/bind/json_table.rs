//! Binds JSON_TABLE.

use sql_types::{
    Argument, Charset, Collation, Context, Declaration, Error, Function, Kind, Result, Type, Value,
};

use super::source::{Filled, rename};
use crate::ir::{Expr, Item, JsonColumn, JsonContent, JsonRows, JsonTable, Node, Operator};
use crate::plan::Slots;
use crate::stack::with_stack;
use crate::syntax::tree as ast;
use crate::syntax::tree::Fallback;
use crate::values::literal_value;

#[rustfmt::skip]
const KINDS: [(&str, Kind); 25] = [
    ("tinyint", Kind::TinyInt), ("bool", Kind::TinyInt), ("boolean", Kind::TinyInt),
    ("smallint", Kind::SmallInt), ("mediumint", Kind::MediumInt), ("int", Kind::Int),
    ("integer", Kind::Int), ("bigint", Kind::BigInt), ("decimal", Kind::Decimal),
    ("numeric", Kind::Decimal), ("float", Kind::Float), ("double", Kind::Double),
    ("real", Kind::Double), ("year", Kind::Year), ("date", Kind::Date), ("time", Kind::Time),
    ("datetime", Kind::DateTime), ("timestamp", Kind::Timestamp), ("char", Kind::Char),
    ("varchar", Kind::VarChar), ("tinytext", Kind::TinyText), ("text", Kind::Text),
    ("mediumtext", Kind::MediumText), ("longtext", Kind::LongText), ("json", Kind::Json),
];

pub(super) fn json_table(
    document: Expr,
    given: &ast::JsonRows,
    alias: &str,
    slots: &mut Slots,
    cx: &Context,
) -> Result<Filled> {
    let (first, mut items) = (slots.count(), Vec::new());
    let rows = json_rows(given, &mut items, slots, cx)?;
    rename(&mut items, [].iter())?;
    let arguments = [Type::json(), Type::new(Kind::Text)].map(Argument::from);
    let extract = Function::resolve("json_extract", &arguments, cx)?;
    let (alias, slots) = (alias.to_owned(), first..first + items.len());
    let table = JsonTable { alias, document, rows, slots, extract };
    let node = Node::new(Operator::JsonTable(Box::new(table)), 10.0);
    Ok(Filled { node, first, items })
}

fn json_rows(
    given: &ast::JsonRows,
    items: &mut Vec<Item>,
    slots: &mut Slots,
    cx: &Context,
) -> Result<JsonRows> {
    let text = |path: &ast::Literal| literal_value(path).map(|path| path.to_text(cx));
    let mut rows = JsonRows { path: text(&given.path)?, columns: Vec::new(), nested: Vec::new() };
    for column in &given.columns {
        let (name, ty, content) = match column {
            ast::JsonColumn::Nested(nested) => {
                rows.nested.push(with_stack(|| json_rows(nested, items, slots, cx))?);
                continue;
            }
            ast::JsonColumn::Ordinality(name) => {
                (name, Type::unsigned_bigint(), JsonContent::Ordinal)
            }
            ast::JsonColumn::Value(column) => {
                let path = text(&column.path)?;
                let (on_empty, on_error) =
                    (fallback(&column.on_empty)?, fallback(&column.on_error)?);
                let content = match column.exists {
                    true => JsonContent::Exists(path),
                    false => JsonContent::Value { path, on_empty, on_error },
                };
                (&column.name, column_type(&column.name, &column.ty)?, content)
            }
        };
        let (name, slot) = (name.clone(), slots.allocate(1).start);
        items.push(Item::computed(Expr::slot(slot, ty.clone()), name.clone()));
        rows.columns.push(JsonColumn { name, slot, ty, content });
    }
    Ok(rows)
}

fn fallback(clause: &Fallback) -> Result<Option<Value>> {
    Ok(match clause {
        Fallback::Null => Some(Value::Null),
        Fallback::Default(text) => {
            let text = literal_value(text)?;
            Some(sql_types::Json::parse_as_sql(text.as_str().unwrap_or_default())?.into())
        }
        Fallback::Error => None,
    })
}

fn column_type(name: &str, declared: &ast::ColumnType) -> Result<Type> {
    let unknown = || Error::unsupported(format_args!("{} in JSON_TABLE", declared.name));
    let (_, kind) = KINDS.iter().find(|(known, _)| *known == declared.name).ok_or_else(unknown)?;
    let mut numbers = declared.arguments.iter().filter_map(|it| it.as_text()?.parse().ok());
    let charset = declared.charset.as_deref().map(Charset::from_name).transpose()?;
    let collation = match &declared.collation {
        Some(name) => Collation::from_name(name)?,
        None => charset.map_or(Collation::DEFAULT, Charset::default_collation),
    };
    if let Some(charset) = charset.filter(|charset| *charset != collation.charset()) {
        let (collation, charset) = (collation.name(), charset.name());
        let message = format!("COLLATION '{collation}' is not valid for CHARACTER SET '{charset}'");
        return Err(Error::new(1253, message));
    }
    let declaration = Declaration {
        kind: *kind,
        length: numbers.next(),
        scale: numbers.next(),
        unsigned: declared.unsigned,
        collation,
        ..Declaration::default()
    };
    Type::declare(name, declaration)
}
