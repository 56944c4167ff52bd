//! Answers of servers, as they are passed on: the head rewritten, the body as it comes, and where it ends.

use super::request::put;
use crate::http::declared::{Coding, Declared, number};
use crate::http::headers::may_be_trailer;
use httparse::{EMPTY_HEADER, ParserConfig, Response, Status};
use std::mem::MaybeUninit;
use std::time::SystemTime;

/// Headers of an answer at most, as many as hyper takes.
const HEADERS_MAX: usize = 100;
/// Bytes of a line between chunks.
const LINE_MAX: usize = 4_096;
/// What belongs to the server's connection.
const OF_CONNECTION: [&str; 6] =
    ["connection", "keep-alive", "te", "transfer-encoding", "upgrade", "proxy-connection"];

/// How long a body is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// So many bytes.
    Known(u64),
    Chunked,
    /// As long as the server's connection. The client gets it in chunks, and keeps its own.
    UntilClosed,
}

/// The head of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    pub status: u16,
    /// Its own bytes.
    pub bytes: usize,
    pub body: Length,
    /// The server's connection can be used again.
    pub stays: bool,
    /// The client is told that its own ends.
    pub closes: bool,
}

/// What an answer is for.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    /// Only the head.
    pub head_only: bool,
    /// No other answer follows: the client wants none, or we are stopping.
    pub closes: bool,
}

/// Reads a head, and appends it to `out` as the client gets it; `None`: it is not whole yet.
pub fn read(bytes: &[u8], asked: Asked, out: &mut Vec<u8>) -> Result<Option<Head>, &'static str> {
    let mut headers = [MaybeUninit::uninit(); HEADERS_MAX];
    let mut response = Response::new(&mut []);
    let parser = ParserConfig::default();
    let head = match parser.parse_response_with_uninit_headers(&mut response, bytes, &mut headers) {
        Ok(Status::Complete(head)) => head,
        Ok(Status::Partial) => return Ok(None),
        Err(_) => return Err("it does not answer in HTTP/1"),
    };
    let status = response.code.unwrap_or_default();
    let empty =
        Head { status, bytes: head, body: Length::Known(0), stays: true, closes: asked.closes };
    match status {
        ..100 => return Err("its answer has a status below 100"),
        101 => return Err("it switched protocols without being asked"),
        100 => return Ok(Some(empty)),
        _ => {}
    }
    let is_old = response.version != Some(1);
    let (mut declared, mut closes, mut named) = (Declared::default(), is_old, Vec::new());
    let has_coding =
        response.headers.iter().any(|it| it.name.eq_ignore_ascii_case("transfer-encoding"));
    for header in response.headers.iter() {
        if header.name.eq_ignore_ascii_case("connection") {
            for name in header.value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
                if name.eq_ignore_ascii_case(b"close") {
                    closes = true;
                } else if !name.eq_ignore_ascii_case(b"keep-alive") {
                    named.push(name);
                }
            }
        } else if header.name.eq_ignore_ascii_case("transfer-encoding") {
            declared.add_coding(header.value)?;
        } else if header.name.eq_ignore_ascii_case("content-length") && !has_coding {
            // Beside a coding, even a malformed length is dropped (RFC 9112, 6.3).
            declared.add_length(header.value)?;
        }
    }
    if status < 200 {
        write(&response, Head { closes: false, ..empty }, None, &named, out);
        return Ok(Some(empty));
    }
    let body = match (declared.coding, declared.length()) {
        _ if asked.head_only || status == 204 || status == 304 => Length::Known(0),
        (Some(_), _) if is_old => return Err("its answer has a transfer coding in HTTP/1.0"),
        (Some(Coding::Chunked), _) => Length::Chunked,
        (_, Some(length)) => Length::Known(length),
        (_, None) => Length::UntilClosed,
    };
    let head = Head { body, stays: !closes && body != Length::UntilClosed, ..empty };
    write(&response, head, declared.length(), &named, out);
    Ok(Some(head))
}

