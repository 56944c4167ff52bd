//! Finds the rows for `document->>'$.path' = 'text'` through a column that is generated from it.
//!
//! The column is not the expression. It may have cut the text short, and it has a collation of its
//! own, while the expression is compared by its bytes, apart from spaces at the end. So the column is
//! searched for whatever it may hold for an equal text, and the condition is still checked.

use sql_types::{Charset, Collation, Comparator, Context, Kind, Type, Value};

use super::plain::call;
use super::restrictions::Restriction;
use crate::ir::{Bound, Choice, Expr, JsonKey, Op, Slot};

/// A longer column is not searched in this way.
const CHARACTERS_MAX: u32 = 1024;

impl JsonKey {
    /// Describes a generated column, if it holds the text at a path. `stored` computes its value.
    pub fn of(column: usize, stored: &Expr) -> Option<JsonKey> {
        let is_unicode = |ty: &Type| ty.is_text() && ty.collation.charset() == Charset::Utf8mb4;
        let (mut value, mut characters) = (stored, stored.ty.length);
        while matches!(value.op, Op::Store(_) | Op::Retype)
            || matches!(value.as_call(), Some(("cast", [_])))
        {
            characters = characters.min(is_unicode(&value.ty).then_some(value.ty.length)?);
            value = &value.args[0];
        }
        let (document, path) = extracted(value)?;
        let (path, collation) = (path.clone(), stored.ty.collation);
        (matches!(stored.ty.kind, Kind::Char | Kind::VarChar) && characters <= CHARACTERS_MAX)
            .then_some(JsonKey { column, document, path, characters, collation })
    }

    /// Returns what `text = value` says about the column. `first` is the table's first slot.
    pub(super) fn restrict(
        &self,
        first: Slot,
        text: &Expr,
        value: &Expr,
    ) -> Option<Vec<Restriction>> {
        let is_by_bytes = text.ty.collation.is_exact()
            && Comparator::new(&text.ty, &value.ty) == Ok(Comparator::of(&text.ty));
        let is_plain = matches!(value.op, Op::Constant(_) | Op::Parameter(_)) && value.ty.is_text();
        if extracted(text)? != (first + self.document, &self.path) || !is_by_bytes || !is_plain {
            return None;
        }
        let kept = computed("left", vec![value.clone(), Expr::integer(self.characters.into())])?;
        if self.collation.pads() {
            return Some(vec![Restriction::Equal(Choice::List(vec![kept]))]);
        }
        let spaces = Value::from(" ".repeat(self.characters as usize));
        let spaces = Expr::constant(spaces.clone(), Type::of(&spaces, Collation::DEFAULT));
        let least = computed("rtrim", vec![kept])?;
        let greatest = computed("concat", vec![least.clone(), spaces])?;
        Some(vec![
            Restriction::Bound(Bound::Lower { value: least, inclusive: true }),
            Restriction::Bound(Bound::Upper { value: greatest, inclusive: true }),
        ])
    }
}

/// Returns the column and the path of `->>`, or of JSON_UNQUOTE around JSON_EXTRACT.
pub(super) fn extracted(text: &Expr) -> Option<(Slot, &Value)> {
    let arguments = match text.as_call()? {
        ("->>", arguments) => arguments,
        ("json_unquote", [inner]) if let ("json_extract" | "->", all) = inner.as_call()? => all,
        _ => return None,
    };
    place(arguments)
}

/// Returns the column and the path among the arguments of JSON_EXTRACT.
pub(super) fn place(arguments: &[Expr]) -> Option<(Slot, &Value)> {
    let [document, path] = arguments else { return None };
    document.as_slot().filter(|_| document.ty.kind == Kind::Json).zip(path.as_constant())
}

/// Makes a call, or a constant of it, which the estimates can use.
fn computed(name: &str, args: Vec<Expr>) -> Option<Expr> {
    let call = call(name, args)?;
    let value = call.computed(|_, _| true, &Context::default());
    Some(value.map_or_else(|| call.clone(), |value| Expr::constant(value, call.ty.clone())))
}
