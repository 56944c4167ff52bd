//! Expressions: MySQL's operators with their precedence, and their operands.

use sql_types::{Charset, Result, SqlMode};

use super::parser::Parser;
use super::query::{continue_subquery, continues_query, starts_query, subquery};
use super::token::{SYSTEM_VARIABLE, Token, USER_VARIABLE, Word};
use super::tree::{Case, CastType, Expr, Literal, Quantified, Query, Temporal};
use super::{DEPTH_MAX, calls, is_reserved, too_deep};
use crate::stack::with_stack;

/// How tightly operators bind, weakest first.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Level {
    Lowest,
    Or,
    Xor,
    And,
    Not,
    Comparison,
    /// IN, BETWEEN, LIKE and REGEXP.
    Predicate,
    BitOr,
    BitAnd,
    Shift,
    Sum,
    Product,
    BitXor,
    Concat,
    Unary,
    Collate,
}

/// The operators that are words. The parser consumes only the first word before it calls `infix`.
const WORD_OPERATORS: [(&str, &str, Level); 19] = [
    ("AND", "and", Level::And),
    ("OR", "or", Level::Or),
    ("IS", "is", Level::Comparison),
    ("IN", "in", Level::Predicate),
    ("LIKE", "like", Level::Predicate),
    ("BETWEEN", "between", Level::Predicate),
    ("REGEXP", "regexp", Level::Predicate),
    ("RLIKE", "regexp", Level::Predicate),
    ("NOT IN", "not", Level::Predicate),
    ("NOT LIKE", "not", Level::Predicate),
    ("NOT BETWEEN", "not", Level::Predicate),
    ("NOT REGEXP", "not", Level::Predicate),
    ("NOT RLIKE", "not", Level::Predicate),
    ("MEMBER OF", "member of", Level::Predicate),
    ("SOUNDS LIKE", "sounds like", Level::Predicate),
    ("XOR", "xor", Level::Xor),
    ("DIV", "div", Level::Product),
    ("MOD", "%", Level::Product),
    ("COLLATE", "collate", Level::Collate),
];

/// The functions that can be called without parentheses.
#[rustfmt::skip]
const BARE_FUNCTIONS: [&str; 9] = [
    "current_timestamp", "current_date", "current_time", "current_user", "localtime",
    "localtimestamp", "utc_date", "utc_time", "utc_timestamp",
];

pub(super) fn expression(parser: &mut Parser) -> Result<Expr> {
    above(parser, Level::Lowest)
}

/// Parses an expression whose operators bind tighter than `level`.
pub(super) fn above(parser: &mut Parser, level: Level) -> Result<Expr> {
    if parser.counts.expressions > DEPTH_MAX {
        return Err(too_deep("levels in an expression", DEPTH_MAX));
    }
    let is_loose_not = parser.sees("NOT") && !parser.mode.has(SqlMode::HIGH_NOT_PRECEDENCE);
    parser.outdated(parser.start(), level > Level::Not && is_loose_not)?;
    let siblings = std::mem::take(&mut parser.counts.height);
    parser.counts.expressions += 1;
    let expr = with_stack(|| prefix(parser).and_then(|first| operators(parser, first, level)));
    parser.counts.expressions -= 1;
    parser.counts.height = parser.counts.height.max(siblings);
    expr
}

/// Parses the operators that follow `left` and bind tighter than `above`.
fn operators(parser: &mut Parser, mut left: Expr, above: Level) -> Result<Expr> {
    // In MySQL, a test is no operand of an operator that binds tighter than this.
    let mut tightest = Level::Collate;
    loop {
        parser.counts.height += 1;
        if parser.counts.height > DEPTH_MAX {
            return Err(too_deep("levels in an expression", DEPTH_MAX));
        }
        match peek_operator(parser) {
            Some((name, level)) if level > above => {
                let is_column =
                    matches!(left, Expr::Column(_)) && parser.sql[parser.end - 1] != b')';
                let lacks_column = matches!(name, "->" | "->>") && !is_column;
                parser.outdated(parser.start(), level > tightest || lacks_column)?;
                tightest = match level {
                    _ if name == "is" && !parser.sees_any(&["IS NULL", "IS NOT NULL"]) => {
                        Level::Not
                    }
                    Level::Comparison | Level::Predicate => Level::Comparison,
                    _ => Level::Collate,
                };
                parser.advance();
                left = infix(parser, left, name, level)?;
            }
            _ => return Ok(left),
        }
    }
}

