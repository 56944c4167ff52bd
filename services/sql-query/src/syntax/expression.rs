//! The dialect: MySQL's operators with their precedence, and literals.

use std::any::TypeId;
use std::cell::{Cell, RefCell};

use sql_types::{Charset, Error, SqlMode};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{CaseWhen, Expr, Ident, ObjectName, Value};
use sqlparser::dialect::{Dialect, MySqlDialect};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, Word};

use super::lexer::{self, byte_range, is_word, string_bytes, string_token};
use super::tree::{self, call, text};
use super::{DEPTH_MAX, is_reserved, too_deep};

pub(super) type Parsed<T = Expr> = Result<T, ParserError>;

/// The stack that the parser needs for one level of queries, in a build without optimisation.
const STACK_BYTES_PER_LEVEL: usize = 256 << 10;
const PARSE_WORK: usize = 300;

/// MySQL's dialect, for the tokens of [`tokenize`](super::tokenize).
#[derive(Debug)]
pub struct MySql {
    mode: SqlMode,
    /// The statement, and the offsets at which its select items begin. An item is returned as
    /// `Expr::Named` with its text as typed, which names its column.
    source: Vec<u8>,
    item_offsets: Vec<usize>,
    stack_bytes: usize,
    /// How many expressions are being parsed.
    depth: Cell<usize>,
    /// The height of the tallest finished operand of the expression being parsed.
    height: Cell<usize>,
    /// The reason for a failure that is not a syntax error.
    failure: RefCell<Option<Error>>,
}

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

impl MySql {
    /// Returns the dialect for a session with this `sql_mode`.
    pub fn new(mode: SqlMode) -> MySql {
        MySql::for_statement(mode, &[], Vec::new(), 0)
    }

    pub(super) fn for_statement(
        mode: SqlMode,
        sql: &[u8],
        item_offsets: Vec<usize>,
        depth: usize,
    ) -> MySql {
        MySql {
            mode,
            source: if item_offsets.is_empty() { Vec::new() } else { sql.to_vec() },
            item_offsets,
            stack_bytes: (depth + 1) * STACK_BYTES_PER_LEVEL,
            depth: Cell::new(0),
            height: Cell::new(0),
            failure: RefCell::new(None),
        }
    }

    /// Runs `parse` with enough stack for the statement's deepest query, `times` over. A statement
    /// starts with twice that, so that its expressions rarely need another stack.
    pub(super) fn with_stack<T>(&self, times: usize, parse: impl FnOnce() -> T) -> T {
        stacker::maybe_grow(times * self.stack_bytes, 3 * self.stack_bytes, parse)
    }

    /// Ends the parse with `error`. The parser does not try alternatives after this kind of error.
    pub(super) fn fail<T>(&self, error: Error) -> Parsed<T> {
        self.failure.replace(Some(error));
        Err(ParserError::RecursionLimitExceeded)
    }

    pub(super) fn take_failure(&self) -> Option<Error> {
        self.failure.take()
    }

    pub(super) fn expression(&self, parser: &mut Parser) -> Parsed {
        self.above(parser, Level::Lowest)
    }

    pub(super) fn expressions(&self, parser: &mut Parser) -> Parsed<Vec<Expr>> {
        let mut list = vec![self.expression(parser)?];
        while parser.consume_token(&Token::Comma) {
            list.push(self.expression(parser)?);
        }
        Ok(list)
    }

    /// Parses an expression whose operators bind tighter than `level`.
    pub(super) fn above(&self, parser: &mut Parser, level: Level) -> Parsed {
        if self.depth.get() > DEPTH_MAX {
            return self.fail(too_deep("levels in an expression", DEPTH_MAX));
        }
        sql_types::work::spend(PARSE_WORK).or_else(|error| self.fail(error))?;
        let siblings = self.height.replace(0);
        self.depth.set(self.depth.get() + 1);
        let expr = self.with_stack(1, || self.operators(parser, level));
        self.depth.set(self.depth.get() - 1);
        self.height.set(siblings.max(self.height.get()));
        expr
    }

    fn operators(&self, parser: &mut Parser, above: Level) -> Parsed {
        let mut left = self.prefix(parser)?;
        loop {
            self.height.set(self.height.get() + 1);
            if self.height.get() > DEPTH_MAX {
                return self.fail(too_deep("levels in an expression", DEPTH_MAX));
            }
            match self.peek_operator(parser) {
                Some((name, level)) if level > above => {
                    parser.advance_token();
                    left = self.infix(parser, left, name, level)?;
                }
                _ => return Ok(left),
            }
        }
    }

