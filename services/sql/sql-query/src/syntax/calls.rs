//! Calls of functions, some of which have their own syntax between the parentheses.

use sql_types::{Aggregate, Error, Function, Result};

use super::expression::{Level, above, expression};
use super::is_reserved;
use super::parser::Parser;
use super::query::order_by;
use super::token::{Token, bare_word};
use super::tree::{
    self, Bound, Call, CastType, Expr, Frame, FrameUnits, Match, Over, Path, SearchMode,
    StoredCall, Window,
};

#[rustfmt::skip]
const CAST_TYPES: [&str; 15] = [
    "BINARY", "CHAR", "DATE", "DATETIME", "DEC", "DECIMAL", "DOUBLE", "FLOAT", "JSON", "NCHAR",
    "REAL", "SIGNED", "TIME", "UNSIGNED", "YEAR",
];

#[rustfmt::skip]
pub(super) const UNITS: [&str; 20] = [
    "MICROSECOND", "SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR",
    "SECOND_MICROSECOND", "MINUTE_MICROSECOND", "MINUTE_SECOND", "HOUR_MICROSECOND", "HOUR_SECOND",
    "HOUR_MINUTE", "DAY_MICROSECOND", "DAY_SECOND", "DAY_MINUTE", "DAY_HOUR", "YEAR_MONTH",
];

#[rustfmt::skip]
const RESERVED_FUNCTIONS: [&str; 34] = [
    "char", "convert", "cume_dist", "current_date", "current_time", "current_timestamp",
    "current_user", "database", "default", "dense_rank", "first_value", "grouping", "if", "insert",
    "lag", "last_value", "lead", "left", "localtime", "localtimestamp", "mod", "nth_value",
    "ntile", "percent_rank", "rank", "repeat", "replace", "right", "row_number", "schema", "values",
    "utc_date", "utc_time", "utc_timestamp",
];

/// Other functions that MySQL's grammar names, so that an alias in their arguments is a syntax error.
#[rustfmt::skip]
const KEYWORD_FUNCTIONS: [&str; 25] = [
    "adddate", "ascii", "charset", "coalesce", "collation", "curtime", "date", "date_add",
    "date_sub", "day", "format", "hour", "microsecond", "minute", "month", "now", "quarter",
    "reverse", "second", "subdate", "time", "timestamp", "truncate", "week", "year",
];

/// Returns whether a reserved word, in lower case, is also the name of a function.
pub(super) fn is_reserved_function(name: &str) -> bool {
    RESERVED_FUNCTIONS.contains(&name)
}

/// Parses a call of the function `path`, from its opening parenthesis.
pub(super) fn call(parser: &mut Parser, mut path: Path) -> Result<Expr> {
    let (Some(name), database, None) = (path.pop(), path.pop(), path.pop()) else {
        return Err(parser.error());
    };
    let lower = name.value.to_lowercase();
    // In quotes, a name could be that of an operator.
    let is_plain = lower.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && (!is_reserved(&lower) || is_reserved_function(&lower));
    if database.is_some() || !is_plain {
        let (database, name) = (database.map(|database| database.value), name.value);
        let args = parser.group_or_empty(expression)?;
        return Ok(Expr::StoredCall(Box::new(StoredCall { database, name, args })));
    }
    let special: fn(&mut Parser) -> Result<Expr> = match lower.as_str() {
        "cast" => cast,
        "convert" => convert,
        "char" => characters,
        "extract" => |parser| {
            let unit = Expr::text(unit(parser)?);
            parser.expect("FROM")?;
            Ok(Expr::call("extract", vec![unit, expression(parser)?]))
        },
        "timestampadd" => |parser| after_keyword("timestampadd", plain_unit(parser)?, parser),
        "timestampdiff" => |parser| after_keyword("timestampdiff", plain_unit(parser)?, parser),
        "get_format" => {
            |parser| after_keyword("get_format", &parser.lone_name()?.to_ascii_uppercase(), parser)
        }
        "position" => |parser| {
            let needle = above(parser, Level::Predicate)?;
            parser.expect("IN")?;
            Ok(Expr::call("locate", vec![needle, expression(parser)?]))
        },
        "substring" | "substr" | "mid" => substring,
        "trim" => trim,
        "json_value" => json_value,
        _ => return ordinary(parser, lower),
    };
    parser.in_parentheses(special)
}

