//! Puts an indexed numeric column in the place of the `document->>'$.path'` that it is generated
//! from, where a condition compares that with constants.
//!
//! MySQL does so if the constants are numbers of the column's class: integers, decimals or doubles.
//! The column then decides, so an INT that holds 7 for the value 7.4 equals 7, and two large ids
//! that are the same double are told apart.

use std::sync::Arc;

use sql_types::{Comparator, Kind, Type};

use super::Slots;
use super::json_keys::{extracted, place};
use super::plain::call;
use crate::ir::{Comparison, Expr, InList, Joined, JsonNumber, Op, SourceKind};
use crate::stack::with_stack;

/// A column that has a usable index. Its `document` is a slot.
type Candidate = (JsonNumber, Expr);

impl JsonNumber {
    /// Describes a generated column, if it holds the number at a path. `stored` computes its value.
    pub fn of(column: usize, stored: &Expr) -> Option<JsonNumber> {
        JsonNumber::read_by(column, stored.args.first().filter(|_| stored.ty.is_numeric())?)
    }

    fn read_by(column: usize, mut value: &Expr) -> Option<JsonNumber> {
        let mut cast = None;
        if let Some(("cast", [inner])) = value.as_call().filter(|_| value.ty.is_numeric()) {
            (cast, value) = (Some(value.ty.clone()), inner);
        }
        let ((document, path), is_unquoted) = match value.as_call()? {
            ("json_extract" | "->", arguments) => (place(arguments)?, false),
            _ => (extracted(value)?, true),
        };
        Some(JsonNumber { column, document, path: path.clone(), is_unquoted, cast })
    }

    /// Whether an operand is the column's expression, perhaps without its cast or its unquoting.
    fn stands_for(&self, operand: &JsonNumber) -> bool {
        let class = |ty: &Type| (ty.kind, ty.unsigned, ty.scale);
        let has_same_cast = operand.is_unquoted == self.is_unquoted
            && operand.cast.as_ref().map(class) == self.cast.as_ref().map(class);
        (self.document, &self.path) == (operand.document, &operand.path)
            && (has_same_cast
                || operand.cast.is_none() && (self.is_unquoted || !operand.is_unquoted))
    }
}

/// Rewrites the conditions of inner joins and of WHERE. As in MySQL, those of outer joins stay.
pub(super) fn use_json_numbers(joined: &mut Joined, slots: &mut Slots) {
    let mut candidates = Vec::new();
    for source in joined.sources() {
        let SourceKind::Stored(table) = &source.kind else { continue };
        let (layout, first) = (&table.layout, source.slots.start);
        for number in &table.json_numbers {
            let usable = layout.indexes.iter().zip(&table.usable).filter(|(_, usable)| **usable);
            if usable.flat_map(|(index, _)| &index.parts).any(|it| it.column == number.column) {
                let ty = layout.table.columns[number.column].ty.clone();
                let column = Expr::slot(first + number.column, ty);
                let document = first + number.document;
                candidates.push((JsonNumber { document, ..number.clone() }, column));
            }
        }
    }
    for condition in joined.conditions.iter_mut().filter(|_| !candidates.is_empty()) {
        if let Some(new) = rewritten(condition, false, &candidates) {
            new.visit_slots(&mut |slot| slots.mark_used(slot));
            *condition = new;
        }
    }
}

fn rewritten(test: &Expr, is_negated: bool, candidates: &[Candidate]) -> Option<Expr> {
    let within = |is_negated| {
        let args = test.args.iter().map(|it| with_stack(|| rewritten(it, is_negated, candidates)));
        test.with_args(args.collect())
    };
    match (&test.op, test.as_call()) {
        (Op::And | Op::Or, _) => within(is_negated),
        (_, Some(("not", _))) => within(!is_negated),
        (Op::InList(list), _) if let [operand] = &test.args[..] => {
            let column = column_for(operand, &list.items, candidates)?;
            let (items, comparators) = (list.items.clone(), vec![Comparator::of(&column.ty)]);
            let list = InList { id: list.id, items, comparators, spelled_out: None };
            Some(Expr::new(Op::InList(Arc::new(list)), vec![column], test.ty.clone()))
        }
        (_, Some((name @ ("in" | "between"), [operand, values @ ..]))) => {
            call(name, [&[column_for(operand, values, candidates)?], values].concat())
        }
        (_, Some((name, [a, b]))) => {
            let comparison = Comparison::named(name)?;
            if (if is_negated { comparison.negated() } else { comparison }) == Comparison::NotEqual
            {
                return None;
            }
            let column =
                |operand, value| column_for(operand, std::slice::from_ref(value), candidates);
            match column(a, b) {
                Some(column) => call(name, vec![column, b.clone()]),
                None => call(name, vec![a.clone(), column(b, a)?]),
            }
        }
        _ => None,
    }
}

/// Returns the column that is compared with `values` instead of `operand`.
fn column_for(operand: &Expr, values: &[Expr], candidates: &[Candidate]) -> Option<Expr> {
    // Some comparisons have made a double of it.
    let is_converted = matches!(operand.op, Op::Convert) && operand.ty.kind == Kind::Double;
    let operand = JsonNumber::read_by(0, if is_converted { &operand.args[0] } else { operand })?;
    let class = |ty: &Type| (ty.is_numeric(), ty.is_integer(), ty.kind == Kind::Decimal);
    let fits = |(number, column): &&Candidate| {
        number.stands_for(&operand)
            && values.iter().all(|it| it.is_fixed() && class(&it.ty) == class(&column.ty))
    };
    candidates.iter().find(fits).map(|(_, column)| column.clone())
}
