//! Where each HTTP/1 request ends, so strictly that nobody can read it otherwise.
//!
//! If we and a server behind us, or a cache before us, disagree on where a request ends, its rest is
//! taken for another one: that is request smuggling. hyper reads a message with both a length and
//! chunks by the chunks, as the standard allows, and forwards it in one clear way; but whoever stands
//! before us may have read the length. So this gate looks at the very bytes before hyper gets them and
//! ends the connection where RFC 9112 leaves more than one reading: lengths that are given twice or
//! together with chunks, other codings than `chunked`, lines that end or go on in outdated ways.

/// Bytes of a line at most. A head's size is hyper's to limit; this only bounds what is kept here.
const LINE_MAX: usize = 64 * 1024;

/// Why a request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unclear(pub &'static str);

/// Follows a connection's requests.
#[derive(Clone, Debug, Default)]
pub struct Framing {
    state: State,
    /// The beginning of a line whose end has not come.
    line: Vec<u8>,
    head: Head,
    /// Bytes of the last piece that lie before the request being read.
    clear: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Before a request.
    #[default]
    Start,
    Headers,
    /// So much of a body is to come.
    Body(u64),
    ChunkSize,
    /// So much of a chunk and its line's end is to come.
    Chunk(u64),
    Trailers,
    /// No HTTP any more.
    Opaque,
}

#[derive(Clone, Copy, Debug, Default)]
struct Head {
    length: Option<u64>,
    chunked: bool,
    is_connect: bool,
    is_old: bool,
}

