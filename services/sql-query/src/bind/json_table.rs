//! Binds JSON_TABLE.

use sql_types::{Argument, Collation, Declaration, Error, Function, Kind, Result, Type, Value};
use sqlparser::ast::{self, JsonTableColumn, JsonTableColumnErrorHandling};

use super::literal::literal_value;
use super::query::Filled;
use super::{Binder, with_stack};
use crate::expr::Expr;
use crate::plan::logical::{Item, Joined};
use crate::plan::{JsonColumn, JsonContent, JsonRows, JsonTable, Node, Operator};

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

impl<'a> Binder<'a> {
    pub(super) fn json_table(
        &mut self,
        document: &'a ast::Expr,
        path: &ast::Value,
        columns: &[JsonTableColumn],
        alias: &str,
    ) -> Result<Joined> {
        let (document, dependencies) = self.tracked(|binder| binder.expression(document))?;
        let (first, mut items) = (self.bindings.slots.count(), Vec::new());
        let rows = self.json_rows(path, columns, &mut items)?;
        super::table::rename(&mut items, [].iter())?;
        let arguments = [Type::json(), Type::new(Kind::Text)].map(Argument::from);
        let extract = Function::resolve("json_extract", &arguments, self.cx)?;
        let (alias, slots) = (alias.to_owned(), first..first + items.len());
        let table = JsonTable { alias: alias.clone(), document, rows, slots, extract };
        let node = Node::new(Operator::JsonTable(Box::new(table)), 10.0);
        let (source, fields) =
            Filled { node, first, items }.into_source(alias, dependencies.outer, true);
        self.add_fields(fields)?;
        Ok(Joined::of(source))
    }

    fn json_rows(
        &mut self,
        path: &ast::Value,
        columns: &[JsonTableColumn],
        items: &mut Vec<Item>,
    ) -> Result<JsonRows> {
        let text = |path: &ast::Value| literal_value(path).map(|path| path.to_text(self.cx));
        let mut rows = JsonRows { path: text(path)?, columns: Vec::new(), nested: Vec::new() };
        for column in columns {
            let (name, ty, content) = match column {
                JsonTableColumn::Nested(nested) => {
                    let bind = || self.json_rows(&nested.path.value, &nested.columns, items);
                    rows.nested.push(with_stack(bind)?);
                    continue;
                }
                JsonTableColumn::ForOrdinality(name) => {
                    (name, Type::unsigned_bigint(), JsonContent::Ordinal)
                }
                JsonTableColumn::Named(column) => {
                    let path = literal_value(&column.path.value)?.to_text(self.cx);
                    let (on_empty, on_error) =
                        (fallback(&column.on_empty)?, fallback(&column.on_error)?);
                    let content = match column.exists {
                        true => JsonContent::Exists(path),
                        false => JsonContent::Value { path, on_empty, on_error },
                    };
                    (&column.name, column_type(&column.name.value, &column.r#type)?, content)
                }
            };
            let (name, slot) = (name.value.clone(), self.bindings.slots.allocate(1).start);
            items.push(Item::computed(Expr::slot(slot, ty.clone()), name.clone()));
            rows.columns.push(JsonColumn { name, slot, ty, content });
        }
        Ok(rows)
    }
}

fn fallback(clause: &Option<JsonTableColumnErrorHandling>) -> Result<Option<Value>> {
    Ok(match clause {
        None | Some(JsonTableColumnErrorHandling::Null) => Some(Value::Null),
        Some(JsonTableColumnErrorHandling::Default(text)) => {
            let text = literal_value(&text.value)?;
            Some(sql_types::Json::parse(text.as_str().unwrap_or_default())?.into())
        }
        Some(JsonTableColumnErrorHandling::Error) => None,
    })
}

fn column_type(name: &str, declared: &ast::DataType) -> Result<Type> {
    let text = declared.to_string().to_lowercase();
    let words: Vec<&str> = text.split(['(', ')', ',', ' ']).filter(|w| !w.is_empty()).collect();
    let kind = KINDS.iter().find(|(known, _)| words.first() == Some(known));
    let (_, kind) = kind.ok_or_else(|| Error::unsupported(format_args!("{text} in JSON_TABLE")))?;
    let mut numbers = words.iter().filter_map(|word| word.parse().ok());
    let declaration = Declaration {
        kind: *kind,
        length: numbers.next(),
        scale: numbers.next(),
        unsigned: words.contains(&"unsigned"),
        collation: Collation::DEFAULT,
        ..Declaration::default()
    };
    Type::declare(name, declaration)
}
