//! Scripts that Windows programs have saved as UTF-16.

use std::io::{self, BufRead, BufReader, Cursor, Read};

/// The bytes of a script, as UTF-8 if it begins with the byte-order mark of UTF-16, and whether it
/// does. The mark is converted like any other character.
pub fn open<'a>(mut from: impl BufRead + 'a) -> io::Result<(Box<dyn BufRead + 'a>, bool)> {
    let mut start = Vec::new();
    from.by_ref().take(2).read_to_end(&mut start)?;
    let unit: Option<fn([u8; 2]) -> u16> = match start[..] {
        [0xff, 0xfe] => Some(u16::from_le_bytes),
        [0xfe, 0xff] => Some(u16::from_be_bytes),
        _ => None,
    };
    let from = Cursor::new(start).chain(from);
    Ok(match unit {
        Some(unit) => (Box::new(BufReader::new(Utf16 { from, unit })), true),
        None => (Box::new(from), false),
    })
}

struct Utf16<R> {
    from: R,
    unit: fn([u8; 2]) -> u16,
}

impl<R: BufRead> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<u16> {
        let mut bytes = [0; 2];
        self.from.read_exact(&mut bytes).map(|()| (self.unit)(bytes))
    }

    fn next_char(&mut self) -> io::Result<char> {
        let first = self.next_unit()?;
        let second = if (0xd800..0xdc00).contains(&first) { self.next_unit()? } else { 0 };
        let decoded = char::decode_utf16([first, second]).next().and_then(Result::ok);
        decoded.ok_or_else(|| io::Error::other("it is not valid UTF-16"))
    }
}

impl<R: BufRead> Read for Utf16<R> {
    /// Reads up to the end of a line. The buffer must have room for a character.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        while count + 4 <= buffer.len() && !self.from.fill_buf()?.is_empty() {
            let character = self.next_char()?;
            count += character.encode_utf8(&mut buffer[count..]).len();
            if character == '\n' {
                break;
            }
        }
        Ok(count)
    }
}
