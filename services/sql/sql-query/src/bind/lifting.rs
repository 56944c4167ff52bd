//! Decides for which literals of a template its plan takes other values.
//!
//! In MySQL a literal and a parameter differ in many ways, so each literal is bound as the constant
//! that it is. It is *lifted* afterwards, if it has come out unchanged in a place where its value
//! decides nothing about the plan: beside a column in a condition, or as the value of a column. It
//! then becomes a parameter of the same type. The plan serves no other value of any other literal.

use std::sync::Arc;

use sql_types::{Charset, Collation, Kind, Type, Value, without_offset};

use super::scope::{Clause, Scopes};
use crate::ir::{Expr, InList, Op, Term};

/// The literals of the template that is being bound.
#[derive(Default)]
pub(crate) struct Literals {
    values: Vec<Value>,
    /// The constants that were made of them and have not been lifted, each with its literal's number.
    constants: Vec<(usize, Expr)>,
    guards: Vec<(usize, Guard)>,
}

/// What the literals of another text must be like for a plan to serve it. Their kinds are the same.
pub(crate) struct Guards(Vec<(usize, Guard)>);

#[derive(Clone)]
enum Guard {
    Any,
    /// A string that every character set holds.
    Ascii,
    /// Such a string that is compared with a DATE, and has no offset to be left out.
    Day,
    /// A string that is compared with a number.
    Digits,
    /// A decimal with this many digits after its point.
    Scale(u8),
    /// A number from whose type that of a sum follows.
    SameType(Type),
    Same(Value),
}

impl Literals {
    pub fn new(values: Vec<Value>) -> Literals {
        Literals { values, ..Literals::default() }
    }

    /// Forgets what has been bound.
    pub fn restarted(self) -> Literals {
        Literals::new(self.values)
    }

    pub(super) fn value(&self, at: usize) -> Option<&Value> {
        self.values.get(at)
    }

    /// Notes the constant that was made of a literal.
    pub(super) fn note(&mut self, at: usize, constant: &Expr) {
        self.constants.push((at, constant.clone()));
    }

    pub fn into_guards(mut self) -> Guards {
        let kept =
            self.constants.iter().map(|(at, _)| (*at, Guard::Same(self.values[*at].clone())));
        self.guards.extend(kept);
        Guards(self.guards)
    }

    /// Returns a parameter for `operand`, if that is a literal which passes the guard.
    fn lift(&mut self, operand: &Expr, guard: Option<Guard>) -> Option<Expr> {
        let is_operand = |(_, it): &(usize, Expr)| std::ptr::eq::<Term>(&**it, &**operand);
        let position = self.constants.iter().rposition(is_operand)?;
        let at = self.constants[position].0;
        // A binary connection makes bytes of a string.
        let is_unchanged = operand.as_constant() == Some(&self.values[at]);
        let guard = guard.filter(|it| is_unchanged && it.admits(&self.values[at]))?;
        self.constants.remove(position);
        if !matches!(guard, Guard::Any) {
            self.guards.push((at, guard));
        }
        Some(Expr::new(Op::Parameter(at), Vec::new(), operand.ty.clone()))
    }

    /// Lifts the values that are compared with `column`, if they are all numbers or all strings.
    fn lift_compared(&mut self, column: &Expr, values: &[Expr]) -> Vec<Option<Expr>> {
        let is_text = values[0].ty.is_text();
        let is_plain = |it: &Expr| it.as_constant().is_some() && it.ty.is_text() == is_text;
        let applies = column.as_slot().is_some() && values.iter().all(is_plain);
        let guard = |value: &Expr| Guard::beside(&column.ty, &value.ty).filter(|_| applies);
        values.iter().map(|value| self.lift(value, guard(value))).collect()
    }
}

impl Guards {
    pub fn admit(&self, values: &[Value]) -> bool {
        self.0.iter().all(|(at, guard)| values.get(*at).is_some_and(|it| guard.admits(it)))
    }
}

impl Guard {
    /// Returns the literals of a type that are all compared with a column in the same way.
    fn beside(column: &Type, literal: &Type) -> Option<Guard> {
        let is_exact = column.is_integer() || column.kind == Kind::Decimal;
        let is_in = |ty: &Type, charset| ty.collation.charset() == charset;
        match literal.kind {
            _ if literal.is_integer() => is_exact.then_some(Guard::Any),
            Kind::Decimal => is_exact.then_some(Guard::Scale(literal.scale)),
            _ if is_exact => Some(Guard::Digits),
            _ if column.kind == Kind::Date => Some(Guard::Day),
            _ if column.has_date() => Some(Guard::Ascii),
            _ if !column.is_text() => None,
            _ if is_in(column, Charset::Utf8mb4) => Some(Guard::Any),
            _ => [Charset::Utf8mb3, Charset::Latin1, Charset::Ascii]
                .into_iter()
                .any(|charset| is_in(column, charset))
                .then_some(Guard::Ascii),
        }
    }

    fn admits(&self, value: &Value) -> bool {
        let type_of = |value| Type::of(value, Collation::Binary);
        match self {
            Guard::Any => true,
            Guard::Ascii => value.as_bytes().is_some_and(|it| it.is_ascii()),
            Guard::Day => {
                value.as_bytes().is_some_and(|it| it.is_ascii() && without_offset(it).is_none())
            }
            Guard::Digits => value.as_bytes().is_some_and(|it| it.iter().all(u8::is_ascii_digit)),
            Guard::Scale(scale) => type_of(value).scale == *scale,
            Guard::SameType(ty) => type_of(value) == *ty,
            // 1.5 equals 1.50, but shows other digits.
            Guard::Same(same) => value == same && type_of(value) == type_of(same),
        }
    }
}

impl Literals {
    /// Lifts the literals of a comparison, a BETWEEN or an IN. Elsewhere than in WHERE and ON, it may
    /// have to be recognized as the same as another, such as a key of GROUP BY.
    pub(super) fn lift_test(&mut self, test: Expr, scopes: &Scopes) -> Expr {
        let clause = scopes.0.last().map(|scope| scope.clause);
        if self.constants.is_empty() || !matches!(clause, Some(Clause::Where | Clause::On)) {
            return test;
        }
        match (&test.op, &test.args[..]) {
            (Op::Call(..), [column, values @ ..]) if !values.is_empty() => {
                let lifted = [None].into_iter().chain(self.lift_compared(column, values));
                test.with_args(lifted.collect()).unwrap_or(test)
            }
            (Op::InList(list), [column]) => {
                let lifted = self.lift_compared(column, &list.items).into_iter();
                let items = lifted.zip(&list.items).map(|(new, old)| new.unwrap_or(old.clone()));
                let (items, comparators) = (items.collect(), list.comparators.clone());
                let list = InList { id: list.id, items, comparators, spelled_out: None };
                Expr::new(Op::InList(Arc::new(list)), test.args.clone(), test.ty.clone())
            }
            _ => test,
        }
    }

    /// Lifts a literal that is assigned to a column, or that is added to one or subtracted from it.
    pub(super) fn lift_assigned(&mut self, value: Expr) -> Expr {
        let lifted = match value.as_call() {
            Some(("+" | "-", [column, step])) if column.as_slot().is_some() => {
                let known = step.as_constant().filter(|_| column.ty.is_numeric());
                let ty = known.map(|it| Type::of(it, Collation::Binary)).filter(Type::is_numeric);
                value.with_args(vec![None, self.lift(step, ty.map(Guard::SameType))])
            }
            _ => self.lift(&value, Some(Guard::Any)),
        };
        lifted.unwrap_or(value)
    }
}
