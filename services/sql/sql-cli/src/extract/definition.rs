//! A saved table's definition and values, as the statements that create a copy.

use super::document;
use kit::cli::report::{Exit, Failed};
use mysql::Value;
use sql_engine::http::is_binary;
use sql_engine::restore::replication::documents;
use sql_engine::text::quote_name;
use sql_query::syntax::{byte_range, tokens};
use sql_types::SqlMode;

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
            key.is_foreign_key() && unquoted(&key.body, SqlMode::default()).any(|it| it.1 == '.')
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

/// The definition of an event, with DISABLE in place of ENABLE.
pub fn disabled(event: &str, mode: SqlMode) -> String {
    let is_status = |at: &usize| event[*at..].starts_with("PRESERVE ");
    match unquoted(event, mode).map(|it| it.0).find(is_status).map(|at| event.split_at(at)) {
        Some((head, rest)) if let Some(rest) = rest.strip_prefix("PRESERVE ENABLE") => {
            format!("{head}PRESERVE DISABLE{rest}")
        }
        _ => event.to_owned(),
    }
}

/// The characters between tokens, and the first of each token.
fn unquoted(text: &str, mode: SqlMode) -> impl Iterator<Item = (usize, char)> {
    let mut places = tokens(text.as_bytes(), mode).flatten().map(|it| byte_range(&it)).peekable();
    text.char_indices().filter(move |(at, _)| {
        while places.next_if(|place| place.end <= *at).is_some() {}
        places.peek().is_none_or(|place| *at <= place.start)
    })
}

fn split_outside_quotes(text: &str, separator: char) -> Vec<&str> {
    let separators = unquoted(text, SqlMode::default()).filter(|it| it.1 == separator);
    let ends = separators.map(|it| it.0).chain([text.len()]);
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
                format!("{start}{}'", hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Upper))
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
}
