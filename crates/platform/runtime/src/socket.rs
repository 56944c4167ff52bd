//! What every client's socket is set to, with TLS or without.

use rustix::net::sockopt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// Probes of a silent client's machine that are not answered before its connection is closed.
const PROBES: u32 = 3;

/// Sets a client's socket up; the address that it connected to.
pub fn prepare_socket(stream: &TcpStream, keepalive_s: u64) -> io::Result<SocketAddr> {
    stream.set_nodelay(true)?;
    if keepalive_s > 0 {
        sockopt::set_socket_keepalive(stream, true)?;
        #[cfg(target_os = "linux")]
        {
            // As Redis: silence, then three probes that take as long together.
            sockopt::set_tcp_keepidle(stream, Duration::from_secs(keepalive_s))?;
            let between = Duration::from_secs((keepalive_s / u64::from(PROBES)).max(1));
            sockopt::set_tcp_keepintvl(stream, between)?;
            sockopt::set_tcp_keepcnt(stream, PROBES)?;
        }
    }
    stream.local_addr()
}
