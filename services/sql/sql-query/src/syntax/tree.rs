//! The syntax tree of queries and expressions.
//!
//! Operators and special forms of functions are calls under the names that `sql_types::Function`
//! knows, so `a NOT LIKE b` is `not(like(a, b))`. Parentheses around an expression leave no trace.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

pub(crate) use super::token::Span;

/// `JSON_VALUE(… RETURNING type)` is a CAST of one of these functions of `sql_types`.
pub(crate) const RETURNING_JSON: &str = "json_value as json";
pub(crate) const RETURNING_TEXT: &str = "json_value as text";

/// A name without its quotes.
pub(crate) struct Ident {
    pub value: String,
    pub span: Span,
}

/// A name with its qualifiers, such as `database.table.column`. It has at least one part.
pub(crate) type Path = Vec<Ident>;

pub(crate) enum Expr {
    Literal(Literal),
    /// A literal after the name of a character set, as in `_binary'…'`.
    Introduced(Box<(String, Literal)>),
    Temporal(Box<Temporal>),
    Column(Path),
    /// `@name`.
    UserVariable(String),
    /// `@@scope.name`.
    SystemVariable(Vec<String>),
    /// `@name := value`.
    Assign(Box<(String, Expr)>),
    /// The keyword DEFAULT as a value.
    Default,
    Call(Box<Call>),
    StoredCall(Box<StoredCall>),
    Cast(Box<(Expr, CastType)>),
    /// `value COLLATE name`.
    Collate(Box<(Expr, String)>),
    /// `INTERVAL amount unit`.
    Interval(Box<Expr>, &'static str),
    Case(Box<Case>),
    Match(Box<Match>),
    /// Two or more values in parentheses.
    Row(Vec<Expr>),
    Subquery(Box<Query>),
    Exists(Box<Query>),
    Quantified(Box<Quantified>),
}

pub(crate) enum Literal {
    Null,
    Boolean(bool),
    Number(Box<str>),
    Text(Box<str>),
    /// A string that is not UTF-8.
    Bytes(Box<[u8]>),
    /// The digits of `x'…'`.
    Hex(Box<str>),
    /// The digits of `b'…'`.
    Bits(Box<str>),
    /// `?`, numbered from 0.
    Parameter(usize),
    /// In a template: the literal of this number in the outline, whose value comes with each run.
    Varying(usize),
}

/// `DATE '…'`, `TIME '…'` or `TIMESTAMP '…'`.
pub(crate) struct Temporal {
    /// The keyword in lower case.
    pub kind: &'static str,
    pub text: Box<str>,
    /// An escape of ODBC, such as `{d '…'}`, stays a string if it is not valid.
    pub is_escape: bool,
}

/// An operator, or a call of a function without a database. That may be a stored function.
#[derive(Default)]
pub(crate) struct Call {
    /// In lower case.
    pub name: Cow<'static, str>,
    /// `COUNT(*)` has none.
    pub args: Vec<Expr>,
    pub distinct: bool,
    /// The ORDER BY and the SEPARATOR of GROUP_CONCAT.
    pub order: Vec<OrderKey>,
    pub separator: Option<Literal>,
    pub over: Option<Box<Over>>,
}

/// A call that can only be of a stored function: it has a database, or a name in quotes that no
/// built-in function has.
pub(crate) struct StoredCall {
    pub database: Option<String>,
    pub name: String,
    pub args: Vec<Expr>,
}

/// `type(length, scale) CHARACTER SET charset`.
#[derive(Default)]
pub(crate) struct CastType {
    /// In upper case.
    pub name: &'static str,
    pub length: Option<u32>,
    pub scale: Option<u32>,
    pub charset: Option<String>,
}

pub(crate) struct Case {
    pub operand: Option<Expr>,
    /// The values after WHEN and after THEN.
    pub branches: Vec<(Expr, Expr)>,
    pub otherwise: Option<Expr>,
}

/// `MATCH (columns) AGAINST (against mode)`.
pub(crate) struct Match {
    pub columns: Vec<Path>,
    pub against: Expr,
    pub mode: SearchMode,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum SearchMode {
    NaturalLanguage,
    Boolean,
    /// A second search adds the words of the rows that the first has found.
    QueryExpansion,
}

/// `left operator ANY (query)`, which includes IN, or the same with ALL.
pub(crate) struct Quantified {
    pub left: Expr,
    pub operator: &'static str,
    pub all: bool,
    pub query: Box<Query>,
}

pub(crate) enum Over {
    Named(String),
    Window(Window),
}

pub(crate) struct Window {
    /// The named window from which it inherits.
    pub base: Option<String>,
    pub partition: Vec<Expr>,
    pub order: Vec<OrderKey>,
    pub frame: Option<Frame>,
}

pub(crate) struct Frame {
    pub units: FrameUnits,
    pub start: Bound,
    pub end: Bound,
}

#[derive(Clone, Copy)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    Groups,
}

/// An end of a frame. Without a distance it is UNBOUNDED.
pub(crate) enum Bound {
    Preceding(Option<Expr>),
    CurrentRow,
    Following(Option<Expr>),
}

pub(crate) struct OrderKey {
    pub expr: Expr,
    pub descending: bool,
}

pub(crate) struct Query {
    pub with: Option<With>,
    pub body: QueryBody,
    pub order: Vec<OrderKey>,
    pub limit: Option<Limit>,
    pub locks: Vec<LockClause>,
}

pub(crate) struct With {
    pub recursive: bool,
    pub tables: Vec<Cte>,
}

pub(crate) struct Cte {
    pub alias: Alias,
    pub query: Box<Query>,
    /// How many tables in the rest of the statement have its name.
    pub references: Arc<AtomicUsize>,
}

/// The name of a derived table or a common table expression, and those of its columns if any.
pub(crate) struct Alias {
    pub name: String,
    pub columns: Vec<String>,
}

pub(crate) enum QueryBody {
    Select(Box<Select>),
    /// `TABLE name`.
    Table(Path),
    Values(Vec<Vec<Expr>>),
    /// A query in parentheses.
    Nested(Box<Query>),
    /// Two or more operands, which are combined from left to right.
    Set(Vec<Operand>),
}

/// An operand of set operations, with the operator before it. The first has UNION ALL.
pub(crate) struct Operand {
    pub operator: SetOperator,
    pub all: bool,
    pub body: QueryBody,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum SetOperator {
    Union,
    Except,
    Intersect,
}

/// The binder accepts numbers, parameters and the names of local variables.
pub(crate) struct Limit {
    pub count: Expr,
    pub offset: Option<Expr>,
}

/// FOR UPDATE, FOR SHARE or LOCK IN SHARE MODE.
pub(crate) struct LockClause {
    pub exclusive: bool,
    /// The tables after OF, without their databases.
    pub tables: Vec<String>,
    pub waiting: Waiting,
}

#[derive(Clone, Copy)]
pub(crate) enum Waiting {
    Wait,
    NoWait,
    SkipLocked,
}

#[derive(Default)]
pub(crate) struct Select {
    pub distinct: bool,
    pub straight_join: bool,
    /// SQL_CALC_FOUND_ROWS.
    pub counts_found_rows: bool,
    pub items: Vec<SelectItem>,
    pub from: Vec<Joins>,
    pub condition: Option<Expr>,
    pub group_by: Vec<Expr>,
    pub rollup: bool,
    pub having: Option<Expr>,
    pub windows: Vec<(String, Window)>,
}

pub(crate) enum SelectItem {
    /// The qualifiers of a `*`, and its place.
    Star(Vec<Ident>, Span),
    Value(Expr, ItemName, Span),
}

pub(crate) enum ItemName {
    Alias(String),
    /// The beginning of the item as it was typed.
    Typed(String),
}

/// A table with those that are joined to it, from left to right.
pub(crate) struct Joins {
    pub first: Factor,
    pub joins: Vec<Join>,
}

pub(crate) struct Join {
    pub kind: JoinKind,
    pub table: Factor,
    pub condition: JoinCondition,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum JoinKind {
    Inner,
    Straight,
    Left,
    Right,
}

pub(crate) enum JoinCondition {
    /// Only an inner join can lack a condition.
    None,
    On(Expr),
    Using(Vec<String>),
    /// The place of the join, from NATURAL to the end of its table.
    Natural(Span),
}

/// An operand of a join.
pub(crate) enum Factor {
    Dual,
    Table(NamedTable),
    Derived { query: Box<Query>, alias: Option<Alias>, lateral: bool },
    Nested(Box<Joins>),
    JsonTable { document: Expr, rows: JsonRows, alias: Option<String> },
}

/// A table, a view or a common table expression.
pub(crate) struct NamedTable {
    pub path: Path,
    /// The names after PARTITION.
    pub partitions: Vec<String>,
    pub alias: Option<String>,
    pub hints: Vec<IndexHint>,
}

pub(crate) struct IndexHint {
    pub kind: HintKind,
    pub indexes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum HintKind {
    Use,
    Ignore,
    Force,
}

/// `path COLUMNS (columns)` in JSON_TABLE.
pub(crate) struct JsonRows {
    pub path: Literal,
    pub columns: Vec<JsonColumn>,
}

pub(crate) enum JsonColumn {
    Nested(JsonRows),
    Ordinality(String),
    Value(JsonValueColumn),
}

pub(crate) struct JsonValueColumn {
    pub name: String,
    pub ty: ColumnType,
    pub exists: bool,
    pub path: Literal,
    pub on_empty: Fallback,
    pub on_error: Fallback,
}

#[derive(Default)]
pub(crate) struct ColumnType {
    /// In lower case.
    pub name: String,
    /// The length and the scale, or the labels.
    pub arguments: Vec<Literal>,
    pub unsigned: bool,
    pub charset: Option<String>,
    pub collation: Option<String>,
}

/// What stands before ON EMPTY or ON ERROR.
pub(crate) enum Fallback {
    Null,
    Error,
    Default(Literal),
}

impl Expr {
    /// Returns a call of an operator or a built-in function.
    pub(super) fn call(name: &'static str, args: Vec<Expr>) -> Expr {
        Expr::Call(Box::new(Call { name: name.into(), args, ..Call::default() }))
    }

    pub(super) fn text(text: impl Into<Box<str>>) -> Expr {
        Expr::Literal(Literal::Text(text.into()))
    }

    pub(super) fn cast(self, target: CastType) -> Expr {
        Expr::Cast(Box::new((self, target)))
    }
}

impl Literal {
    /// Returns the text of a string or a number.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Literal::Text(text) | Literal::Number(text) => Some(text),
            _ => None,
        }
    }
}

impl QueryBody {
    /// Returns the operands of a set operation. Any other body has none.
    pub fn operands(&self) -> &[Operand] {
        if let QueryBody::Set(operands) = self { operands } else { &[] }
    }
}

impl LockClause {
    pub fn applies_to(&self, alias: &str) -> bool {
        self.tables.is_empty() || self.tables.iter().any(|table| table == alias)
    }
}

impl QueryBody {
    /// Returns whether its first SELECT has SQL_CALC_FOUND_ROWS.
    pub(crate) fn counts_found_rows(&self) -> bool {
        let mut body = self;
        loop {
            body = match body {
                QueryBody::Set(operands) => &operands[0].body,
                QueryBody::Nested(query) => &query.body,
                QueryBody::Select(select) => return select.counts_found_rows,
                _ => return false,
            };
        }
    }
}
