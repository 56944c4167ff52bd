//! Splits the file of LOAD DATA into lines and fields, while it arrives in pieces.

use crate::syntax::load::Format;
use sql_types::Charset;

/// The fields of a line. `None` is NULL.
pub type Line = Vec<Option<Vec<u8>>>;

pub struct Reader {
    format: Format,
    charset: Charset,
    /// For each byte, whether it may begin a terminator, a quote, an escape, or a character that
    /// hides one of them.
    is_special: [bool; 256],
    /// The bytes that have not been read as a line yet.
    pending: Vec<u8>,
    /// How many pending bytes are needed for another attempt. It doubles, so that a long line is
    /// not read again for each piece.
    retry_at: usize,
}

impl Reader {
    pub fn new(format: Format, charset: Charset) -> Reader {
        let Format { quote, escape, line_end, field_end, .. } = &format;
        let mut is_special = [line_end.is_empty() || field_end.is_empty(); 256];
        let firsts = [quote.as_ref(), escape.as_ref(), line_end.first(), field_end.first()];
        firsts.into_iter().flatten().for_each(|byte| is_special[usize::from(*byte)] = true);
        if charset.hides_ascii() {
            is_special[0x80..].fill(true);
        }
        Reader { format, charset, is_special, pending: Vec::new(), retry_at: 0 }
    }

    pub fn pending_bytes(&self) -> usize {
        self.pending.len()
    }

    /// Adds a piece, and returns the lines that are complete. `None` is the end of the file.
    pub fn read(&mut self, piece: Option<&[u8]>) -> Vec<Line> {
        self.pending.extend(piece.unwrap_or_default());
        let (mut lines, mut rest) = (Vec::new(), &self.pending[..]);
        if piece.is_some() && rest.len() < self.retry_at {
            return lines;
        }
        while let Some((line, after)) = self.line(rest, piece.is_none()) {
            lines.push(line);
            rest = after;
        }
        let unread = rest.len();
        self.pending.drain(..self.pending.len() - unread);
        self.retry_at = 2 * unread;
        lines
    }

    /// The first line of `text` with what follows it, if it is complete.
    fn line<'a>(&self, mut text: &'a [u8], is_last: bool) -> Option<(Line, &'a [u8])> {
        let Format { line_start, line_end, field_end, .. } = &self.format;
        if !line_start.is_empty() {
            let start = text.windows(line_start.len()).position(|window| window == line_start)?;
            text = &text[start + line_start.len()..];
        }
        let mut line = Line::new();
        while !text.is_empty() || !line.is_empty() {
            let (field, rest) = self.field(text);
            line.push(field);
            if let Some(after) = rest.strip_prefix(&line_end[..]) {
                return Some((line, after));
            }
            match rest.strip_prefix(&field_end[..]) {
                Some(after) => text = after,
                None => return is_last.then_some((line, rest)),
            }
        }
        None
    }

    /// Reads up to a terminator or to the end of `text`.
    fn field<'a>(&self, text: &'a [u8]) -> (Option<Vec<u8>>, &'a [u8]) {
        let Format { quote, escape, line_end, field_end, .. } = &self.format;
        let ends = |rest: &[u8]| {
            rest.is_empty() || rest.starts_with(line_end) || rest.starts_with(field_end)
        };
        let quoted = quote.is_some() && text.first() == quote.as_ref();
        let (mut value, mut rest) = (Vec::new(), &text[usize::from(quoted)..]);
        loop {
            let plain = rest.iter().position(|it| self.is_special[usize::from(*it)]);
            let (plain, after) = rest.split_at(plain.unwrap_or(rest.len()));
            value.extend_from_slice(plain);
            rest = after;
            let (byte, after) = match rest {
                _ if rest.is_empty() || !quoted && ends(rest) => break,
                [a, b, after @ ..] if quoted && Some(*a) == *quote && a == b => (*a, after),
                [a, after @ ..] if quoted && Some(*a) == *quote && ends(after) => {
                    return (Some(value), after);
                }
                [a, b, after @ ..] if Some(*a) == *escape && escape != quote => {
                    (unescape(*b), after)
                }
                _ => {
                    let (character, after) = rest.split_at(self.charset.step(rest));
                    value.extend_from_slice(character);
                    rest = after;
                    continue;
                }
            };
            value.push(byte);
            rest = after;
        }
        let is_null = match &text[..text.len() - rest.len()] {
            [first, b'N'] => Some(*first) == *escape,
            written => written == b"NULL" && quote.is_some(),
        };
        ((!is_null).then_some(value), rest)
    }
}

fn unescape(letter: u8) -> u8 {
    match letter {
        b'0' => 0,
        b'b' => 8,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'Z' => 26,
        other => other,
    }
}

#[cfg(test)]
#[test]
fn lines_do_not_depend_on_where_the_pieces_end() {
    let (field_end, line_end) = (b",".into(), b"\r\n".into());
    let format = Format { field_end, line_end, quote: Some(b'"'), ..Format::default() };
    let file = b"1,\"a,\"\"b\"\"\r\nc\",\\N\r\n2,x\\ty,NULL\r\n3,\"NULL\",";
    let text = |text: &str| Some(text.as_bytes().to_vec());
    let expected = vec![
        vec![text("1"), text("a,\"b\"\r\nc"), None],
        vec![text("2"), text("x\ty"), None],
        vec![text("3"), text("NULL"), text("")],
    ];
    for size in 1..=file.len() {
        let mut reader = Reader::new(format.clone(), Charset::Utf8mb4);
        let pieces = file.chunks(size).map(Some).chain([None]);
        assert_eq!(pieces.flat_map(|piece| reader.read(piece)).collect::<Vec<_>>(), expected);
    }
}