fn peek_operator(parser: &Parser) -> Option<(&'static str, Level)> {
    Some(match parser.peek() {
        Token::Eq => ("=", Level::Comparison),
        Token::Neq => ("<>", Level::Comparison),
        Token::Lt => ("<", Level::Comparison),
        Token::LtEq => ("<=", Level::Comparison),
        Token::Gt => (">", Level::Comparison),
        Token::GtEq => (">=", Level::Comparison),
        Token::Spaceship => ("<=>", Level::Comparison),
        Token::DoubleAmpersand => ("and", Level::And),
        Token::DoublePipe if parser.mode.has(SqlMode::PIPES_AS_CONCAT) => ("concat", Level::Concat),
        Token::DoublePipe => ("or", Level::Or),
        Token::Pipe => ("|", Level::BitOr),
        Token::Ampersand => ("&", Level::BitAnd),
        Token::ShiftLeft => ("<<", Level::Shift),
        Token::ShiftRight => (">>", Level::Shift),
        Token::Plus => ("+", Level::Sum),
        Token::Minus => ("-", Level::Sum),
        Token::Mul => ("*", Level::Product),
        Token::Div => ("/", Level::Product),
        Token::Mod => ("%", Level::Product),
        Token::Caret => ("^", Level::BitXor),
        Token::Arrow => ("->", Level::Collate),
        Token::LongArrow => ("->>", Level::Collate),
        Token::Word(_) if parser.sees("MEMBER") && *parser.peek_at(1) == Token::LParen => {
            ("member of", Level::Predicate)
        }
        Token::Word(_) => {
            let (_, name, level) = WORD_OPERATORS.iter().find(|(words, ..)| parser.sees(words))?;
            (*name, *level)
        }
        _ => return None,
    })
}

/// Parses what follows the first token of the operator `name`.
fn infix(parser: &mut Parser, left: Expr, name: &'static str, level: Level) -> Result<Expr> {
    let operands = match name {
        "and" | "or" => {
            let mut operands = vec![left, above(parser, level)?];
            while peek_operator(parser).is_some_and(|(next, _)| next == name) {
                parser.advance();
                operands.push(above(parser, level)?);
            }
            operands
        }
        "not" => {
            let (name, _) = peek_operator(parser).ok_or_else(|| parser.error())?;
            parser.advance();
            vec![infix(parser, left, name, level)?]
        }
        "is" => return is_test(parser, left),
        "in" => return in_test(parser, left),
        "between" => {
            let low = parser.operand(|parser| above(parser, level))?;
            parser.expect("AND")?;
            vec![left, low, parser.operand(|parser| above(parser, Level::Comparison))?]
        }
        "like" => {
            let mut operands = vec![left, pattern(parser)?];
            operands.extend(parser.after("ESCAPE", pattern)?);
            operands
        }
        "member of" => {
            parser.take("OF");
            parser.outdated(parser.start(), *parser.peek() != Token::LParen)?;
            vec![left, above(parser, Level::Collate)?]
        }
        "->" | "->>" => {
            parser.outdated(parser.start(), !parser.sees_string())?;
            vec![left, above(parser, level)?]
        }
        "sounds like" => {
            parser.advance();
            let sounds = [left, above(parser, level)?].map(|it| Expr::call("soundex", vec![it]));
            return Ok(Expr::call("=", sounds.into()));
        }
        "collate" => return Ok(Expr::Collate(Box::new((left, parser.word()?)))),
        _ if level == Level::Comparison
            && *parser.peek_at(1) == Token::LParen
            && let Some(word) = parser.take_any(&["ANY", "SOME", "ALL"]) =>
        {
            parser.outdated(parser.start(), name == "<=>")?;
            return Ok(quantified(left, name, word == "ALL", subquery(parser)?));
        }
        _ if matches!(level, Level::Comparison | Level::Sum) => {
            vec![left, parser.operand(|parser| above(parser, level))?]
        }
        _ => vec![left, above(parser, level)?],
    };
    Ok(Expr::call(name, operands))
}