/// Parses the unit of an interval.
pub(super) fn unit(parser: &mut Parser) -> Result<&'static str> {
    let upper = bare_word(parser.peek()).unwrap_or_default().to_ascii_uppercase();
    let name = upper.strip_prefix("SQL_TSI_").unwrap_or(&upper);
    let unit = UNITS.into_iter().find(|unit| *unit == name).ok_or_else(|| parser.error())?;
    parser.outdated(parser.start(), unit != upper && unit.contains('_'))?;
    parser.advance();
    Ok(unit)
}

/// Parses a unit that has only one part.
fn plain_unit(parser: &mut Parser) -> Result<&'static str> {
    let (start, unit) = (parser.start(), unit(parser)?);
    parser.outdated(start, unit.contains('_')).map(|()| unit)
}

/// Parses what follows MATCH.
pub(super) fn search(parser: &mut Parser) -> Result<Expr> {
    let columns = match parser.peek() {
        Token::LParen => parser.group(Parser::path)?,
        _ => parser.list(Parser::path)?,
    };
    parser.expect("AGAINST")?;
    parser.in_parentheses(|parser| {
        let against = above(parser, Level::Predicate)?;
        let mut mode = SearchMode::NaturalLanguage;
        if parser.take("IN BOOLEAN") {
            parser.expect("MODE")?;
            mode = SearchMode::Boolean;
        } else {
            parser.after("IN", |parser| parser.expect("NATURAL LANGUAGE MODE"))?;
            if parser.after("WITH", |parser| parser.expect("QUERY EXPANSION"))?.is_some() {
                mode = SearchMode::QueryExpansion;
            }
        }
        Ok(Expr::Match(Box::new(Match { columns, against, mode })))
    })
}

/// Parses the definition of a window, with its parentheses.
pub(super) fn window(parser: &mut Parser) -> Result<Window> {
    parser.in_parentheses(|parser| {
        let has_base = matches!(parser.peek(), Token::Word(_))
            && !parser.sees_any(&["PARTITION", "ORDER", "ROWS", "RANGE", "GROUPS"]);
        let base = has_base.then(|| parser.lone_name()).transpose()?;
        let partition = parser.after("PARTITION BY", |it| it.list(expression))?.unwrap_or_default();
        Ok(Window { base, partition, order: order_by(parser)?, frame: frame(parser)? })
    })
}

/// Parses `CHARACTER SET name` or its equivalent, if that comes next.
pub(super) fn charset(parser: &mut Parser) -> Result<Option<String>> {
    match parser.take_any(&["CHARSET", "CHARACTER SET", "CHAR SET", "ASCII", "BYTE"]) {
        Some("BYTE") => Ok(Some("binary".into())),
        Some("ASCII") => Ok(Some("latin1".into())),
        Some(_) => parser.word().map(Some),
        None => Ok(None),
    }
}

fn frame(parser: &mut Parser) -> Result<Option<Frame>> {
    let all =
        [("ROWS", FrameUnits::Rows), ("RANGE", FrameUnits::Range), ("GROUPS", FrameUnits::Groups)];
    let Some(units) = parser.choose(&all) else { return Ok(None) };
    let has_end = parser.take("BETWEEN");
    let (start, mut end) = (bound(parser)?, Bound::CurrentRow);
    if has_end {
        parser.expect("AND")?;
        end = bound(parser)?;
    }
    if parser.sees("EXCLUDE") {
        return Err(Error::unsupported("EXCLUDE"));
    }
    Ok(Some(Frame { units, start, end }))
}

fn bound(parser: &mut Parser) -> Result<Bound> {
    if parser.take("CURRENT ROW") {
        return Ok(Bound::CurrentRow);
    } else if parser.sees_string() {
        return Err(parser.error());
    }
    let distance = match parser.sees("INTERVAL") {
        true => Some(expression(parser)?),
        false if parser.take("UNBOUNDED") => None,
        false => Some(parser.one_token(expression)?),
    };
    if parser.take("PRECEDING") {
        return Ok(Bound::Preceding(distance));
    }
    parser.expect("FOLLOWING").map(|()| Bound::Following(distance))
}

