//! Blocking connections to a host that may have several addresses.

use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Connects to the first address that accepts, and gives each of them `timeout`. `localhost` often
/// begins with an IPv6 address on which nothing listens.
pub fn connect(host: impl ToSocketAddrs, timeout: Duration) -> io::Result<TcpStream> {
    let mut failure = io::Error::other("the name has no address");
    for address in host.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{SocketAddr, TcpListener};

    #[test]
    fn an_address_that_refuses_is_skipped() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let open = listener.local_addr().unwrap();
        let addresses = [SocketAddr::new(open.ip(), 0), open];
        let stream = connect(&addresses[..], Duration::from_secs(60)).unwrap();
        assert_eq!(stream.peer_addr().unwrap(), open);
    }
}
