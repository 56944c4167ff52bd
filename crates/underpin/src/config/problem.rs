//! What is wrong with a configuration, where, and what was probably meant.

use super::settings::{SETTINGS, sections};
use kit::cli::spelling::nearest;
use std::fmt;
use std::ops::Range;

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What is wrong.
    pub what: String,
    /// Where: the lines that show it.
    pub place: Option<Place>,
    /// What to do about it.
    pub help: Option<String>,
}

/// A place in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The file.
    pub file: String,
    /// The line, from 1.
    pub line: usize,
    /// The character in it, from 1.
    pub column: usize,
    /// The line's text.
    pub text: String,
    /// How many characters are meant.
    pub width: usize,
    /// What stands behind the mark under them.
    pub remark: String,
}

impl Problem {
    /// A problem without a place.
    pub fn new(what: impl Into<String>) -> Problem {
        Problem { what: what.into(), place: None, help: None }
    }

    /// The same with advice.
    pub fn help(self, help: impl Into<String>) -> Problem {
        Problem { help: Some(help.into()), ..self }
    }

    /// The same at a place.
    pub fn at(self, place: Place) -> Problem {
        Problem { place: Some(place), ..self }
    }
}

impl Place {
    /// The place of `span`, bytes of `source`.
    pub fn new(file: &str, source: &str, span: Range<usize>, remark: impl Into<String>) -> Place {
        let before = &source[..span.start.min(source.len())];
        let start = before.rfind('\n').map_or(0, |at| at + 1);
        let text = source[start..].lines().next().unwrap_or_default();
        let end = span.end.min(start + text.len());
        let meant = source.get(span.start..end).unwrap_or_default();
        Place {
            file: file.to_owned(),
            line: before.matches('\n').count() + 1,
            column: before[start..].chars().count() + 1,
            text: text.to_owned(),
            width: meant.chars().count().max(1),
            remark: remark.into(),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if let Some(place) = &self.place {
            let number = place.line.to_string();
            let margin = " ".repeat(number.len());
            let indent = " ".repeat(place.column - 1);
            let mark = "^".repeat(place.width);
            writeln!(f, "\n{margin}--> {}:{}:{}", place.file, place.line, place.column)?;
            writeln!(f, "{margin} |\n{number} | {}", place.text)?;
            write!(f, "{}", format!("{margin} | {indent}{mark} {}", place.remark).trim_end())?;
        }
        match &self.help {
            Some(help) => write!(f, "\n  help   {help}"),
            None => Ok(()),
        }
    }
}

/// Explains a syntax error at byte `at` if its line has a character that only looks like TOML's
/// space or quote. Web pages and word processors put these into text that people paste.
pub fn lookalike(file: &str, source: &str, at: usize) -> Option<Problem> {
    let start = source.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
    let mut quote = None;
    for (offset, c) in source[start..].lines().next()?.char_indices() {
        let (name, remedy) = match (c, quote) {
            ('"' | '\'', None) => {
                quote = Some(c);
                continue;
            }
            (_, Some(open)) => {
                quote = (c != open).then_some(open);
                continue;
            }
            ('#', _) => return None,
            ('\u{a0}' | '\u{202f}', _) => ("a no-break space", "replace it with an ordinary space"),
            ('\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}', _) => {
                ("an invisible character", "delete it")
            }
            ('\u{2018}'..='\u{201f}', _) => ("a typographic quote", "replace it with \""),
            _ if c.is_whitespace() && !c.is_ascii() => {
                ("a typographic space", "replace it with an ordinary space")
            }
            _ => continue,
        };
        let what = format!("{file} is not valid TOML: it has {name} (U+{:04X})", u32::from(c));
        let span = start + offset..start + offset + c.len_utf8();
        return Some(Problem::new(what).at(Place::new(file, source, span, remedy)));
    }
    None
}

/// What an unknown section was probably meant to be.
pub fn suggest_section(section: &str) -> String {
    match nearest(section, sections().into_iter()) {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("the sections are {}", sections().join(", ")),
    }
}

/// What an unknown key of a known section was probably meant to be.
pub fn suggest_key(section: &str, key: &str) -> String {
    let here = || SETTINGS.iter().filter(|setting| setting.section == section);
    if let Some(name) = nearest(key, here().map(|setting| setting.key)) {
        return format!("did you mean `{name}`?");
    }
    if let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) {
        return format!("`{key}` belongs to [{}]", setting.section);
    }
    let keys: Vec<_> = here().map(|setting| setting.key).collect();
    format!("[{section}] takes {}", keys.join(", "))
}
