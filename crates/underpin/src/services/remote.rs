//! How a service's command reaches a node's HTTP port, given only the endpoints for Redis clients.

use crate::connect::{Connect, listener_port};
use crate::report::{Exit, Failed};
use axum::body::Body;
use axum::http::{Request, header};
use client::{Client, Options};
use hyper_util::rt::TokioIo;
use kit::Stream;
use kit::cli::Response;
use serde_json::Value;
use std::cell::OnceCell;
use std::error::Error;
use tokio::net::TcpStream;

/// The cluster that a command's connection flags name.
pub struct Remote {
    /// `None` for a command that takes no connection flags.
    connect: Option<Connect>,
    target: OnceCell<Target>,
}

/// The HTTP port of a node that answered.
struct Target {
    host: String,
    port: u16,
    tls: bool,
}

impl Remote {
    pub fn new(connect: Option<Connect>) -> Remote {
        Remote { connect, target: OnceCell::new() }
    }

    fn options(&self) -> Result<Options, Failed> {
        self.connect.as_ref().expect("the command declares that it connects").options(0)
    }

    /// Asks the endpoints in turn for their HTTP port.
    fn target(&self, options: &Options) -> Result<&Target, Failed> {
        if let Some(target) = self.target.get() {
            return Ok(target);
        }
        let mut failed = None;
        for endpoint in &options.endpoints {
            match find(endpoint, options) {
                Ok(target) => return Ok(self.target.get_or_init(|| target)),
                Err(error) if error.exit == Exit::Unavailable => failed = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(failed.expect("there is at least one endpoint"))
    }
}

impl kit::cli::Remote for Remote {
    fn http(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Response, Failed> {
        let options = self.options()?;
        let target = self.target(&options)?;
        let request = request(method, path, body, target, &options).map_err(|error| {
            Failed::new(Exit::Usage, format!("cannot make the request: {error}"))
        })?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failed::new(Exit::No, error.to_string()))?;
        let response = runtime.block_on(exchange(request, target, &options))?;
        match response.status {
            401 | 403 => Err(response.json().expect_err("the status is a failure")),
            _ => Ok(response),
        }
    }

    fn redis(&self) -> Result<handle::Cluster, Failed> {
        Ok(client::connect(self.options()?))
    }
}

fn find(endpoint: &str, options: &Options) -> Result<Target, Failed> {
    let mut client =
        Client::new(Options { endpoints: vec![endpoint.to_owned()], ..options.clone() });
    let address = endpoint.strip_prefix("rediss://");
    let (tls, address) = (address.is_some(), address.unwrap_or(endpoint));
    let (listener, setting) = if tls { ("tls_http", "tls.http") } else { ("http", "listen.http") };
    let port = listener_port(&mut client, listener)?.ok_or_else(|| {
        Failed::new(Exit::Usage, format!("the node at {address} reports no port for `{setting}`"))
            .help(format!("this command uses HTTP: set `{setting}`, and upgrade an older node"))
    })?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    Ok(Target { host, port, tls })
}

fn request(
    method: &str,
    path: &str,
    body: Option<&Value>,
    target: &Target,
    options: &Options,
) -> Result<Request<Body>, axum::http::Error> {
    let mut request = Request::builder().method(method).uri(path);
    request = request.header(header::HOST, format!("{}:{}", target.host, target.port));
    if let Some(password) = &options.password {
        let pair = format!("{}:{password}", options.user.as_deref().unwrap_or_default());
        let pair = base::base64::encode(pair.as_bytes());
        request = request.header(header::AUTHORIZATION, format!("Basic {pair}"));
    }
    match body {
        Some(json) => {
            request.header(header::CONTENT_TYPE, "application/json").body(json.to_string().into())
        }
        None => request.body(Body::empty()),
    }
}

async fn exchange(
    request: Request<Body>,
    target: &Target,
    options: &Options,
) -> Result<Response, Failed> {
    let address = format!("{}:{}", target.host, target.port);
    let stream = within(options, dial(&address, target, options)).await.map_err(|why| {
        Failed::new(Exit::Unavailable, "cannot reach the node's HTTP port")
            .line("tried", format!("{address}   {why}"))
            .help("the port must be reachable from here; see `listen.http` and `tls.http`")
    })?;
    let exit = if request.method().is_safe() { Exit::Unavailable } else { Exit::Unknown };
    within(options, send(request, stream)).await.map_err(|why| {
        let failed = Failed::new(exit, format!("no answer from {address}: {why}"));
        match exit {
            Exit::Unknown => {
                failed.help("the request may have been done: check before repeating it")
            }
            _ => failed.help("`underpin status` shows which nodes are up; more time: --timeout"),
        }
    })
}

async fn within<T>(
    options: &Options,
    work: impl Future<Output = Result<T, Box<dyn Error>>>,
) -> Result<T, Box<dyn Error>> {
    tokio::time::timeout(options.timeout, work).await.map_err(|_| "timed out")?
}

async fn dial(
    address: &str,
    target: &Target,
    options: &Options,
) -> Result<Box<dyn Stream>, Box<dyn Error>> {
    let socket = TcpStream::connect(address).await?;
    if !target.tls {
        return Ok(Box::new(socket));
    }
    let (config, name) = options.tls_for(&target.host)?;
    Ok(Box::new(tokio_rustls::TlsConnector::from(config).connect(name, socket).await?))
}

async fn send(request: Request<Body>, stream: Box<dyn Stream>) -> Result<Response, Box<dyn Error>> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = axum::body::to_bytes(Body::new(body), usize::MAX).await?;
    Ok(Response { status: head.status.as_u16(), body: body.into() })
}