/// Appends a head without what belongs to the server's connection, which has `named` some more.
fn write(
    response: &Response<'_, '_>,
    head: Head,
    length: Option<u64>,
    named: &[&[u8]],
    out: &mut Vec<u8>,
) {
    out.extend_from_slice(b"HTTP/1.1 ");
    put_number::<10>(out, head.status.into());
    out.push(b' ');
    out.extend_from_slice(response.reason.unwrap_or_default().as_bytes());
    out.extend_from_slice(b"\r\n");
    let mut dated = false;
    for header in response.headers.iter() {
        let is_it = |known: &&str| known.eq_ignore_ascii_case(header.name);
        let is_named = named.iter().any(|name| name.eq_ignore_ascii_case(header.name.as_bytes()));
        if !(OF_CONNECTION.iter().any(is_it) || is_it(&"content-length") || is_named) {
            put(out, header.name, header.value);
            dated |= is_it(&"date");
        }
    }
    if let Some(length) = length.filter(|_| head.status != 204) {
        out.extend_from_slice(b"content-length: ");
        put_number::<10>(out, length);
        out.extend_from_slice(b"\r\n");
    }
    if matches!(head.body, Length::Chunked | Length::UntilClosed) {
        put(out, "transfer-encoding", b"chunked");
    }
    if !dated && head.status >= 200 {
        put(out, "date", httpdate::fmt_http_date(SystemTime::now()).as_bytes());
    }
    if head.closes {
        put(out, "connection", b"close");
    }
    out.extend_from_slice(b"\r\n");
}

fn put_number<const RADIX: u64>(out: &mut Vec<u8>, number: u64) {
    if number >= RADIX {
        put_number::<RADIX>(out, number / RADIX);
    }
    out.push(b"0123456789abcdef"[(number % RADIX) as usize]);
}

/// Appends a chunk; an empty one ends the body.
pub fn put_chunk(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number::<16>(out, bytes.len() as u64);
    for part in [b"\r\n", bytes, b"\r\n"] {
        out.extend_from_slice(part);
    }
}

/// A body in chunks on its way.
#[derive(Debug, Default)]
pub struct Chunks {
    at: At,
    /// The beginning of a line.
    line: Vec<u8>,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum At {
    #[default]
    Size,
    /// So many bytes are to come.
    Data(u64),
    /// The line's end behind them.
    Behind,
    Trailers,
    End,
}

impl Chunks {
    /// Whether nothing is to come.
    pub fn have_ended(&self) -> bool {
        self.at == At::End
    }

    /// Bytes of the body so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends what belongs to the body to `out`; how many of the bytes that were.
    pub fn pass(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Result<usize, &'static str> {
        let mut at = 0;
        while at < bytes.len() && self.at != At::End {
            if let At::Data(left) = self.at {
                let some = left.min((bytes.len() - at) as u64) as usize;
                out.extend_from_slice(&bytes[at..at + some]);
                at += some;
                self.bytes += some as u64;
                self.at = match left - some as u64 {
                    0 => At::Behind,
                    left => At::Data(left),
                };
                continue;
            }
            let end = bytes[at..].iter().position(|byte| *byte == b'\n');
            let part = &bytes[at..end.map_or(bytes.len(), |end| at + end + 1)];
            self.line.extend_from_slice(part);
            at += part.len();
            if self.line.len() > LINE_MAX {
                return Err("its answer has an endless line between chunks");
            }
            if end.is_some() {
                let mut line = std::mem::take(&mut self.line);
                self.read(
                    line.strip_suffix(b"\r\n").ok_or("its chunked encoding is malformed")?,
                    out,
                )?;
                line.clear();
                self.line = line;
            }
        }
        Ok(at)
    }

