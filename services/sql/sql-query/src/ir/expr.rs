//! Expressions whose names are resolved and whose types are known.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use sql_types::work::report;
use sql_types::{Charset, Comparator, Context, Function, Type, Value};

use super::partition::Partitioner;
use super::{Alternatives, Node, Rows};
use crate::fulltext::Match;
use crate::programs::StoredCall;
use crate::stack::with_stack;

const VISIT_WORK: usize = 5;

/// The name of the implicit cast that gives a number the zeros that its column shows.
pub(crate) const PADDED: &str = "padded";

/// An index into the values of a running statement.
pub(crate) type Slot = usize;

/// Names something that a running statement computes once and keeps.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct CacheId(u64);

impl CacheId {
    pub fn new() -> CacheId {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        CacheId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// An expression. Clones share their nodes.
#[derive(Clone)]
pub(crate) struct Expr(Arc<Term>);

#[derive(Clone)]
pub(crate) struct Term {
    pub op: Op,
    pub args: Vec<Expr>,
    pub ty: Type,
    /// Whether evaluation may wait, for a subquery or for the session.
    pub waits: bool,
    /// Whether two evaluations on the same row may differ or have effects.
    pub volatile: bool,
    pub height: usize,
    /// The number of nodes, counting shared ones each time.
    pub size: usize,
}

#[derive(Clone)]
pub(crate) enum Op {
    Constant(Value),
    Parameter(usize),
    /// A variable of the stored program that runs.
    Local(usize),
    Slot(Slot),
    /// An operator or function of `sql_types`, by its lower-case name.
    Call(String, Function),
    And,
    Or,
    /// Pairs of a condition and a result, then the ELSE.
    Case,
    Coalesce,
    /// Whether its argument is not NULL.
    Present,
    /// Converts its argument to the expression's type, which `Type::unify` made.
    Convert,
    /// Stores its argument as if into a column of this name and of the expression's type.
    Store(String),
    /// Like `Store`, but in strict mode a value that does not fit is an error even in a query.
    Fit(String),
    /// Returns its argument under another type, as COLLATE does.
    Retype,
    /// Returns a binary string that is about to become part of a text. It must be UTF-8.
    ValidText,
    /// Returns a text that is about to get this character set. If it cannot, the error has this code.
    ValidIn(Charset, u16),
    /// Returns its argument, which need not depend on the grouping keys.
    AnyValue,
    /// Returns its argument, in whose results the dates that the reader refuses count as NULL.
    /// If its type is NOT NULL, the zero date takes the place of a NULL that remains.
    ReadDate(sql_types::DateReading),
    /// Returns its argument, and keeps it for `Kept`.
    Keep(CacheId),
    Kept(CacheId),
    /// Looks its arguments up in a long list of constants and parameters.
    InList(Arc<InList>),
    /// The relevance of a row for a full-text query.
    Match(Arc<Match>),
    /// Whether the columns that are its arguments put a row into the selected partitions.
    InPartitions(Arc<Partitioner>),
    UserVariable(String),
    /// A variable that was an integer, as text. A fraction that it has got since is rounded.
    IntegerVariableText(String),
    Assign(String),
    /// A session's variable that a stored function may set. It is read once, when it is reached.
    SystemVariable(String, CacheId),
    /// A function that the session implements.
    Session(String),
    /// A stored function.
    Stored(Arc<StoredCall>),
    /// `GROUPING(…)`, until the binder has found its arguments among the keys.
    Grouping,
    /// One column of the only row of a subquery.
    Scalar(Arc<Subquery>, usize),
    Exists(Arc<Subquery>),
    /// Compares its arguments with each row of a subquery.
    Any(Arc<Subquery>, Comparison, Vec<Comparator>),
}

pub(crate) struct InList {
    pub id: CacheId,
    /// The values of all rows of the list, one row after the other.
    pub items: Vec<Expr>,
    /// One for each column.
    pub comparators: Vec<Comparator>,
    /// For rows of several columns: the same condition with OR and AND, for the planner.
    pub spelled_out: Option<Expr>,
}

pub(crate) struct Subquery {
    pub id: CacheId,
    pub rows: Rows,
    /// The slots of enclosing queries that it reads. Its result is reused while they are unchanged.
    pub outer: Vec<Slot>,
    pub volatile: bool,
    pub alternatives: Alternatives,
}

impl Subquery {
    /// Makes a subquery that the planner has derived from one that is not volatile.
    pub fn derived(node: Node, outputs: Vec<Expr>, outer: Vec<Slot>) -> Subquery {
        let (rows, alternatives) =
            (Rows { node, outputs, columns: Vec::new() }, Default::default());
        Subquery { id: CacheId::new(), rows, outer, volatile: false, alternatives }
    }
}

impl Drop for Subquery {
    /// Subqueries within views can nest deeper than one stack allows.
    fn drop(&mut self) {
        let node = std::mem::replace(&mut self.rows.node, Node::single());
        let outputs = std::mem::take(&mut self.rows.outputs);
        with_stack(|| drop((node, outputs, std::mem::take(&mut self.alternatives))));
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    pub fn named(name: &str) -> Option<Comparison> {
        Some(match name {
            "=" => Comparison::Equal,
            "<>" => Comparison::NotEqual,
            "<" => Comparison::Less,
            "<=" => Comparison::LessOrEqual,
            ">" => Comparison::Greater,
            ">=" => Comparison::GreaterOrEqual,
            _ => return None,
        })
    }

    pub fn negated(self) -> Comparison {
        match self {
            Comparison::Equal => Comparison::NotEqual,
            Comparison::NotEqual => Comparison::Equal,
            Comparison::Less => Comparison::GreaterOrEqual,
            Comparison::LessOrEqual => Comparison::Greater,
            Comparison::Greater => Comparison::LessOrEqual,
            Comparison::GreaterOrEqual => Comparison::Less,
        }
    }

    /// Returns the comparison with its sides exchanged.
    pub fn mirrored(self) -> Comparison {
        match self {
            Comparison::Less => Comparison::Greater,
            Comparison::LessOrEqual => Comparison::GreaterOrEqual,
            Comparison::Greater => Comparison::Less,
            Comparison::GreaterOrEqual => Comparison::LessOrEqual,
            same => same,
        }
    }

    pub fn holds(self, order: std::cmp::Ordering) -> bool {
        match self {
            Comparison::Equal => order.is_eq(),
            Comparison::NotEqual => order.is_ne(),
            Comparison::Less => order.is_lt(),
            Comparison::LessOrEqual => order.is_le(),
            Comparison::Greater => order.is_gt(),
            Comparison::GreaterOrEqual => order.is_ge(),
        }
    }
}

impl Deref for Expr {
    type Target = Term;

    fn deref(&self) -> &Term {
        &self.0
    }
}

impl Expr {
    pub fn new(op: Op, args: Vec<Expr>, ty: Type) -> Expr {
        let volatile = match &op {
            Op::Assign(_) => true,
            other => other.subquery().is_some_and(|subquery| subquery.volatile),
        };
        Expr::with_volatility(op, args, ty, volatile)
    }

    pub fn with_volatility(op: Op, args: Vec<Expr>, ty: Type, mut volatile: bool) -> Expr {
        let mut waits =
            matches!(op, Op::Match(_) | Op::Session(_) | Op::Stored(_)) || op.subquery().is_some();
        let (mut height, mut size) = (0, 1usize);
        for arg in &args {
            waits |= arg.waits;
            volatile |= arg.volatile;
            height = height.max(arg.height);
            size = size.saturating_add(arg.size);
        }
        Expr(Arc::new(Term { op, args, ty, waits, volatile, height: height + 1, size }))
    }

    pub fn slot(slot: Slot, ty: Type) -> Expr {
        Expr::new(Op::Slot(slot), Vec::new(), ty)
    }

    pub fn constant(value: Value, ty: Type) -> Expr {
        Expr::new(Op::Constant(value), Vec::new(), ty)
    }

    pub fn null() -> Expr {
        Expr::constant(Value::Null, Type::null())
    }

    pub fn integer(value: i64) -> Expr {
        Expr::constant(Value::Int(value), Type::bigint().not_null())
    }

    /// Returns AND or OR of the operands.
    pub fn logical(op: Op, operands: Vec<Expr>) -> Expr {
        let nullable = operands.iter().any(|operand| operand.ty.nullable);
        Expr::new(op, operands, Type::boolean().with_nullable(nullable))
    }

    /// Returns a condition that holds when all of `conditions` do, unless there are none.
    pub fn all(mut conditions: Vec<Expr>) -> Option<Expr> {
        if conditions.len() <= 1 {
            return conditions.pop();
        }
        // Subqueries come last, since they cost the most.
        conditions.sort_by_key(|condition| condition.waits);
        Some(Expr::logical(Op::And, conditions))
    }

    pub fn with_type(&self, ty: Type) -> Expr {
        Expr(Arc::new(Term { ty, ..Term::clone(self) }))
    }

    /// Puts an operation above it that keeps its type.
    pub fn wrapped(self, op: Op) -> Expr {
        let ty = self.ty.clone();
        Expr::new(op, vec![self], ty)
    }

    pub fn nullable(&self) -> Expr {
        self.with_type(self.ty.clone().with_nullable(true))
    }

    /// Returns whether its decimals may show fewer digits than its type, until they are converted.
    pub fn varies_in_scale(&self) -> bool {
        matches!(self.op, Op::Case) && self.ty.kind == sql_types::Kind::Decimal
    }

    /// Converts the expression to a type that `Type::unify` made.
    pub fn converted(self, ty: &Type) -> Expr {
        if self.ty.clone().with_nullable(ty.nullable) == *ty && !self.varies_in_scale() {
            return self;
        }
        Expr::new(Op::Convert, vec![self.read_as(ty)], ty.clone())
    }

    /// Returns whether it is IF, CASE or ELT.
    pub fn chooses(&self) -> bool {
        matches!(self.op, Op::Case) || matches!(self.as_call(), Some(("elt", _)))
    }

    /// Returns whether a date among its [results](Self::is_result) reaches its reader as a date.
    pub fn passes_dates(&self) -> bool {
        match self.op {
            Op::Coalesce | Op::AnyValue => self.ty.has_date(),
            Op::Case | Op::Convert => self.ty.has_date() || self.ty.is_string(),
            Op::Retype => self.ty.is_string(),
            _ => false,
        }
    }

    /// Returns whether an argument is anything but a condition of CASE.
    pub fn is_result(&self, at: usize) -> bool {
        !matches!(self.op, Op::Case) || at % 2 == 1 || at + 1 == self.args.len()
    }

    /// Returns whether it is LEAST or GREATEST of dates.
    pub fn is_extreme_date(&self) -> bool {
        self.ty.has_date() && matches!(self.as_call(), Some(("least" | "greatest", _)))
    }

    pub fn is_padded(&self) -> bool {
        matches!(self.as_call(), Some((PADDED, _)))
    }

    fn unconverted(&self) -> &Expr {
        let converts = matches!(self.op, Op::Convert) || self.is_padded();
        if converts { self.args[0].unconverted() } else { self }
    }

    /// Whether it is a column or a variable whose date another column [takes as it
    /// is](sql_types::copies_date).
    pub fn is_copied_date(&self, to: &Type, cx: &Context) -> bool {
        matches!(self.op, Op::Slot(_) | Op::Local(_)) && sql_types::copies_date(&self.ty, to, cx)
    }

    /// Computes an expression that consists of literals and of calls that `allows` accepts.
    pub fn computed(&self, allows: fn(&Expr, &Function) -> bool, cx: &Context) -> Option<Value> {
        match &self.op {
            Op::Call(_, function) if allows(self, function) => {
                let values = self.args.iter().map(|arg| arg.computed(allows, cx));
                function.call(&values.collect::<Option<Vec<_>>>()?, cx).ok()
            }
            _ => self.as_constant().cloned(),
        }
    }

    pub fn as_slot(&self) -> Option<Slot> {
        if let Op::Slot(slot) = self.op { Some(slot) } else { None }
    }

    pub fn as_constant(&self) -> Option<&Value> {
        if let Op::Constant(value) = &self.op { Some(value) } else { None }
    }

    /// Returns the name and the arguments of a call.
    pub fn as_call(&self) -> Option<(&str, &[Expr])> {
        if let Op::Call(name, _) = &self.op { Some((name, &self.args)) } else { None }
    }

    /// Returns whether it or any of its parts outside of subqueries passes `test`.
    pub fn has_part(&self, test: fn(&Expr) -> bool) -> bool {
        test(self) || self.args.iter().any(|arg| arg.has_part(test))
    }

    /// Returns whether it calls a built-in function that is not deterministic, such as NOW.
    pub fn is_nondeterministic(&self) -> bool {
        self.has_part(|it| matches!(&it.op, Op::Call(_, function) if !function.deterministic))
    }

    /// Replaces the arguments for which `changed` has something, unless that is none of them.
    pub fn with_args(&self, changed: Vec<Option<Expr>>) -> Option<Expr> {
        changed.iter().any(Option::is_some).then(|| {
            let pairs = changed.into_iter().zip(&self.args);
            let args = pairs.map(|(new, old)| new.unwrap_or_else(|| old.clone())).collect();
            Expr::with_volatility(self.op.clone(), args, self.ty.clone(), self.volatile)
        })
    }

    /// Returns the conditions that are joined by AND.
    pub fn conjuncts(&self) -> Vec<Expr> {
        let mut conditions = Vec::new();
        self.split_into(&mut conditions);
        conditions
    }

    /// Appends them to a list.
    pub fn split_into(&self, conditions: &mut Vec<Expr>) {
        match self.op {
            Op::And => self.args.iter().for_each(|arg| arg.split_into(conditions)),
            _ => conditions.push(self.clone()),
        }
    }

    /// Visits the slots that the expression reads, also through its subqueries.
    pub fn visit_slots(&self, visit: &mut dyn FnMut(Slot)) {
        report(VISIT_WORK);
        if let Op::Slot(slot) = self.op {
            visit(slot);
        } else if let Some(subquery) = self.op.subquery() {
            subquery.outer.iter().copied().for_each(&mut *visit);
        }
        self.args.iter().for_each(|arg| arg.visit_slots(visit));
    }

    pub fn reads(&self, mut test: impl FnMut(Slot) -> bool) -> bool {
        let mut found = false;
        self.visit_slots(&mut |slot| found |= test(slot));
        found
    }

    /// Returns whether the value is the same throughout one run of the statement.
    pub fn is_fixed(&self) -> bool {
        !self.volatile && !self.reads(|_| true)
    }

    /// Returns whether it calls a stored function outside of subqueries. Even one that is declared
    /// DETERMINISTIC may have effects, so it must not be evaluated more often than in MySQL.
    pub fn calls_function(&self) -> bool {
        report(VISIT_WORK);
        self.waits
            && (matches!(self.op, Op::Stored(_)) || self.args.iter().any(Expr::calls_function))
    }

    /// Returns whether both are written alike, as GROUP BY and DISTINCT require.
    pub fn is_same(&self, other: &Expr) -> bool {
        report(VISIT_WORK);
        if Arc::ptr_eq(&self.0, &other.0) {
            return true;
        }
        // Whether a branch is converted depends on what reads the result.
        if self.chooses() && other.chooses() {
            let mut pairs = self.args.iter().zip(&other.args);
            return (self.as_call().is_some(), self.args.len())
                == (other.as_call().is_some(), other.args.len())
                && pairs.all(|(a, b)| a.unconverted().is_same(b.unconverted()));
        }
        let same_type = || self.ty == other.ty.clone().with_nullable(self.ty.nullable);
        let same_op = match (&self.op, &other.op) {
            (Op::Constant(a), Op::Constant(b)) => a == b,
            (Op::Parameter(a), Op::Parameter(b)) | (Op::Slot(a), Op::Slot(b)) => a == b,
            (Op::Call(a, _), Op::Call(b, _)) => a == b && same_type(),
            (Op::UserVariable(a), Op::UserVariable(b)) | (Op::Session(a), Op::Session(b)) => a == b,
            (Op::IntegerVariableText(a), Op::IntegerVariableText(b)) => a == b,
            (Op::Match(a), Op::Match(b)) => (a.index.id, a.mode) == (b.index.id, b.mode),
            (Op::ReadDate(a), Op::ReadDate(b)) => a == b,
            (Op::Local(a), Op::Local(b)) => a == b,
            (Op::SystemVariable(a, _), Op::SystemVariable(b, _)) => a == b,
            (Op::Fit(_), Op::Fit(_)) => same_type(),
            (Op::Stored(a), Op::Stored(b)) => Arc::ptr_eq(&a.program, &b.program),
            (Op::InList(a), Op::InList(b)) => all_same(&a.items, &b.items),
            (Op::Convert, Op::Convert) | (Op::Retype, Op::Retype) => same_type(),
            (Op::ValidText, Op::ValidText) | (Op::ValidIn(..), Op::ValidIn(..)) => true,
            (Op::Keep(_), Op::Keep(_)) | (Op::Kept(_), Op::Kept(_)) => true,
            (Op::And, Op::And) | (Op::Or, Op::Or) | (Op::Present, Op::Present) => true,
            (Op::Coalesce, Op::Coalesce) | (Op::Grouping, Op::Grouping) => true,
            _ => false,
        };
        same_op && all_same(&self.args, &other.args)
    }

    /// Replaces the outermost parts for which `replace` returns something.
    pub fn rewrite(&self, replace: &mut dyn FnMut(&Expr) -> Option<Expr>) -> Expr {
        replace(self).unwrap_or_else(|| {
            let args: Vec<Expr> = self.args.iter().map(|arg| arg.rewrite(replace)).collect();
            let mut changes = args.iter().zip(&self.args);
            let nullable = changes.any(|(new, old)| new.ty.nullable && !old.ty.nullable);
            let ty = self.ty.clone().with_nullable(self.ty.nullable || nullable);
            Expr::with_volatility(self.op.clone(), args, ty, self.volatile)
        })
    }
}

impl Op {
    pub fn subquery(&self) -> Option<&Arc<Subquery>> {
        match self {
            Op::Scalar(subquery, _) | Op::Exists(subquery) | Op::Any(subquery, ..) => {
                Some(subquery)
            }
            _ => None,
        }
    }
}

pub(crate) fn all_same(a: &[Expr], b: &[Expr]) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.is_same(b))
}

/// Returns the slots that any of the expressions reads, in ascending order.
pub(crate) fn slots_of<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<Slot> {
    let mut slots = BTreeSet::new();
    for expr in exprs {
        expr.visit_slots(&mut |slot| {
            slots.insert(slot);
        });
    }
    slots.into_iter().collect()
}