/// Parses the pattern of LIKE, which in MySQL has no arithmetic outside of parentheses.
fn pattern(parser: &mut Parser) -> Result<Expr> {
    let first = above(parser, Level::BitXor)?;
    if peek_operator(parser).is_none_or(|(_, level)| level <= Level::Predicate) {
        return Ok(first);
    }
    parser.outdated(parser.start(), true)?;
    operators(parser, first, Level::Predicate)
}

fn quantified(left: Expr, operator: &'static str, all: bool, query: Box<Query>) -> Expr {
    Expr::Quantified(Box::new(Quantified { left, operator, all, query }))
}

/// Parses what follows IS.
fn is_test(parser: &mut Parser, operand: Expr) -> Result<Expr> {
    let negated = parser.take("NOT");
    let tests =
        [("NULL", "isnull"), ("UNKNOWN", "isnull"), ("TRUE", "istrue"), ("FALSE", "isfalse")];
    let test = Expr::call(parser.choose(&tests).ok_or_else(|| parser.error())?, vec![operand]);
    Ok(if negated { Expr::call("not", vec![test]) } else { test })
}

/// Parses what follows IN.
fn in_test(parser: &mut Parser, left: Expr) -> Result<Expr> {
    let mut list = values_or_subquery(parser, |parser| parser.operand(expression))?;
    if let [Expr::Subquery(_)] = list[..]
        && let Some(Expr::Subquery(query)) = list.pop()
    {
        return Ok(quantified(left, "=", false, query));
    }
    list.insert(0, left);
    Ok(Expr::call("in", list))
}

/// Parses expressions in parentheses. A subquery is a list of one.
fn values_or_subquery(
    parser: &mut Parser,
    value: fn(&mut Parser) -> Result<Expr>,
) -> Result<Vec<Expr>> {
    if starts_query(parser, 1) {
        return Ok(vec![Expr::Subquery(subquery(parser)?)]);
    }
    parser.in_parentheses(|parser| {
        let mut list = parser.list(value)?;
        // Only now does `((SELECT 1) UNION …)` differ from `((SELECT 1) + 1)`.
        if matches!(list[..], [Expr::Subquery(_)])
            && continues_query(parser)
            && let Some(Expr::Subquery(first)) = list.pop()
        {
            list.push(Expr::Subquery(continue_subquery(parser, first)?));
        }
        Ok(list)
    })
}

fn parenthesized(parser: &mut Parser) -> Result<Expr> {
    let mut list = values_or_subquery(parser, expression)?;
    Ok(if list.len() == 1 { list.remove(0) } else { Expr::Row(list) })
}

fn prefix(parser: &mut Parser) -> Result<Expr> {
    let (name, level) = match parser.peek() {
        Token::Minus => ("-", Level::Unary),
        Token::Tilde => ("~", Level::Unary),
        Token::ExclamationMark => ("not", Level::Unary),
        Token::Plus => {
            parser.advance();
            return above(parser, Level::Unary);
        }
        Token::LParen => return parenthesized(parser),
        Token::LBrace => return escape(parser),
        Token::Word(_) if parser.sees("NOT") => {
            let is_tight = parser.mode.has(SqlMode::HIGH_NOT_PRECEDENCE);
            ("not", if is_tight { Level::Unary } else { Level::Not })
        }
        Token::Word(Word { value, quote_style }) => {
            return match *quote_style {
                Some(USER_VARIABLE | SYSTEM_VARIABLE) => variable(parser),
                None if *parser.peek_at(1) != Token::Period => {
                    let lower = value.to_ascii_lowercase();
                    bare_word(parser, &lower)
                }
                _ => column_or_call(parser),
            };
        }
        _ => return parser.literal().map(Expr::Literal),
    };
    parser.advance();
    Ok(Expr::call(name, vec![above(parser, level)?]))
}

fn variable(parser: &mut Parser) -> Result<Expr> {
    let Token::Word(Word { value, quote_style }) = parser.advance() else {
        return Err(parser.error());
    };
    if quote_style == Some(SYSTEM_VARIABLE) {
        let mut parts = vec![value];
        if parser.take_token(&Token::Period) {
            parts.push(parser.word()?);
        }
        Ok(Expr::SystemVariable(parts))
    } else if parser.take_token(&Token::Assignment) {
        Ok(Expr::Assign(Box::new((value, expression(parser)?))))
    } else {
        Ok(Expr::UserVariable(value))
    }
}

