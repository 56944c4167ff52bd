//! Table references and joins.

use sql_types::Result;

use super::calls::charset;
use super::expression::expression;
use super::parser::Parser;
use super::query::{continue_subquery, continues_query, starts_query, subquery};
use super::token::Token;
use super::tree::{
    Alias, ColumnType, Factor, Fallback, HintKind, IndexHint, Join, JoinCondition, JoinKind, Joins,
    JsonColumn, JsonRows, JsonValueColumn, Literal, NamedTable, Path,
};
use super::{Grammar, too_deep};
use crate::stack::with_stack;

/// Joins can nest without parentheses, so their number bounds the depth of the tree.
const JOINS_MAX: usize = 1000;

/// Parses a table with its joins.
///
/// A condition belongs to the last join that has none. So `a JOIN b JOIN c ON x ON y` is
/// `a JOIN (b JOIN c ON x) ON y`, but without `ON y` it is `(a JOIN b) JOIN c ON x`.
pub(super) fn joins(parser: &mut Parser) -> Result<Joins> {
    let mut all = Joins::from(factor(parser)?);
    // The positions of the joins that have no condition yet.
    let mut open = Vec::new();
    loop {
        let start = parser.start();
        if let Some((kind, is_natural)) = join_operator(parser)? {
            let (table, mut condition) = (factor(parser)?, JoinCondition::None);
            if is_natural {
                condition = JoinCondition::Natural(parser.span_from(start));
            } else {
                open.push(all.joins.len());
            }
            all.joins.push(Join { kind, table, condition });
        } else if let Some(at) = open.pop() {
            let Some(condition) = join_condition(parser)? else {
                let is_outer = |at| {
                    matches!(all.joins[at], Join { kind: JoinKind::Left | JoinKind::Right, .. })
                };
                return if open.into_iter().chain([at]).any(is_outer) {
                    Err(parser.error())
                } else {
                    Ok(all)
                };
            };
            let joins = all.joins.split_off(at + 1);
            let Join { kind, table, .. } = all.joins.remove(at);
            all.joins.push(Join { kind, table: Joins { first: table, joins }.into(), condition });
        } else {
            return Ok(all);
        }
    }
}

/// Parses what follows the name of a table.
pub(super) fn named_table(parser: &mut Parser, path: Path) -> Result<NamedTable> {
    super::query::count_reference(parser, &path);
    let (partitions, alias, mut hints) = (partitions(parser)?, alias(parser)?, Vec::new());
    let kinds = [("USE", HintKind::Use), ("IGNORE", HintKind::Ignore), ("FORCE", HintKind::Force)];
    while let Some(kind) = parser.choose(&kinds) {
        parser.take_any(&["INDEX", "KEY"]).ok_or_else(|| parser.error())?;
        parser.take_any(&["FOR JOIN", "FOR ORDER BY", "FOR GROUP BY"]);
        let index = |it: &mut Parser| if it.sees("PRIMARY") { it.word() } else { it.lone_name() };
        let (start, indexes) = (parser.start(), parser.group_or_empty(index)?);
        parser.outdated(start, indexes.is_empty() && !matches!(kind, HintKind::Use))?;
        hints.push(IndexHint { kind, indexes });
    }
    Ok(NamedTable { path, partitions, alias, hints })
}

/// Parses `PARTITION (names)`, if that comes next.
pub(super) fn partitions(parser: &mut Parser) -> Result<Vec<String>> {
    Ok(parser.after("PARTITION", |parser| parser.group(Parser::name))?.unwrap_or_default())
}

/// Parses the list of columns that may follow the alias `name`.
pub(super) fn alias_with_columns(name: String, parser: &mut Parser) -> Result<Alias> {
    // A type after a name has no effect.
    let column = |parser: &mut Parser| {
        let name = parser.lone_name()?;
        if matches!(parser.peek(), Token::Word(_)) {
            parser.outdated(parser.start(), true)?;
            column_type(parser)?;
        }
        Ok(name)
    };
    let has_columns = *parser.peek() == Token::LParen;
    Ok(Alias { name, columns: if has_columns { parser.group(column)? } else { Vec::new() } })
}

