//! Tables as spreadsheets and databases write them (RFC 4180 and its relatives): a row of names, then a
//! row for each pair.
//!
//! The row of names tells everything: which separator there is, which columns there are in which order,
//! and that what stands above it is a title. So there must be one; whether `a,1` is a pair or a name is
//! not guessed.

use super::text::{Text, utf8};
use super::{Pair, ParseError, pairs};

/// Where one is in a table.
#[derive(Debug)]
pub struct Table {
    separator: u8,
    /// Spaces follow the separators and belong to nobody.
    spaced: bool,
    /// The names as they are known here; empty for a column without one.
    names: Vec<String>,
    /// Columns that are nothing of a pair.
    others: Vec<String>,
    /// Lines above the names.
    title: Vec<String>,
    /// Rows that repeat the names, as files have that were put together.
    repeated: u64,
}

const SEPARATORS: [u8; 4] = *b",;\t|";
/// Lines among which the names must be.
const TITLE_MAX: usize = 30;

#[derive(Debug, Default)]
struct Cell {
    text: String,
    quoted: bool,
}

impl Table {
    /// Finds the names and takes them, with all that stands above.
    pub fn open(text: &mut Text) -> Result<Table, ParseError> {
        let ahead = text.ahead()?;
        let lines = ahead.split(['\n', '\r']).filter(|line| !line.trim().is_empty());
        let (mut title, mut found) = (Vec::new(), None);
        for line in lines.take(TITLE_MAX) {
            found = SEPARATORS.into_iter().find(|separator| are_names(&names(line, *separator)));
            if found.is_some() {
                break;
            }
            title.push(line.to_owned());
        }
        let Some(separator) = found else { return Err(nameless(text.line(), &title)) };
        let mut table = Table {
            separator,
            spaced: false,
            names: Vec::new(),
            others: Vec::new(),
            title: Vec::new(),
            repeated: 0,
        };
        for line in title {
            // A hint for one spreadsheet, and no title.
            if !line.to_ascii_lowercase().starts_with("sep=") {
                table.title.push(line);
            }
        }
        loop {
            let line = text.line();
            let row = text.take_line()?.expect("the names are ahead");
            let seen = names(&row, separator);
            if are_names(&seen) {
                table.spaced = row.contains(&format!("{} ", char::from(separator)));
                table.names = seen;
                return table.checked(line);
            }
        }
    }

    /// Other columns are left out, and that is told at the end. But keys that are to end must not stay
    /// because their column has another name.
    fn checked(mut self, line: u64) -> Result<Table, ParseError> {
        for (at, name) in self.names.iter().enumerate().filter(|(_, name)| !name.is_empty()) {
            if self.names[..at].contains(name) {
                return Err(ParseError::new(line, format!("names two columns `{name}`")));
            }
            if let Err(why) = pairs::check_name(name) {
                if name.contains("ttl") || name.contains("expir") {
                    return Err(ParseError::new(line, why));
                }
                self.others.push(name.clone());
            }
        }
        Ok(self)
    }

    /// The next pair.
    pub fn next(&mut self, text: &mut Text) -> Result<Option<Pair>, ParseError> {
        loop {
            let line = text.line();
            let Some(cells) = self.row(text)? else { return Ok(None) };
            if cells.iter().all(|cell| cell.text.trim().is_empty()) {
                continue;
            }
            if cells.iter().map(|cell| pairs::plain_name(&cell.text)).eq(self.names.iter().cloned())
            {
                self.repeated += 1;
                continue;
            }
            return self.pair(cells).map(Some).map_err(|why| ParseError::new(line, why));
        }
    }

    fn pair(&self, cells: Vec<Cell>) -> Result<Pair, String> {
        let place = |name: &str| self.names.iter().position(|known| known == name);
        let last = [place("key").or(place("key_base64")), place("value").or(place("value_base64"))];
        let short = last.iter().flatten().any(|last| cells.len() <= *last);
        let long = cells.iter().skip(self.names.len()).any(|cell| !cell.text.is_empty());
        if short || long {
            return Err(format!(
                "has {} cells where {} columns are named; a cell with `{}` in it stands in quotes",
                cells.len(),
                self.names.len(),
                char::from(self.separator),
            ));
        }
        let mut fields: Vec<(&str, String)> = Vec::new();
        for (name, cell) in self.names.iter().zip(cells) {
            match name.as_str() {
                "" if cell.text.trim().is_empty() => {}
                "" => return Err(format!("has `{}` in a column without a name", cell.text)),
                // A pair of text has nothing in the column for bytes, and the reverse.
                name if cell.text.is_empty() && !cell.quoted && name != "ttl_ms" => {}
                name if pairs::check_name(name).is_err() => {}
                name => fields.push((name, cell.text)),
            }
        }
        if !fields.iter().any(|(name, _)| name.starts_with("value")) {
            fields.push(("value", String::new()));
        }
        Pair::from_fields(&fields)
    }

