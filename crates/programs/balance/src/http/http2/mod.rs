//! HTTP/2 with clients ([`server`]) and with servers ([`client`]).
//!
//! A proxy needs what hyper hides: interim responses, the peer's stream limit, which requests a
//! GOAWAY left unprocessed, and which side a stream is waiting for. So this uses `h2` directly.

pub mod client;
pub mod server;
mod stream;

pub use server::Responder;

use h2::{Ping, PingPong};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often a peer is asked whether it is still there, and how long it has to answer.
const PING_EVERY: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The bytes that a peer may send on one stream before they are passed on. A connection's window
/// covers the windows of all its streams, so a stream that nobody reads cannot stall the others.
const STREAM_WINDOW: u32 = 256 << 10;

/// Returns when the peer no longer answers pings.
async fn peer_lost(mut pings: PingPong) {
    loop {
        sleep(PING_EVERY).await;
        if !matches!(timeout(PING_TIMEOUT, pings.ping(Ping::opaque())).await, Ok(Ok(_))) {
            return;
        }
    }
}
