//! The statements that read and change rows.

use std::ops::Range;
use std::sync::Arc;

use resources::memory::Charge;
use sql_types::{Aggregate, Error, Result, SqlMode};

use super::bulk::BulkRows;
use super::expression::expression;
use super::parser::{Found, Parser, parse_all};
use super::query::{order_by, query, query_after, row_count, rows, starts_query, with};
use super::tables::{joins, named_table, partitions, skip_star};
use super::token::Token;
use super::tree::{
    Expr, Factor, ItemName, Joins, OrderKey, Path, Query, QueryBody, Select, SelectItem, With,
};
use super::{Grammar, syntax_error};

/// A parsed statement.
pub(crate) struct Syntax {
    pub body: Body,
    pub explain: Option<Explain>,
    pub found: Found,
}

/// A variable after INTO.
pub(crate) enum IntoTarget {
    /// `@name`, in lower case.
    User(String),
    /// A local variable of a stored routine.
    Local(String),
}

pub(crate) enum Body {
    Query(Box<Query>),
    Insert(Box<Insert>),
    Change(Box<Change>),
    Do(Vec<Expr>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Explain {
    Table,
    Tree,
    Json,
    Analyze,
}

/// INSERT or REPLACE.
pub(crate) struct Insert {
    pub table: Path,
    /// The names after PARTITION.
    pub partitions: Vec<String>,
    pub replace: bool,
    pub ignore: bool,
    pub columns: Option<Vec<Path>>,
    pub source: InsertSource,
    /// The rows after those of `source`.
    pub bulk: Option<Arc<BulkRows>>,
    /// `AS new (a, b)`.
    pub alias: Option<(String, Vec<String>)>,
    /// ON DUPLICATE KEY UPDATE.
    pub updates: Vec<(Path, Expr)>,
}

pub(crate) enum InsertSource {
    Rows(Vec<Vec<Expr>>),
    Query(Box<Query>),
}

/// UPDATE or DELETE.
pub(crate) struct Change {
    pub with: Option<With>,
    pub ignore: bool,
    pub from: Vec<Joins>,
    pub action: Action,
    pub condition: Option<Expr>,
    pub order: Vec<OrderKey>,
    pub limit: Option<Expr>,
}

pub(crate) enum Action {
    Update(Vec<(Path, Expr)>),
    /// Deletes from the named tables, or from the only one if none is named.
    Delete(Vec<Path>),
}

/// `literals` are the places of those that may vary, if the statement is to be a template.
pub(crate) fn parse_statement(
    sql: &[u8],
    (mode, grammar): (SqlMode, Grammar),
    literals: &[Range<usize>],
) -> Result<Syntax> {
    let bulk = BulkRows::find(sql, mode)?;
    let skipped = bulk.as_ref().map_or(0..0, |rows| rows.place.clone());
    let ((explain, mut body), found) = parse_all(sql, skipped, (mode, grammar), |parser| {
        parser.found.literals = literals.iter().map(|place| (place.clone(), false)).collect();
        Ok((explain(parser)?, body(parser)?))
    })?;
    if let Some(bulk) = bulk {
        match &mut body {
            Body::Insert(insert) if matches!(insert.source, InsertSource::Rows(_)) => {
                insert.bulk = Some(Arc::new(bulk));
            }
            // A table was named VALUES, without quotes.
            _ => return Err(syntax_error(sql, bulk.place.start)),
        }
    }
    if !found.into.is_empty() && !matches!(body, Body::Query(_)) {
        return Err(Error::syntax("INTO is allowed only in the outermost SELECT"));
    }
    Ok(Syntax { body, explain, found })
}

/// Parses a chunk of [`BulkRows`].
pub(crate) fn parse_rows(sql: &[u8], mode: SqlMode) -> Result<(Vec<Vec<Expr>>, Charge)> {
    let (rows, found) = parse_all(sql, 0..0, (mode, Grammar::Stored), rows)?;
    Ok((rows, found.charge.unwrap_or_default()))
}

pub(crate) fn parse_query(sql: &[u8], mode: SqlMode) -> Result<Box<Query>> {
    Ok(parse_all(sql, 0..0, (mode, Grammar::Stored), query)?.0)
}

pub(crate) fn parse_expression(sql: &[u8], mode: SqlMode) -> Result<Expr> {
    Ok(parse_all(sql, 0..0, (mode, Grammar::Stored), expression)?.0)
}

/// Fails if a new query, which is going to be read as a stored one, has a form that MySQL refuses.
/// Its other faults are left to whoever reads it.
pub fn check_query(sql: &[u8], mode: SqlMode) -> Result<()> {
    check(sql, mode, query)
}

/// The same for an expression.
pub fn check_expression(sql: &[u8], mode: SqlMode) -> Result<()> {
    check(sql, mode, expression)
}

fn check<T>(sql: &[u8], mode: SqlMode, parse: fn(&mut Parser) -> Result<T>) -> Result<()> {
    let parse = |grammar| parse_all(sql, 0..0, (mode, grammar), parse).map(drop);
    parse(Grammar::MySql).or_else(|error| parse(Grammar::Stored).map_or(Ok(()), |()| Err(error)))
}

fn explain(parser: &mut Parser) -> Result<Option<Explain>> {
    if parser.take_any(&["EXPLAIN", "DESCRIBE", "DESC"]).is_none() {
        return Ok(None);
    }
    let analyze = parser.take("ANALYZE");
    let mut format = if analyze { Explain::Tree } else { Explain::Table };
    if parser.take("FORMAT") {
        parser.expect_token(&Token::Eq)?;
        let name = parser.word()?;
        format = match name.to_ascii_uppercase().as_str() {
            "TRADITIONAL" => Explain::Table,
            "TREE" => Explain::Tree,
            "JSON" => Explain::Json,
            _ => return Err(Error::new(1791, format!("Unknown EXPLAIN format name: '{name}'"))),
        };
    }
    if analyze && format != Explain::Tree {
        return Err(Error::unsupported("EXPLAIN ANALYZE with a format other than TREE"));
    }
    Ok(Some(if analyze { Explain::Analyze } else { format }))
}

fn body(parser: &mut Parser) -> Result<Body> {
    if parser.take("DO") {
        return Ok(Body::Do(parser.list(value_without_alias)?));
    } else if let Some(verb) = parser.take_any(&["INSERT", "REPLACE"]) {
        return Ok(Body::Insert(Box::new(insert(parser, verb == "REPLACE")?)));
    }
    let with = with(parser)?;
    match parser.take_any(&["UPDATE", "DELETE"]) {
        Some(verb) => Ok(Body::Change(Box::new(change(parser, with, verb == "UPDATE")?))),
        None => query_after(parser, with).map(Body::Query),
    }
}

fn value_without_alias(parser: &mut Parser) -> Result<Expr> {
    let start = parser.start();
    let (value, span) = (expression(parser)?, parser.span_from(start));
    if parser.take("AS") || parser.sees_name() {
        if parser.sees_string() { parser.word() } else { parser.lone_name() }?;
    }
    if !needs_rows(&value) {
        return Ok(value);
    }
    // As in MySQL, it sees the one row of a SELECT without tables.
    let items = vec![SelectItem::Value(value, ItemName::Alias("value".into()), span)];
    let body = QueryBody::Select(Box::new(Select { items, ..Select::default() }));
    let query = Query { with: None, body, order: Vec::new(), limit: None, locks: Vec::new() };
    Ok(Expr::Subquery(Box::new(query)))
}

/// Whether an expression has an aggregate or a window function outside of its subqueries.
fn needs_rows(value: &Expr) -> bool {
    let mut pending = vec![value];
    while let Some(part) = pending.pop() {
        match part {
            Expr::Call(call) if call.over.is_some() || Aggregate::exists(&call.name) => {
                return true;
            }
            Expr::Call(call) => pending.extend(&call.args),
            Expr::StoredCall(call) => pending.extend(&call.args),
            Expr::Row(parts) => pending.extend(parts),
            Expr::Assign(assign) => pending.push(&assign.1),
            Expr::Cast(cast) => pending.push(&cast.0),
            Expr::Collate(collate) => pending.push(&collate.0),
            Expr::Interval(amount, _) => pending.push(amount),
            Expr::Quantified(test) => pending.push(&test.left),
            Expr::Case(case) => {
                pending.extend(case.operand.iter().chain(&case.otherwise));
                pending.extend(case.branches.iter().flat_map(|it| [&it.0, &it.1]));
            }
            _ => {}
        }
    }
    false
}

fn insert(parser: &mut Parser, replace: bool) -> Result<Insert> {
    parser.outdated(parser.start(), replace && parser.sees("HIGH_PRIORITY"))?;
    parser.take_any(&["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED"]);
    let ignore = !replace && parser.take("IGNORE");
    parser.take("INTO");
    let (table, partitions) = (parser.path()?, partitions(parser)?);
    let mut columns = None;
    let opens = |ahead| *parser.peek_at(ahead) == Token::LParen;
    if opens(0) && !opens(1) && !starts_query(parser, 1) {
        columns = Some(parser.group_or_empty(Parser::path)?).filter(|columns| !columns.is_empty());
    }
    let source = if columns.is_none() && parser.take("SET") {
        let (names, values) = parser.list(assignment)?.into_iter().unzip();
        columns = Some(names);
        InsertSource::Rows(vec![values])
    } else if let Some(word) = parser.take_any(&["VALUES", "VALUE"]) {
        parser.outdated(parser.start(), word == "VALUE" && parser.sees("ROW"))?;
        InsertSource::Rows(rows(parser)?)
    } else {
        InsertSource::Query(query(parser)?)
    };
    let mut alias = None;
    if !replace && matches!(source, InsertSource::Rows(_)) && parser.take("AS") {
        let (name, is_listed) = (parser.lone_name()?, *parser.peek() == Token::LParen);
        parser.outdated(parser.start(), is_listed && *parser.peek_at(1) == Token::RParen)?;
        alias = Some((name, if is_listed { parser.group_or_empty(Parser::name)? } else { vec![] }));
    }
    let mut updates = Vec::new();
    if !replace && parser.take("ON") {
        parser.expect("DUPLICATE KEY UPDATE")?;
        updates = parser.list(assignment)?;
    }
    Ok(Insert { table, partitions, replace, ignore, columns, source, bulk: None, alias, updates })
}

fn change(parser: &mut Parser, with: Option<With>, update: bool) -> Result<Change> {
    let options = ["LOW_PRIORITY", "IGNORE", "QUICK"];
    let mut ignore = false;
    while let Some(option) = parser.take_any(if update { &options[..2] } else { &options }) {
        ignore |= option == "IGNORE";
    }
    let (from, action) = if update {
        let from = parser.list(joins)?;
        parser.expect("SET")?;
        (from, Action::Update(parser.list(assignment)?))
    } else {
        let (targets, from) = delete_tables(parser)?;
        (from, Action::Delete(targets))
    };
    let condition = parser.after("WHERE", expression)?;
    let (mut order, mut limit) = (Vec::new(), None);
    if !matches!(&action, Action::Delete(targets) if !targets.is_empty()) {
        (order, limit) = (order_by(parser)?, parser.after("LIMIT", row_count)?);
    }
    Ok(Change { with, ignore, from, action, condition, order, limit })
}

/// Parses `a, b FROM tables`, `FROM a, b USING tables` or `FROM a`. The last has no targets.
fn delete_tables(parser: &mut Parser) -> Result<(Vec<Path>, Vec<Joins>)> {
    let has_from = parser.take("FROM");
    let first = if has_from && !parser.sees("WHERE") { parser.words()? } else { parser.path()? };
    if !skip_star(parser) && has_from && *parser.peek() != Token::Comma && !parser.sees("USING") {
        let (start, mut table) = (parser.start(), named_table(parser, first)?);
        let has_late_alias = !table.partitions.is_empty() && table.alias.is_some();
        parser.outdated(start, has_late_alias || !table.hints.is_empty())?;
        // Only here does PARTITION follow the alias.
        if table.partitions.is_empty() {
            table.partitions = partitions(parser)?;
        }
        return Ok((Vec::new(), vec![Factor::Table(table).into()]));
    }
    let mut targets = vec![first];
    while parser.take_token(&Token::Comma) {
        targets.push(parser.path()?);
        skip_star(parser);
    }
    parser.expect(if has_from { "USING" } else { "FROM" })?;
    Ok((targets, parser.list(joins)?))
}

fn assignment(parser: &mut Parser) -> Result<(Path, Expr)> {
    let column = parser.path()?;
    if !parser.take_token(&Token::Assignment) {
        parser.expect_token(&Token::Eq)?;
    }
    Ok((column, parser.operand(expression)?))
}