/// Skips the `.*` that may follow the name of a table, and returns whether it was there.
pub(super) fn skip_star(parser: &mut Parser) -> bool {
    *parser.peek_at(1) == Token::Mul
        && parser.take_token(&Token::Period)
        && parser.take_token(&Token::Mul)
}

impl From<Factor> for Joins {
    fn from(factor: Factor) -> Joins {
        match factor {
            Factor::Nested(joins) => *joins,
            first => Joins { first, joins: Vec::new() },
        }
    }
}

impl From<Joins> for Factor {
    fn from(all: Joins) -> Factor {
        if all.joins.is_empty() { all.first } else { Factor::Nested(Box::new(all)) }
    }
}

/// Also returns whether the join is NATURAL.
fn join_operator(parser: &mut Parser) -> Result<Option<(JoinKind, bool)>> {
    let is_natural = parser.take("NATURAL");
    let kind = match parser.take_any(&["LEFT", "RIGHT", "INNER"]) {
        Some("LEFT") => JoinKind::Left,
        Some("RIGHT") => JoinKind::Right,
        Some(_) => JoinKind::Inner,
        None if is_natural || parser.take("CROSS") || parser.sees("JOIN") => JoinKind::Inner,
        None if parser.take("STRAIGHT_JOIN") => JoinKind::Straight,
        None => return Ok(None),
    };
    if matches!(kind, JoinKind::Left | JoinKind::Right) {
        parser.take("OUTER");
    }
    if kind != JoinKind::Straight {
        parser.expect("JOIN")?;
    }
    count_join(parser).map(|()| Some((kind, is_natural)))
}

fn count_join(parser: &mut Parser) -> Result<()> {
    parser.counts.joins += 1;
    if parser.counts.joins > JOINS_MAX { Err(too_deep("joins", JOINS_MAX)) } else { Ok(()) }
}

fn join_condition(parser: &mut Parser) -> Result<Option<JoinCondition>> {
    if parser.take("USING") {
        return Ok(Some(JoinCondition::Using(parser.group(Parser::lone_name)?)));
    } else if parser.sees("ON DUPLICATE KEY") {
        return Ok(None);
    }
    Ok(parser.after("ON", expression)?.map(JoinCondition::On))
}

fn factor(parser: &mut Parser) -> Result<Factor> {
    let lateral = parser.take("LATERAL");
    let (opens, is_call) = (*parser.peek() == Token::LParen, *parser.peek_at(1) == Token::LParen);
    let factor = if lateral || (opens && starts_query(parser, 1)) {
        Factor::Derived { query: subquery(parser)?, alias: None, lateral }
    } else if opens {
        parser.in_parentheses(nested)?
    } else if is_call && parser.take("JSON_TABLE") {
        parser.in_parentheses(|parser| {
            let document = expression(parser)?;
            parser.expect_token(&Token::Comma)?;
            Ok(Factor::JsonTable { document, rows: json_rows(parser)?, alias: None })
        })?
    } else if parser.take_token(&Token::LBrace) {
        return outer_join_escape(parser);
    } else if *parser.peek_at(1) != Token::Period && parser.sees("DUAL") {
        parser.outdated(parser.start(), true)?;
        parser.advance();
        return alias(parser).map(|_| Factor::Dual);
    } else if parser.sees_any(&["INTO", "WHERE", "HAVING", "LIMIT", "TABLE"]) {
        return Err(parser.error());
    } else {
        let path = parser.words()?;
        return named_table(parser, path).map(Factor::Table);
    };
    with_alias(parser, factor)
}

/// Parses the alias that may follow a closing parenthesis.
fn with_alias(parser: &mut Parser, mut factor: Factor) -> Result<Factor> {
    match &mut factor {
        Factor::Derived { alias: place @ None, .. } => {
            *place = alias(parser)?.map(|name| alias_with_columns(name, parser)).transpose()?;
        }
        Factor::Table(NamedTable { alias: place @ None, .. })
            if parser.grammar == Grammar::Stored =>
        {
            *place = alias(parser)?;
        }
        Factor::JsonTable { alias: place @ None, .. } => *place = alias(parser)?,
        _ => {}
    }
    Ok(factor)
}

fn alias(parser: &mut Parser) -> Result<Option<String>> {
    if parser.take("AS") || parser.sees_name() { parser.name().map(Some) } else { Ok(None) }
}

