//! The HTTP connections of a service's command: kept open, shared by threads, and moved to another
//! endpoint after a failure.

use crate::connect::listener_port;
use axum::body::{Body, Bytes};
use axum::http::{self, HeaderValue, header};
use client::{Client, Options};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use kit::Stream;
use kit::cli::HttpAccess;
use kit::cli::report::{Exit, Failed};
use rustix::net::sockopt;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

/// An idle connection is not watched, so one that has been idle for longer is not trusted.
const IDLE_MAX: Duration = Duration::from_secs(5);
const SILENCE_CHECK: Duration = Duration::from_millis(500);
/// While a request without a time limit waits, its node gets a health check at this interval.
const HEALTH_CHECK: Duration = Duration::from_secs(5);
/// The node is given up when it has left so many checks in a row unanswered.
const MISSED_CHECKS_MAX: u32 = 3;

/// The implementation of [`kit::cli::Session`].
pub struct Session {
    options: Options,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    target: Option<Arc<Target>>,
    /// The endpoint that is asked first when there is no target.
    first: usize,
    idle: Vec<(Connection, Instant)>,
}

/// The HTTP port of a node that answered.
struct Target {
    endpoint: usize,
    host: String,
    port: u16,
    tls: bool,
}

struct Connection {
    sender: SendRequest<Body>,
    target: Arc<Target>,
    runtime: Runtime,
}

impl Session {
    /// A session with the cluster that these options name. Nothing is contacted yet.
    pub fn new(options: Options) -> Session {
        Session { options, state: Mutex::default() }
    }

