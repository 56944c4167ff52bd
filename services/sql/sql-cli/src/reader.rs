//! Splits a stream of bytes into statements, as the `mysql` client does.
//!
//! A statement is passed on byte for byte, because a dump has the bytes of BLOBs in its strings and
//! only the server knows the session's character set. The reader holds one statement at a time.

use super::dump::Dump;
use super::utf16;
use kit::cli::report::{Exit, Failed};
use sql_engine::http::STATEMENT_BYTES_MAX;
use sql_types::Charset;
use std::ffi::OsStr;
use std::io::{self, BufRead, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// A long line is read in pieces of this size.
const PIECE_BYTES: u64 = 64 << 10;
/// Every step sees this many bytes, or the rest of its line.
const LOOKAHEAD: usize = 256;
const DELIMITER_BYTES_MAX: usize = 15;

/// One statement, without its delimiter and without the comments before it.
#[derive(Debug, PartialEq, Eq)]
pub struct Statement {
    pub text: Vec<u8>,
    /// The line of the input on which it begins, from 1.
    pub line: u64,
}

/// How the session's `sql_mode` and character set make the server read quotes.
#[derive(Clone, Copy, Default)]
pub struct Quoting {
    pub no_backslash_escapes: bool,
    pub ansi_quotes: bool,
    /// The session's character set, if its characters may end with a backslash or a backtick.
    pub multibyte: Option<Charset>,
}

impl Quoting {
    /// Whether a step over plain bytes must stop before this one.
    fn may_hide(self, byte: u8) -> bool {
        self.multibyte.is_some() && !byte.is_ascii()
    }
}

/// See the [module](self).
pub struct Reader<'a> {
    from: Box<dyn BufRead + 'a>,
    prompts: bool,
    is_utf16: bool,
    /// What has been read of the current line. The bytes before `at` have been dealt with.
    buffer: Vec<u8>,
    at: usize,
    has_ended: bool,
    line: u64,
    delimiter: Vec<u8>,
    dump: Dump,
    within: Within,
    statement: Statement,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Within {
    Code,
    Quotes(u8),
    LineComment,
    BlockComment,
}

impl<'a> Reader<'a> {
    /// Reads a file or a pipe. It waits for the first bytes.
    pub fn of_script(from: impl BufRead + 'a) -> Result<Reader<'a>, Failed> {
        let (from, is_utf16) = utf16::open(from).map_err(|error| unreadable(1, &error))?;
        Ok(Reader { from, prompts: false, is_utf16, ..Reader::of_terminal(io::empty()) })
    }

    /// Reads what a user types, and prompts for each line.
    pub fn of_terminal(from: impl BufRead + 'a) -> Reader<'a> {
        Reader {
            from: Box::new(from),
            prompts: true,
            is_utf16: false,
            buffer: Vec::new(),
            at: 0,
            has_ended: false,
            line: 1,
            delimiter: b";".to_vec(),
            dump: Dump::No,
            within: Within::Code,
            statement: Statement { text: Vec::new(), line: 1 },
        }
    }

    /// Whether what has been read last belongs to a dump.
    pub fn is_in_dump(&self) -> bool {
        self.dump != Dump::No
    }

    /// The next statement, or `None` at the end of the input or at the word `exit`.
    pub fn next_statement(&mut self, quoting: Quoting) -> Result<Option<Statement>, Failed> {
        loop {
            self.fill().map_err(|error| unreadable(self.line, &error))?;
            if self.rest().is_empty() {
                return self.end();
            }
            match self.within {
                Within::Code if self.rest().starts_with(&self.delimiter) => {
                    self.at += self.delimiter.len();
                    if self.has_begun() {
                        return self.take_statement().map(Some);
                    }
                }
                Within::Code | Within::Quotes(_)
                    if self.has_begun() && quoting.may_hide(self.rest()[0]) =>
                {
                    self.advance(quoting.multibyte.map_or(1, |it| it.step(self.rest())));
                }
                Within::Code if self.has_begun() => self.code(quoting),
                Within::Code if self.sees_exit() => return Ok(None),
                Within::Code if !self.is_in_dump() && source_path(self.rest()).is_some() => {
                    return Ok(Some(self.take_line()));
                }
                Within::Code => self.between_statements()?,
                Within::Quotes(quote) => self.quoted(quote, quoting),
                Within::LineComment => self.comment(b"\n"),
                Within::BlockComment => self.comment(b"*/"),
            }
            if self.statement.text.len() > STATEMENT_BYTES_MAX {
                let (line, limit) = (self.statement.line, STATEMENT_BYTES_MAX >> 20);
                let what = format!("the statement at line {line} has more than {limit} MiB");
                return Err(Failed::new(Exit::No, what).help("split it, or close its quotes"));
            }
        }
    }

    /// The file to run, if the last statement is the client's command `source`. A dump comes from
    /// another server, so it may not name files of this machine.
    pub fn source_command<'s>(&self, statement: &'s Statement) -> Option<&'s Path> {
        source_path(&statement.text).filter(|_| !self.is_in_dump())
    }

    /// A command of the client ends with the delimiter or with its line.
    fn take_line(&mut self) -> Statement {
        let (rest, line) = (self.rest(), self.line);
        let end = rest.windows(self.delimiter.len()).position(|it| it == self.delimiter);
        let text = rest[..end.unwrap_or(rest.len())].to_vec();
        self.advance(text.len());
        Statement { text, line }
    }

    fn rest(&self) -> &[u8] {
        &self.buffer[self.at..]
    }

    fn has_begun(&self) -> bool {
        !self.statement.text.is_empty()
    }

    fn fill(&mut self) -> io::Result<()> {
        while self.rest().len() < LOOKAHEAD && !self.rest().ends_with(b"\n") && !self.has_ended {
            if self.prompts {
                let prompt = if self.has_begun() { b"  -> " } else { b"sql> " };
                let _ = io::stderr().write_all(prompt);
            }
            self.buffer.drain(..std::mem::take(&mut self.at));
            let mut piece = self.from.by_ref().take(PIECE_BYTES);
            self.has_ended = piece.read_until(b'\n', &mut self.buffer)? == 0;
        }
        Ok(())
    }

    /// Moves on, and adds the bytes to the statement if one has begun.
    fn advance(&mut self, count: usize) {
        let bytes = &self.buffer[self.at..self.buffer.len().min(self.at + count)];
        if !self.statement.text.is_empty() {
            self.statement.text.extend_from_slice(bytes);
        }
        // The buffer has no other line feed than its last byte.
        self.line += u64::from(bytes.ends_with(b"\n"));
        self.at += bytes.len();
    }

    fn sees_exit(&self) -> bool {
        let line = self.rest().trim_ascii_end();
        matches!(line.strip_suffix(b";").unwrap_or(line), b"exit" | b"quit" | b"\\q")
    }

    fn between_statements(&mut self) -> Result<(), Failed> {
        let rest = &self.buffer[self.at..];
        self.dump.see(rest);
        self.statement.line = self.line;
        if rest.starts_with(BYTE_ORDER_MARK) {
            // Files that were joined have one at each beginning.
            self.advance(BYTE_ORDER_MARK.len());
        } else if rest[0].is_ascii_whitespace() {
            self.advance(1);
        } else if let Some(argument) = delimiter_command(rest) {
            if !(1..=DELIMITER_BYTES_MAX).contains(&argument.len()) {
                let (line, max) = (self.line, DELIMITER_BYTES_MAX);
                let what = format!("DELIMITER at line {line} needs 1 to {max} characters");
                return Err(Failed::new(Exit::No, what));
            }
            (self.delimiter, self.within) = (argument.to_vec(), Within::LineComment);
            self.advance(1);
        } else if let Some((within, count)) = comment_at(rest) {
            self.within = within;
            self.advance(count);
        } else {
            let first = rest[0];
            self.statement.text.push(first);
            self.at += 1;
            self.within = if is_quote(first) { Within::Quotes(first) } else { Within::Code };
        }
        Ok(())
    }

    fn code(&mut self, quoting: Quoting) {
        let (rest, delimiter) = (self.rest(), self.delimiter[0]);
        let may_begin_something = |byte: &u8| {
            is_quote(*byte)
                || matches!(byte, b'#' | b'-' | b'/')
                || *byte == delimiter
                || quoting.may_hide(*byte)
        };
        let (within, count) = match comment_at(rest) {
            Some(comment) => comment,
            None if is_quote(rest[0]) => (Within::Quotes(rest[0]), 1),
            None => {
                let plain = rest[1..].iter().position(may_begin_something);
                (Within::Code, plain.map_or(rest.len(), |plain| 1 + plain))
            }
        };
        self.within = within;
        self.advance(count);
    }

    /// A doubled quote needs no rule: it ends one string and begins the next.
    fn quoted(&mut self, quote: u8, quoting: Quoting) {
        let is_name = quote == b'`' || quote == b'"' && quoting.ansi_quotes;
        let escapes = !is_name && !quoting.no_backslash_escapes;
        let rest = self.rest();
        match rest
            .iter()
            .position(|byte| *byte == quote || escapes && *byte == b'\\' || quoting.may_hide(*byte))
        {
            Some(0) if rest[0] == quote => {
                self.within = Within::Code;
                self.advance(1);
            }
            Some(0) => self.advance(2),
            plain => self.advance(plain.unwrap_or(rest.len())),
        }
    }

    fn comment(&mut self, end: &[u8]) {
        let rest = self.rest();
        if rest.starts_with(end) {
            self.within = Within::Code;
            self.advance(end.len());
        } else {
            let plain = rest[1..].iter().position(|byte| *byte == end[0]);
            self.advance(plain.map_or(rest.len(), |plain| 1 + plain));
        }
    }

    fn take_statement(&mut self) -> Result<Statement, Failed> {
        let (text, line) = (std::mem::take(&mut self.statement.text), self.statement.line);
        // PowerShell's `>` decodes a program's output by a code page that the file does not name.
        if self.is_utf16 && self.is_in_dump() && !text.is_ascii() {
            let what = format!(
                "the dump was converted to UTF-16, so the original bytes of the statement at line \
                 {line} are unknown"
            );
            return Err(Failed::new(Exit::No, what)
                .help("dump again with --result-file, or convert the file back with iconv"));
        }
        Ok(Statement { text, line })
    }

    /// The last statement of a script needs no delimiter, but a dump always has one.
    fn end(&mut self) -> Result<Option<Statement>, Failed> {
        let (line, is_in_dump) = (self.statement.line, self.is_in_dump());
        let what = match self.within {
            Within::Quotes(_) => format!("inside the quotes of the statement at line {line}"),
            Within::BlockComment => format!("inside a comment, at or after line {line}"),
            _ if self.has_begun() && is_in_dump => format!("inside the statement at line {line}"),
            _ if self.has_begun() => return self.take_statement().map(Some),
            _ if self.dump == Dump::Open => format!("at line {line}, before the end of the dump"),
            _ => return Ok(None),
        };
        let failed = Failed::new(Exit::No, format!("the input is cut short: it ends {what}"));
        let help = "dump again; if you shortened it on purpose, add the line `-- Dump completed`";
        Err(if is_in_dump { failed.help(help) } else { failed })
    }
}

fn is_quote(byte: u8) -> bool {
    matches!(byte, b'\'' | b'"' | b'`')
}

/// The comment that begins here, and the length of its opening. `/*!` and `/*U!` begin code, unless
/// a version of six digits follows, which only MariaDB has.
fn comment_at(text: &[u8]) -> Option<(Within, usize)> {
    match text {
        [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..] => Some((Within::LineComment, 1)),
        [b'/', b'*', b'U', b'!', ..] => None,
        [b'/', b'*', b'!', code @ ..] => {
            let digits = code.iter().take_while(|byte| byte.is_ascii_digit()).count();
            (digits >= 6 && code[0] != b'0').then_some((Within::BlockComment, 2))
        }
        [b'/', b'*', ..] => Some((Within::BlockComment, 2)),
        _ => None,
    }
}

/// The argument of the client's command `DELIMITER`, if this line is one.
fn delimiter_command(line: &[u8]) -> Option<&[u8]> {
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    words.next().filter(|word| word.eq_ignore_ascii_case(b"delimiter"))?;
    Some(match words.next().unwrap_or_default() {
        [first, inner @ .., last] if is_quote(*first) && first == last => inner,
        word => word,
    })
}

/// The argument of the client's command `source` or `\.`, if the text begins with one.
fn source_path(text: &[u8]) -> Option<&Path> {
    let (word, rest) = text.split_at(text.iter().take(7).position(u8::is_ascii_whitespace)?);
    let path = match rest.trim_ascii() {
        [first, inner @ .., last] if is_quote(*first) && first == last => inner,
        path => path,
    };
    let is_command = word.eq_ignore_ascii_case(b"source") || word == b"\\.";
    (is_command && !path.is_empty()).then(|| Path::new(OsStr::from_bytes(path)))
}

fn unreadable(line: u64, error: &io::Error) -> Failed {
    Failed::new(Exit::Usage, format!("cannot read the input at line {line}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each statement as `LINE:TEXT`, and the error if there is one.
    fn read(input: &[u8], quoting: Quoting) -> Vec<String> {
        let (mut reader, mut found) = (Reader::of_script(input).unwrap(), Vec::new());
        loop {
            match reader.next_statement(quoting) {
                Ok(Some(it)) => found.push(format!("{}:{}", it.line, it.text.escape_ascii())),
                Ok(None) => return found,
                Err(failed) => return [found, vec![failed.what]].concat(),
            }
        }
    }

    fn split(input: &[u8]) -> Vec<String> {
        read(input, Quoting::default())
    }

    #[test]
    fn delimiters_in_quotes_and_comments_do_not_count() {
        let script = b"\xef\xbb\xbf-- it's; one\r\n#\"\n/* ;\n' */ a `;\\`; b /* ; */ 1--1;;\r\n\
                       /*!40101 c */;\ndelimiter $$\nd; e$$\nDELIMITER ;\nf -- ;\n;\nexit\ng;";
        let expected =
            [r"4:a `;\\`", "4:b /* ; */ 1--1", "5:/*!40101 c */", "7:d; e", r"9:f -- ;\n"];
        assert_eq!(split(script), expected);
    }

    #[test]
    fn a_backslash_escapes_as_the_session_says() {
        let script = br#"a "\"; b"; c"#;
        assert_eq!(split(script).len(), 2);
        for (no_backslash_escapes, ansi_quotes) in [(true, false), (false, true)] {
            let found =
                read(script, Quoting { no_backslash_escapes, ansi_quotes, multibyte: None });
            assert!(found[1].contains("inside the quotes"), "{found:?}");
        }
    }

    #[test]
    fn the_pieces_of_a_long_line_may_end_anywhere() {
        let tail = b"\xff\\'\\\\' /* ; */ -- ;\n";
        for before in 0..tail.len() + 4 {
            let filler = vec![b'x'; PIECE_BYTES as usize - before];
            let text = [b"a '", &filler[..], tail].concat();
            let input = [&text[..], b";b"].concat();
            let mut reader = Reader::of_script(&input[..]).unwrap();
            let mut next = || reader.next_statement(Quoting::default()).unwrap().unwrap();
            assert!(next() == Statement { text, line: 1 }, "{before}");
            assert_eq!(next(), Statement { text: b"b".into(), line: 2 });
        }
    }

    #[test]
    fn no_part_of_a_dump_passes_for_the_whole() {
        let body = "-- MySQL dump 10.13\nDROP TABLE t2;\nINSERT INTO t VALUES (1),('a');\n\
                    /*!40101 SET SQL_MODE=@OLD_SQL_MODE */;";
        let whole = split(body.as_bytes());
        assert_eq!(whole.len(), 3);
        for length in "-- MySQL dump ".len()..body.len() {
            let mut found = split(&body.as_bytes()[..length]);
            assert!(found.pop().is_some_and(|last| last.contains("cut short")), "{length}");
            assert!(whole.starts_with(&found), "{length}: {found:?}");
        }
    }

    #[test]
    fn utf16_is_converted_unless_a_dump_may_have_lost_bytes() {
        let encode = |text: &str, bytes: fn(u16) -> [u8; 2]| {
            Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(bytes))
        };
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(split(&encode("a;\nb 🍐", bytes)), ["1:a", r"2:b \xf0\x9f\x8d\x90"]);
            let found = split(&encode("-- MySQL dump 10\na;\nb é;", bytes));
            assert!(found[0] == "2:a" && found[1].contains("line 3 are unknown"), "{found:?}");
        }
    }
}