impl Framing {
    /// Takes in the next bytes.
    pub fn feed(&mut self, mut bytes: &[u8]) -> Result<(), Unclear> {
        let all = bytes.len();
        self.clear = 0;
        while !bytes.is_empty() {
            if self.state == State::Start {
                self.clear = all - bytes.len();
            }
            match self.state {
                State::Opaque => return Ok(()),
                State::Body(left) | State::Chunk(left) => {
                    let taken = left.min(bytes.len() as u64);
                    bytes = &bytes[taken as usize..];
                    self.state = match (self.state, left - taken) {
                        (State::Body(_), 0) => State::Start,
                        (State::Body(_), left) => State::Body(left),
                        (_, 0) => State::ChunkSize,
                        (_, left) => State::Chunk(left),
                    };
                }
                _ => {
                    let Some(end) = bytes.iter().position(|&byte| byte == b'\n') else {
                        self.line.extend_from_slice(bytes);
                        let fits = self.line.len() <= LINE_MAX;
                        return if fits { Ok(()) } else { Err(Unclear("a line without end")) };
                    };
                    let (line, rest) = bytes.split_at(end + 1);
                    bytes = rest;
                    if self.line.is_empty() {
                        self.read(line)?;
                    } else {
                        let mut whole = std::mem::take(&mut self.line);
                        whole.extend_from_slice(line);
                        self.read(&whole)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// How many of the bytes that were refused belong to earlier requests, which are in order.
    pub fn clear_bytes(&self) -> usize {
        self.clear
    }

    /// Whether the body of a request is incomplete.
    pub fn is_in_body(&self) -> bool {
        matches!(self.state, State::Body(_) | State::ChunkSize | State::Chunk(_) | State::Trailers)
    }

    /// A whole line, its end included.
    fn read(&mut self, line: &[u8]) -> Result<(), Unclear> {
        let Some(line) = line.strip_suffix(b"\r\n") else {
            return Err(Unclear("a line that ends without a carriage return"));
        };
        self.state = match self.state {
            // RFC 9112, 2.2: an empty line before a request is passed over.
            State::Start if line.is_empty() => State::Start,
            State::Start => {
                let is_connect = line.starts_with(b"CONNECT ");
                let is_old = line.ends_with(b" HTTP/1.0");
                self.head = Head { is_connect, is_old, ..Head::default() };
                State::Headers
            }
            State::Headers if line.is_empty() => self.head.body()?,
            State::Headers => {
                self.head.header(line)?;
                State::Headers
            }
            State::ChunkSize => match chunk_size(line)? {
                0 => State::Trailers,
                // The chunk's own line end belongs to it; hyper looks whether it is there.
                size => State::Chunk(size + 2),
            },
            State::Trailers if line.is_empty() => State::Start,
            other => other,
        };
        Ok(())
    }
}

impl Head {
    fn header(&mut self, line: &[u8]) -> Result<(), Unclear> {
        let colon = line.iter().position(|&byte| byte == b':');
        let Some((name, value)) = colon.map(|at| (&line[..at], &line[at + 1..])) else {
            return Err(Unclear("a header without a colon"));
        };
        if name.iter().any(|byte| byte.is_ascii_whitespace()) {
            return Err(Unclear("white space around a header's name"));
        }
        let value = value.trim_ascii();
        if name.eq_ignore_ascii_case(b"content-length") {
            let digits = !value.is_empty() && value.iter().all(u8::is_ascii_digit);
            let length = std::str::from_utf8(value).ok().filter(|_| digits);
            let Some(length) = length.and_then(|length| length.parse().ok()) else {
                return Err(Unclear("a length that is not a number"));
            };
            if self.length.replace(length).is_some() {
                return Err(Unclear("two lengths"));
            }
        }
        if name.eq_ignore_ascii_case(b"transfer-encoding") {
            if !value.eq_ignore_ascii_case(b"chunked") || self.chunked {
                return Err(Unclear("a transfer coding other than chunked"));
            }
            self.chunked = true;
        }
        Ok(())
    }

    /// What follows the head.
    fn body(&self) -> Result<State, Unclear> {
        match (self.chunked, self.length) {
            (true, Some(_)) => Err(Unclear("a length and chunks")),
            (true, None) if self.is_old => Err(Unclear("chunks in HTTP/1.0")),
            (true, None) => Ok(State::ChunkSize),
            _ if self.is_connect => Ok(State::Opaque),
            (false, Some(length)) if length > 0 => Ok(State::Body(length)),
            _ => Ok(State::Start),
        }
    }
}

fn chunk_size(line: &[u8]) -> Result<u64, Unclear> {
    let digits = line.split(|&byte| byte == b';').next().unwrap_or_default();
    let hexadecimal = (1..=15).contains(&digits.len()) && digits.iter().all(u8::is_ascii_hexdigit);
    let size = std::str::from_utf8(digits).ok().filter(|_| hexadecimal);
    let size = size.and_then(|digits| u64::from_str_radix(digits, 16).ok());
    size.ok_or(Unclear("a chunk size that is not a number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What becomes of `text`, whole and byte by byte.
    fn read(text: &str) -> Result<(), Unclear> {
        let whole = Framing::default().feed(text.as_bytes());
        let mut slowly = Framing::default();
        let pieces = text.as_bytes().chunks(1).try_for_each(|byte| slowly.feed(byte));
        assert_eq!(whole, pieces, "{text:?}: it must not matter how the bytes arrive");
        whole
    }

    #[test]
    fn clear_requests_pass_one_after_the_other() {
        for text in [
            "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /b HTTP/1.1\r\nHost: a\r\n\r\n",
            "POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\na\nbGET / HTTP/1.1\r\n\r\n",
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3;x=y\r\na\nb\r\n0\r\nA: b\r\n\r\n\
             GET / HTTP/1.1\r\n\r\n",
            "\r\nGET / HTTP/1.0\r\n\r\n",
            "CONNECT a:443 HTTP/1.1\r\n\r\n\x16\x03\nanything",
        ] {
            assert_eq!(read(text), Ok(()), "{text:?}");
        }
    }

    #[test]
    fn what_can_be_read_in_two_ways_is_refused() {
        let post = "POST / HTTP/1.1\r\nHost: a\r\n";
        for (rest, why) in [
            ("Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n", "a length and chunks"),
            ("Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n", "a length and chunks"),
            ("Content-Length: 3\r\nContent-Length: 3\r\n", "two lengths"),
            ("Content-Length: 3, 3\r\n", "a length that is not a number"),
            ("Content-Length: +3\r\n", "a length that is not a number"),
            ("Content-Length: 0x3\r\n", "a length that is not a number"),
            ("Transfer-Encoding: xchunked\r\n", "a transfer coding other than chunked"),
            ("Transfer-Encoding: chunked, identity\r\n", "a transfer coding other than chunked"),
            ("Transfer-Encoding : chunked\r\n", "white space around a header's name"),
            ("X: a\r\n Transfer-Encoding: chunked\r\n", "white space around a header's name"),
            ("X: a\nTransfer-Encoding: chunked\r\n", "a line that ends without a carriage return"),
            ("Transfer-Encoding: chunked\r\n\r\n0x3\r\n", "a chunk size that is not a number"),
            (
                "Transfer-Encoding: chunked\r\n\r\n3\nabc",
                "a line that ends without a carriage return",
            ),
            ("nonsense\r\n", "a header without a colon"),
        ] {
            assert_eq!(read(&format!("{post}{rest}")), Err(Unclear(why)), "{rest:?}");
        }
        let old = "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n";
        assert_eq!(read(old), Err(Unclear("chunks in HTTP/1.0")));
    }

    #[test]
    fn a_line_without_end_does_not_fill_the_memory() {
        let mut framing = Framing::default();
        let piece = [b'a'; 1024];
        let ended = (0..100).find(|_| framing.feed(&piece).is_err());
        assert!(ended.is_some() && framing.line.len() <= LINE_MAX + piece.len());
    }
}
