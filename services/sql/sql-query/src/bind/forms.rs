//! Finds the syntax in a table's expression that the list of its [calls](super::BoundCall) hides.
//!
//! A comparison of rows, for example, binds as comparisons of their columns. Another server has its
//! own code for it, so equal results of those calls prove nothing about it.

use sql_types::{Kind, Type};

use crate::stack::with_stack;
use crate::syntax::tree::{Call, Case, Expr, Literal};

/// The most characters of a number.
const NUMBER_LENGTH_MAX: usize = 18;

/// The error names the first form that is not plain.
type Verdict = Result<(), &'static str>;

/// It holds a function that returns the type of an expression, unless that is wrong.
pub(super) struct FormCheck<F>(pub F);

impl<'a, F: FnMut(&'a Expr) -> Option<Type>> FormCheck<F> {
    /// Passes only columns, ordinary literals, and calls that are bound as they are written.
    pub(super) fn check_form(&mut self, expr: &'a Expr) -> Verdict {
        with_stack(|| match expr {
            Expr::Column(_) => Ok(()),
            Expr::Literal(literal) => require(is_ordinary(literal), "reading of a literal"),
            Expr::Introduced(it) => {
                let is_ascii = matches!(&it.1, Literal::Text(text) if text.is_ascii());
                let is_text = it.0 == "utf8mb4" || is_ascii && it.0 != "binary";
                require(is_text && is_ordinary(&it.1), "reading of a literal")
            }
            Expr::Cast(cast) => self.check_form(&cast.0),
            Expr::Interval(amount, _) => self.check_form(amount),
            Expr::Call(call) => self.check_call(call),
            Expr::Case(case) => self.check_case(case),
            Expr::Temporal(_) => Err("reading of a literal"),
            Expr::Row(_) => Err("comparison of rows"),
            Expr::Collate(_) => Err("COLLATE"),
            _ => Err("syntax"),
        })
    }

    fn check_call(&mut self, Call { name, args, .. }: &'a Call) -> Verdict {
        match (&**name, &args[..]) {
            ("any_value" | "default" | "values" | "uuid_short", _) => Err("special function"),
            ("not", [Expr::Call(inner)]) if inner.name == "not" => Err("double negation"),
            ("and" | "or", _) => args.iter().try_for_each(|it| self.check_condition(it)),
            ("if", [condition, results @ ..]) => {
                self.check_condition(condition)?;
                results.iter().try_for_each(|it| self.check_result(it))
            }
            ("in" | "between", [left, items @ ..]) => self.check_list(left, items),
            _ => args.iter().try_for_each(|it| self.check_form(it)),
        }
    }

    fn check_case(&mut self, case: &'a Case) -> Verdict {
        let mut tests = case.branches.iter().map(|it| &it.0);
        match &case.operand {
            Some(operand) => {
                let is_simple = self.has_type(operand, |ty| ty.is_integer() || ty.is_text());
                require(is_simple, "CASE with such an operand")?;
                self.check_list(operand, tests)?;
            }
            None => tests.try_for_each(|it| self.check_condition(it))?,
        }
        let mut results = case.branches.iter().map(|it| &it.1).chain(&case.otherwise);
        results.try_for_each(|it| self.check_result(it))
    }

    fn check_list(&mut self, left: &'a Expr, items: impl IntoIterator<Item = &'a Expr>) -> Verdict {
        self.check_form(left)?;
        require(self.has_type(left, |ty| ty.kind != Kind::Json), "comparison of JSON")?;
        items.into_iter().try_for_each(|item| {
            let is_literal = matches!(item, Expr::Literal(_) | Expr::Introduced(_));
            require(is_literal, "comparison with a list of expressions")?;
            self.check_form(item)
        })
    }

    fn check_condition(&mut self, condition: &'a Expr) -> Verdict {
        self.check_form(condition)?;
        require(self.has_type(condition, Type::is_integer), "test of a value that is no integer")
    }

    fn check_result(&mut self, result: &'a Expr) -> Verdict {
        if matches!(result, Expr::Literal(Literal::Null)) {
            Ok(())
        } else {
            self.check_form(result)
        }
    }

    fn has_type(&mut self, expr: &'a Expr, is_such: fn(&Type) -> bool) -> bool {
        self.0(expr).is_some_and(|ty| is_such(&ty))
    }
}

fn is_ordinary(literal: &Literal) -> bool {
    match literal {
        Literal::Boolean(_) => true,
        Literal::Number(digits) => digits.len() <= NUMBER_LENGTH_MAX,
        Literal::Text(text) => {
            !text.contains(|it: char| it.is_control() || it == '\\' || it.len_utf8() > 3)
        }
        _ => false,
    }
}

fn require(holds: bool, form: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(form) }
}