    fn peek_operator(&self, parser: &Parser) -> Option<(&'static str, Level)> {
        const WORDS: [(&str, &str, Level); 12] = [
            ("AND", "and", Level::And),
            ("OR", "or", Level::Or),
            ("IS", "is", Level::Comparison),
            ("IN", "in", Level::Predicate),
            ("LIKE", "like", Level::Predicate),
            ("BETWEEN", "between", Level::Predicate),
            ("REGEXP", "regexp", Level::Predicate),
            ("RLIKE", "regexp", Level::Predicate),
            ("XOR", "xor", Level::Xor),
            ("DIV", "div", Level::Product),
            ("MOD", "%", Level::Product),
            ("COLLATE", "collate", Level::Collate),
        ];
        let second = |word| is_word(&parser.peek_nth_token_ref(1).token, word);
        Some(match &parser.peek_token_ref().token {
            Token::Eq => ("=", Level::Comparison),
            Token::Neq => ("<>", Level::Comparison),
            Token::Lt => ("<", Level::Comparison),
            Token::LtEq => ("<=", Level::Comparison),
            Token::Gt => (">", Level::Comparison),
            Token::GtEq => (">=", Level::Comparison),
            Token::Spaceship => ("<=>", Level::Comparison),
            Token::Overlap => ("and", Level::And),
            Token::StringConcat if self.mode.has(SqlMode::PIPES_AS_CONCAT) => {
                ("concat", Level::Concat)
            }
            Token::StringConcat => ("or", Level::Or),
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
            word @ Token::Word(_) => {
                let negatable = ["IN", "LIKE", "BETWEEN", "REGEXP", "RLIKE"];
                if is_word(word, "NOT") && negatable.into_iter().any(second) {
                    ("not", Level::Predicate)
                } else if is_word(word, "MEMBER") && second("OF") {
                    ("member of", Level::Predicate)
                } else if is_word(word, "SOUNDS") && second("LIKE") {
                    ("sounds like", Level::Predicate)
                } else {
                    let (_, name, level) = WORDS.iter().find(|(text, ..)| is_word(word, text))?;
                    (*name, *level)
                }
            }
            _ => return None,
        })
    }

    /// Parses what follows the first token of the operator `name`.
    fn infix(&self, parser: &mut Parser, left: Expr, name: &str, level: Level) -> Parsed {
        let mut operands = vec![left];
        match name {
            "and" | "or" => {
                operands.push(self.above(parser, level)?);
                while self.peek_operator(parser).is_some_and(|(next, _)| next == name) {
                    parser.advance_token();
                    operands.push(self.above(parser, level)?);
                }
            }
            "not" => {
                let Some((name, _)) = self.peek_operator(parser) else { return unexpected(parser) };
                parser.advance_token();
                return Ok(call("not", vec![self.infix(parser, operands.remove(0), name, level)?]));
            }
            "is" => return is_test(parser, operands),
            "in" if starts_query(parser, 1) => {
                operands.insert(0, text("="));
                operands.push(self.subquery(parser)?);
                return Ok(call(tree::ANY, operands));
            }
            "in" => {
                parser.expect_token(&Token::LParen)?;
                operands.extend(self.expressions(parser)?);
                parser.expect_token(&Token::RParen)?;
                if let [_, Expr::Subquery(_)] = operands[..] {
                    operands.insert(0, text("="));
                    return Ok(call(tree::ANY, operands));
                }
            }
            "between" => {
                operands.push(self.above(parser, level)?);
                expect(parser, "AND")?;
                operands.push(self.above(parser, Level::Comparison)?);
            }
            "like" => {
                operands.push(self.above(parser, level)?);
                if eat(parser, "ESCAPE") {
                    operands.push(self.above(parser, level)?);
                }
            }
            "member of" => {
                parser.advance_token();
                operands.push(self.above(parser, Level::Collate)?);
            }
            "sounds like" => {
                parser.advance_token();
                operands.push(self.above(parser, level)?);
                let sounds = operands.into_iter().map(|operand| call("soundex", vec![operand]));
                return Ok(call("=", sounds.collect()));
            }
            "collate" => {
                let collation = ObjectName::from(vec![parser.parse_identifier()?]);
                return Ok(Expr::Collate { expr: Box::new(operands.remove(0)), collation });
            }
            _ if level == Level::Comparison && starts_quantifier(parser) => {
                let all = is_word(&parser.next_token().token, "ALL");
                operands.insert(0, text(name));
                operands.push(self.subquery(parser)?);
                return Ok(call(if all { tree::ALL } else { tree::ANY }, operands));
            }
            _ => operands.push(self.above(parser, level)?),
        }
        Ok(call(name, operands))
    }

