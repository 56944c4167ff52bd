//! Just enough HTTP/1.1 for clients of services, and for participants that do nothing.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

/// A connection that stays open.
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn open(address: SocketAddr) -> io::Result<Connection> {
        Connection::of(TcpStream::connect(address)?)
    }

    fn of(stream: TcpStream) -> io::Result<Connection> {
        stream.set_nodelay(true)?;
        Ok(Connection(BufReader::new(stream)))
    }

    /// Posts JSON, and returns the answer's body. Any status but 200 is an error.
    pub fn post(&mut self, path: &str, body: &str) -> io::Result<String> {
        self.request("POST", path, body)
    }

    /// The same for `GET`.
    pub fn get(&mut self, path: &str) -> io::Result<String> {
        self.request("GET", path, "")
    }

    fn request(&mut self, method: &str, path: &str, body: &str) -> io::Result<String> {
        self.send(&format!("{method} {path} HTTP/1.1\r\nhost: localhost"), body)?;
        match self.receive()? {
            (status, body) if status.starts_with("HTTP/1.1 200") => Ok(body),
            (status, body) => Err(io::Error::other(format!("{path}: {status}{body}"))),
        }
    }

    fn send(&mut self, start: &str, body: &str) -> io::Result<()> {
        let headers = format!("content-type: application/json\r\ncontent-length: {}", body.len());
        self.0.get_mut().write_all(format!("{start}\r\n{headers}\r\n\r\n{body}").as_bytes())
    }

    /// The first line and the body of the next message.
    fn receive(&mut self) -> io::Result<(String, String)> {
        let (mut first, mut line, mut length) = (String::new(), String::new(), 0);
        self.0.read_line(&mut first)?;
        while line != "\r\n" {
            line.clear();
            if self.0.read_line(&mut line)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().map_err(io::Error::other)?;
            }
        }
        let mut body = String::new();
        self.0.by_ref().take(length).read_to_string(&mut body)?;
        Ok((first, body))
    }
}

/// Starts a participant that agrees to everything, for the rest of the program.
pub fn participant() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let serve = |stream: io::Result<TcpStream>| -> io::Result<()> {
        let mut connection = Connection::of(stream?)?;
        loop {
            connection.receive()?;
            connection.send("HTTP/1.1 200 OK", r#"{"dtm_result":"SUCCESS"}"#)?;
        }
    };
    thread::spawn(move || {
        listener.incoming().for_each(|it| drop(thread::spawn(move || serve(it))))
    });
    Ok(address)
}