    /// Upgrades a connection to another protocol, and returns a socket that leads to it. Returns
    /// `None` if the node does not allow it.
    pub fn upgrade(
        &self,
        path: &str,
        protocol: &str,
    ) -> Result<Option<std::net::TcpStream>, Failed> {
        let Connection { mut sender, target, runtime } = self.connection()?;
        let request = http::Request::post(path).header(header::CONTENT_TYPE, "application/json");
        let request =
            request.header(header::CONNECTION, "upgrade").header(header::UPGRADE, protocol);
        let mut request = request.body(Bytes::from_static(b"{}")).expect("the path is valid");
        self.address_and_login(&mut request, &target);
        let upgraded = runtime.block_on(within(self.options.timeout, async {
            sender.ready().await?;
            let response = sender.send_request(request.map(Body::from)).await?;
            match response.status() {
                http::StatusCode::SWITCHING_PROTOCOLS => {}
                status if status.is_server_error() => return Err(status.to_string().into()),
                _ => return Ok(None),
            }
            Ok(Some((hyper::upgrade::on(response).await?, socket_pair().await?)))
        }));
        let upgraded = upgraded.map_err(|why| {
            self.leave(&target);
            Failed::new(Exit::Unavailable, format!("no answer from {}: {why}", target.address()))
        })?;
        Ok(upgraded.map(|(remote, (near, mut far))| {
            // Both ends see a failure as the end of their connection.
            let copy = async move { copy_bidirectional(&mut TokioIo::new(remote), &mut far).await };
            let endpoint = self.options.endpoints[target.endpoint].clone();
            std::thread::spawn(move || runtime.block_on(unless_silent(&endpoint, copy)));
            near
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks the endpoints in turn for their HTTP port.
    fn target(&self) -> Result<Arc<Target>, Failed> {
        let mut state = self.state();
        if let Some(target) = &state.target {
            return Ok(Arc::clone(target));
        }
        let (count, mut failed) = (self.options.endpoints.len(), None);
        for step in 0..count {
            let endpoint = (state.first + step) % count;
            if step + 1 < count && self.options.is_silent(&self.options.endpoints[endpoint]) {
                continue;
            }
            match find(endpoint, &self.options) {
                Ok(target) => return Ok(Arc::clone(state.target.insert(Arc::new(target)))),
                Err(error) if error.exit == Exit::Unavailable => failed = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(failed.expect("there is at least one endpoint"))
    }

    fn leave(&self, failed: &Arc<Target>) {
        let mut state = self.state();
        if state.target.as_ref().is_some_and(|target| Arc::ptr_eq(target, failed)) {
            *state = State { first: failed.endpoint + 1, ..State::default() };
        }
    }

    fn connection(&self) -> Result<Connection, Failed> {
        let target = self.target()?;
        let mut state = self.state();
        state.idle.retain(|(it, at)| at.elapsed() < IDLE_MAX && Arc::ptr_eq(&it.target, &target));
        if let Some((connection, _)) = state.idle.pop() {
            return Ok(connection);
        }
        drop(state);
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failed::new(Exit::No, error.to_string()))?;
        let dialed = runtime.block_on(within(self.options.timeout, dial(&target, &self.options)));
        let sender = dialed.map_err(|why| {
            self.leave(&target);
            Failed::new(Exit::Unavailable, "cannot reach the node's HTTP port")
                .line("tried", format!("{}   {why}", target.address()))
                .help("the port must be reachable from here; see `listen.http` and `tls.http`")
        })?;
        Ok(Connection { sender, target, runtime })
    }

    /// Sends a request, and waits for its answer until `give_up` completes with the reason.
    fn send_until(
        &self,
        mut request: http::Request<Bytes>,
        give_up: impl AsyncFnOnce(&Target) -> Box<dyn Error>,
    ) -> Result<http::Response<Bytes>, Failed> {
        let mut connection = self.connection()?;
        let Connection { sender, target, runtime } = &mut connection;
        self.address_and_login(&mut request, target).ok_or_else(|| {
            Failed::new(Exit::Usage, format!("`{}` is not a host name", target.host))
        })?;
        let safe = request.method().is_safe();
        let exchange = async {
            let (exchange, endpoint) = (exchange(sender, request), target.endpoint);
            match safe && self.options.endpoints.len() > 1 {
                true => unless_silent(&self.options.endpoints[endpoint], exchange).await,
                false => Some(exchange.await),
            }
            .ok_or("the node does not answer")?
        };
        let response = runtime.block_on(async {
            tokio::select! {
                biased;
                response = exchange => response,
                why = give_up(target) => Err(why),
            }
        });
        let response = response.map_err(|why| {
            self.leave(target);
            let what = format!("no answer from {}: {why}", target.address());
            match safe {
                true => Failed::new(Exit::Unavailable, what)
                    .help("`underpin status` shows which nodes are up; more time: --timeout"),
                false => Failed::new(Exit::Unknown, what)
                    .help("the request may have been done: check before repeating it"),
            }
        })?;
        if response.status() == http::StatusCode::SERVICE_UNAVAILABLE {
            self.leave(target);
        } else if response.status().is_success() {
            // After an error, the node may close the connection without reading the whole request.
            self.state().idle.push((connection, Instant::now()));
        }
        Ok(response)
    }

    /// Completes when a node answers no health check, as one that is frozen or cut off.
    async fn silence(&self, target: &Target) {
        let check = async || {
            let request = http::Request::get("/livez").header(header::HOST, target.address());
            exchange(&mut dial(target, &self.options).await?, request.body(Bytes::new())?).await
        };
        let mut missed = 0;
        while missed < MISSED_CHECKS_MAX {
            if missed == 0 {
                sleep(HEALTH_CHECK).await;
            }
            // A refusal is an answer too: a node that is stopping still finishes its requests.
            missed = if timeout(HEALTH_CHECK, check()).await.is_ok() { 0 } else { missed + 1 };
        }
    }

    fn address_and_login(&self, request: &mut http::Request<Bytes>, to: &Target) -> Option<()> {
        let headers = request.headers_mut();
        headers.insert(header::HOST, HeaderValue::try_from(to.address()).ok()?);
        if let Some(password) = &self.options.password {
            let pair = format!("{}:{password}", self.options.user.as_deref().unwrap_or_default());
            let basic = format!("Basic {}", base::base64::encode(pair.as_bytes()));
            headers.insert(header::AUTHORIZATION, HeaderValue::try_from(basic).ok()?);
        }
        Some(())
    }
}

impl kit::cli::Session for Session {
    fn access(&self) -> Result<HttpAccess, Failed> {
        let url = |it: &Target| format!("http{}://{}", if it.tls { "s" } else { "" }, it.address());
        let first = self.target()?;
        let others = (0..self.options.endpoints.len()).filter(|other| *other != first.endpoint);
        let others = others.filter(|it| !self.options.is_silent(&self.options.endpoints[*it]));
        let others = others.filter_map(|other| Some(url(&find(other, &self.options).ok()?)));
        let urls = std::iter::once(url(&first)).chain(others).collect();
        let Options { user, password, ca_file, certificate, .. } = self.options.clone();
        Ok(HttpAccess { urls, user, password, ca_file, certificate })
    }

    fn send(
        &self,
        request: http::Request<Bytes>,
        extra_time: Duration,
    ) -> Result<http::Response<Bytes>, Failed> {
        let time = self.options.timeout.saturating_add(extra_time);
        self.send_until(request, async |_| {
            sleep(time).await;
            "timed out".into()
        })
    }

    fn send_and_wait(
        &self,
        request: http::Request<Bytes>,
        limit: Option<Duration>,
    ) -> Result<Option<http::Response<Bytes>>, Failed> {
        let mut is_late = false;
        let answer = self.send_until(request, async |target| {
            is_late = timeout(limit.unwrap_or(Duration::MAX), self.silence(target)).await.is_err();
            "the node does not answer".into()
        });
        if is_late { Ok(None) } else { answer.map(Some) }
    }
}

impl Target {
    fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

fn find(endpoint: usize, options: &Options) -> Result<Target, Failed> {
    let given = &options.endpoints[endpoint];
    let mut client = Client::new(Options { endpoints: vec![given.clone()], ..options.clone() });
    let address = given.strip_prefix("rediss://");
    let (tls, address) = (address.is_some(), address.unwrap_or(given));
    let (listener, setting) = if tls { ("tls_http", "tls.http") } else { ("http", "listen.http") };
    let port = listener_port(&mut client, listener)?.ok_or_else(|| {
        Failed::new(Exit::Usage, format!("the node at {address} reports no port for `{setting}`"))
            .help(format!("this command uses HTTP: set `{setting}`"))
    })?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    Ok(Target { endpoint, host, port, tls })
}

async fn within<T>(
    time: Duration,
    work: impl Future<Output = Result<T, Box<dyn Error>>>,
) -> Result<T, Box<dyn Error>> {
    timeout(time, work).await.map_err(|_| "timed out")?
}

/// Gives up once another connection has found the node at this endpoint silent.
async fn unless_silent<T>(endpoint: &str, work: impl Future<Output = T>) -> Option<T> {
    let (mut work, was_silent) = (std::pin::pin!(work), client::is_known_silent(endpoint));
    loop {
        match timeout(SILENCE_CHECK, &mut work).await {
            Ok(result) => return Some(result),
            Err(_) if !was_silent && client::is_known_silent(endpoint) => return None,
            Err(_) => {}
        }
    }
}

async fn dial(target: &Target, options: &Options) -> Result<SendRequest<Body>, Box<dyn Error>> {
    let socket = TcpStream::connect(target.address()).await?;
    socket.set_nodelay(true)?;
    keep_alive(&socket)?;
    let stream: Box<dyn Stream> = if target.tls {
        let (config, name) = options.tls_for(&target.host)?;
        Box::new(tokio_rustls::TlsConnector::from(config).connect(name, socket).await?)
    } else {
        Box::new(socket)
    };
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection.with_upgrades());
    Ok(sender)
}

/// A connection that waits for hours must not be forgotten by a firewall, and must notice when its
/// node's machine has restarted.
fn keep_alive(socket: &TcpStream) -> std::io::Result<()> {
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, HEALTH_CHECK)?;
    Ok(sockopt::set_tcp_keepintvl(socket, HEALTH_CHECK)?)
}

/// Two sockets that are connected to each other, and to no other process.
async fn socket_pair() -> std::io::Result<(std::net::TcpStream, TcpStream)> {
    let listener = TcpListener::bind((std::net::Ipv4Addr::LOCALHOST, 0)).await?;
    let near = std::net::TcpStream::connect(listener.local_addr()?)?;
    loop {
        let (far, from) = listener.accept().await?;
        if from == near.local_addr()? {
            far.set_nodelay(true)?;
            return Ok((near, far));
        }
    }
}

async fn exchange(
    sender: &mut SendRequest<Body>,
    request: http::Request<Bytes>,
) -> Result<http::Response<Bytes>, Box<dyn Error>> {
    sender.ready().await?;
    let (head, body) = sender.send_request(request.map(Body::from)).await?.into_parts();
    Ok(http::Response::from_parts(head, axum::body::to_bytes(Body::new(body), usize::MAX).await?))
}
