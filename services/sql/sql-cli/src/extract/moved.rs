//! Moves the text of a view or a program to another database.
//!
//! Such a text is stored as it was written, and `shop.orders` may be a table of the database `shop`,
//! or a column of a table `shop`. The parser tells which: only a column can give way to a sum.

use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::{Statement, parse};
use sql_engine::text::quote_name;
use sql_query::syntax::{Token, TokenWithSpan, Word, byte_range, tokens};
use sql_types::SqlMode;
use std::ops::Range;

/// A CREATE statement with another database in place of its own. A name is that of the database if a
/// dot follows, and then one of its `objects` or a routine that is called, whose name may have any
/// case. `mode` is the one for which it is written.
pub fn moved(text: &str, mode: SqlMode, (from, to): (&str, &str), objects: &[String]) -> String {
    if from == to {
        return text.to_owned();
    }
    let all = Vec::from_iter(tokens(text.as_bytes(), mode).flatten());
    let (mut result, mut copied) = (String::new(), 0);
    for (at, window) in all.windows(4).enumerate() {
        let [before, first, dot, second] = window else { continue };
        if before.token == Token::Period || dot.token != Token::Period || name(first) != Some(from)
        {
            continue;
        }
        let (next, place) = (all.get(at + 4).map(|it| &it.token), byte_range(first));
        let is_called =
            text[byte_range(before)].eq_ignore_ascii_case("CALL") || next == Some(&Token::LParen);
        let is_object = objects.iter().any(|it| name(second) == Some(it));
        let is_column = || match next {
            Some(Token::Period) => false,
            Some(Token::Eq | Token::Arrow | Token::LongArrow) => true,
            _ => is_expression(text, mode, place.start..byte_range(second).end),
        };
        if is_called || is_object && !is_column() {
            result += &text[copied..place.start];
            result += &quote_name(to);
            copied = place.end;
        }
    }
    result + &text[copied..]
}

/// Whether a text has this database's name before a dot anywhere, also in a string.
pub fn mentions(text: &str, database: &str) -> bool {
    text.match_indices(database).any(|(at, _)| {
        !text[..at].ends_with(|it: char| it.is_alphanumeric() || it == '_')
            && text[at + database.len()..].trim_start_matches(['`', '"']).starts_with('.')
    })
}

/// The name that a token is, unless it is a variable.
fn name(token: &TokenWithSpan) -> Option<&str> {
    match &token.token {
        Token::Word(Word { value, quote_style: None | Some('`') }) => Some(value),
        _ => None,
    }
}

/// Whether a part of a statement stands where an expression is expected.
fn is_expression(text: &str, mode: SqlMode, part: Range<usize>) -> bool {
    let is_valid = |other: &str| {
        let text = format!("{} {other} {}", &text[..part.start], &text[part.end..]);
        match parse(text.as_bytes(), mode) {
            Ok(Statement::Definition(Definition::CreateView(view))) => {
                sql_query::parse(&view.query, mode).is_ok()
            }
            parsed => parsed.is_ok(),
        }
    };
    // The parser leaves some texts for later, and then takes anything.
    is_valid("1+1") && !is_valid("1+/1")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the text, `{}` stands for the name of the database.
    fn check(text: &str, mode: SqlMode) {
        let objects = ["t", "f", "shop", "ग्राहक"].map(String::from);
        let found = moved(&text.replace("{}", "shop"), mode, ("shop", "n"), &objects);
        assert_eq!(found, text.replace("{}", "`n`"));
    }

    #[test]
    fn a_table_that_is_named_like_its_database_keeps_its_name() {
        for text in [
            "CREATE VIEW v AS SELECT shop.t, {}.shop.t, {}.f(shop.shop) FROM {}.shop, {}.t",
            "CREATE VIEW v AS SELECT EXTRACT(DAY FROM shop.t), 'shop.t' FROM workshop.t shop",
            "CREATE PROCEDURE p () UPDATE {}.shop SET shop.t = (SELECT 1 FROM {}.t) WHERE shop.f",
            "CREATE PROCEDURE p () BEGIN SET @a = (SELECT 1 FROM {}.t); TRUNCATE {}.t; END",
        ] {
            check(text, SqlMode::default());
        }
    }

    #[test]
    fn every_spelling_of_a_name_moves() {
        for text in ["a {}.F()", "call {}.F", "a {}.ग्राहक", "a {}./* b */t", "a /*!50000{}.t*/"]
        {
            check(text, SqlMode::default());
        }
        let objects = ["t".into()];
        let quoted = moved("a \"shop\" . \"t\"", SqlMode::ANSI_QUOTES, ("shop", "n"), &objects);
        assert_eq!(quoted, "a `n` . \"t\"");
    }

    #[test]
    fn quotes_in_comments_hide_no_names() {
        for before in ["-- don't\n", "# don't\n", "/* don't */", "1--'#'"] {
            check(&format!("a {before} {{}}.t"), SqlMode::default());
        }
        check(r"a '\' {}.t", SqlMode::NO_BACKSLASH_ESCAPES);
        assert!(mentions("'DELETE FROM `shop`.t'", "shop") && !mentions("workshop.t", "shop"));
    }
}
