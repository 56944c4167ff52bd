//! What a node without a data directory answers on its ports.

use crate::cli::Done;
use crate::config::{Address, Config};
use crate::report::{Exit, Failed};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned, version};

/// The error with which a waiting node answers, followed by its cluster and its id. The code sends
/// other clients on to their next endpoint.
pub const UNFORMATTED: &str = "CLUSTERDOWN this node has no data directory:";
const READ_MAX: Duration = Duration::from_millis(500);

/// Answers other nodes and health checks until the process ends, also on the ports with TLS.
pub fn answer(config: &Config) -> Done {
    let unformatted = format!("-{UNFORMATTED} {} {}\r\n", config.cluster, config.node.0);
    let redis = |address, tls| listen(address, |it| serve_redis(it, tls, unformatted.clone()));
    let http = |address, tls| listen(address, |it| cmdline::http::serve(it, tls, health));
    redis(&config.resp, None)?;
    http(&config.http, None)?;
    let Some(tls) = &config.tls else { return Ok(()) };
    let server = tls.files.server(&[&version::TLS13, &version::TLS12]).map_err(|why| {
        Failed::new(Exit::Usage, format!("the files in [tls] cannot be used: {why}"))
    })?;
    let server = Arc::new(server);
    if let Some(address) = tls.listeners.get("resp") {
        redis(address, Some(Arc::clone(&server)))?;
    }
    if let Some(address) = tls.listeners.get("http") {
        http(address, Some(server))?;
    }
    Ok(())
}

fn listen(address: &Address, serve: impl FnOnce(TcpListener) -> io::Result<()>) -> Done {
    TcpListener::bind((address.host.as_str(), address.port))
        .and_then(serve)
        .map_err(|error| Failed::new(Exit::No, format!("listening on {address}: {error}")))
}

fn health(path: &str) -> Response {
    let unready = (StatusCode::SERVICE_UNAVAILABLE, "[-] the node has no data directory yet\n");
    if path == "/livez" { "ok\n".into_response() } else { unready.into_response() }
}

/// Answers one command on each connection.
fn serve_redis(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    answer: String,
) -> io::Result<()> {
    let reply = move |mut socket: TcpStream| {
        socket.set_read_timeout(Some(READ_MAX))?;
        let Some(tls) = &tls else { return exchange(&mut socket, &answer) };
        let connection = ServerConnection::new(Arc::clone(tls)).map_err(io::Error::other)?;
        exchange(&mut StreamOwned::new(connection, socket), &answer)
    };
    // A client whose connection fails asks again.
    let accept = move || listener.incoming().flatten().for_each(|it| drop(reply(it)));
    std::thread::Builder::new().spawn(accept).map(drop)
}

fn exchange(stream: &mut (impl Read + Write), answer: &str) -> io::Result<()> {
    let (mut request, mut length) = ([0; 4096], 0);
    while !request[..length].ends_with(b"\r\n") {
        match stream.read(&mut request[length..])? {
            0 => break,
            count => length += count,
        }
    }
    stream.write_all(answer.as_bytes())?;
    stream.flush()
}
