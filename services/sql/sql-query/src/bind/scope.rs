//! The names that a query can see, and the rules by which they resolve.

use std::collections::BTreeMap;

use sql_types::{Error, Result};

use super::branches::as_kept;
use super::collected::{Aggregates, Windows};
use super::privileges::Locking;
use crate::ir::{Expr, Item, Joined, Slot, Source};
use crate::plan::Slots;
use crate::schema::same_name;
use crate::syntax::rewrite::ColumnName;
use crate::syntax::tree::{Expr as Syntax, Ident, Span};

/// The clause that is being bound.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Clause {
    #[default]
    From,
    On,
    Where,
    Items,
    Group,
    Having,
    Order,
    /// SET and VALUES.
    Assignment,
}

impl Clause {
    pub(super) fn name(self) -> &'static str {
        match self {
            Clause::From => "from clause",
            Clause::On => "on clause",
            Clause::Where => "where clause",
            Clause::Items | Clause::Assignment => "field list",
            Clause::Group => "group statement",
            Clause::Having => "having clause",
            Clause::Order => "order clause",
        }
    }

    pub(super) fn allows_aggregates(self) -> bool {
        matches!(self, Clause::Items | Clause::Having | Clause::Order)
    }
}

/// A column of a table in the FROM clause.
#[derive(Clone)]
pub(crate) struct Field {
    pub item: Item,
    /// Empty for a derived table.
    pub database: String,
    /// Its position in its table.
    pub ordinal: usize,
    /// `*` leaves it out.
    pub invisible: bool,
    /// USING has merged it with another column, so it needs its table's name.
    pub shadowed: bool,
    /// A result column takes the spelling of the definition, as for views.
    pub keeps_spelling: bool,
}

impl Field {
    pub fn new(item: Item, database: &str, ordinal: usize) -> Field {
        let database = database.to_owned();
        Field { item, database, ordinal, invisible: false, shadowed: false, keeps_spelling: false }
    }

    /// `qualifiers` is empty, a table, or a database and a table.
    pub fn belongs_to(&self, qualifiers: &[&str]) -> bool {
        // The names in information_schema have no case.
        let same = |known: &str, given: &str| {
            known == given || (self.database == "information_schema" && same_name(known, given))
        };
        match qualifiers {
            [] => !self.shadowed,
            [table] => same(&self.item.table_alias, table),
            [database, table] => same(&self.database, database) && self.belongs_to(&[table]),
            _ => false,
        }
    }
}

/// Where the expression that is being bound stands in its clause. If only AND, OR and NOT lie above
/// an expression, it has the truth value with which it helps a row to pass.
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    pub own: Option<bool>,
    pub operands: Option<bool>,
}

impl Position {
    /// The position of one of the operands.
    pub fn of(self, operand: &Syntax) -> Position {
        let operands = match operand {
            Syntax::Call(call) if matches!(&*call.name, "and" | "or") => self.operands,
            Syntax::Call(call) if &*call.name == "not" => self.operands.map(|it| !it),
            _ => None,
        };
        Position { own: self.operands, operands }
    }
}

/// One SELECT, or the tables of one write.
#[derive(Default)]
pub(crate) struct Scope<'a> {
    pub clause: Clause,
    /// The fields in the order of `SELECT *`.
    pub fields: Vec<Field>,
    /// Fields before this position are out of sight, as tables outside a join are for its ON.
    pub first_visible: usize,
    pub items: Vec<Item>,
    /// While a view is expanded: the places of the items in its text, by position.
    pub item_spans: BTreeMap<usize, Span>,
    pub group_keys: Vec<Expr>,
    pub aggregates: Aggregates,
    pub position: Position,
    /// How often a name has resolved to this scope.
    pub references: usize,
    pub windows: Windows<'a>,
    pub early: Vec<(Slot, Expr)>,
    pub late: Vec<(Slot, Expr)>,
    pub locking: Locking<'a>,
}