    /// The next row's cells.
    fn row(&self, text: &mut Text) -> Result<Option<Vec<Cell>>, ParseError> {
        if text.peek()?.is_none() {
            return Ok(None);
        }
        let mut cells = Vec::new();
        loop {
            let (cell, more) = self.cell(text)?;
            cells.push(cell);
            if !more {
                return Ok(Some(cells));
            }
        }
    }

    /// The next cell, and whether the row goes on.
    fn cell(&self, text: &mut Text) -> Result<(Cell, bool), ParseError> {
        while self.spaced && text.peek()? == Some(b' ') {
            text.take()?;
        }
        let quoted = text.peek()? == Some(b'"');
        let mut cell = Vec::new();
        if quoted {
            self.quoted(text, &mut cell)?;
        }
        let line = text.line();
        loop {
            match text.take()? {
                Some(byte) if byte == self.separator => return Ok((self.end(cell, quoted), true)),
                None | Some(b'\n') => return Ok((self.end(cell, quoted), false)),
                Some(b' ') if quoted => {}
                Some(_) if quoted => {
                    return Err(ParseError::new(line, "continues after a closing quote")
                        .help("a quote within a cell is written twice: \"\""));
                }
                Some(byte) => cell.push(byte),
            }
        }
    }

    fn end(&self, cell: Vec<u8>, quoted: bool) -> Cell {
        let text = utf8(cell);
        let text = if self.spaced && !quoted { text.trim().to_owned() } else { text };
        Cell { text, quoted }
    }

    /// What stands in quotes.
    fn quoted(&self, text: &mut Text, cell: &mut Vec<u8>) -> Result<(), ParseError> {
        let line = text.line();
        text.take()?;
        while let Some(byte) = text.take_exact()? {
            if byte == b'"' {
                if text.peek()? != Some(b'"') {
                    return Ok(());
                }
                text.take()?;
            }
            cell.push(byte);
        }
        Err(ParseError::new(line, "opens a quote that is never closed"))
    }

    /// What was taken for a title, for a person to see.
    pub fn skipped(&self) -> Option<String> {
        let title = self.title.first().map(|first| {
            let more = match self.title.len() {
                1 => String::new(),
                lines => format!(" and {} more", lines - 1),
            };
            format!("taken for a title above the names: `{first}`{more}")
        });
        let repeated = (self.repeated > 0)
            .then(|| format!("left out {} rows that repeat the columns' names", self.repeated));
        let others = (!self.others.is_empty())
            .then(|| format!("left out the columns `{}`", self.others.join("`, `")));
        let told: Vec<String> = title.into_iter().chain(repeated).chain(others).collect();
        (!told.is_empty()).then(|| told.join("; "))
    }
}

/// A line's cells, if they are names.
fn names(line: &str, separator: u8) -> Vec<String> {
    let cells = line.split(char::from(separator));
    cells.map(pairs::plain_name).collect()
}

fn are_names(names: &[String]) -> bool {
    let has = |name: &str| names.iter().any(|seen| seen == name);
    (has("key") || has("key_base64")) && (has("value") || has("value_base64"))
}

fn nameless(line: u64, lines: &[String]) -> ParseError {
    let first: String = lines.first().map(|it| it.chars().take(40).collect()).unwrap_or_default();
    if lines.iter().position(|it| it.trim_start().starts_with(['{', '['])).is_some_and(|at| at > 0)
    {
        return ParseError::new(line, format!("`{first}` stands above what looks like JSON"))
            .help("JSON has no titles or comments: take such lines out");
    }
    let why = format!("`{first}` is not JSON, and no line names columns `key` and `value`");
    ParseError::new(line, why).help(
        "put a line `key,value` above the first pair; or say how the file is written: --format",
    )
}
