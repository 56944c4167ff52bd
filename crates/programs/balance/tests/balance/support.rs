//! Servers that say who they are, and clients that ask them.

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use underpin_balance::Balance;
use underpin_balance::config::Config;

/// A port with a rate limit leaves all requests to hyper; this one is never reached.
pub const BY_HYPER: &str = "limit = { per-second = 1000000 }";

/// An address on loopback where nobody listens. A socket stays bound to it, so the system gives the
/// port to nobody else, but a server that asks for it may listen there.
pub fn free() -> SocketAddr {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("an ordinary option");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("loopback has free ports");
    Box::leak(Box::new(socket)).local_addr().expect("it is bound")
}

/// Starts what `text` says.
pub async fn start(text: &str) -> Balance {
    let config = Config::parse(text).unwrap_or_else(|problem| panic!("{problem}\nin\n{text}"));
    Balance::start(config).await.unwrap_or_else(|problem| panic!("{problem}"))
}

/// A whole body in one piece.
pub struct Whole(pub Bytes);

impl Body for Whole {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let bytes = std::mem::take(&mut self.0);
        Poll::Ready((!bytes.is_empty()).then_some(Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.0.len() as u64)
    }
}

/// A server that answers with its name, and to some paths in other ways. Dropping it kills it with
/// all its connections.
pub struct Server {
    pub address: SocketAddr,
    /// Requests that came.
    pub seen: Arc<AtomicUsize>,
    _serving: JoinSet<()>,
}

impl Server {
    pub async fn start(name: &'static str) -> Server {
        Server::start_at("127.0.0.1:0".parse().expect("an address"), name, false).await
    }

    pub async fn start_http2(name: &'static str) -> Server {
        Server::start_at("127.0.0.1:0".parse().expect("an address"), name, true).await
    }

    /// One that tells all of a request in the header `x-got`, and counts only whole ones.
    pub async fn start_mirror(name: &'static str) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (seen, mut serving) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
        let count = Arc::clone(&seen);
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let count = Arc::clone(&count);
                let service = service_fn(move |request| mirror(name, request, Arc::clone(&count)));
                connections
                    .spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
                while connections.try_join_next().is_some() {}
            }
        });
        Server { address, seen, _serving: serving }
    }

    pub async fn start_at(address: SocketAddr, name: &'static str, http2: bool) -> Server {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let seen = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&seen);
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let count = Arc::clone(&count);
                let service = service_fn(move |request| {
                    count.fetch_add(1, Relaxed);
                    answer(name, request)
                });
                let io = TokioIo::new(stream);
                connections.spawn(async move {
                    if http2 {
                        let mut server = http2::Builder::new(TokioExecutor::new());
                        server.enable_connect_protocol();
                        drop(server.serve_connection(io, service).await);
                    } else {
                        let connection = http1::Builder::new().serve_connection(io, service);
                        drop(connection.with_upgrades().await);
                    }
                });
            }
        });
        Server { address, seen, _serving: serving }
    }
}

async fn answer(name: &str, mut request: Request<Incoming>) -> Result<Response<Whole>, Infallible> {
    let mut response = Response::new(Whole(Bytes::new()));
    let text = match request.uri().path() {
        "/headers" => format!("{:?}", request.headers()),
        "/echo" => String::from_utf8_lossy(&read(request.body_mut()).await).into_owned(),
        "/slow" => {
            tokio::time::sleep(Duration::from_millis(600)).await;
            name.to_owned()
        }
        "/busy" => {
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            name.to_owned()
        }
        "/upgrade" => {
            if request.method() != Method::CONNECT {
                let asked = request.headers()["upgrade"].clone();
                *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
                response.headers_mut().insert("connection", "upgrade".parse().expect("a value"));
                response.headers_mut().insert("upgrade", asked);
            }
            let upgraded = hyper::upgrade::on(request);
            tokio::spawn(async move {
                let stream = TokioIo::new(upgraded.await.expect("an upgrade"));
                let (mut from, mut to) = tokio::io::split(stream);
                drop(tokio::io::copy(&mut from, &mut to).await);
            });
            String::new()
        }
        _ => name.to_owned(),
    };
    *response.body_mut() = Whole(text.into());
    Ok(response)
}