impl Scope<'_> {
    pub fn new(clause: Clause) -> Self {
        Scope { clause, position: Position { own: None, operands: Some(true) }, ..Scope::default() }
    }

    /// Returns a select item for use in another clause.
    pub(super) fn select_item(&mut self, at: usize, slots: &mut Slots) -> Result<Item> {
        let Item { expr, name, .. } = self.items[at].clone();
        let windowed = expr.reads(|slot| self.windows.has(slot));
        let aggregated = expr.reads(|slot| self.aggregates.has(slot));
        if self.clause == Clause::Group && (windowed || aggregated) {
            return Err(Error::new(1056, format!("Can't group on '{name}'")));
        }
        if windowed
            && (self.clause != Clause::Order || self.aggregates.is_inside || self.windows.is_inside)
        {
            let message = format!(
                "You cannot use the alias '{name}' of an expression containing a window function \
                 in this context.'"
            );
            return Err(Error::new(3594, message));
        }
        if aggregated && self.aggregates.is_inside {
            return Err(Error::new(1111, "Invalid use of group function"));
        }
        // The column of a merged view is a key as it is, so that its other uses are found to be one.
        let is_column = || self.fields.iter().any(|field| field.item.expr.is_same(&expr));
        if expr.volatile && !windowed && !(self.clause == Clause::Group && is_column()) {
            let slot = slots.allocate_used();
            self.items[at].expr = Expr::slot(slot, expr.ty.clone());
            let early = self.clause == Clause::Group || self.aggregates.is_inside;
            if early { &mut self.early } else { &mut self.late }.push((slot, expr));
        }
        let item = self.items[at].clone();
        let is_sorted_late = self.clause == Clause::Order && !self.aggregates.calls.is_empty();
        let is_kept = (self.clause == Clause::Having || is_sorted_late)
            && !self.aggregates.is_inside
            && self.group_keys.iter().any(|key| key.is_same(&item.expr));
        Ok(if is_kept { Item { expr: as_kept(item.expr.clone()), ..item } } else { item })
    }

    pub fn field(&self, path: &[&str]) -> Result<Option<&Field>> {
        let Some((name, qualifiers)) = path.split_last() else { return Ok(None) };
        let mut found = self.fields[self.first_visible..]
            .iter()
            .filter(|field| same_name(&field.item.name, name) && field.belongs_to(qualifiers));
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(ambiguous(&path.join("."), self.clause)),
            (field, _) => Ok(field),
        }
    }

    /// In ORDER BY, returns the position of another select item that has the name of `field`.
    pub(super) fn hidden_alias(&self, field: &Field) -> Option<usize> {
        // The result of a set operation has no name, and gains no columns.
        if self.clause != Clause::Order || field.item.table_alias.is_empty() {
            return None;
        }
        let at = self.item(&field.item.name).ok()??;
        (!self.items[at].expr.is_same(&field.item.expr)).then_some(at)
    }

    /// Returns the position of the select item with this name.
    pub fn item(&self, name: &str) -> Result<Option<usize>> {
        let named = self.items.iter().enumerate().filter(|(_, item)| same_name(&item.name, name));
        let mut named = named.map(|(at, item)| (at, &item.expr));
        let Some((at, first)) = named.next() else { return Ok(None) };
        if named.any(|(_, other)| !other.is_same(first)) {
            return Err(ambiguous(name, self.clause));
        }
        Ok(Some(at))
    }

    /// Returns the columns by which NATURAL joins the fields from `start` with those from `middle`.
    pub(super) fn common_names(&self, start: usize, middle: usize) -> Vec<String> {
        let (left, right) = self.fields[start..].split_at(middle - start);
        let shown = |field: &&Field| !field.shadowed && !field.invisible;
        let names = left.iter().filter(shown).map(|field| field.item.name.clone());
        let in_right = |name: &String| {
            right.iter().filter(shown).any(|field| same_name(&field.item.name, name))
        };
        names.filter(in_right).collect()
    }

    pub(super) fn resolve(&self, path: &[&str], innermost: bool) -> Result<Option<Resolved>> {
        let item = || match path {
            [name] => Ok(self.item(name)?.map(Resolved::Item)),
            _ => Ok(None),
        };
        let found = |field: &Field| Ok(Some(Resolved::Field(field.clone())));
        if self.clause == Clause::Having && innermost && !self.aggregates.is_inside {
            // HAVING sees only grouping keys and select items, and prefers the keys.
            let field = self.field(path);
            let same =
                |expr: &Expr| matches!(field, Ok(Some(field)) if field.item.expr.is_same(expr));
            if !self.group_keys.iter().any(same) {
                if let Some(item) = item()? {
                    return Ok(Some(item));
                }
                if !self.items.iter().any(|item| same(&item.expr)) {
                    return field.map(|_| None);
                }
            }
            return field?.map_or(Ok(None), found);
        }
        let sees_items = match self.clause {
            Clause::Group | Clause::Having | Clause::Order => true,
            Clause::Items => !innermost,
            _ => false,
        };
        match self.field(path) {
            Ok(Some(field)) => found(field),
            Ok(None) if sees_items => item(),
            Err(ambiguity) if sees_items => item()?.map(Some).ok_or(ambiguity),
            other => other.map(|_| None),
        }
    }
}