    fn prefix(&self, parser: &mut Parser) -> Parsed {
        let unary = |parser: &mut Parser, name, level| {
            parser.advance_token();
            Ok(call(name, vec![self.above(parser, level)?]))
        };
        let value = match &parser.peek_token_ref().token {
            Token::Number(digits, _) => Value::Number(digits.clone(), false),
            Token::Placeholder(name) => Value::Placeholder(name.clone()),
            Token::HexStringLiteral(digits) => Value::HexStringLiteral(digits.clone()),
            Token::SingleQuotedRawStringLiteral(digits) => {
                Value::SingleQuotedRawStringLiteral(digits.clone())
            }
            Token::SingleQuotedString(_) | Token::SingleQuotedByteStringLiteral(_) => {
                return Ok(adjacent_strings(parser));
            }
            Token::Minus => return unary(parser, "-", Level::Unary),
            Token::Tilde => return unary(parser, "~", Level::Unary),
            Token::ExclamationMark => return unary(parser, "not", Level::Unary),
            Token::Plus => {
                parser.advance_token();
                return self.above(parser, Level::Unary);
            }
            Token::LParen => return self.parenthesized(parser),
            word if is_word(word, "NOT") => {
                let tight = self.mode.has(SqlMode::HIGH_NOT_PRECEDENCE);
                return unary(parser, "not", if tight { Level::Unary } else { Level::Not });
            }
            Token::Word(word) => {
                let word = word.clone();
                parser.advance_token();
                return self.after_word(parser, word);
            }
            _ => return unexpected(parser),
        };
        parser.advance_token();
        Ok(Expr::value(value))
    }

    fn parenthesized(&self, parser: &mut Parser) -> Parsed {
        if starts_query(parser, 1) {
            return self.subquery(parser);
        }
        parser.advance_token();
        let mut list = self.expressions(parser)?;
        parser.expect_token(&Token::RParen)?;
        Ok(if list.len() == 1 { list.remove(0) } else { Expr::Tuple(list) })
    }

    fn subquery(&self, parser: &mut Parser) -> Parsed {
        parser.expect_token(&Token::LParen)?;
        let query = parser.parse_query()?;
        parser.expect_token(&Token::RParen)?;
        Ok(Expr::Subquery(query))
    }

