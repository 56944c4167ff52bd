//! The expressions whose values are certain.
//!
//! Exact arithmetic gives the mathematical result or an error, and that of doubles is IEEE 754's.
//! A division is missing, because no event has `div_precision_increment`. So are nearly all
//! functions, since servers disagree about their edge cases.

use sql_types::{Argument, Charset, Collation, Function, Kind, Type, Value};

use super::conversions::{self, is_exact, is_plain_text, is_real, plain_number};
use super::{Checked, Inputs, ONE_TABLE, refuse, require};
use crate::schema::Table;
use crate::stack::with_stack;
use crate::syntax::tree::{Call, Case, Expr, Literal, Temporal};
use crate::values::literal_value;

const CLOCKS: [&str; 9] = [
    "now",
    "current_timestamp",
    "localtime",
    "localtimestamp",
    "utc_timestamp",
    "curdate",
    "current_date",
    "utc_date",
    "curtime",
];
const UNITS: [&str; 7] = ["SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "YEAR"];
/// A decimal type that has reached these may have lost digits, and MariaDB keeps more.
const DECIMAL_MAX: (u32, u8) = (65, 30);

/// An expression that has been accepted.
#[derive(Clone)]
pub(super) struct Term {
    pub ty: Type,
    pub constant: Option<Value>,
    pub origin: Origin,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    Column,
    Literal,
    Computed,
}

/// The columns that an expression may read.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Readable {
    /// Servers compute generated columns at different points of a list of assignments.
    Plain,
    /// A virtual column stands for an expression that has not been checked.
    Stored,
    All,
}

pub(super) struct Scope<'a> {
    pub inputs: Inputs<'a>,
    pub table: Option<&'a Table>,
    pub readable: Readable,
}

impl Term {
    pub fn computed(ty: Type) -> Term {
        Term { ty, constant: None, origin: Origin::Computed }
    }

    fn literal(value: Value, collation: Collation) -> Term {
        Term { ty: Type::of(&value, collation), constant: Some(value), origin: Origin::Literal }
    }

    pub fn is_column(&self) -> bool {
        self.origin == Origin::Column
    }

    pub fn is_null(&self) -> bool {
        self.ty.kind == Kind::Null || self.constant.as_ref().is_some_and(Value::is_null)
    }

    /// The text of a constant that is no binary string.
    pub fn text(&self) -> Option<&str> {
        self.constant.as_ref().filter(|it| matches!(it, Value::Text(_)))?.as_str()
    }

    /// The value of a constant integer.
    pub fn integer(&self) -> Option<i128> {
        match self.constant {
            Some(Value::Int(number)) => Some(number.into()),
            Some(Value::UInt(number)) => Some(number.into()),
            _ => None,
        }
    }

    /// The same, if it may be in quotes.
    pub fn quoted_integer(&self) -> Option<i128> {
        self.integer().or_else(|| self.text().filter(|it| plain_number(it).is_some())?.parse().ok())
    }
}