/// Parses an operand that begins with `word`, which is the next token in lower case.
fn bare_word(parser: &mut Parser, word: &str) -> Result<Expr> {
    let opens = *parser.peek_at(1) == Token::LParen;
    let has_text = matches!(parser.peek_at(1), Token::SingleQuotedString(_));
    let rest: fn(&mut Parser) -> Result<Expr> = match word {
        "null" | "true" | "false" => return parser.literal().map(Expr::Literal),
        "case" => case,
        "exists" => |parser| subquery(parser).map(Expr::Exists),
        "binary" => |parser| {
            Ok(above(parser, Level::Unary)?.cast(CastType { name: "BINARY", ..Default::default() }))
        },
        "interval" => interval,
        "match" => calls::search,
        "row" if opens => |parser| {
            let (start, row) = (parser.start(), parenthesized(parser)?);
            parser.outdated(start, !matches!(row, Expr::Row(_))).map(|()| row)
        },
        "default" if !opens => |_| Ok(Expr::Default),
        "date" if has_text => |parser| temporal(parser, "date"),
        "time" if has_text => |parser| temporal(parser, "time"),
        "timestamp" if has_text => |parser| temporal(parser, "timestamp"),
        _ if !opens && let Some(name) = BARE_FUNCTIONS.iter().find(|name| **name == word) => {
            parser.advance();
            return Ok(Expr::call(name, Vec::new()));
        }
        _ if let Some(charset) = word.strip_prefix('_')
            && Charset::from_name(charset).is_ok() =>
        {
            parser.advance();
            let is_other = matches!(parser.peek(), Token::Number(_) | Token::Word(_));
            parser.outdated(parser.start(), is_other)?;
            return Ok(Expr::Introduced(Box::new((charset.to_owned(), parser.literal()?))));
        }
        _ if is_reserved(word) && !(opens && calls::is_reserved_function(word)) => {
            return Err(parser.error());
        }
        _ => return column_or_call(parser),
    };
    parser.advance();
    rest(parser)
}

fn column_or_call(parser: &mut Parser) -> Result<Expr> {
    let path = parser.words()?;
    match parser.peek() {
        Token::LParen => calls::call(parser, path),
        _ => Ok(Expr::Column(path)),
    }
}

/// Parses what follows INTERVAL: an amount with its unit, or the arguments of the function.
fn interval(parser: &mut Parser) -> Result<Expr> {
    let amount = match parser.peek() {
        Token::LParen => match parenthesized(parser)? {
            Expr::Row(arguments) => return Ok(Expr::call("interval", arguments)),
            first => operators(parser, first, Level::Lowest)?,
        },
        _ => expression(parser)?,
    };
    Ok(Expr::Interval(Box::new(amount), calls::unit(parser)?))
}

fn temporal(parser: &mut Parser, kind: &'static str) -> Result<Expr> {
    let text = parser.literal()?.as_text().unwrap_or_default().into();
    Ok(Expr::Temporal(Box::new(Temporal { kind, text, is_escape: false })))
}

/// Parses ODBC's `{name expression}`. The name matters only for dates and times.
fn escape(parser: &mut Parser) -> Result<Expr> {
    parser.advance();
    let (name, expr) = (parser.name()?, expression(parser)?);
    parser.expect_token(&Token::RBrace)?;
    let kind = match &*name {
        "d" => "date",
        "t" => "time",
        "ts" => "timestamp",
        _ => return Ok(expr),
    };
    let text = match &expr {
        Expr::Literal(Literal::Text(text)) => text.clone(),
        Expr::Introduced(introduced) if let Literal::Text(text) = &introduced.1 => text.clone(),
        _ => return Ok(expr),
    };
    Ok(Expr::Temporal(Box::new(Temporal { kind, text, is_escape: true })))
}

/// Parses what follows CASE.
fn case(parser: &mut Parser) -> Result<Expr> {
    let operand = if parser.sees("WHEN") { None } else { Some(expression(parser)?) };
    let mut branches = Vec::new();
    parser.expect("WHEN")?;
    while branches.is_empty() || parser.take("WHEN") {
        let condition = expression(parser)?;
        parser.expect("THEN")?;
        branches.push((condition, expression(parser)?));
    }
    let otherwise = parser.after("ELSE", expression)?;
    parser.expect("END")?;
    Ok(Expr::Case(Box::new(Case { operand, branches, otherwise })))
}
