//! An S3 client on one connection. It signs headers with version 4 and leaves bodies unsigned, so
//! the load generator hashes no content.

use crate::machine;
use ring::{digest, hmac};
use std::io::{self, BufRead, BufReader, IoSlice, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const SIGNED_HEADERS: &str = "host;x-amz-content-sha256;x-amz-date";

/// A connection with the key that signs its requests.
pub struct S3 {
    stream: BufReader<TcpStream>,
    address: SocketAddr,
    key_id: String,
    signing_key: hmac::Key,
    /// Servers accept the time at which the connection was opened for 15 minutes.
    time: String,
    scope: String,
    buffer: Vec<u8>,
}

impl S3 {
    /// `key` is the ID and the secret of an access key.
    pub fn connect(address: SocketAddr, key: &(String, String)) -> io::Result<S3> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        let time = machine::said("date", &["-u", "+%Y%m%dT%H%M%SZ"]);
        let scope = format!("{}/us-east-1/s3/aws4_request", &time[..8]);
        let first = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{}", key.1).as_bytes());
        let signing_key = scope.split('/').fold(first, |key, part| {
            hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref())
        });
        let (stream, buffer) = (BufReader::new(stream), vec![0; 1 << 20]);
        Ok(S3 { stream, address, key_id: key.0.clone(), signing_key, time, scope, buffer })
    }

    /// Sends a request whose path and query need no encoding, and whose parameters are sorted.
    /// Returns the length of the answer's body, and fails unless the status is 200.
    pub fn call(&mut self, method: &str, target: &str, body: &[u8]) -> io::Result<usize> {
        let head = self.head(method, target, body.len());
        let mut slices = &mut [IoSlice::new(head.as_bytes()), IoSlice::new(body)][..];
        while !slices.is_empty() {
            let written = self.stream.get_mut().write_vectored(slices)?;
            IoSlice::advance_slices(&mut slices, written);
        }
        let (status, mut length) = (self.line()?, None);
        loop {
            match self.line()?.to_ascii_lowercase().split_once(": ") {
                Some(("content-length", value)) => length = value.parse().ok(),
                Some(_) => {}
                None => break,
            }
        }
        if !status.starts_with("HTTP/1.1 200") {
            let why = format!("{} answered {method} {target} with {status}", self.address);
            return Err(io::Error::other(why));
        }
        match length {
            Some(length) => self.skip(length),
            None => self.skip_chunks(),
        }
    }

    fn head(&self, method: &str, target: &str, length: usize) -> String {
        let S3 { address, key_id, time, scope, .. } = self;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let canonical = format!(
            "{method}\n{path}\n{query}\nhost:{address}\nx-amz-content-sha256:UNSIGNED-PAYLOAD\n\
             x-amz-date:{time}\n\n{SIGNED_HEADERS}\nUNSIGNED-PAYLOAD"
        );
        let hash = hex(digest::digest(&digest::SHA256, canonical.as_bytes()).as_ref());
        let signed = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}");
        let signature = hex(hmac::sign(&self.signing_key, signed.as_bytes()).as_ref());
        format!(
            "{method} {target} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}\r\n\
             x-amz-content-sha256: UNSIGNED-PAYLOAD\r\nx-amz-date: {time}\r\n\
             Authorization: AWS4-HMAC-SHA256 Credential={key_id}/{scope}, \
             SignedHeaders={SIGNED_HEADERS}, Signature={signature}\r\n\r\n"
        )
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        match self.stream.read_line(&mut line)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(line.trim_end().to_owned()),
        }
    }

    fn skip(&mut self, length: usize) -> io::Result<usize> {
        let piece = self.buffer.len();
        for start in (0..length).step_by(piece) {
            self.stream.read_exact(&mut self.buffer[..piece.min(length - start)])?;
        }
        Ok(length)
    }

    fn skip_chunks(&mut self) -> io::Result<usize> {
        let mut total = 0;
        loop {
            let length = usize::from_str_radix(&self.line()?, 16).map_err(io::Error::other)?;
            total += self.skip(length)?;
            self.line()?;
            if length == 0 {
                return Ok(total);
            }
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}