impl Scope<'_> {
    pub fn condition(&self, expr: &Expr) -> Checked<()> {
        let term = self.term(expr)?;
        require(term.is_null() || is_exact(&term.ty), "the truth of what is no exact number")
    }

    pub fn term(&self, expr: &Expr) -> Checked<Term> {
        with_stack(|| match expr {
            Expr::Literal(literal) => self.literal(literal),
            Expr::Introduced(introduced) => introduced_literal(&introduced.0, &introduced.1),
            Expr::Temporal(temporal) => date_literal(temporal),
            Expr::Column(path) => self.column(&path[path.len() - 1].value),
            Expr::UserVariable(name) => self.variable(name),
            Expr::Call(call) if call.over.is_none() => self.call(call),
            Expr::Case(case) => self.case(case),
            Expr::SystemVariable(_) => refuse("a system variable"),
            Expr::Assign(_) => refuse("the order of assignments to a user variable"),
            Expr::StoredCall(_) => refuse("a stored function"),
            Expr::Cast(_) | Expr::Collate(_) => refuse("how the source runs a cast or COLLATE"),
            Expr::Match(_) => refuse("a full-text search"),
            _ => refuse(ONE_TABLE),
        })
    }

    pub fn column(&self, name: &str) -> Checked<Term> {
        let column = self.table.and_then(|it| Some(&it.columns[it.column_named(name)?]));
        let Some(column) = column else {
            return refuse(format!("the row that {name} is read from"));
        };
        let is_readable = match self.readable {
            Readable::Plain => column.generated.is_none(),
            Readable::Stored => !column.is_virtual(),
            Readable::All => true,
        };
        if !is_readable {
            return refuse(format!("how the source computes the column {name}"));
        }
        Ok(Term { ty: column.ty.clone(), constant: None, origin: Origin::Column })
    }

    fn literal(&self, literal: &Literal) -> Checked<Term> {
        require(!matches!(literal, Literal::Parameter(_)), "a parameter")?;
        let collation = self.inputs.cx.collation;
        let value = match literal_value(literal)? {
            Value::Text(bytes) if collation == Collation::Binary => Value::Binary(bytes),
            value => value,
        };
        let term = Term::literal(value, collation);
        let is_valid = term.text().is_none_or(|it| conversions::holds(collation.charset(), it));
        require(is_valid, "a character that the connection's character set lacks")?;
        check_digits(term)
    }

    fn variable(&self, name: &str) -> Checked<Term> {
        let lower = name.to_lowercase();
        match self.inputs.variables.iter().rev().find(|it| it.0 == lower) {
            Some((_, (value, ty))) => {
                check_digits(Term { constant: Some(value.clone()), ..Term::computed(ty.clone()) })
            }
            None => refuse("a value of the session"),
        }
    }

    fn terms<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Checked<Vec<Term>> {
        exprs.into_iter().map(|it| self.term(it)).collect()
    }

    fn call(&self, call: &Call) -> Checked<Term> {
        let (name, args, cx) = (&*call.name, &call.args[..], self.inputs.cx);
        match (name, args) {
            ("and" | "or" | "not" | "istrue" | "isfalse", _) => {
                args.iter().try_for_each(|it| self.condition(it))?;
            }
            ("=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>" | "in" | "between", _) => {
                conversions::compare(name, &self.terms(args)?, cx)?;
            }
            ("like", [subject, pattern]) => {
                conversions::like(&self.term(subject)?, &self.term(pattern)?, cx)?;
            }
            ("isnull", [operand]) => {
                let Term { ty, origin, .. } = self.term(operand)?;
                let may_find_zero = origin == Origin::Column && ty.has_date() && !ty.nullable;
                require(!may_find_zero, "whether IS NULL finds a zero date")?;
            }
            _ => return self.value(name, args),
        }
        Ok(Term::computed(Type::boolean()))
    }

    fn value(&self, name: &str, args: &[Expr]) -> Checked<Term> {
        match (name, args) {
            ("values", [column @ Expr::Column(_)]) => self.term(column),
            ("last_insert_id", []) if self.inputs.has_last_insert_id => {
                Ok(Term::computed(Type::unsigned_bigint()))
            }
            ("if", [condition, results @ ..]) => {
                self.condition(condition)?;
                choice(&self.terms(results)?)
            }
            ("ifnull" | "coalesce", _) => choice(&self.terms(args)?),
            ("+" | "date_add", [date, Expr::Interval(amount, unit)]) => {
                self.shift("date_add", date, amount, unit)
            }
            ("-" | "date_sub", [date, Expr::Interval(amount, unit)]) => {
                self.shift("date_sub", date, amount, unit)
            }
            ("date", [time]) => {
                let time = self.term(time)?;
                require(time.ty.has_date(), "how the source reads a date in DATE()")?;
                self.apply(name, vec![time])
            }
            ("unix_timestamp", []) => self.apply(name, Vec::new()),
            _ if CLOCKS.contains(&name) => self.apply(name, self.terms(args)?),
            ("+" | "-" | "*" | "div" | "%" | "mod" | "&" | "|", _)
            | ("abs" | "round" | "greatest" | "least" | "concat", _) => {
                let terms = self.terms(args)?;
                if !accepts(name, &terms) {
                    let (name, types) = (name.to_uppercase(), conversions::type_names(&terms));
                    return refuse(format!("how the source computes {name}() of {types}"));
                }
                self.apply(name, terms)
            }
            ("/", _) => refuse("div_precision_increment"),
            _ => refuse(format!("{}()", name.to_uppercase())),
        }
    }

    fn case(&self, case: &Case) -> Checked<Term> {
        let operand = case.operand.as_ref().map(|it| self.term(it)).transpose()?;
        let conditions = case.branches.iter().map(|(condition, _)| condition);
        match operand {
            // As for IN, one type is chosen for all comparisons.
            Some(operand) => {
                let terms = [vec![operand], self.terms(conditions)?].concat();
                conversions::compare("case", &terms, self.inputs.cx)?;
            }
            None => conditions.into_iter().try_for_each(|it| self.condition(it))?,
        }
        choice(&self.terms(case.branches.iter().map(|(_, it)| it).chain(&case.otherwise))?)
    }

    fn shift(&self, name: &str, date: &Expr, amount: &Expr, unit: &str) -> Checked<Term> {
        let (date, amount) = (self.term(date)?, self.term(amount)?);
        let is_whole = amount.ty.is_integer() || amount.quoted_integer().is_some();
        let is_known = date.ty.has_date() && is_whole && UNITS.contains(&unit);
        require(is_known, "how the source adds such an interval")?;
        self.apply(name, vec![date, amount, Term::literal(unit.into(), Collation::DEFAULT)])
    }

    /// The result of a function whose arguments have been accepted.
    fn apply(&self, name: &str, terms: Vec<Term>) -> Checked<Term> {
        let is_signed_literal =
            matches!((name, &terms[..]), ("-", [it]) if it.origin == Origin::Literal);
        let arguments =
            terms.into_iter().map(|Term { ty, constant, .. }| Argument { ty, constant });
        let arguments = Vec::from_iter(arguments);
        let function = Function::resolve(name, &arguments, self.inputs.cx)?;
        let values: Option<Vec<Value>> = arguments.into_iter().map(|it| it.constant).collect();
        let strict = self.inputs.cx.quiet_and_strict();
        let constant = values.map(|values| function.call(&values, &strict)).transpose();
        let constant = constant.or_else(conversions::unfit)?;
        let origin = if is_signed_literal { Origin::Literal } else { Origin::Computed };
        check_digits(Term { ty: function.ty.clone(), constant, origin })
    }
}

