//! RESP: SET, GET and ID.NEXT, answered in order.

use super::{Answer, Wire, strange, unsupported};
use crate::op::{Op, write_key};
use std::collections::VecDeque;
use std::io::{self, Write};

/// Waits without a timeout until the primary and one replica have synced the connection's writes.
const WAITAOF: &[u8] = b"*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n";

/// One connection's side.
#[derive(Default)]
pub struct Resp {
    /// What it says first, a command a line, and how many of these are not answered yet.
    first: &'static str,
    due: usize,
    waits_for_aof: bool,
    /// The ticket of each reply to come. A write that `WAITAOF` follows has none.
    asked: VecDeque<Option<u32>>,
    /// Such a write has failed, and its `WAITAOF` is not answered yet.
    has_failed: bool,
}

impl Resp {
    /// One that says this first.
    pub fn after(first: &'static str) -> Resp {
        Resp { first, due: first.lines().count(), ..Resp::default() }
    }

    /// One whose writes count once a replica has synced them.
    pub fn with_waitaof() -> Resp {
        Resp { waits_for_aof: true, ..Resp::default() }
    }
}

impl Wire for Resp {
    fn open(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        self.first.lines().try_for_each(|line| write!(out, "{line}\r\n"))
    }

    fn ready(&self) -> bool {
        self.due == 0
    }

    fn request(&mut self, ticket: u32, op: Op, value: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match op {
            Op::Create(key) | Op::Set(key) => {
                out.extend_from_slice(b"*3\r\n$3\r\nSET\r\n$16\r\n");
                write_key(out, key);
                write!(out, "\r\n${}\r\n", value.len())?;
                out.extend_from_slice(value);
            }
            Op::Get(key) => {
                out.extend_from_slice(b"*2\r\n$3\r\nGET\r\n$16\r\n");
                write_key(out, key);
            }
            Op::Ids(1) => out.extend_from_slice(b"*1\r\n$7\r\nID.NEXT"),
            Op::Ids(count) => {
                out.extend_from_slice(b"*4\r\n$7\r\nID.NEXT\r\n$7\r\ndefault\r\n$5\r\nCOUNT\r\n");
                let count = count.to_string();
                write!(out, "${}\r\n{count}", count.len())?;
            }
            Op::GetThenSet(_) | Op::Scan(..) => return Err(unsupported(op)),
        }
        out.extend_from_slice(b"\r\n");
        if self.waits_for_aof && matches!(op, Op::Create(_) | Op::Set(_)) {
            out.extend_from_slice(WAITAOF);
            self.asked.push_back(None);
        }
        self.asked.push_back(Some(ticket));
        Ok(())
    }

    fn receive(
        &mut self,
        input: &[u8],
        _: &mut Vec<u8>,
        answers: &mut Vec<(u32, Answer)>,
    ) -> io::Result<usize> {
        let mut used = 0;
        while let Some((length, answer)) = reply(&input[used..])? {
            used += length;
            if self.due > 0 && answer == Answer::Fine {
                self.due -= 1;
                continue;
            }
            let answer = if std::mem::take(&mut self.has_failed) { Answer::Failed } else { answer };
            match self.asked.pop_front().ok_or_else(|| strange("an unasked answer"))? {
                Some(ticket) => answers.push((ticket, answer)),
                None => self.has_failed = answer == Answer::Failed,
            }
        }
        Ok(used)
    }
}