    fn after_word(&self, parser: &mut Parser, word: Word) -> Parsed {
        let span = parser.get_current_token().span;
        let name = Ident { value: word.value, quote_style: word.quote_style, span };
        match name.quote_style {
            Some(lexer::USER_VARIABLE) if parser.consume_token(&Token::Assignment) => {
                return Ok(call(tree::ASSIGN, vec![text(name.value), self.expression(parser)?]));
            }
            Some(lexer::USER_VARIABLE) => return Ok(Expr::Identifier(name)),
            Some(lexer::SYSTEM_VARIABLE) => {
                let mut parts = vec![text(name.value)];
                if parser.consume_token(&Token::Period) {
                    parts.push(text(parser.parse_identifier()?.value));
                }
                return Ok(call(tree::SYSTEM_VARIABLE, parts));
            }
            Some(_) => return self.column_or_call(parser, name),
            None => {}
        }
        let next = &parser.peek_token_ref().token;
        let opens = *next == Token::LParen;
        let string = matches!(next, Token::SingleQuotedString(_));
        let lower = name.value.to_ascii_lowercase();
        match lower.as_str() {
            _ if *next == Token::Period => self.column_or_call(parser, name),
            "null" => Ok(Expr::value(Value::Null)),
            "true" | "false" => Ok(Expr::value(Value::Boolean(lower == "true"))),
            "case" => self.case(parser),
            "exists" => Ok(call("exists", vec![self.subquery(parser)?])),
            "binary" => {
                let operand = self.above(parser, Level::Unary)?;
                Ok(call(tree::CAST, vec![operand, text("BINARY")]))
            }
            "interval" => match self.expression(parser)? {
                Expr::Tuple(arguments) => Ok(call("interval", arguments)),
                amount => Ok(call(tree::INTERVAL, vec![amount, super::calls::unit(parser)?])),
            },
            "row" if opens => self.parenthesized(parser),
            "default" if !opens => Ok(call(tree::DEFAULT, Vec::new())),
            "date" | "time" | "timestamp" if string => {
                Ok(call(tree::TEMPORAL_LITERAL, vec![text(lower), adjacent_strings(parser)]))
            }
            "current_timestamp" | "current_date" | "current_time" | "current_user"
            | "localtime" | "localtimestamp" | "utc_date" | "utc_time" | "utc_timestamp"
                if !opens =>
            {
                Ok(call(&lower, Vec::new()))
            }
            _ if lower.strip_prefix('_').is_some_and(|name| Charset::from_name(name).is_ok()) => {
                let value = Box::new(self.above(parser, Level::Collate)?);
                Ok(Expr::Prefixed { prefix: Ident::new(&lower[1..]), value })
            }
            _ if is_reserved(&lower) && !(opens && super::calls::is_reserved_function(&lower)) => {
                parser.prev_token();
                unexpected(parser)
            }
            _ => self.column_or_call(parser, name),
        }
    }

    fn column_or_call(&self, parser: &mut Parser, name: Ident) -> Parsed {
        if parser.consume_token(&Token::LParen) {
            return super::calls::parse(self, parser, name.value.to_lowercase());
        }
        let mut parts = vec![name];
        while parts.len() < 3 && parser.consume_token(&Token::Period) {
            parts.push(parser.parse_identifier()?);
        }
        if parts.len() == 1 {
            return Ok(Expr::Identifier(parts.remove(0)));
        }
        if parser.peek_token_ref().token == Token::LParen {
            return self.fail(Error::unsupported("stored functions"));
        }
        Ok(Expr::CompoundIdentifier(parts))
    }

    fn case(&self, parser: &mut Parser) -> Parsed {
        let simple = !is_word(&parser.peek_token_ref().token, "WHEN");
        let operand = if simple { Some(Box::new(self.expression(parser)?)) } else { None };
        let mut conditions = Vec::new();
        expect(parser, "WHEN")?;
        while conditions.is_empty() || eat(parser, "WHEN") {
            let condition = self.expression(parser)?;
            expect(parser, "THEN")?;
            conditions.push(CaseWhen { condition, result: self.expression(parser)? });
        }
        let else_result =
            if eat(parser, "ELSE") { Some(Box::new(self.expression(parser)?)) } else { None };
        expect(parser, "END")?;
        let (case_token, end_token) = (AttachedToken::empty(), AttachedToken::empty());
        Ok(Expr::Case { case_token, end_token, operand, conditions, else_result })
    }

    fn item_or_expression(&self, parser: &mut Parser) -> Parsed {
        let (first, start) =
            (parser.peek_token_ref().span, byte_range(parser.peek_token_ref()).start);
        let expr = self.expression(parser)?;
        if self.item_offsets.binary_search(&start).is_err() {
            return Ok(expr);
        }
        let end = byte_range(parser.get_current_token()).end.min(start + 1024);
        let typed = String::from_utf8_lossy(self.source.get(start..end).unwrap_or_default());
        let name = Ident::with_span(first.union(&parser.get_current_token().span), typed);
        Ok(Expr::Named { expr: Box::new(expr), name })
    }
}

/// Defines methods of `Dialect` that switch a feature on.
macro_rules! supports {
    ($($method:ident)*) => { $(fn $method(&self) -> bool { true })* };
}

impl Dialect for MySql {
    fn dialect(&self) -> TypeId {
        TypeId::of::<MySqlDialect>()
    }

    fn is_identifier_start(&self, c: char) -> bool {
        MySqlDialect {}.is_identifier_start(c)
    }

    fn is_identifier_part(&self, c: char) -> bool {
        MySqlDialect {}.is_identifier_part(c)
    }

    /// Parses a whole expression, because `parse_infix` could only copy its left side.
    fn parse_prefix(&self, parser: &mut Parser) -> Option<Parsed> {
        Some(self.item_or_expression(parser))
    }

