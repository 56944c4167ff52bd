//! A saved table's definition and values, as the statements that create a copy.

use super::document;
use crate::http::is_binary;
use crate::text::quote_name;
use kit::cli::report::{Exit, Failed};
use mysql::Value;
use replication::replica::documents;
use std::fmt::Write;

/// The answer to SHOW CREATE TABLE, which has a line for each column, index and constraint.
pub struct Definition {
    /// The columns and indexes.
    elements: Vec<String>,
    pub constraints: Vec<Constraint>,
    options: String,
}

/// A foreign key or a check.
pub struct Constraint {
    /// Its quoted name, and what follows that.
    pub name: String,
    pub body: String,
}

/// A column whose values are copied or compared.
pub struct Column {
    name: String,
    data_type: String,
}

impl Definition {
    pub fn parse(text: &str) -> Definition {
        let (mut elements, mut constraints) = (Vec::new(), Vec::new());
        let mut lines = Vec::from_iter(split_outside_quotes(text, '\n').into_iter().skip(1));
        let options = lines.split_off(lines.iter().take_while(|it| it.starts_with("  ")).count());
        for line in lines.iter().map(|line| line.trim_start().trim_end_matches(',')) {
            match split_outside_quotes(line, ' ')[..] {
                ["CONSTRAINT", name, ref rest @ ..] => {
                    constraints.push(Constraint { name: name.to_owned(), body: rest.join(" ") });
                }
                _ => elements.push(line.to_owned()),
            }
        }
        Definition { elements, constraints, options: options.join("\n") }
    }

    /// The statement that creates the table without its constraints.
    pub fn create(&self, table: &str) -> String {
        format!("CREATE TABLE {table} (\n{}\n{}", self.elements.join(",\n"), self.options)
    }

    pub fn has_foreign_keys(&self) -> bool {
        self.constraints.iter().any(Constraint::is_foreign_key)
    }

    /// Returns whether it had any.
    pub fn remove_keys_to_other_databases(&mut self) -> bool {
        let leaves = |key: &mut Constraint| {
            key.is_foreign_key() && unquoted(&key.body).any(|it| it.1 == '.')
        };
        self.constraints.extract_if(.., leaves).count() > 0
    }
}

impl Constraint {
    pub fn is_foreign_key(&self) -> bool {
        self.body.starts_with("FOREIGN KEY")
    }

    /// Whether it is a foreign key to this table of its own database.
    pub fn refers_to(&self, table: &str) -> bool {
        let words = split_outside_quotes(&self.body, ' ');
        words.windows(2).any(|pair| pair[0] == "REFERENCES" && pair[1] == quote_name(table))
    }

    /// The body of a foreign key, with another parent.
    pub fn to(&self, parent: &str) -> String {
        let parent = quote_name(parent);
        let mut words = split_outside_quotes(&self.body, ' ');
        if let Some(word) = words.iter_mut().skip_while(|word| **word != "REFERENCES").nth(1) {
            *word = &parent;
        }
        words.join(" ")
    }

    /// The clause of ALTER TABLE that drops it, if it has this quoted name.
    pub fn removal(&self, name: &str) -> String {
        format!("DROP {} {name}", if self.is_foreign_key() { "FOREIGN KEY" } else { "CHECK" })
    }
}

/// A view's definition, which is stored as it was written, with another database in place of its
/// own. A name is that of the database if a dot follows, and then one of its `objects` or a routine
/// that is called, whose name may have any case. `mode` is the `sql_mode` for which it is written.
pub fn moved(view: &str, mode: &str, (from, to): (&str, &str), objects: &[String]) -> String {
    if from == to {
        return view.to_owned();
    }
    let is_word = |it: char| !it.is_ascii() || it.is_alphanumeric() || "_$".contains(it);
    let mut starts = Vec::from_iter(code(view, !mode.contains("NO_BACKSLASH_ESCAPES")));
    starts.dedup_by(|next, first| is_word(next.1) && is_word(first.1));
    let ends = starts.iter().skip(1).map(|next| next.0).chain([view.len()]);
    let mut tokens =
        Vec::from_iter(starts.iter().zip(ends).map(|(start, end)| &view[start.0..end]));
    let is_space =
        |at: usize| tokens[at].trim().is_empty() || comment_length(&view[starts[at].0..]) > 0;
    let words = Vec::from_iter((0..tokens.len()).filter(|at| !is_space(*at)));
    let is = |token: &str, name: &str| {
        token == name || token == quote_name(name) || token == format!("\"{name}\"")
    };
    let to = quote_name(to);
    for (first, window) in words.windows(4).enumerate() {
        let [before, name, dot, object] = [0, 1, 2, 3].map(|at| tokens[window[at]]);
        if before == "." || dot != "." || !is(name, from) {
            continue;
        }
        let is_called = before.eq_ignore_ascii_case("CALL")
            || words.get(first + 4).is_some_and(|at| tokens[*at] == "(");
        if is_called || objects.iter().any(|it| is(object, it)) {
            tokens[window[1]] = &to;
        }
    }
    tokens.concat()
}