/// The length of the reply at the start of `bytes`, if it is whole, and what it says.
fn reply(bytes: &[u8]) -> io::Result<Option<(usize, Answer)>> {
    let Some(line) = bytes.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let answer = match bytes[0] {
        b'+' | b':' => Answer::Fine,
        b'-' => Answer::Failed,
        b'_' => Answer::Missing,
        // Of numbers, as integers or as strings.
        b'*' => {
            let count = std::str::from_utf8(&bytes[1..line]).ok().and_then(|n| n.parse().ok());
            let count: usize = count.ok_or_else(|| strange("no length"))?;
            // An integer takes a line, a short string two.
            let lines = if bytes.get(line + 2) == Some(&b'$') { 2 * count } else { count };
            let ends = bytes[line + 2..].iter().enumerate().filter(|(_, byte)| **byte == b'\n');
            let last = ends.map(|(at, _)| line + 2 + at + 1).nth(lines.max(1) - 1);
            return Ok(last.map(|end| (end, Answer::Fine)));
        }
        b'$' => {
            let length =
                std::str::from_utf8(&bytes[1..line]).ok().and_then(|n| n.parse::<i64>().ok());
            let Ok(length) = usize::try_from(length.ok_or_else(|| strange("no length"))?) else {
                return Ok(Some((line + 2, Answer::Missing)));
            };
            let whole = line + 2 + length + 2;
            return Ok((bytes.len() >= whole).then_some((whole, Answer::Fine)));
        }
        _ => return Err(strange("no reply of RESP")),
    };
    Ok(Some((line + 2, answer)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_read_like_this() {
        let (mut resp, mut out) = (Resp::default(), vec![]);
        resp.request(0, Op::Set(7), b"ab", &mut out).unwrap();
        resp.request(1, Op::Get(7), b"", &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000007\r\n$2\r\nab\r\n\
             *2\r\n$3\r\nGET\r\n$16\r\nkey:000000000007\r\n"
        );
        assert!(resp.request(2, Op::Scan(1, 2), b"", &mut vec![]).is_err());
        let mut out = vec![];
        resp.request(2, Op::Ids(1_000), b"", &mut out).unwrap();
        assert!(out.ends_with(b"$5\r\nCOUNT\r\n$4\r\n1000\r\n"));
    }

    #[test]
    fn replies_are_cut_where_they_end() {
        let fine = |bytes: &[u8]| reply(bytes).unwrap();
        assert_eq!(fine(b"+OK\r\n+OK\r\n"), Some((5, Answer::Fine)));
        assert_eq!(fine(b"-ERR no\r\n"), Some((9, Answer::Failed)));
        assert_eq!(fine(b"$3\r\na\r\n\r\n+"), Some((9, Answer::Fine)));
        assert_eq!(fine(b"$-1\r\n"), Some((5, Answer::Missing)));
        assert_eq!(fine(b"*2\r\n:1\r\n:23\r\n:4"), Some((13, Answer::Fine)));
        assert_eq!(fine(b"*2\r\n:1\r\n:23\r"), None);
        assert_eq!(fine(b"*2\r\n$1\r\n7\r\n$1\r\n8\r\n:4"), Some((18, Answer::Fine)));
        assert_eq!(fine(b"*2\r\n$1\r\n7\r\n$1\r\n8"), None);
        for half in [&b""[..], b"+O", b"$3\r\nab", b"$3\r\nabc\r"] {
            assert_eq!(fine(half), None, "{half:?}");
        }
        assert!(reply(b"HTTP/1.1 400\r\n").is_err() && reply(b"$x\r\n").is_err());
    }

    #[test]
    fn what_a_connection_says_first_must_be_accepted() {
        let (mut out, mut answers) = (vec![], vec![]);
        let mut resp = Resp::after("SELECT 7\nPING");
        resp.open(&mut out).unwrap();
        assert_eq!(out, b"SELECT 7\r\nPING\r\n");
        resp.receive(b"+OK\r\n", &mut out, &mut answers).unwrap();
        assert!(!resp.ready());
        resp.receive(b"+PONG\r\n", &mut out, &mut answers).unwrap();
        assert!(resp.ready() && answers.is_empty());
        let mut refused = Resp::after("SELECT 7");
        refused.receive(b"-ERR no\r\n", &mut out, &mut answers).unwrap_err();
    }

    #[test]
    fn a_write_with_waitaof_ends_with_the_second_reply_and_fails_with_either() {
        let (mut resp, mut out, mut answers) = (Resp::with_waitaof(), vec![], vec![]);
        for ticket in [5, 3] {
            resp.request(ticket, Op::Set(1), b"", &mut out).unwrap();
        }
        assert!(out.ends_with(WAITAOF));
        resp.receive(b"-ERR\r\n", &mut out, &mut answers).unwrap();
        assert!(answers.is_empty());
        let replies = b"*2\r\n:1\r\n:1\r\n+OK\r\n*2\r\n:1\r\n:2\r\n";
        resp.receive(replies, &mut out, &mut answers).unwrap();
        assert_eq!(answers, [(5, Answer::Failed), (3, Answer::Fine)]);
    }

    #[test]
    fn answers_belong_to_requests_in_their_order() {
        let (mut resp, mut out, mut answers) = (Resp::default(), vec![], vec![]);
        for ticket in [5, 3, 9] {
            resp.request(ticket, Op::Get(1), b"", &mut out).unwrap();
        }
        let used = resp.receive(b"$1\r\nx\r\n-ERR\r\n$-1\r", &mut out, &mut answers).unwrap();
        assert_eq!((used, &answers[..]), (13, &[(5, Answer::Fine), (3, Answer::Failed)][..]));
        resp.receive(b"$-1\r\n", &mut out, &mut answers).unwrap();
        assert_eq!(answers[2], (9, Answer::Missing));
        assert!(resp.receive(b"+OK\r\n", &mut out, &mut answers).is_err(), "nobody asked");
    }
}