    fn read(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        self.at = match self.at {
            At::Size if !line.contains(&b'\r') => {
                let digits = line.split(|byte| *byte == b';').next().unwrap_or_default();
                let blanks = digits.iter().rev().take_while(|byte| b" \t".contains(byte)).count();
                let size = number(&digits[..digits.len() - blanks], 16);
                let size = size.ok_or("its chunked encoding is malformed")?;
                put_number::<16>(out, size);
                out.extend_from_slice(b"\r\n");
                if size == 0 { At::Trailers } else { At::Data(size) }
            }
            At::Behind if line.is_empty() => {
                out.extend_from_slice(b"\r\n");
                At::Size
            }
            At::Trailers if line.is_empty() => {
                out.extend_from_slice(b"\r\n");
                At::End
            }
            At::Trailers => {
                put_trailer(out, line)?;
                At::Trailers
            }
            _ => return Err("its chunked encoding is malformed"),
        };
        Ok(())
    }
}

fn put_trailer(out: &mut Vec<u8>, line: &[u8]) -> Result<(), &'static str> {
    let (block, mut fields) = ([line, b"\r\n\r\n"].concat(), [EMPTY_HEADER]);
    let Ok(Status::Complete((_, [field]))) = httparse::parse_headers(&block, &mut fields) else {
        return Err("its chunked encoding is malformed");
    };
    if may_be_trailer(field.name) {
        put(out, field.name, field.value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASKED: Asked = Asked { head_only: false, closes: false };

    fn passed(text: &str, asked: Asked) -> (Result<Option<Length>, &'static str>, String) {
        let mut out = Vec::new();
        let head = read(text.as_bytes(), asked, &mut out);
        (head.map(|head| head.map(|head| head.body)), String::from_utf8(out).expect("text"))
    }

    #[test]
    fn what_belongs_to_the_servers_connection_stays_there() {
        let text = "HTTP/1.1 200 Fine\r\nDate: today\r\nConnection: X-Hop, keep-alive\r\nX-Hop: 1\r\n\
                    Keep-Alive: timeout=5\r\nContent-Length: 3\r\nX: y\r\n\r\nabc";
        let (length, out) = passed(text, ASKED);
        assert_eq!(length, Ok(Some(Length::Known(3))));
        assert_eq!(out, "HTTP/1.1 200 Fine\r\nDate: today\r\nX: y\r\ncontent-length: 3\r\n\r\n");
        let (length, out) = passed(text, Asked { head_only: true, closes: true });
        assert_eq!(length, Ok(Some(Length::Known(0))));
        assert!(out.ends_with("content-length: 3\r\nconnection: close\r\n\r\n"), "{out}");
        assert_eq!(passed(&text[..30], ASKED).0, Ok(None));
    }

    #[test]
    fn a_body_ends_where_its_head_says() {
        let of = |headers: &str| passed(&format!("HTTP/1.1 200 OK\r\n{headers}\r\n"), ASKED).0;
        assert_eq!(
            of("Transfer-Encoding: chunked\r\nContent-Length: 3\r\n"),
            Ok(Some(Length::Chunked))
        );
        assert!(of("Transfer-Encoding: gzip\r\n").is_err());
        assert_eq!(of(""), Ok(Some(Length::UntilClosed)));
        assert_eq!(of("Content-Length: 3\r\nContent-Length: 3\r\n"), Ok(Some(Length::Known(3))));
        assert!(of("Content-Length: 3\r\nContent-Length: 4\r\n").is_err());
        assert!(of("Content-Length: -3\r\n").is_err());
        let none = passed("HTTP/1.1 304 Not Modified\r\nContent-Length: 3\r\n\r\n", ASKED).0;
        assert_eq!(none, Ok(Some(Length::Known(0))));
    }

    #[test]
    fn chunks_pass_in_any_pieces_with_their_trailers() {
        let text =
            b"3;x=y\r\na\nb\r\n0010\r\n0123456789abcdef\r\n0\r\nSum: 1\r\nHost: a\r\n\r\nHTTP/1.1";
        for piece in 1..text.len() {
            let (mut chunks, mut out, mut passed) = (Chunks::default(), Vec::new(), 0);
            for part in text.chunks(piece) {
                passed += chunks.pass(part, &mut out).expect("clear chunks");
            }
            assert!(chunks.have_ended() && passed == text.len() - 8, "pieces of {piece}");
            let wanted = "3\r\na\nb\r\n10\r\n0123456789abcdef\r\n0\r\nSum: 1\r\n\r\n";
            assert_eq!(String::from_utf8(out).expect("text"), wanted);
        }
        for broken in ["x\r\n", "\r\n", "3\r\nabcd\r\n", "3\nabc\r\n"] {
            assert!(
                Chunks::default().pass(broken.as_bytes(), &mut Vec::new()).is_err(),
                "{broken:?}"
            );
        }
    }
}
