//! Reads the stats of many znodes in few round trips, over a session of its own.

use client::tree::{Stat, TreeClient, TreeError, read_stat};
use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use wire::zookeeper::jute::{Malformed, Reader, Writer};
use wire::zookeeper::op;

/// So many requests are sent before their answers are read. The sockets have room for those.
const WINDOW: usize = 250;
/// No answer that is asked for here is longer.
const ANSWER_BYTES_MAX: usize = 1 << 10;

/// A session without watches, so that it gets nothing but answers.
pub struct Stats {
    stream: BufReader<TcpStream>,
    /// It has opened the session over the same socket.
    _client: TreeClient,
}

impl Stats {
    /// Takes over the socket of a client.
    pub fn new(client: TreeClient, stream: TcpStream, timeout: Duration) -> io::Result<Stats> {
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Stats { stream: BufReader::new(stream), _client: client })
    }

    /// Waits until the server has all that was acknowledged before, and returns the number of the
    /// tree's last change.
    pub fn sync(&mut self) -> Result<i64, TreeError> {
        self.send(op::SYNC, &["/"])?;
        match self.receive()? {
            (zxid, 0, _) => Ok(zxid),
            (_, code, _) => Err(TreeError::Refused(code)),
        }
    }

    /// The stat of each znode, or `None` if it is gone or may not be read.
    pub fn read(&mut self, paths: &[&str]) -> Result<Vec<Option<Stat>>, TreeError> {
        let mut all = Vec::with_capacity(paths.len());
        for window in paths.chunks(WINDOW) {
            self.send(op::EXISTS, window)?;
            for _ in window {
                let (_, code, mut body) = self.receive()?;
                all.push((code == 0).then(|| read_stat(&mut body)).transpose().map_err(malformed)?);
            }
        }
        Ok(all)
    }

    /// Answers come in the order of their requests.
    fn send(&mut self, operation: i32, paths: &[&str]) -> Result<(), TreeError> {
        let mut out = Vec::new();
        for (xid, path) in (1..).zip(paths) {
            let mut frame = Writer::frame(&mut out);
            frame.int(xid);
            frame.int(operation);
            frame.string(path);
            if operation == op::EXISTS {
                frame.bool(false);
            }
        }
        self.stream.get_mut().write_all(&out).map_err(lost)
    }

    /// The next answer's zxid, error code and body.
    fn receive(&mut self) -> Result<(i64, i32, Reader), TreeError> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).map_err(lost)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > ANSWER_BYTES_MAX {
            return Err(malformed(Malformed));
        }
        let mut frame = vec![0; length];
        self.stream.read_exact(&mut frame).map_err(lost)?;
        let mut frame = Reader::new(frame.into());
        let header = frame.int().and_then(|_xid| Ok((frame.long()?, frame.int()?)));
        header.map(|(zxid, code)| (zxid, code, frame)).map_err(malformed)
    }
}

pub fn lost(error: io::Error) -> TreeError {
    TreeError::Lost(error.to_string())
}

fn malformed(_: Malformed) -> TreeError {
    TreeError::Lost("an answer cannot be read".into())
}