fn ordinary(parser: &mut Parser, name: String) -> Result<Expr> {
    let mut call = Box::new(Call { name: name.into(), ..Call::default() });
    parser.in_parentheses(|parser| arguments(parser, &mut call))?;
    if call.name == "nth_value"
        && parser.take_any(&["FROM FIRST", "FROM LAST"]) == Some("FROM LAST")
    {
        return Err(Error::unsupported("FROM LAST"));
    }
    let skips_nulls = ["lag", "lead", "first_value", "last_value", "nth_value"];
    parser.outdated(
        parser.start(),
        parser.sees("RESPECT NULLS") && !skips_nulls.contains(&&*call.name),
    )?;
    if parser.take_any(&["RESPECT NULLS", "IGNORE NULLS"]) == Some("IGNORE NULLS") {
        return Err(Error::unsupported("IGNORE NULLS"));
    }
    call.over = parser.after("OVER", |parser| match parser.peek() {
        Token::LParen => Ok(Box::new(Over::Window(window(parser)?))),
        _ => Ok(Box::new(Over::Named(parser.lone_name()?))),
    })?;
    Ok(Expr::Call(call))
}

fn arguments(parser: &mut Parser, call: &mut Call) -> Result<()> {
    let is_aggregate = Aggregate::exists(&call.name);
    call.distinct = is_aggregate
        && parser.take_any(&["ALL", "DISTINCT", "DISTINCTROW"]).is_some_and(|word| word != "ALL");
    let all_rows = call.name == "count" && !call.distinct && parser.take_token(&Token::Mul);
    if !all_rows && (is_aggregate || *parser.peek() != Token::RParen) {
        call.args = parser.list(expression)?;
        if !is_aggregate {
            refuse_alias(parser, &call.name)?;
        }
    }
    if call.name == "group_concat" {
        call.order = order_by(parser)?;
        call.separator = parser.after("SEPARATOR", |parser| {
            parser.outdated(parser.start(), matches!(parser.peek(), Token::Number(_)))?;
            parser.literal()
        })?;
    }
    Ok(())
}

/// MySQL reads an alias after an argument, which only a loadable function may have.
fn refuse_alias(parser: &mut Parser, function: &str) -> Result<()> {
    let has_as = parser.sees("AS");
    let is_alias = (has_as || parser.sees_name() || parser.sees_string())
        && matches!(parser.peek_at(1 + usize::from(has_as)), Token::Comma | Token::RParen);
    if !is_alias || is_reserved(function) || KEYWORD_FUNCTIONS.contains(&function) {
        return Ok(());
    }
    let (code, kind) = if Function::exists(function) { (1583, "native") } else { (1584, "stored") };
    let message = format!("Incorrect parameters in the call to {kind} function `{function}`");
    Err(Error::new(code, message))
}

/// Parses the other arguments of a function whose first is a keyword.
fn after_keyword(name: &'static str, keyword: &str, parser: &mut Parser) -> Result<Expr> {
    parser.expect_token(&Token::Comma)?;
    let mut args = parser.list(expression)?;
    args.insert(0, Expr::text(keyword));
    Ok(Expr::call(name, args))
}

fn cast(parser: &mut Parser) -> Result<Expr> {
    let value = expression(parser)?;
    if parser.take("AT") {
        return Err(Error::unsupported("CAST with AT TIME ZONE"));
    }
    parser.expect("AS")?;
    Ok(value.cast(cast_type(parser)?))
}

fn convert(parser: &mut Parser) -> Result<Expr> {
    let value = expression(parser)?;
    if parser.take("USING") {
        return using_charset(parser, value);
    }
    parser.expect_token(&Token::Comma)?;
    Ok(value.cast(cast_type(parser)?))
}

/// Parses the arguments of CHAR.
fn characters(parser: &mut Parser) -> Result<Expr> {
    let numbers = parser.list(expression)?;
    match parser.take_any(&["USING UTF16", "USING"]) {
        Some("USING") => using_charset(parser, Expr::call("char", numbers)),
        Some(_) => Ok(Expr::call("char using utf16", numbers)),
        None => Ok(Expr::call("char", numbers)),
    }
}

fn substring(parser: &mut Parser) -> Result<Expr> {
    let mut args = parser.list(expression)?;
    parser.outdated(parser.start(), args.len() == 2 && parser.sees("FOR"))?;
    for (keyword, position) in [("FROM", 1), ("FOR", 2)] {
        if args.len() == position {
            args.extend(parser.after(keyword, expression)?);
        }
    }
    Ok(Expr::call("substring", args))
}

