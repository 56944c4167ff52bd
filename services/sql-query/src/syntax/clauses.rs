//! One pass over the tokens of a query or DML statement, before it is parsed.
//!
//! The pass hides the keywords of other databases, so that their syntax is an error and words such
//! as `top` or `full` can be names. It rewrites the few forms of MySQL that `sqlparser` lacks into
//! equivalent ones, notes where the items of select lists begin, and bounds the nesting.

use sql_types::{Error, Result};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::lexer::{USER_VARIABLE, byte_range, is_word};
use super::{DEPTH_MAX, is_reserved, too_deep};

/// `sqlparser` nests one level for each set operator and, at worst, for each join.
const SET_OPERATORS_MAX: usize = 2000;
const JOINS_MAX: usize = 1000;

/// What the pass found.
#[derive(Default)]
pub(super) struct Found {
    /// The byte offsets at which items of select lists begin, in ascending order.
    pub item_offsets: Vec<usize>,
    /// The variables of `SELECT … INTO @a, @b`.
    pub into: Vec<String>,
    pub parameter_count: usize,
    pub assigns: bool,
    pub time_limit: Option<std::time::Duration>,
    /// An upper bound of how deep the parser recurses outside expressions.
    pub depth: usize,
}

/// Where the pass is within one pair of parentheses.
#[derive(Clone, Copy, PartialEq)]
enum Clause {
    /// Before an item of a select list.
    ItemStart,
    Item,
    From,
    /// In parentheses around table references, and whether after a comma.
    NestedFrom(bool),
    /// In the list of `FOR UPDATE OF`.
    Locked(Keyword),
    Other,
}

/// Returns the tokens to parse.
pub(super) fn prepare(input: Vec<TokenWithSpan>) -> Result<(Vec<TokenWithSpan>, Found)> {
    let (mut tokens, mut found) = (Vec::with_capacity(input.len()), Found::default());
    let (mut clause, mut enclosing) = (Clause::Other, Vec::new());
    let (mut set_operators, mut joins, mut selected) = (0, 0, false);
    // The depth and the position of each join that has no condition yet.
    let mut open_joins: Vec<(usize, usize)> = Vec::new();
    let mut input = input.into_iter();
    while let Some(mut token) = input.next() {
        let next = input.as_slice();
        let keyword = visible_keyword(&mut token.token, next);
        let span = token.span;
        let word = |text| TokenWithSpan::new(Token::make_keyword(text), span);
        if clause == Clause::ItemStart && !is_select_option(keyword) {
            if is_word(&token.token, "SQL_CACHE") {
                continue;
            }
            found.item_offsets.push(byte_range(&token).start);
            clause = Clause::Item;
        }
        match (&token.token, keyword) {
            (Token::Placeholder(_), _) => found.parameter_count += 1,
            (Token::Assignment, _) => found.assigns = true,
            (Token::LParen, _) => {
                let nested = matches!(clause, Clause::From | Clause::NestedFrom(_))
                    && tokens.last().is_some_and(precedes_table);
                enclosing.push(clause);
                clause = if nested { Clause::NestedFrom(false) } else { Clause::Other };
                found.depth = found.depth.max(enclosing.len());
                if enclosing.len() > DEPTH_MAX {
                    return Err(too_deep("levels of parentheses", DEPTH_MAX));
                }
            }
            (Token::RParen, _) => clause = enclosing.pop().unwrap_or(Clause::Other),
            (Token::Comma, _) if clause == Clause::Item => clause = Clause::ItemStart,
            // A comma binds weaker than the CROSS JOIN that replaces it, which matters for these.
            (_, Keyword::RIGHT | Keyword::NATURAL | Keyword::USING)
                if clause == Clause::NestedFrom(true) =>
            {
                return Err(Error::unsupported(
                    "RIGHT JOIN, NATURAL or USING after a comma in (…)",
                ));
            }
            (Token::Comma, _) if matches!(clause, Clause::NestedFrom(_)) => {
                clause = Clause::NestedFrom(true);
                tokens.extend([word("CROSS"), word("JOIN")]);
                continue;
            }
            (Token::Comma, _) if let Clause::Locked(strength) = clause => {
                let strength = if strength == Keyword::SHARE { "SHARE" } else { "UPDATE" };
                tokens.extend([word("FOR"), word(strength), word("OF")]);
                continue;
            }
            (_, Keyword::SELECT) => (clause, selected) = (Clause::ItemStart, true),
            (_, Keyword::FROM) if clause == Clause::Item => clause = Clause::From,
            (_, Keyword::JOIN | Keyword::STRAIGHT_JOIN) if clause != Clause::ItemStart => {
                joins += 1;
                if joins > JOINS_MAX {
                    return Err(too_deep("joins", JOINS_MAX));
                }
                let mut before = tokens.iter().rev().take(3);
                if !before.any(|token| is_word(&token.token, "NATURAL")) {
                    open_joins.push((enclosing.len(), tokens.len()));
                }
            }
            (_, Keyword::ON | Keyword::USING) => {
                let last = open_joins.iter().rposition(|(depth, _)| *depth == enclosing.len());
                last.map(|at| open_joins.remove(at));
            }
            (_, Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT) => {
                clause = Clause::Other;
                set_operators += 1;
            }
            (_, Keyword::OF) => match tokens.last().map(|last| &last.token) {
                Some(Token::Word(last))
                    if matches!(last.keyword, Keyword::UPDATE | Keyword::SHARE) =>
                {
                    clause = Clause::Locked(last.keyword);
                }
                _ => {}
            },
            (_, Keyword::LOCK) if starts_with(next, &["IN", "SHARE", "MODE"]) => {
                input.nth(2);
                tokens.extend([word("FOR"), word("SHARE")]);
                continue;
            }
            (_, Keyword::INTO) if selected && enclosing.is_empty() && found.into.is_empty() => {
                found.into = into_variables(next)?;
                input.nth(2 * found.into.len() - 2);
                continue;
            }
            (_, Keyword::WHERE | Keyword::GROUP | Keyword::HAVING | Keyword::WINDOW)
            | (_, Keyword::ORDER | Keyword::LIMIT | Keyword::WITH | Keyword::VALUES)
            | (_, Keyword::UPDATE) => clause = Clause::Other,
            _ => {}
        }
        tokens.push(token);
    }
    if set_operators > SET_OPERATORS_MAX {
        return Err(too_deep("set operators", SET_OPERATORS_MAX));
    }
    open_joins.into_iter().rev().for_each(|(_, at)| make_cross_join(&mut tokens, at));
    found.depth += joins / 4;
    Ok((tokens, found))
}