pub(super) fn ambiguous(name: &str, clause: Clause) -> Error {
    Error::new(1052, format!("Column '{name}' in {} is ambiguous", clause.name()))
}

pub(crate) fn names(path: &[Ident]) -> Vec<&str> {
    path.iter().map(|part| part.value.as_str()).collect()
}

pub(super) enum Resolved {
    Field(Field),
    Item(usize),
}

/// The enclosing queries, innermost last.
#[derive(Default)]
pub(crate) struct Scopes<'a>(pub(super) Vec<Scope<'a>>);

impl<'a> Scopes<'a> {
    pub fn enter(&mut self, scope: Scope<'a>) {
        self.0.push(scope);
    }

    pub fn current(&mut self) -> &mut Scope<'a> {
        self.0.last_mut().expect("expressions are bound within a scope")
    }

    /// Returns the fields of all scopes.
    pub(super) fn fields(&self) -> impl Iterator<Item = &Field> {
        self.0.iter().flat_map(|scope| &scope.fields)
    }

    pub(super) fn has_aggregate(&self, slot: Slot) -> bool {
        self.0.iter().any(|scope| scope.aggregates.has(slot))
    }

    /// Adds the columns of one table to the current scope.
    pub fn add_fields(&mut self, fields: Vec<Field>) -> Result<()> {
        let known = &mut self.current().fields;
        if let Some(Field { item, database, .. }) = fields.first() {
            let clashes = |other: &Field| {
                other.item.table_alias == item.table_alias
                    && (other.database == *database
                        || other.database.is_empty()
                        || database.is_empty())
            };
            if known.iter().any(clashes) {
                return Err(duplicate_alias(&item.table_alias));
            }
        }
        known.extend(fields);
        Ok(())
    }

    /// The same for a table that is to be joined.
    pub(super) fn add_table(&mut self, (source, fields): (Source, Vec<Field>)) -> Result<Joined> {
        self.add_fields(fields).map(|()| Joined::of(source))
    }

    /// Returns whether an index has this column of the innermost query.
    pub(super) fn has_index(&self, column: &Expr) -> bool {
        let scope = self.0.last();
        let items = scope.into_iter().flat_map(|scope| &scope.fields).map(|field| &field.item);
        let mut own = items.filter(|it| column.as_slot().is_some() && it.expr.is_same(column));
        own.find_map(|item| item.origin.as_ref()).is_some_and(|(table, at)| {
            let mut parts = table.indexes.iter().flat_map(|index| &index.parts);
            parts.any(|part| part.column == table.columns[*at].id)
        })
    }

    /// Returns the names by which a select list can refer to these fields.
    pub(super) fn full_names(&self, fields: &[Field]) -> Vec<ColumnName> {
        let name = |field: &Field| [self.qualifiers(field), vec![field.item.name.clone()]].concat();
        fields.iter().map(name).collect()
    }

    /// Returns the field's table, after its database if another database has such a table in sight.
    pub(super) fn qualifiers(&self, field: &Field) -> Vec<String> {
        let (database, table) = (&field.database, &field.item.table_alias);
        let mut fields = self.fields();
        let is_shared = !database.is_empty()
            && fields.any(|other| other.item.table_alias == *table && other.database != *database);
        is_shared.then_some(database).into_iter().chain([table]).cloned().collect()
    }
}

pub(super) fn duplicate_alias(alias: &str) -> Error {
    Error::new(1066, format!("Not unique table/alias: '{alias}'"))
}