/// The definition of an event, with DISABLE in place of ENABLE.
pub fn disabled(event: &str) -> String {
    let is_status = |at: &usize| event[*at..].starts_with("PRESERVE ");
    match unquoted(event).map(|it| it.0).find(is_status).map(|at| event.split_at(at)) {
        Some((head, rest)) if let Some(rest) = rest.strip_prefix("PRESERVE ENABLE") => {
            format!("{head}PRESERVE DISABLE{rest}")
        }
        _ => event.to_owned(),
    }
}

/// Whether a text has this database's name before a dot anywhere, also in a string.
pub fn mentions(text: &str, database: &str) -> bool {
    text.match_indices(database).any(|(at, _)| {
        !text[..at].ends_with(|it: char| it.is_alphanumeric() || it == '_')
            && text[at + database.len()..].trim_start_matches(['`', '"']).starts_with('.')
    })
}

fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    code(text, true)
}

/// The length of the comment with which a text begins, or 0. Of one with code, only the start counts.
fn comment_length(text: &str) -> usize {
    match text.as_bytes() {
        [b'#', ..] | [b'-', b'-', 0..=b' ', ..] => text.find('\n').unwrap_or(text.len()),
        [b'/', b'*', b'!', rest @ ..] => {
            let digits = rest.iter().take(6).take_while(|it| it.is_ascii_digit()).count();
            if digits < 5 { 3 } else { 3 + digits }
        }
        [b'/', b'*', b'U', b'!', ..] => 4,
        [b'/', b'*', ..] => text[2..].find("*/").map_or(text.len(), |at| at + 4),
        _ => 0,
    }
}

/// The characters outside of names, strings and comments, and those that open these.
fn code(text: &str, has_escapes: bool) -> impl Iterator<Item = (usize, char)> {
    let mut characters = text.char_indices().peekable();
    std::iter::from_fn(move || {
        let (at, first) = characters.next()?;
        let end = at + comment_length(&text[at..]);
        while characters.next_if(|it| it.0 < end).is_some() {}
        while matches!(first, '`' | '\'' | '"')
            && let Some((_, next)) = characters.next()
        {
            if next == '\\' && first != '`' && has_escapes {
                characters.next();
            } else if next == first && characters.next_if(|it| it.1 == first).is_none() {
                break;
            }
        }
        Some((at, first))
    })
}

fn split_outside_quotes(text: &str, separator: char) -> Vec<&str> {
    let ends = unquoted(text).filter(|it| it.1 == separator).map(|it| it.0).chain([text.len()]);
    let mut start = 0;
    ends.map(|end| &text[std::mem::replace(&mut start, end + 1)..end]).collect()
}

impl Column {
    pub fn new((name, data_type): (String, String)) -> Column {
        Column { name, data_type }
    }

    pub fn name(&self) -> String {
        quote_name(&self.name)
    }

    /// What selects its value without loss. A FLOAT is shown with six digits only, and a member of
    /// an ENUM may look like the number of another.
    pub fn expression(&self) -> String {
        match &self.data_type[..] {
            "float" | "double" => format!("CAST({} AS DOUBLE)", self.name()),
            "enum" | "bit" => format!("CAST({} + 0 AS UNSIGNED)", self.name()),
            "set" => format!("{} | 0", self.name()),
            _ => self.name(),
        }
    }