async fn mirror(
    name: &str,
    request: Request<Incoming>,
    seen: Arc<AtomicUsize>,
) -> hyper::Result<Response<Whole>> {
    let (head, mut body) = request.into_parts();
    let mut headers: Vec<_> = head.headers.iter().collect();
    headers.sort_by_key(|(name, _)| name.as_str());
    let mut got = format!("{name}: {} {} {headers:?} ", head.method, head.uri).into_bytes();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        got.extend(frame?.into_data().unwrap_or_default());
    }
    seen.fetch_add(1, Relaxed);
    let response = Response::builder().header("x-got", format!("<{}>", got.escape_ascii()));
    Ok(response.body(Whole(Bytes::new())).expect("it is ASCII"))
}

/// The head of a message, and not a byte more.
pub async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?);
    }
    Some(String::from_utf8_lossy(&head).into_owned())
}

/// Waits for something that must come.
pub async fn until(what: &str, has_come: impl Fn() -> bool) {
    for _ in 0..2_000 {
        if has_come() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("waited in vain for {what}");
}

/// All of a body.
pub async fn read(body: &mut Incoming) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
    }
    bytes
}

/// Sends `request` on a connection of its own and reads until the other side closes, or is silent for
/// two seconds.
pub async fn raw(address: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.expect("somebody listens");
    // Who refuses a request may close before all of it is sent.
    let _ = stream.write_all(request).await;
    let mut answer = Vec::new();
    let reading = async { while matches!(stream.read_buf(&mut answer).await, Ok(1..)) {} };
    let _ = tokio::time::timeout(Duration::from_secs(2), reading).await;
    String::from_utf8_lossy(&answer).into_owned()
}

/// A GET with these header lines; the whole answer.
pub async fn get_with(address: SocketAddr, path: &str, headers: &str) -> String {
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}\r\n");
    raw(address, request.as_bytes()).await
}

/// The body of a GET.
pub async fn get(address: SocketAddr, path: &str) -> String {
    body(&get_with(address, path, "").await).to_owned()
}

/// What stands behind an answer's head.
pub fn body(answer: &str) -> &str {
    answer.split_once("\r\n\r\n").map_or("", |(_, body)| body)
}

/// The value of a header.
pub fn header<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = answer.split("\r\n").take_while(|line| !line.is_empty());
    lines.find_map(|line| {
        let (known, value) = line.split_once(": ")?;
        known.eq_ignore_ascii_case(name).then_some(value)
    })
}

/// What should take a moment does not take so long on any machine.
pub const NEVER: Duration = Duration::from_secs(60);

/// Waits for something that must happen.
pub async fn soon<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(NEVER, work).await.unwrap_or_else(|_| panic!("waited in vain for {what}"))
}

/// A balancer in front of one server, which the test plays on `listener`.
pub struct Stage {
    _balance: Balance,
    pub at: SocketAddr,
    pub listener: TcpListener,
}

impl Stage {
    /// `service` and `http` are more lines for the tables of the service and of the listener.
    pub async fn start(service: &str, http: &str) -> Stage {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (server, at) = (listener.local_addr().expect("it is bound"), free());
        let balance = start(&format!(
            "[service.web]\nservers = [\"{server}\"]\n{service}\n\
             [[http]]\nlisten = \"{at}\"\nservice = \"web\"\n{http}"
        ))
        .await;
        Stage { _balance: balance, at, listener }
    }

    /// A new client that has sent `bytes`.
    pub async fn client(&self, bytes: &str) -> TcpStream {
        let mut client = TcpStream::connect(self.at).await.expect("somebody listens");
        say(&mut client, bytes).await;
        client
    }

    /// A new HTTP/2 client.
    pub async fn http2_client(&self) -> h2::client::SendRequest<Bytes> {
        let stream = TcpStream::connect(self.at).await.expect("somebody listens");
        let (sender, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
        tokio::spawn(connection);
        sender
    }

    /// The server's side of the next new connection.
    pub async fn accept(&self) -> TcpStream {
        soon("a connection to the server", self.listener.accept()).await.expect("a connection").0
    }
}

/// Writes `text`.
pub async fn say(stream: &mut TcpStream, text: &str) {
    stream.write_all(text.as_bytes()).await.expect("it is open");
}

/// Reads up to and including `end`.
pub async fn hear(stream: &mut TcpStream, end: &str) -> String {
    let mut heard = Vec::new();
    while !heard.ends_with(end.as_bytes()) {
        let byte = soon(end, stream.read_u8()).await;
        heard.push(byte.unwrap_or_else(|_| panic!("no {end:?} after {}", heard.escape_ascii())));
    }
    String::from_utf8_lossy(&heard).into_owned()
}

/// The end of a head.
pub const HEAD: &str = "\r\n\r\n";
/// A response without a body.
pub const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
