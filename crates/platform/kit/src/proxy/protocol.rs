//! The PROXY protocol: who a connection is from, said by the balancer before us or to the server
//! behind us (haproxy.org, "The PROXY protocol", versions 1 and 2).

use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, SocketAddr};
use tokio::io::{AsyncRead, AsyncReadExt};

const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// The longest line of version 1.
const LINE_MAX: usize = 107;
/// More than addresses and all known extras take.
const EXTRAS_MAX: usize = 1_024;

/// Reads the header, and not a byte more. `None` is a connection of the balancer's own.
pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<SocketAddr>> {
    // No header of either version is shorter.
    let mut start = [0; 12];
    stream.read_exact(&mut start).await?;
    if start == *SIGNATURE {
        return read_binary(stream).await;
    }
    if !start.starts_with(b"PROXY ") {
        return Err(wrong("a connection began without the header of the PROXY protocol"));
    }
    let mut line = start.to_vec();
    while !line.ends_with(b"\r\n") {
        if line.len() == LINE_MAX {
            return Err(wrong("the PROXY protocol's line has no end"));
        }
        line.push(stream.read_u8().await?);
    }
    let line = String::from_utf8_lossy(&line);
    let words: Vec<&str> = line.trim_end().split(' ').collect();
    match words[..] {
        ["PROXY", "UNKNOWN", ..] => Ok(None),
        ["PROXY", "TCP4" | "TCP6", from, _, port, _] => {
            let address = from.parse::<IpAddr>().ok().zip(port.parse::<u16>().ok());
            let address = address.ok_or_else(|| wrong("the PROXY protocol names no address"))?;
            Ok(Some(address.into()))
        }
        _ => Err(wrong("the PROXY protocol's line can't be read")),
    }
}

async fn read_binary(stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<SocketAddr>> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let [command, family, high, low] = head;
    let length = usize::from(u16::from_be_bytes([high, low]));
    if length > EXTRAS_MAX || command >> 4 != 2 {
        return Err(wrong("the PROXY protocol's header can't be read"));
    }
    let mut rest = vec![0; length];
    stream.read_exact(&mut rest).await?;
    let port = |at: usize| u16::from_be_bytes([rest[at], rest[at + 1]]);
    match (command & 15, family >> 4) {
        (0, _) => Ok(None),
        (1, 1) if length >= 12 => {
            let address: [u8; 4] = std::array::from_fn(|at| rest[at]);
            Ok(Some((address, port(8)).into()))
        }
        (1, 2) if length >= 36 => {
            let address: [u8; 16] = std::array::from_fn(|at| rest[at]);
            Ok(Some((address, port(32)).into()))
        }
        (1, _) => Ok(None),
        _ => Err(wrong("the PROXY protocol has no such command")),
    }
}

/// The header of `version` for a connection from `client` to `to`.
pub fn write(version: u8, client: SocketAddr, to: SocketAddr) -> Vec<u8> {
    let (from_ip, to_ip) = (client.ip().to_canonical(), to.ip().to_canonical());
    if version == 1 {
        let family = match (from_ip, to_ip) {
            (IpAddr::V4(_), IpAddr::V4(_)) => "TCP4",
            (IpAddr::V6(_), IpAddr::V6(_)) => "TCP6",
            _ => return b"PROXY UNKNOWN\r\n".to_vec(),
        };
        let ports = (client.port(), to.port());
        return format!("PROXY {family} {from_ip} {to_ip} {} {}\r\n", ports.0, ports.1).into();
    }
    let mut header = SIGNATURE.to_vec();
    let addresses = match (from_ip, to_ip) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            header.extend([0x21, 0x11, 0, 12]);
            [from.octets(), to.octets()].concat()
        }
        (IpAddr::V6(from), IpAddr::V6(to)) => {
            header.extend([0x21, 0x21, 0, 36]);
            [from.octets(), to.octets()].concat()
        }
        _ => return local(),
    };
    header.extend(addresses);
    header.extend(client.port().to_be_bytes());
    header.extend(to.port().to_be_bytes());
    header
}

/// The version 2 header for a connection that has no client behind it.
pub fn local() -> Vec<u8> {
    [&SIGNATURE[..], &[0x20, 0, 0, 0]].concat()
}

fn wrong(what: &str) -> Error {
    Error::new(ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read_all(mut bytes: &[u8]) -> (Result<Option<SocketAddr>>, &[u8]) {
        let read = read(&mut bytes).await;
        (read, bytes)
    }

    #[tokio::test]
    async fn what_is_written_is_read_and_nothing_behind_it() {
        for (from, to) in [("192.0.2.1:5", "192.0.2.2:80"), ("[2001:db8::1]:5", "[2001:db8::2]:80")]
        {
            let [from, to] = [from, to].map(|a| a.parse::<SocketAddr>().expect("an address"));
            for version in [1, 2] {
                let mut bytes = write(version, from, to);
                bytes.extend(b"GET /");
                let (read, rest) = read_all(&bytes).await;
                assert_eq!(read.expect("a header"), Some(from), "version {version}");
                assert_eq!(rest, b"GET /");
            }
        }
    }

    #[tokio::test]
    async fn anything_else_is_refused() {
        for bytes in [
            &b"GET / HTTP/1.1\r\n\r\n"[..],
            b"PROXY TCP4 1.2.3.4\r\n",
            b"PROXY TCP4 a b 1 2\r\n",
            &[b"PROXY TCP4 ".as_slice(), &[b'1'; 200]].concat(),
            b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff",
            b"PROXY",
        ] {
            assert!(read_all(bytes).await.0.is_err(), "{bytes:?}");
        }
    }
}