    /// What selects it from the table `t`. The types of a document's values follow its text.
    pub fn selection(&self) -> impl Iterator<Item = String> + use<> {
        let types = (self.data_type == "json").then(|| documents::types_of(&self.name()));
        std::iter::once(self.expression()).chain(types)
    }

    /// Takes that from a row, and returns it as SQL.
    pub fn take_literal(&self, row: &mut impl Iterator<Item = Value>) -> Result<String, Failed> {
        let value = row.next().unwrap_or(Value::NULL);
        let (literal, types) =
            (self.literal(&value), (self.data_type == "json").then(|| row.next()));
        let (Value::Bytes(text), Some(Some(Value::Bytes(types)))) = (value, types) else {
            return Ok(literal);
        };
        let typed = documents::restore(&text, Some(&types))
            .map_err(|why| Failed::new(Exit::No, format!("{}: {}", self.name(), why.message)))?;
        Ok(typed.map(|typed| document::expression(&typed, &literal)).unwrap_or(literal))
    }

    fn literal(&self, value: &Value) -> String {
        let Value::Bytes(bytes) = value else { return "NULL".into() };
        let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !b"'\\".contains(byte);
        let text = || String::from_utf8_lossy(bytes);
        match &self.data_type[..] {
            "enum" | "set" | "bit" | "year" => text().into_owned(),
            _ if bytes.iter().all(is_plain) => format!("'{}'", text()),
            other => {
                let start = if is_binary(other) { "X'" } else { "_utf8mb4 X'" };
                let digits = |mut all: String, byte| {
                    write!(all, "{byte:02X}").expect("a string takes any text");
                    all
                };
                bytes.iter().fold(start.to_owned(), digits) + "'"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_are_told_from_names_and_strings_that_look_like_them() {
        let definition = Definition::parse(
            "CREATE TABLE `t` (\n  `a\n  CONSTRAINT b` int COMMENT 'it''s',\n  \
             CONSTRAINT `f k` FOREIGN KEY (`a`) REFERENCES `p` (`id`),\n  \
             CONSTRAINT `c` CHECK ((`a` > 0))\n) ENGINE=InnoDB",
        );
        let create = "CREATE TABLE u (\n`a\n  CONSTRAINT b` int COMMENT 'it''s'\n) ENGINE=InnoDB";
        assert_eq!(definition.create("u"), create);
        let [key, check] = &definition.constraints[..] else { panic!() };
        assert_eq!((&key.name[..], &check.body[..]), ("`f k`", "CHECK ((`a` > 0))"));
        assert!(key.refers_to("p") && !key.refers_to("a") && !check.refers_to("p"));
        assert_eq!(key.to("q"), "FOREIGN KEY (`a`) REFERENCES `q` (`id`)");
    }

    #[test]
    fn a_view_moves_with_its_database() {
        let view = "select shop.t.x, shop.y, 'shop.t' from `shop` . t join workshop.t shop";
        let expected = "select `n`.t.x, shop.y, 'shop.t' from `n` . t join workshop.t shop";
        assert_eq!(moved(view, "", ("shop", "n"), &["t".into()]), expected);
    }

    #[test]
    fn every_spelling_of_a_name_moves() {
        let objects = ["t", "f", "ग्राहक"].map(String::from);
        for text in ["a {}.F()", "call {}.F", "a {}.ग्राहक", "a {}./* b */t", "a /*!50000{}.t*/"]
        {
            let found = moved(&text.replace("{}", "shop"), "", ("shop", "n"), &objects);
            assert_eq!(found, text.replace("{}", "`n`"));
        }
    }

    #[test]
    fn quotes_in_comments_hide_no_names() {
        let moved = |text: &str, mode: &str| moved(text, mode, ("shop", "n"), &["t".into()]);
        for before in ["-- don't\n", "# don't\n", "/* don't */", "1--'#'"] {
            assert_eq!(moved(&format!("a {before} shop.t"), ""), format!("a {before} `n`.t"));
        }
        assert_eq!(moved(r"a '\' shop.t", "NO_BACKSLASH_ESCAPES"), r"a '\' `n`.t");
        assert_eq!(moved("a \"shop\".\"t\"", "ANSI_QUOTES"), "a `n`.\"t\"");
        assert!(mentions("'DELETE FROM `shop`.t'", "shop") && !mentions("workshop.t", "shop"));
    }
}