fn accepts(name: &str, terms: &[Term]) -> bool {
    let all = |holds: fn(&Term) -> bool| terms.iter().all(|it| it.is_null() || holds(it));
    match (name, terms) {
        // Drivers put numbers in quotes, and every server reads those as doubles.
        ("+" | "-" | "*", _) => {
            all(|it| it.ty.is_numeric() || it.text().is_some_and(|it| plain_number(it).is_some()))
        }
        ("div" | "%" | "mod", [number, divisor]) => {
            number.ty.is_integer() && divisor.integer().is_some_and(|it| it > 0)
        }
        ("&" | "|", _) => all(|it| it.ty.is_integer()),
        ("round", [number, digits]) => {
            is_exact(&number.ty) && digits.integer().is_some_and(|it| (0..20).contains(&it))
        }
        ("abs" | "round" | "greatest" | "least", _) => all(|it| is_exact(&it.ty)),
        ("concat", _) => {
            all(|it| is_plain_text(&it.ty) || conversions::prints_alike(&it.ty))
                && conversions::share_collation(terms)
        }
        _ => false,
    }
}

/// The results of a conditional must not need a conversion that could change one.
fn choice(results: &[Term]) -> Checked<Term> {
    let all = |holds: fn(&Type) -> bool| results.iter().all(|it| it.is_null() || holds(&it.ty));
    let is_alike = all(|ty| ty.kind == Kind::DateTime)
        || all(is_plain_text) && conversions::share_collation(results)
        || all(|ty| is_exact(ty) && !ty.zerofill || is_real(ty) && ty.kind == Kind::Double);
    if !is_alike {
        return refuse(format!("the common type of {}", conversions::type_names(results)));
    }
    let types = Vec::from_iter(results.iter().map(|it| it.ty.clone()));
    check_digits(Term::computed(Type::unify(&types, "case")?))
}

fn check_digits(term: Term) -> Checked<Term> {
    let Type { kind, length, scale, .. } = term.ty;
    let is_full = kind == Kind::Decimal && (length >= DECIMAL_MAX.0 || scale >= DECIMAL_MAX.1);
    require(!is_full, "how many digits the source's decimals have").map(|()| term)
}

fn introduced_literal(charset: &str, literal: &Literal) -> Checked<Term> {
    let value = literal_value(literal)?;
    match (Charset::from_name(charset)?, value.as_bytes(), value.as_str()) {
        (Charset::Binary, Some(bytes), _) => {
            Ok(Term::literal(Value::Binary(bytes.clone()), Collation::Binary))
        }
        (charset @ (Charset::Utf8mb4 | Charset::Utf8mb3), _, Some(text))
            if conversions::holds(charset, text) =>
        {
            Ok(Term::literal(text.into(), charset.default_collation()))
        }
        _ => refuse(format!("how the source reads a string after _{charset}")),
    }
}

fn date_literal(Temporal { kind, text, .. }: &Temporal) -> Checked<Term> {
    let value = match (*kind, conversions::plain_date(text), text.len()) {
        ("date", Some(date), 10) => Value::Date(date),
        ("timestamp", Some(time), 19..) => Value::DateTime(time),
        _ => return refuse(format!("how the source reads {} '{text:.40}'", kind.to_uppercase())),
    };
    Ok(Term::literal(value, Collation::Binary))
}
