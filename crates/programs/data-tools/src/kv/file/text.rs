//! Bytes as text: encodings, and which line one is at.
//!
//! A byte order mark says how a file was saved, and so do the zeros that UTF-16 has in every other
//! byte of plain text. Anything else is UTF-8 or what the user says it is: a code page can't be told
//! from another, and a wrong guess would store garbage.

use super::ParseError;
use cmdline::text::without_mark;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use std::io::Read;

const CHUNK: usize = 64 << 10;

/// A file's text, in UTF-8, as a row of bytes.
pub struct Text {
    input: Box<dyn Read>,
    decoder: Decoder,
    /// Read and not decoded.
    raw: Vec<u8>,
    /// Decoded; what lies before `at` is taken.
    text: Vec<u8>,
    at: usize,
    line: u64,
    bytes: u64,
    /// The input has no more, or can't be read beyond `text`.
    end: Option<Result<(), ParseError>>,
}

/// The encoding of this name.
pub fn encoding(name: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label(name.trim().as_bytes()).ok_or_else(|| {
        "it is not a known encoding: utf-8, utf-16le, windows-1252, gbk, shift_jis, …".to_owned()
    })
}

/// Files of other programs, by their first bytes: what they are, and what to do.
const OTHERS: [(&[u8], &str, &str); 10] = [
    (b"\x1f\x8b", "is compressed", "unpack it on the way: gunzip -c FILE | underpin kv import"),
    (
        b"\x28\xb5\x2f\xfd",
        "is compressed",
        "unpack it on the way: zstd -dc FILE | underpin kv import",
    ),
    (b"PK\x03\x04", "is a workbook or an archive", "save the sheet as CSV (UTF-8)"),
    (b"\xd0\xcf\x11\xe0", "is a workbook", "save the sheet as CSV (UTF-8)"),
    (b"REDIS0", "is a snapshot of Redis (RDB)", "give it to `underpin import`"),
    (b"*2\r\n$", "is in Redis' protocol", "give it to `underpin import`"),
    (b"*3\r\n$", "is in Redis' protocol", "give it to `underpin import`"),
    (b"UNDERPIN BACKUP", "is a backup", "give it to `underpin restore`"),
    (b"\xff\xfe\0\0", "is UTF-32", "save it as UTF-8"),
    (b"\0\0\xfe\xff", "is UTF-32", "save it as UTF-8"),
];

impl Text {
    /// Begins to read; `encoding` is what the user says, if no mark says more.
    pub fn open(
        input: Box<dyn Read>,
        encoding: Option<&'static Encoding>,
    ) -> Result<Text, ParseError> {
        let decoder = UTF_8.new_decoder();
        let (raw, text) = (Vec::new(), Vec::new());
        let mut opened = Text { input, decoder, raw, text, at: 0, line: 1, bytes: 0, end: None };
        while opened.raw.len() < 64 && opened.read()? {}
        let head = &opened.raw;
        if let Some((_, what, help)) = OTHERS.iter().find(|(mark, ..)| head.starts_with(mark)) {
            return Err(ParseError::new(1, *what).help(*help));
        }
        opened.decoder = encoding.or_else(|| without_mark(head)).unwrap_or(UTF_8).new_decoder();
        Ok(opened)
    }

    /// Bytes of the file so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The line of the next byte, from 1.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// The next byte.
    pub fn peek(&mut self) -> Result<Option<u8>, ParseError> {
        while self.at == self.text.len() {
            if !self.decode()? {
                return Ok(None);
            }
        }
        Ok(Some(self.text[self.at]))
    }

    /// The next byte, which is taken. Each way to end a line is one `\n`.
    pub fn take(&mut self) -> Result<Option<u8>, ParseError> {
        let byte = self.take_exact()?;
        if byte != Some(b'\r') {
            return Ok(byte);
        }
        match self.peek()? {
            Some(b'\n') => self.take_exact(),
            _ => {
                self.line += 1;
                Ok(Some(b'\n'))
            }
        }
    }

    /// The next byte as it is, which is taken.
    pub fn take_exact(&mut self) -> Result<Option<u8>, ParseError> {
        let byte = self.peek()?;
        self.at += usize::from(byte.is_some());
        self.line += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }

    /// The first byte that is no space, with what stands before it taken.
    pub fn first(&mut self) -> Result<Option<u8>, ParseError> {
        while let Some(byte) = self.peek()? {
            if !byte.is_ascii_whitespace() {
                return Ok(Some(byte));
            }
            self.take()?;
        }
        Ok(None)
    }

    /// A line without its end; `None` if there are no more.
    pub fn take_line(&mut self) -> Result<Option<String>, ParseError> {
        if self.peek()?.is_none() {
            return Ok(None);
        }
        let mut line = Vec::new();
        while let Some(byte) = self.take()?.filter(|byte| *byte != b'\n') {
            line.push(byte);
        }
        Ok(Some(utf8(line)))
    }

    /// What is ahead, as far as it fits in memory without harm.
    pub fn ahead(&mut self) -> Result<String, ParseError> {
        while self.text.len() - self.at < CHUNK && self.end.is_none() {
            // Whoever gets there is told what is wrong.
            if !self.decode().unwrap_or(false) {
                break;
            }
        }
        let ahead = &self.text[self.at..];
        Ok(String::from_utf8_lossy(ahead).into_owned())
    }

    /// Reads some more; whether there was any.
    fn read(&mut self) -> Result<bool, ParseError> {
        let from = self.raw.len();
        self.raw.resize(from + CHUNK, 0);
        let read = loop {
            match self.input.read(&mut self.raw[from..]) {
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        let wrong = |error| ParseError::new(self.line, format!("can't be read: {error}"));
        let read = read.map_err(wrong)?;
        self.raw.truncate(from + read);
        self.bytes += read as u64;
        Ok(read > 0)
    }

    /// Decodes some more; whether there was any.
    fn decode(&mut self) -> Result<bool, ParseError> {
        if let Some(end) = &self.end {
            return end.clone().map(|()| false);
        }
        self.text.drain(..std::mem::take(&mut self.at));
        let last = self.raw.is_empty() && !self.read()?;
        let from = self.text.len();
        let room = self.decoder.max_utf8_buffer_length(self.raw.len()).unwrap_or(4 * CHUNK);
        self.text.resize(from + room, 0);
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(
            &self.raw,
            &mut self.text[from..],
            last,
        );
        self.text.truncate(from + written);
        match result {
            DecoderResult::InputEmpty if last => self.end = Some(Ok(())),
            DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
            DecoderResult::Malformed(length, after) => {
                let at = read.saturating_sub(usize::from(length) + usize::from(after));
                self.end = Some(Err(self.malformed(at)));
            }
        }
        self.raw.drain(..read);
        Ok(true)
    }

    fn malformed(&self, at: usize) -> ParseError {
        let lines = self.text.iter().filter(|byte| **byte == b'\n').count() as u64;
        let name = self.decoder.encoding().name();
        let why = match self.raw.get(at) {
            Some(byte) => format!("has a byte {byte:#04x}, which is not valid in {name}"),
            None => format!("ends within a character of {name}"),
        };
        let wrong = ParseError::new(self.line + lines, why);
        wrong.help(
            "save the file as UTF-8, or say how it was saved: --encoding windows-1252 (Western \
             Europe), gbk (Chinese), shift_jis (Japanese), …",
        )
    }
}

/// Text of ours, which was decoded before.
pub fn utf8(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("decoders write UTF-8, which is cut at ASCII only")
}