fn trim(parser: &mut Parser) -> Result<Expr> {
    let side = parser.choose(&[("BOTH", "trim"), ("LEADING", "ltrim"), ("TRAILING", "rtrim")]);
    if let Some(name) = side.filter(|_| parser.take("FROM")) {
        return Ok(Expr::call(name, vec![expression(parser)?]));
    }
    let mut args = vec![expression(parser)?];
    if parser.take("FROM") {
        args.insert(0, expression(parser)?);
    } else if side.is_some() {
        return Err(parser.error());
    }
    Ok(Expr::call(side.unwrap_or("trim"), args))
}

fn json_value(parser: &mut Parser) -> Result<Expr> {
    let mut args = vec![expression(parser)?];
    parser.expect_token(&Token::Comma)?;
    args.push(expression(parser)?);
    let target = parser.after("RETURNING", cast_type)?;
    while let Some(word) = parser.take_any(&["NULL", "ERROR", "DEFAULT"]) {
        let default = (word == "DEFAULT").then(|| expression(parser)).transpose()?;
        parser.expect("ON")?;
        let event = parser.take_any(&["EMPTY", "ERROR"]).ok_or_else(|| parser.error())?;
        if word != "NULL" && (word, event, args.len()) != ("DEFAULT", "EMPTY", 2) {
            return Err(Error::unsupported("JSON_VALUE with ERROR, or with DEFAULT ON ERROR"));
        }
        args.extend(default);
    }
    let Some(target) = target else { return Ok(Expr::call("json_value", args)) };
    let name = match target.name {
        "BINARY" | "CHAR" | "NCHAR" => tree::RETURNING_TEXT,
        _ => tree::RETURNING_JSON,
    };
    Ok(Expr::call(name, args).cast(target))
}

fn using_charset(parser: &mut Parser, value: Expr) -> Result<Expr> {
    Ok(value.cast(CastType { name: "CHAR", charset: Some(parser.word()?), ..CastType::default() }))
}

fn cast_type(parser: &mut Parser) -> Result<CastType> {
    let synonyms = [
        ("CHARACTER", "CHAR"),
        ("NATIONAL CHAR", "NCHAR"),
        ("FLOAT4", "FLOAT"),
        ("FLOAT8", "DOUBLE"),
    ];
    let name = parser.take_any(&CAST_TYPES).or_else(|| parser.choose(&synonyms));
    let mut target = CastType { name: name.ok_or_else(|| parser.error())?, ..CastType::default() };
    let start = parser.start();
    let suffix = parser.take_any(&["INTEGER", "INT", "PRECISION"]);
    if parser.take_token(&Token::LParen) {
        target.length = Some(size(parser)?);
        target.scale = parser.take_token(&Token::Comma).then(|| size(parser)).transpose()?;
        parser.expect_token(&Token::RParen)?;
    }
    target.charset = charset(parser)?;
    let is_one_of = |names: &[&str]| names.contains(&target.name);
    let is_outdated = match suffix {
        Some("PRECISION") => target.name != "DOUBLE",
        Some(_) => !is_one_of(&["SIGNED", "UNSIGNED"]),
        None => false,
    } || target.length.is_some()
        && is_one_of(&["DATE", "DOUBLE", "JSON", "REAL", "SIGNED", "UNSIGNED", "YEAR"])
        || target.scale.is_some() && !is_one_of(&["DEC", "DECIMAL"])
        || target.charset.is_some() && target.name != "CHAR";
    parser.outdated(start, is_outdated)?;
    if target.name == "CHAR" && parser.take("BINARY") {
        return Err(Error::unsupported("CAST AS CHAR BINARY; use COLLATE"));
    } else if parser.take("ARRAY") {
        return Err(Error::unsupported("multi-valued indexes"));
    }
    Ok(target)
}

/// Parses a length or a scale. The binder refuses those that are too large.
fn size(parser: &mut Parser) -> Result<u32> {
    let Token::Number(digits) = parser.peek() else { return Err(parser.error()) };
    let number: u64 = digits.parse().map_err(|_| parser.error())?;
    parser.advance();
    Ok(number.try_into().unwrap_or(u32::MAX))
}