/// `sqlparser` reads `a JOIN b JOIN c ON x` as `a JOIN (b JOIN c ON x)`. In MySQL, an inner join
/// without a condition is a cross join and binds to the left.
fn make_cross_join(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let Some(before) = at.checked_sub(1).filter(|_| is_word(&tokens[at].token, "JOIN")) else {
        return;
    };
    let cross = TokenWithSpan::new(Token::make_keyword("CROSS"), tokens[at].span);
    let follows = |word: &&str| is_word(&tokens[before].token, word);
    if follows(&"INNER") {
        tokens[before] = cross;
    } else if !["CROSS", "LEFT", "RIGHT", "OUTER", "FOR"].iter().any(follows) {
        tokens.insert(at, cross);
    }
}

/// Returns the keyword of `token`, after hiding it from `sqlparser` unless MySQL has it too.
fn visible_keyword(token: &mut Token, next: &[TokenWithSpan]) -> Keyword {
    use Keyword::*;
    let Token::Word(word) = token else { return NoKeyword };
    let visible = match word.keyword {
        NoKeyword | OFFSET | SHARE | NOWAIT | SKIP | LOCKED | ROLLUP | COLUMNS | PATH | NESTED
        | ORDINALITY | ERROR | CURRENT | UNBOUNDED | PRECEDING | FOLLOWING | SQL_BUFFER_RESULT
        | SQL_NO_CACHE => true,
        // This must not become the condition of a join.
        ON => !starts_with(next, &["DUPLICATE", "KEY"]),
        FETCH => false,
        _ => is_reserved(&word.value),
    };
    if !visible {
        word.keyword = NoKeyword;
    }
    word.keyword
}

fn is_select_option(keyword: Keyword) -> bool {
    use Keyword::*;
    matches!(keyword, ALL | DISTINCT | DISTINCTROW | HIGH_PRIORITY | STRAIGHT_JOIN)
        || matches!(keyword, SQL_SMALL_RESULT | SQL_BIG_RESULT | SQL_BUFFER_RESULT)
        || matches!(keyword, SQL_NO_CACHE | SQL_CALC_FOUND_ROWS)
}

/// Within a FROM clause, returns whether a table reference follows this token.
fn precedes_table(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Comma | Token::LParen)
        || ["FROM", "JOIN", "STRAIGHT_JOIN"].iter().any(|word| is_word(&token.token, word))
}

fn starts_with(tokens: &[TokenWithSpan], words: &[&str]) -> bool {
    tokens.len() >= words.len()
        && tokens.iter().zip(words).all(|(token, word)| is_word(&token.token, word))
}

/// Returns at least one name.
fn into_variables(tokens: &[TokenWithSpan]) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for pair in tokens.chunks(2) {
        match &pair[0].token {
            Token::Word(word) if word.quote_style == Some(USER_VARIABLE) => {
                names.push(word.value.to_lowercase());
            }
            word if is_word(word, "OUTFILE") || is_word(word, "DUMPFILE") => {
                return Err(Error::unsupported(format_args!("SELECT INTO {word}")));
            }
            other => return Err(Error::new(1327, format!("Undeclared variable: {other}"))),
        }
        if pair.get(1).is_none_or(|separator| separator.token != Token::Comma) {
            return Ok(names);
        }
    }
    Err(Error::syntax("INTO needs a variable such as @name"))
}