    fn get_next_precedence(&self, _: &Parser) -> Option<Parsed<u8>> {
        Some(Ok(0))
    }

    fn is_select_item_alias(&self, _: bool, _: &Keyword, parser: &mut Parser) -> bool {
        is_name(&parser.get_current_token().token)
    }

    fn is_table_factor_alias(&self, _: bool, _: &Keyword, parser: &mut Parser) -> bool {
        is_name(&parser.get_current_token().token)
    }

    fn supports_string_literal_table_alias(&self, _: bool) -> bool {
        false
    }

    fn supports_left_associative_joins_without_parens(&self) -> bool {
        false
    }

    supports! {
        supports_limit_comma supports_table_hints supports_select_modifiers
        supports_cross_join_constraint supports_table_partitions supports_group_by_with_modifier
        supports_parens_around_table_factor supports_create_table_select
        supports_alter_column_position supports_data_type_signed_suffix
        supports_data_type_zerofill_suffix supports_constraint_keyword_without_name
        supports_key_column_option
    }
}

/// Consumes the keyword if it comes next.
pub(super) fn eat(parser: &mut Parser, keyword: &str) -> bool {
    let found = is_word(&parser.peek_token_ref().token, keyword);
    if found {
        parser.advance_token();
    }
    found
}

pub(super) fn expect(parser: &mut Parser, keyword: &str) -> Parsed<()> {
    if eat(parser, keyword) { Ok(()) } else { unexpected(parser) }
}

pub(super) fn unexpected<T>(parser: &Parser) -> Parsed<T> {
    parser.expected_ref("something else", parser.peek_token_ref())
}

/// Returns whether `token` can name a table, a column or an alias.
pub(super) fn is_name(token: &Token) -> bool {
    match token {
        Token::Word(Word { value, quote_style: None, .. }) => !is_reserved(value),
        Token::Word(word) => word.quote_style == Some('`'),
        _ => false,
    }
}

/// Returns whether a query begins `ahead` tokens from here.
pub(super) fn starts_query(parser: &Parser, ahead: usize) -> bool {
    let token = |at| &parser.token_at(parser.index() + at).token;
    let first = (ahead..).find(|&at| *token(at) != Token::LParen).unwrap_or(ahead);
    let starts = ["SELECT", "WITH", "TABLE"].iter().any(|word| is_word(token(first), word))
        || (is_word(token(first), "VALUES") && is_word(token(first + 1), "ROW"));
    if !starts || first == ahead {
        return starts;
    }
    // `((SELECT 1) UNION …)` is a query, but `((SELECT 1) + 1)` is an expression.
    let (mut at, mut open) = (ahead + 1, 1);
    while open > 0 && *token(at) != Token::EOF {
        open += i32::from(*token(at) == Token::LParen) - i32::from(*token(at) == Token::RParen);
        at += 1;
    }
    ["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT"].iter().any(|word| is_word(token(at), word))
}

fn starts_quantifier(parser: &Parser) -> bool {
    ["ANY", "SOME", "ALL"].iter().any(|word| is_word(&parser.peek_token_ref().token, word))
        && parser.peek_nth_token_ref(1).token == Token::LParen
}

/// Parses what follows IS.
fn is_test(parser: &mut Parser, operand: Vec<Expr>) -> Parsed {
    let negated = eat(parser, "NOT");
    let tests =
        [("NULL", "isnull"), ("UNKNOWN", "isnull"), ("TRUE", "istrue"), ("FALSE", "isfalse")];
    let Some((_, name)) = tests.into_iter().find(|(word, _)| eat(parser, word)) else {
        return unexpected(parser);
    };
    let test = call(name, operand);
    Ok(if negated { call("not", vec![test]) } else { test })
}

fn adjacent_strings(parser: &mut Parser) -> Expr {
    let mut bytes = Vec::new();
    while let Some(part) = string_bytes(&parser.peek_token_ref().token) {
        bytes.extend(part);
        parser.advance_token();
    }
    match string_token(bytes) {
        Token::SingleQuotedString(string) => text(string),
        Token::SingleQuotedByteStringLiteral(bytes) => {
            Expr::value(Value::SingleQuotedByteStringLiteral(bytes))
        }
        other => unreachable!("a string became the token {other}"),
    }
}