/// Parses the content of parentheses that does not begin with a query's keyword.
fn nested(parser: &mut Parser) -> Result<Factor> {
    let mut all = match Factor::from(joins(parser)?) {
        // Only now does `((SELECT 1) UNION …)` differ from `((SELECT 1) a JOIN …)`.
        Factor::Derived { query, alias: None, lateral: false } if continues_query(parser) => {
            let query = continue_subquery(parser, query)?;
            return Ok(Factor::Derived { query, alias: None, lateral: false });
        }
        first => Joins::from(first),
    };
    while parser.take_token(&Token::Comma) {
        count_join(parser)?;
        let next = joins(parser)?;
        let cross = |table| Join { kind: JoinKind::Inner, table, condition: JoinCondition::None };
        // A comma binds weaker than a join. In a stored definition, the ON of an inner or a left join
        // may still name the tables before the comma.
        let needs_nesting = |join: &Join| {
            parser.grammar == Grammar::MySql
                || join.kind == JoinKind::Right
                || matches!(join.condition, JoinCondition::Using(_) | JoinCondition::Natural(_))
        };
        if next.joins.iter().any(needs_nesting) {
            all.joins.push(cross(next.into()));
        } else {
            all.joins.push(cross(next.first));
            all.joins.extend(next.joins);
        }
    }
    Ok(all.into())
}

/// Parses ODBC's `{OJ tables}` from after the brace.
fn outer_join_escape(parser: &mut Parser) -> Result<Factor> {
    parser.expect("OJ")?;
    let joins = with_stack(|| joins(parser))?;
    parser.expect_token(&Token::RBrace).map(|()| joins.into())
}

fn json_rows(parser: &mut Parser) -> Result<JsonRows> {
    let path = json_text(parser)?;
    parser.expect("COLUMNS")?;
    Ok(JsonRows { path, columns: parser.group(json_column)? })
}

/// Parses a path or a default. MySQL shows them with an introducer in views.
fn json_text(parser: &mut Parser) -> Result<Literal> {
    parser.take_any(&["_UTF8MB4", "_UTF8MB3", "_UTF8"]);
    parser.literal()
}

fn json_column(parser: &mut Parser) -> Result<JsonColumn> {
    let has_path = matches!(parser.peek_at(1), Token::SingleQuotedString(_));
    if parser.take("NESTED PATH") || (has_path && parser.take("NESTED")) {
        return json_rows(parser).map(JsonColumn::Nested);
    }
    let name = parser.lone_name()?;
    if parser.take("FOR") {
        return parser.expect("ORDINALITY").map(|()| JsonColumn::Ordinality(name));
    }
    let (ty, exists) = (column_type(parser)?, parser.take("EXISTS"));
    parser.expect("PATH")?;
    let (path, mut on_empty, mut on_error) = (json_text(parser)?, Fallback::Null, Fallback::Null);
    while let Some(word) = parser.take_any(&["NULL", "ERROR", "DEFAULT"]) {
        let fallback = match word {
            "NULL" => Fallback::Null,
            "ERROR" => Fallback::Error,
            _ => Fallback::Default(json_text(parser)?),
        };
        parser.expect("ON")?;
        match parser.take_any(&["EMPTY", "ERROR"]).ok_or_else(|| parser.error())? {
            "EMPTY" => on_empty = fallback,
            _ => on_error = fallback,
        }
    }
    Ok(JsonColumn::Value(JsonValueColumn { name, ty, exists, path, on_empty, on_error }))
}

fn column_type(parser: &mut Parser) -> Result<ColumnType> {
    let mut ty = ColumnType { name: parser.word()?.to_lowercase(), ..ColumnType::default() };
    if ty.name == "char" && parser.take("VARYING") {
        ty.name = "varchar".into();
    }
    parser.take("PRECISION");
    if *parser.peek() == Token::LParen {
        ty.arguments = parser.group(Parser::literal)?;
    }
    while let Some(word) = parser.take_any(&["UNSIGNED", "SIGNED", "ZEROFILL"]) {
        ty.unsigned |= word == "UNSIGNED";
    }
    ty.charset = charset(parser)?;
    ty.collation = parser.after("COLLATE", Parser::word)?;
    Ok(ty)
}
