//! Writes into the text of a query what the binder found its names to mean.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use sql_types::{Error, Result, SqlMode};

use super::token::{Span, Token};
use super::{byte_range, tokenize};

/// A change of the text, at a token.
#[derive(Clone)]
pub(crate) enum Edit {
    /// The token is a `*`. It is replaced, with its qualifiers, by these columns.
    Star(Vec<ColumnName>),
    /// The token begins the name after TABLE, which becomes a SELECT of these columns.
    Table(Vec<ColumnName>),
    /// The token is a column's name, and gets these qualifiers.
    Qualify(Vec<String>),
    /// The token is NATURAL. Its join gets USING with these columns, at the offset of its end.
    Using(Vec<String>, usize),
}

/// A column's qualifiers, and then its name.
pub(crate) type ColumnName = Vec<String>;

/// The changes of one text. A token may be bound several times, with the same result.
#[derive(Clone, Default)]
pub(crate) struct Edits {
    /// By the offset of the token.
    pub at_tokens: BTreeMap<usize, Edit>,
    /// The aliases for select items, by the offset of their end.
    aliases: BTreeMap<usize, String>,
    /// The uses of aliases that a column now hides, by offset: their end, and their select item.
    hidden: BTreeMap<usize, (usize, Range<usize>)>,
    /// What is named without its database: tables by offset, and stored functions in lower case.
    pub bare_tables: BTreeSet<usize>,
    pub bare_functions: BTreeSet<String>,
}

/// MySQL refuses a longer alias in a view, so one is written only if the query refers to it.
const ALIAS_MAX: usize = 64;

/// The longest text that replacing aliases may give. Nested queries can double it at each level.
const INLINED_BYTES_MAX: usize = 64 << 20;

impl Edits {
    pub fn add(&mut self, token: Span, edit: Edit) {
        self.at_tokens.insert(token.start, edit);
    }

    /// A select item without an alias is named after its text. It keeps that name if it is edited.
    pub fn keep_name(&mut self, item: Span, name: &str) {
        if self.at_tokens.range(item.start..item.end).next().is_some() {
            self.aliases.insert(item.end, name.to_owned());
        }
    }

    /// Notes that the name `token` means the select item `item`, although a column has that name.
    pub fn add_hidden_alias(&mut self, token: Span, item: Span) {
        self.hidden.insert(token.start, (token.end, item.start..item.end));
    }

    /// Appends a part of `sql`, with each hidden alias replaced by its select item.
    pub fn inline_aliases(&self, sql: &str, part: Range<usize>, out: &mut String) -> Result<()> {
        let mut copied = part.start;
        for (&start, (end, item)) in self.hidden.range(part.clone()) {
            if out.len() > INLINED_BYTES_MAX {
                return Err(Error::unsupported("showing a view with so many nested aliases"));
            }
            *out += &sql[copied..start];
            out.push('(');
            self.inline_aliases(sql, item.clone(), out)?;
            out.push(')');
            copied = *end;
        }
        *out += &sql[copied..part.end];
        Ok(())
    }

    /// Puts a database before each table and stored function that has none.
    pub fn add_database(&self, sql: &str, database: &str) -> Result<String> {
        let tokens = tokenize(sql.as_bytes(), SqlMode::default())?;
        let word = |at: usize| tokens.get(at).map_or("", |token| &sql[byte_range(token)]);
        let (database, mut text, mut copied) =
            (quoted(&[database.to_owned()], ""), String::new(), 0);
        for (at, place) in tokens.iter().map(byte_range).enumerate() {
            let name = word(at).strip_prefix('`').and_then(|it| it.strip_suffix('`'));
            let name = name.map_or(word(at).to_owned(), |it| it.replace("``", "`"));
            let is_call = word(at + 1) == "("
                && (at == 0 || word(at - 1) != ".")
                && self.bare_functions.contains(&name.to_lowercase());
            if is_call || self.bare_tables.contains(&place.start) {
                text += &format!("{}{database}.{}", &sql[copied..place.start], quoted(&[name], ""));
                copied = place.end;
            }
        }
        Ok(text + &sql[copied..])
    }

    pub fn apply(self, sql: &str) -> Result<String> {
        let tokens = tokenize(sql.as_bytes(), SqlMode::default())?;
        let place = |at: usize| byte_range(&tokens[at]);
        let lost = || Error::internal("a part of a view was not found in its text");
        let mut changes: Vec<(Range<usize>, String)> = Vec::new();
        for (offset, edit) in self.at_tokens {
            let at = tokens.binary_search_by_key(&offset, |token| byte_range(token).start);
            let at = at.map_err(|_| lost())?;
            match edit {
                Edit::Star(columns) => {
                    let mut first = at;
                    while first >= 2 && tokens[first - 1].token == Token::Period {
                        first -= 2;
                    }
                    changes.push((place(first).start..place(at).end, list(&columns)));
                }
                Edit::Table(columns) => {
                    let keyword = place(at.checked_sub(1).ok_or_else(lost)?);
                    changes.push((keyword, format!("SELECT {} FROM", list(&columns))));
                }
                // MySQL would read the `.1` of `t`.1a as a number.
                Edit::Qualify(mut path) if sql.as_bytes()[offset].is_ascii_digit() => {
                    path.push(sql[place(at)].to_owned());
                    changes.push((place(at), quoted(&path, ".")));
                }
                Edit::Qualify(path) => changes.push((offset..offset, quoted(&path, ".") + ".")),
                Edit::Using(names, end) => {
                    let condition = match names.is_empty() {
                        true => " ON TRUE".to_owned(),
                        false => format!(" USING ({})", quoted(&names, ", ")),
                    };
                    changes.push((offset..place(at + 1).start, String::new()));
                    changes.push((end..end, condition));
                }
            }
        }
        for (end, alias) in self.aliases {
            let fits = alias.chars().count() <= ALIAS_MAX;
            let alias = quoted(&[alias], "");
            if fits || sql.contains(&alias) || changes.iter().any(|(_, it)| it.contains(&alias)) {
                changes.push((end..end, format!(" AS {alias}")));
            }
        }
        changes.sort_by_key(|(range, _)| (range.start, range.end));
        let (mut text, mut copied) = (String::new(), 0);
        for (range, replacement) in changes {
            text += &sql[copied..range.start];
            text += &replacement;
            copied = range.end;
        }
        Ok(text + &sql[copied..])
    }
}

fn list(columns: &[ColumnName]) -> String {
    columns.iter().map(|column| quoted(column, ".")).collect::<Vec<_>>().join(", ")
}

fn quoted(names: &[String], separator: &str) -> String {
    let quoted = names.iter().map(|name| format!("`{}`", name.replace('`', "``")));
    quoted.collect::<Vec<_>>().join(separator)
}
