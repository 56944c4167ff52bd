//! Queries: WITH, set operations, SELECT, and the clauses that follow them.

use std::sync::atomic::Ordering;

use sql_types::{Error, Result};

use super::calls::window;
use super::expression::expression;
use super::parser::Parser;
use super::statement::IntoTarget;
use super::tables::{alias_with_columns, joins};
use super::token::{Token, USER_VARIABLE, Word, is_word};
use super::tree::{
    Cte, Expr, Factor, Ident, ItemName, Joins, Limit, LockClause, Operand, OrderKey, Query,
    QueryBody, Select, SelectItem, SetOperator, Waiting, With,
};
use super::{Grammar, hints, too_deep};

const SET_OPERATORS_MAX: usize = 2000;
/// More than the longest name of a result column.
const TYPED_BYTES_MAX: usize = 1024;

/// The last is only for stored definitions. In MySQL it is a name.
#[rustfmt::skip]
const SELECT_OPTIONS: [&str; 11] = [
    "ALL", "DISTINCT", "DISTINCTROW", "HIGH_PRIORITY", "STRAIGHT_JOIN", "SQL_SMALL_RESULT",
    "SQL_BIG_RESULT", "SQL_BUFFER_RESULT", "SQL_NO_CACHE", "SQL_CALC_FOUND_ROWS", "SQL_CACHE",
];

pub(super) fn query(parser: &mut Parser) -> Result<Box<Query>> {
    let with = with(parser)?;
    query_after(parser, with)
}

/// Parses what follows the WITH clause of a query, or the place for one.
pub(super) fn query_after(parser: &mut Parser, with: Option<With>) -> Result<Box<Query>> {
    let first = primary(parser)?;
    rest_of_query(parser, with, first)
}

/// Parses a query in parentheses that is a part of another.
pub(super) fn subquery(parser: &mut Parser) -> Result<Box<Query>> {
    as_subquery(parser, |parser| parser.in_parentheses(query))
}

/// Parses the rest of a subquery that has turned out to begin with `first`, in parentheses.
pub(super) fn continue_subquery(parser: &mut Parser, first: Box<Query>) -> Result<Box<Query>> {
    as_subquery(parser, |parser| rest_of_query(parser, None, QueryBody::Nested(first)))
}

/// Returns whether the token that is `ahead` places after the next one is a query's first keyword.
pub(super) fn starts_query(parser: &Parser, ahead: usize) -> bool {
    let token = parser.peek_at(ahead);
    ["SELECT", "WITH", "TABLE"].iter().any(|word| is_word(token, word))
        || (is_word(token, "VALUES") && is_word(parser.peek_at(ahead + 1), "ROW"))
}

