//! The statements that read and change rows.

use std::ops::Range;
use std::sync::Arc;

use resources::compute;
use resources::memory::{self, Charge};
use sql_types::{Error, Result, SqlMode};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{Expr, Ident, OrderByExpr, Query, TableWithJoins, With};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::bulk::BulkRows;
use super::clauses::Found;
use super::expression::{Parsed, eat, expect, is_name, starts_query, unexpected};
use super::lexer::{self, byte_range, is_word};
use super::{DEPTH_MAX, MySql, clauses, syntax_error, too_deep};

/// The memory for one token while a statement is parsed, and in the syntax tree and the plan.
const PARSING_BYTES: usize = 768;
const PARSED_BYTES: usize = 400;
/// How many copies of a long literal there are at once.
const LITERAL_COPIES: usize = 3;
const TOKEN_WORK: usize = 100;

/// A name with its qualifiers, such as `database.table.column`.
pub(crate) type Path = Vec<Ident>;

/// A parsed statement.
pub(crate) struct Syntax {
    pub body: Body,
    pub explain: Option<Explain>,
    /// The variables of `SELECT … INTO`.
    pub into: Vec<String>,
    pub parameter_count: usize,
    /// Whether it contains `:=`, so that user variables may change while it runs.
    pub assigns: bool,
    pub time_limit: Option<std::time::Duration>,
    _charge: Charge,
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
    pub replace: bool,
    pub ignore: bool,
    pub columns: Option<Vec<Path>>,
    pub source: InsertSource,
    /// The rows after those of `source`.
    pub bulk: Option<Arc<BulkRows>>,
    /// `AS new (a, b)`.
    pub alias: Option<(Ident, Vec<Path>)>,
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
    pub from: Vec<TableWithJoins>,
    pub action: Action,
    pub condition: Option<Expr>,
    pub order: Vec<OrderByExpr>,
    pub limit: Option<Expr>,
}

pub(crate) enum Action {
    Update(Vec<(Path, Expr)>),
    /// Deletes from the named tables, or from the only one if none is named.
    Delete(Vec<Path>),
}

