//! As much of Redis' protocol as it takes to ask a server.

#![allow(clippy::disallowed_types)] // The server is real.

use base::Bytes;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use underpin_lua::Value;

/// A connection to a server that speaks RESP3.
pub struct Server {
    stream: BufReader<TcpStream>,
}

impl Server {
    pub fn connect(address: &str) -> Server {
        let stream = TcpStream::connect(address).expect("a server is there");
        stream.set_read_timeout(Some(Duration::from_secs(5))).expect("a timeout is set");
        let mut server = Server { stream: BufReader::new(stream) };
        server.ask(&[Bytes::from("HELLO"), Bytes::from("3")]);
        server
    }

    pub fn ask(&mut self, words: &[Bytes]) -> Value {
        let mut request = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            request.extend(format!("${}\r\n", word.len()).bytes());
            request.extend(word);
            request.extend(b"\r\n");
        }
        self.stream.get_mut().write_all(&request).expect("the server reads");
        self.value()
    }

    fn text(&mut self, length: usize) -> Bytes {
        let mut text = vec![0; length + 2];
        self.stream.read_exact(&mut text).expect("the server answers");
        text.truncate(length);
        Bytes::from(text)
    }

    fn value(&mut self) -> Value {
        let mut line = Vec::new();
        self.stream.read_until(b'\n', &mut line).expect("the server answers");
        let line = line.strip_suffix(b"\r\n").expect("a whole line");
        let rest = Bytes::copy_from_slice(&line[1..]);
        let word = String::from_utf8_lossy(&rest).into_owned();
        let length = || word.parse::<usize>().expect("a length");
        match line[0] {
            b'+' => Value::Status(rest),
            b'-' => Value::Error(rest),
            b':' => Value::Integer(word.parse().expect("a number")),
            b'_' => Value::Nil,
            b'#' => Value::Boolean(word == "t"),
            b',' => Value::Double(word.parse().expect("a number")),
            b'(' => Value::BigNumber(rest),
            b'$' if word == "-1" => Value::Nil,
            b'$' => Value::Bulk(self.text(length())),
            b'=' => {
                let text = self.text(length());
                Value::Verbatim { format: text.slice(..3), text: text.slice(4..) }
            }
            b'*' if word == "-1" => Value::Nil,
            b'*' => Value::List((0..length()).map(|_| self.value()).collect()),
            b'~' => Value::Set((0..length()).map(|_| self.value()).collect()),
            b'%' => Value::Map((0..length()).map(|_| (self.value(), self.value())).collect()),
            other => panic!("no type starts with {:?}", char::from(other)),
        }
    }
}