/// Returns whether a query goes on after an operand in parentheses.
pub(super) fn continues_query(parser: &Parser) -> bool {
    parser.sees_any(&["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "FOR", "LOCK"])
}

pub(super) fn with(parser: &mut Parser) -> Result<Option<With>> {
    parser.after("WITH", |parser| {
        let recursive = parser.take("RECURSIVE");
        let tables = parser.list(|parser| {
            let alias = alias_with_columns(parser.lone_name()?, parser)?;
            parser.expect("AS")?;
            let references =
                parser.counts.references.entry(alias.name.clone()).or_default().clone();
            Ok(Cte { alias, query: subquery(parser)?, references })
        })?;
        Ok(With { recursive, tables })
    })
}

/// Notes the name of a table, which may be that of a common table expression.
pub(super) fn count_reference(parser: &Parser, path: &[Ident]) {
    if let [name] = path
        && let Some(count) = parser.counts.references.get(&name.value)
    {
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Parses ORDER BY, if that comes next.
pub(super) fn order_by(parser: &mut Parser) -> Result<Vec<OrderKey>> {
    if !parser.take("ORDER") {
        return Ok(Vec::new());
    }
    parser.expect("BY")?;
    parser.list(|parser| {
        let expr = expression(parser)?;
        Ok(OrderKey { expr, descending: parser.take_any(&["ASC", "DESC"]) == Some("DESC") })
    })
}

/// Parses the rows after VALUES.
pub(super) fn rows(parser: &mut Parser) -> Result<Vec<Vec<Expr>>> {
    let has_keyword = parser.sees("ROW");
    parser.list(|parser| {
        parser.outdated(parser.start(), parser.sees("ROW") != has_keyword)?;
        parser.take("ROW");
        parser.group_or_empty(|parser| parser.operand(expression))
    })
}

fn as_subquery<T>(parser: &mut Parser, parse: impl FnOnce(&mut Parser) -> T) -> T {
    parser.counts.subqueries += 1;
    let parsed = parse(parser);
    parser.counts.subqueries -= 1;
    parsed
}

fn rest_of_query(parser: &mut Parser, with: Option<With>, first: QueryBody) -> Result<Box<Query>> {
    let body = set_operations(parser, first)?;
    late_into(parser)?;
    let order = order_by(parser)?;
    late_into(parser)?;
    let mut query = Box::new(Query { with, body, order, limit: limit(parser)?, locks: Vec::new() });
    into(parser)?;
    while let Some(lock) = lock(parser)? {
        query.locks.push(lock);
    }
    if query.limit.is_none() && parser.grammar == Grammar::Stored {
        query.limit = limit(parser)?;
    }
    into(parser).map(|()| query)
}

fn set_operations(parser: &mut Parser, first: QueryBody) -> Result<QueryBody> {
    let mut operands = intersections(parser, first)?;
    let operators = [("UNION", SetOperator::Union), ("EXCEPT", SetOperator::Except)];
    while let Some(operator) = parser.choose(&operators) {
        let Operand { all, body, .. } = operand(parser, operator)?;
        operands.push(Operand { operator, all, body: combined(intersections(parser, body)?) });
    }
    Ok(combined(operands))
}

/// INTERSECT binds tighter than the other operators.
fn intersections(parser: &mut Parser, first: QueryBody) -> Result<Vec<Operand>> {
    let mut operands = vec![Operand { operator: SetOperator::Union, all: true, body: first }];
    while parser.take("INTERSECT") {
        operands.push(operand(parser, SetOperator::Intersect)?);
    }
    Ok(operands)
}

fn combined(mut operands: Vec<Operand>) -> QueryBody {
    if operands.len() == 1 { operands.remove(0).body } else { QueryBody::Set(operands) }
}

/// Parses what follows a set operator.
fn operand(parser: &mut Parser, operator: SetOperator) -> Result<Operand> {
    parser.counts.set_operators += 1;
    if parser.counts.set_operators > SET_OPERATORS_MAX {
        return Err(too_deep("set operators", SET_OPERATORS_MAX));
    }
    let all = parser.take_any(&["ALL", "DISTINCT", "DISTINCTROW"]) == Some("ALL");
    Ok(Operand { operator, all, body: primary(parser)? })
}

fn primary(parser: &mut Parser) -> Result<QueryBody> {
    match parser.take_any(&["SELECT", "TABLE", "VALUES"]) {
        Some("SELECT") => select(parser).map(QueryBody::Select),
        Some("TABLE") => {
            parser.words().inspect(|path| count_reference(parser, path)).map(QueryBody::Table)
        }
        Some(_) if parser.sees("ROW") => rows(parser).map(QueryBody::Values),
        Some(_) => Err(parser.error()),
        None => {
            let had_into = !parser.found.into.is_empty();
            let query = parser.in_parentheses(query)?;
            let has_into = !had_into && !parser.found.into.is_empty();
            if has_into && parser.sees_any(&["UNION", "EXCEPT", "INTERSECT"]) {
                return Err(misplaced_into());
            }
            Ok(QueryBody::Nested(query))
        }
    }
}

/// Parses what follows SELECT.
fn select(parser: &mut Parser) -> Result<Box<Select>> {
    if parser.counts.subqueries == 0 {
        parser.counts.outer_selects += 1;
        if parser.counts.outer_selects == 1 {
            parser.found.time_limit = hints::time_limit(&parser.sql[parser.end..parser.start()]);
        }
    }
    let mut select = select_options(parser)?;
    let first = parser.start();
    select.items = parser.list(|parser| {
        parser.outdated(parser.start(), *parser.peek() == Token::Mul && parser.start() > first)?;
        item(parser)
    })?;
    into(parser)?;
    select.from = parser.after("FROM", from)?.unwrap_or_default();
    select.condition = clause(parser, "WHERE", expression)?;
    (select.group_by, select.rollup) = clause(parser, "GROUP", group_by)?.unwrap_or_default();
    select.having = clause(parser, "HAVING", expression)?;
    let named_window = |parser: &mut Parser| {
        let name = parser.lone_name()?;
        parser.expect("AS")?;
        Ok((name, window(parser)?))
    };
    select.windows = clause(parser, "WINDOW", |it| it.list(named_window))?.unwrap_or_default();
    Ok(select)
}

/// Parses what follows FROM. In MySQL, DUAL stands alone there.
fn from(parser: &mut Parser) -> Result<Vec<Joins>> {
    let may_be_dual = parser.grammar == Grammar::MySql && *parser.peek_at(1) != Token::Period;
    if may_be_dual && parser.take("DUAL") {
        Ok(vec![Factor::Dual.into()])
    } else {
        parser.list(joins)
    }
}

fn select_options(parser: &mut Parser) -> Result<Box<Select>> {
    let (mut select, mut all) = (Box::<Select>::default(), false);
    let count = SELECT_OPTIONS.len() - usize::from(parser.grammar == Grammar::MySql);
    while let Some(option) = parser.take_any(&SELECT_OPTIONS[..count]) {
        match option {
            "ALL" => all = true,
            "DISTINCT" | "DISTINCTROW" => select.distinct = true,
            "STRAIGHT_JOIN" => select.straight_join = true,
            "SQL_CALC_FOUND_ROWS" => select.counts_found_rows = true,
            _ => {}
        }
    }
    if all && select.distinct {
        return Err(Error::new(1221, "Incorrect usage of ALL and DISTINCT"));
    }
    Ok(select)
}

/// Parses an optional clause of SELECT that comes after FROM.
fn clause<T>(
    parser: &mut Parser,
    keyword: &str,
    content: impl FnOnce(&mut Parser) -> Result<T>,
) -> Result<Option<T>> {
    late_into(parser)?;
    parser.after(keyword, |parser| content(parser))
}

fn item(parser: &mut Parser) -> Result<SelectItem> {
    if (0..3).map(|at| parser.peek_at(at)).eq(&[Token::LParen, Token::Mul, Token::RParen]) {
        parser.outdated(parser.start(), true)?;
        return parser.in_parentheses(item);
    }
    let is_qualifier = |at| {
        matches!(parser.peek_at(at), Token::Word(Word { quote_style: None | Some('`'), .. }))
            && *parser.peek_at(at + 1) == Token::Period
    };
    let qualifiers = [0, 2].into_iter().take_while(|at| is_qualifier(*at)).count();
    if *parser.peek_at(2 * qualifiers) == Token::Mul {
        let table = if qualifiers == 0 { Vec::new() } else { parser.words()? };
        parser.take_token(&Token::Period);
        let start = parser.start();
        parser.advance();
        return Ok(SelectItem::Star(table, parser.span_from(start)));
    }
    let start = parser.start();
    let (expr, span) = (expression(parser)?, parser.span_from(start));
    let is_explicit = parser.take("AS");
    let name = if parser.sees_name() || parser.sees_string() {
        ItemName::Alias(parser.word()?)
    } else if is_explicit {
        return Err(parser.error());
    } else {
        parser.fix_literals(start);
        let typed = parser.sql.get(start..span.end.min(start + TYPED_BYTES_MAX));
        ItemName::Typed(String::from_utf8_lossy(typed.unwrap_or_default()).into_owned())
    };
    Ok(SelectItem::Value(expr, name, span))
}

/// Parses what follows GROUP. Returns the keys, and whether they have ROLLUP.
fn group_by(parser: &mut Parser) -> Result<(Vec<Expr>, bool)> {
    parser.expect("BY")?;
    if *parser.peek_at(1) == Token::LParen && parser.take("ROLLUP") {
        return Ok((parser.group(expression)?, true));
    }
    let keys = parser.list(expression)?;
    Ok((keys, parser.after("WITH", |parser| parser.expect("ROLLUP"))?.is_some()))
}

fn limit(parser: &mut Parser) -> Result<Option<Limit>> {
    let offset = |parser: &mut Parser| {
        parser.after("OFFSET", |parser| {
            let offset = row_count(parser)?;
            parser.outdated(parser.start(), parser.sees_any(&["ROW", "ROWS"]))?;
            parser.take_any(&["ROW", "ROWS"]);
            Ok(offset)
        })
    };
    parser.outdated(parser.start(), parser.sees_any(&["OFFSET", "LIMIT ALL"]))?;
    let before = offset(parser)?;
    if before.is_some() {
        parser.expect("LIMIT")?;
    } else if parser.take("LIMIT ALL") || !parser.take("LIMIT") {
        return Ok(None);
    }
    let first = row_count(parser)?;
    Ok(Some(if before.is_some() {
        Limit { count: first, offset: before }
    } else if parser.take_token(&Token::Comma) {
        Limit { count: row_count(parser)?, offset: Some(first) }
    } else {
        Limit { count: first, offset: offset(parser)? }
    }))
}

/// Parses a number of LIMIT or OFFSET.
pub(super) fn row_count(parser: &mut Parser) -> Result<Expr> {
    parser.one_token(expression)
}

fn lock(parser: &mut Parser) -> Result<Option<LockClause>> {
    let exclusive = match parser.take_any(&["FOR UPDATE", "FOR", "LOCK"]) {
        None => return Ok(None),
        Some("FOR UPDATE") => true,
        Some("FOR") => parser.expect("SHARE").map(|()| false)?,
        Some(_) => {
            parser.expect("IN SHARE MODE")?;
            parser.outdated(parser.start(), parser.sees_any(&["OF", "NOWAIT", "SKIP"]))?;
            false
        }
    };
    let table = |parser: &mut Parser| {
        let name = parser.words()?.pop().map(|name| name.value);
        super::tables::skip_star(parser);
        Ok(name.unwrap_or_default())
    };
    let tables = parser.after("OF", |parser| parser.list(table))?.unwrap_or_default();
    let waiting =
        parser.choose(&[("NOWAIT", Waiting::NoWait), ("SKIP LOCKED", Waiting::SkipLocked)]);
    Ok(Some(LockClause { exclusive, tables, waiting: waiting.unwrap_or(Waiting::Wait) }))
}

/// Parses an INTO that does not follow the select list. In MySQL, only locking clauses follow it.
fn late_into(parser: &mut Parser) -> Result<()> {
    if !parser.sees("INTO") {
        return Ok(());
    }
    into(parser)?;
    let clauses = ["WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT"];
    parser.outdated(parser.start(), parser.sees_any(&clauses))
}

/// Parses INTO, if that comes next. It belongs to the statement.
fn into(parser: &mut Parser) -> Result<()> {
    if !parser.take("INTO") {
        return Ok(());
    } else if let Some(word) = parser.take_any(&["OUTFILE", "DUMPFILE"]) {
        return Err(Error::unsupported(format_args!("SELECT INTO {word}")));
    }
    let targets = parser.list(|parser| match parser.peek() {
        Token::Word(Word { value, quote_style: Some(USER_VARIABLE) }) => {
            let name = value.to_lowercase();
            parser.advance();
            Ok(IntoTarget::User(name))
        }
        Token::SingleQuotedString(_) => parser.word().map(IntoTarget::Local),
        _ => parser.name().map(IntoTarget::Local),
    })?;
    if parser.counts.subqueries > 0 {
        return Err(misplaced_into());
    } else if !parser.found.into.is_empty() {
        return Err(Error::new(3953, "Multiple INTO clauses in one query block."));
    }
    parser.found.into = targets;
    Ok(())
}

fn misplaced_into() -> Error {
    let message = "Misplaced INTO clause, INTO is not allowed inside subqueries, and must be placed \
                   at end of UNION clauses.";
    Error::new(3954, message)
}