pub(crate) fn parse_statement(sql: &[u8], mode: SqlMode) -> Result<Syntax> {
    let bulk = BulkRows::find(sql, mode)?;
    let skipped = bulk.as_ref().map_or(0..0, |rows| rows.place.clone());
    let ((explain, mut body), Found { into, parameter_count, assigns, time_limit, .. }, _charge) =
        parse_around(sql, skipped, mode, |dialect, parser| {
            Ok((explain(dialect, parser)?, body(dialect, parser)?))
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
    if !into.is_empty() && !matches!(body, Body::Query(_)) {
        return Err(Error::syntax("INTO is allowed only in the outermost SELECT"));
    }
    Ok(Syntax { body, explain, into, parameter_count, assigns, time_limit, _charge })
}

/// Parses a chunk of [`BulkRows`].
pub(crate) fn parse_rows(sql: &[u8], mode: SqlMode) -> Result<(Vec<Vec<Expr>>, Charge)> {
    parse_all(sql, mode, rows).map(|(rows, _, charge)| (rows, charge))
}

pub(crate) fn parse_query(sql: &[u8], mode: SqlMode) -> Result<Box<Query>> {
    Ok(parse_all(sql, mode, |_, parser| parser.parse_query())?.0)
}

pub(crate) fn parse_expression(sql: &[u8], mode: SqlMode) -> Result<Expr> {
    Ok(parse_all(sql, mode, |dialect, parser| dialect.expression(parser))?.0)
}

/// Parses all of `sql`. Also returns what the pass over its tokens found, and the charge for
/// the result.
fn parse_all<T>(
    sql: &[u8],
    mode: SqlMode,
    parse: impl FnOnce(&MySql, &mut Parser) -> Parsed<T>,
) -> Result<(T, Found, Charge)> {
    parse_around(sql, 0..0, mode, parse)
}

/// The same without the `skipped` bytes, which begin at the end of a token.
fn parse_around<T>(
    sql: &[u8],
    skipped: Range<usize>,
    mode: SqlMode,
    parse: impl FnOnce(&MySql, &mut Parser) -> Parsed<T>,
) -> Result<(T, Found, Charge)> {
    let text_bytes = sql.len() - skipped.len();
    let mut charge = memory::charge(LITERAL_COPIES * text_bytes)?;
    let mut source = lexer::tokens(sql, mode);
    let source = std::iter::from_fn(|| {
        let token = source.next()?;
        if token.as_ref().is_ok_and(|token| byte_range(token).end == skipped.start) {
            source.skip_to(skipped.end);
        }
        Some(token)
    });
    let tokens = compute::run(text_bytes, || lexer::collect(source))??;
    let count = tokens.len();
    charge.grow(PARSING_BYTES * count)?;
    let (parsed, found) =
        compute::run(TOKEN_WORK * count + text_bytes, || parse_tokens(sql, tokens, mode, parse))??;
    charge.shrink((PARSING_BYTES - PARSED_BYTES) * count + text_bytes);
    Ok((parsed, found, charge))
}

fn parse_tokens<T>(
    sql: &[u8],
    tokens: Vec<TokenWithSpan>,
    mode: SqlMode,
    parse: impl FnOnce(&MySql, &mut Parser) -> Parsed<T>,
) -> Result<(T, Found)> {
    let time_limit = super::hints::time_limit(sql, &tokens);
    let (tokens, mut found) = clauses::prepare(tokens)?;
    found.time_limit = time_limit;
    let item_offsets = std::mem::take(&mut found.item_offsets);
    let dialect = MySql::for_statement(mode, sql, item_offsets, found.depth);
    let parser = Parser::new(&dialect).with_recursion_limit(4 * DEPTH_MAX);
    let mut parser = parser.with_tokens_with_locations(tokens);
    let parsed = dialect.with_stack(2, || {
        let parsed = parse(&dialect, &mut parser)?;
        while parser.consume_token(&Token::SemiColon) {}
        if parser.peek_token_ref().token == Token::EOF { Ok(parsed) } else { unexpected(&parser) }
    });
    match parsed {
        Ok(parsed) => Ok((parsed, found)),
        Err(ParserError::RecursionLimitExceeded) => {
            Err(dialect.take_failure().unwrap_or_else(|| too_deep("levels of nesting", DEPTH_MAX)))
        }
        Err(error) => {
            // The library reports the place only in its message.
            let message = error.to_string();
            let column = message.rsplit_once("Column: ").and_then(|(_, n)| n.parse::<usize>().ok());
            Err(syntax_error(sql, column.map_or(sql.len(), |column| column.saturating_sub(1))))
        }
    }
}

fn explain(dialect: &MySql, parser: &mut Parser) -> Parsed<Option<Explain>> {
    if !(eat(parser, "EXPLAIN") || eat(parser, "DESCRIBE") || eat(parser, "DESC")) {
        return Ok(None);
    }
    let analyze = eat(parser, "ANALYZE");
    let mut format = if analyze { Explain::Tree } else { Explain::Table };
    if eat(parser, "FORMAT") {
        parser.expect_token(&Token::Eq)?;
        let name = parser.parse_identifier()?.value;
        format = match name.to_ascii_uppercase().as_str() {
            "TRADITIONAL" => Explain::Table,
            "TREE" => Explain::Tree,
            "JSON" => Explain::Json,
            _ => {
                let message = format!("Unknown EXPLAIN format name: '{name}'");
                return dialect.fail(Error::new(1791, message));
            }
        };
    }
    if analyze && format != Explain::Tree {
        return dialect.fail(Error::unsupported("EXPLAIN ANALYZE with a format other than TREE"));
    }
    Ok(Some(if analyze { Explain::Analyze } else { format }))
}

fn body(dialect: &MySql, parser: &mut Parser) -> Parsed<Body> {
    if eat(parser, "DO") {
        return Ok(Body::Do(dialect.expressions(parser)?));
    }
    for (keyword, replace) in [("INSERT", false), ("REPLACE", true)] {
        if eat(parser, keyword) {
            return Ok(Body::Insert(Box::new(insert(dialect, parser, replace)?)));
        }
    }
    let with = if eat(parser, "WITH") {
        let recursive = eat(parser, "RECURSIVE");
        let cte_tables = parser.parse_comma_separated(Parser::parse_cte)?;
        Some(With { with_token: AttachedToken::empty(), recursive, cte_tables })
    } else {
        None
    };
    for (keyword, update) in [("UPDATE", true), ("DELETE", false)] {
        if eat(parser, keyword) {
            return Ok(Body::Change(Box::new(change(dialect, parser, with, update)?)));
        }
    }
    if with.is_some() && is_word(&parser.peek_token_ref().token, "WITH") {
        return unexpected(parser);
    }
    let mut query = parser.parse_query()?;
    query.with = with;
    Ok(Body::Query(query))
}

fn insert(dialect: &MySql, parser: &mut Parser, replace: bool) -> Parsed<Insert> {
    let _ = eat(parser, "LOW_PRIORITY") || eat(parser, "HIGH_PRIORITY") || eat(parser, "DELAYED");
    let ignore = !replace && eat(parser, "IGNORE");
    eat(parser, "INTO");
    let table = path(parser)?;
    if eat(parser, "PARTITION") {
        return dialect.fail(Error::unsupported("PARTITION"));
    }
    let mut columns = None;
    if parser.peek_token_ref().token == Token::LParen && !starts_query(parser, 1) {
        columns = Some(parenthesized(parser, path)?).filter(|columns| !columns.is_empty());
    }
    let source = if columns.is_none() && eat(parser, "SET") {
        let (names, values) = assignments(dialect, parser)?.into_iter().unzip();
        columns = Some(names);
        InsertSource::Rows(vec![values])
    } else if eat(parser, "VALUES") || eat(parser, "VALUE") {
        InsertSource::Rows(rows(dialect, parser)?)
    } else {
        InsertSource::Query(parser.parse_query()?)
    };
    let mut alias = None;
    if !replace && matches!(source, InsertSource::Rows(_)) && eat(parser, "AS") {
        let name = parser.parse_identifier()?;
        let listed = parser.peek_token_ref().token == Token::LParen;
        alias = Some((name, if listed { parenthesized(parser, path)? } else { Vec::new() }));
    }
    let mut updates = Vec::new();
    if !replace && eat(parser, "ON") {
        ["DUPLICATE", "KEY", "UPDATE"].into_iter().try_for_each(|word| expect(parser, word))?;
        updates = assignments(dialect, parser)?;
    }
    Ok(Insert { table, replace, ignore, columns, source, bulk: None, alias, updates })
}

fn rows(dialect: &MySql, parser: &mut Parser) -> Parsed<Vec<Vec<Expr>>> {
    parser.parse_comma_separated(|parser| {
        eat(parser, "ROW");
        parenthesized(parser, |parser| dialect.expression(parser))
    })
}

fn change(
    dialect: &MySql,
    parser: &mut Parser,
    with: Option<With>,
    update: bool,
) -> Parsed<Change> {
    let tables = |parser: &mut Parser| parser.parse_comma_separated(Parser::parse_table_and_joins);
    eat(parser, "LOW_PRIORITY");
    let _ = !update && eat(parser, "QUICK");
    let ignore = eat(parser, "IGNORE");
    let (from, action) = if update {
        let from = tables(parser)?;
        expect(parser, "SET")?;
        (from, Action::Update(assignments(dialect, parser)?))
    } else {
        let targets = delete_targets(parser)?;
        let from = tables(parser)?;
        if targets.is_empty() && (from.len() > 1 || !from[0].joins.is_empty()) {
            return unexpected(parser);
        }
        (from, Action::Delete(targets))
    };
    let condition = if eat(parser, "WHERE") { Some(dialect.expression(parser)?) } else { None };
    let (mut order, mut limit) = (Vec::new(), None);
    if !matches!(&action, Action::Delete(targets) if !targets.is_empty()) {
        if eat(parser, "ORDER") {
            expect(parser, "BY")?;
            order = parser.parse_comma_separated(Parser::parse_order_by_expr)?;
        }
        if eat(parser, "LIMIT") {
            limit = Some(dialect.expression(parser)?);
        }
    }
    Ok(Change { with, ignore, from, action, condition, order, limit })
}

/// Parses `a, b FROM`, `FROM a, b USING`, or a plain FROM.
fn delete_targets(parser: &mut Parser) -> Parsed<Vec<Path>> {
    let targets = |parser: &mut Parser, end| {
        let targets = parser.parse_comma_separated(|parser| {
            let target = path(parser)?;
            let _ = parser.consume_tokens(&[Token::Period, Token::Mul]);
            Ok(target)
        })?;
        expect(parser, end).map(|()| targets)
    };
    if eat(parser, "FROM") {
        Ok(parser.maybe_parse(|parser| targets(parser, "USING"))?.unwrap_or_default())
    } else {
        targets(parser, "FROM")
    }
}

fn assignments(dialect: &MySql, parser: &mut Parser) -> Parsed<Vec<(Path, Expr)>> {
    parser.parse_comma_separated(|parser| {
        let column = path(parser)?;
        if !parser.consume_token(&Token::Assignment) {
            parser.expect_token(&Token::Eq)?;
        }
        Ok((column, dialect.expression(parser)?))
    })
}

fn path(parser: &mut Parser) -> Parsed<Path> {
    if !is_name(&parser.peek_token_ref().token) {
        return unexpected(parser);
    }
    let mut parts = vec![parser.parse_identifier()?];
    while parser.peek_nth_token_ref(1).token != Token::Mul && parser.consume_token(&Token::Period) {
        parts.push(parser.parse_identifier()?);
    }
    Ok(parts)
}

/// Parses a list in parentheses, which may be empty.
fn parenthesized<T>(
    parser: &mut Parser,
    item: impl FnMut(&mut Parser) -> Parsed<T>,
) -> Parsed<Vec<T>> {
    parser.expect_token(&Token::LParen)?;
    let items = parser.parse_comma_separated0(item, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    Ok(items)
}
