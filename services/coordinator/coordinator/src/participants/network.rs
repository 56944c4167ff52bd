//! Calls participants over HTTP, JSON-RPC and gRPC. Redirects are never followed.

use super::address::{Address, Kind, host_and_port};
use super::connect::{Connector, Guard};
use super::{Participants, answer};
use crate::error::{Error, Result};
use crate::transaction::progress::{Call, Outcome, Target};
use crate::transaction::{Mode, Protocol, Transaction};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;

/// How much of an answer's body is read.
const BODY_BYTES_MAX: usize = 256 << 10;
/// How long an idle connection is kept. Common servers close theirs after five seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The real participants.
pub struct Network {
    guard: Arc<Guard>,
    http1: Client<Connector, Full<Bytes>>,
    http2: Client<Connector, Full<Bytes>>,
    calls_per_destination: kit::Live<usize>,
    /// The permits of the destinations that are being called.
    destinations: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

impl Network {
    pub fn new(guard: Guard, calls_per_destination: kit::Live<usize>) -> Network {
        let guard = Arc::new(guard);
        let (http1, http2) = (Connector::new(&guard, b"http/1.1"), Connector::new(&guard, b"h2"));
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        let http1 = builder.build(http1);
        // Without pings, a multiplexed connection to a host that has vanished is used for a quarter
        // of an hour. gRPC servers close connections that ping more often than this.
        builder.timer(TokioTimer::new()).http2_keep_alive_interval(Duration::from_secs(300));
        let http2 = builder.http2_only(true).build(http2);
        Network { guard, http1, http2, calls_per_destination, destinations: Mutex::default() }
    }

    async fn send(&self, txn: &Transaction, call: &Call) -> std::result::Result<Outcome, Failure> {
        // Addresses were checked when they were named; a topic's may be gRPC in any transaction.
        let protocol = if call.url.contains("://") { txn.options.protocol } else { Protocol::Grpc };
        let address = Address::parse(&call.url, protocol)?;
        let (host, port) = host_and_port(&address.uri);
        // An open connection must not outlast its host's entry in the allowed hosts.
        self.guard.check_named(host, port)?;
        let permits = self.permits(format!("{host}:{port}"));
        let _permit = permits.acquire().await?;

        let mut request = match &address.kind {
            Kind::Http => http_request(&address, txn, call)?,
            Kind::JsonRpc(method) => json_rpc_request(&address, method, txn, call)?,
            Kind::Grpc => grpc_request(&address, txn, call)?,
        };
        for (name, value) in &txn.options.headers {
            request
                .headers_mut()
                .insert(HeaderName::try_from(name)?, HeaderValue::from_bytes(value.as_bytes())?);
        }
        request.headers_mut().insert(kit::OUTBOUND_HEADER, HeaderValue::from_static("coordinator"));
        let client = if address.kind == Kind::Grpc { &self.http2 } else { &self.http1 };
        let (status, headers, body) = read(client.request(request).await?).await?;
        Ok(match address.kind {
            Kind::Http => answer::http(status, &body),
            Kind::JsonRpc(_) => answer::json_rpc(status, &body),
            Kind::Grpc => answer::grpc(status, &headers),
        })
    }

    /// Asks over HTTP whether the local transaction of a message has committed.
    pub async fn query_prepared(
        &self,
        url: &str,
        gid: &str,
    ) -> std::result::Result<Outcome, Failure> {
        let uri = Address::parse(url, Protocol::Http)?.uri;
        let fields = [("gid", gid), ("trans_type", "msg"), ("branch_id", "00"), ("op", "msg")];
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let separator = if uri.query().is_some() { '&' } else { '?' };
        let request = Request::get(format!("{uri}{separator}{query}"));
        let request = request.header(kit::OUTBOUND_HEADER, "coordinator").body(Full::default())?;
        let (status, _, body) = read(self.http1.request(request).await?).await?;
        Ok(answer::http(status, &body))
    }

    fn permits(&self, destination: String) -> Arc<Semaphore> {
        let mut destinations = handle::locked(&self.destinations);
        destinations.get(&destination).and_then(Weak::upgrade).unwrap_or_else(|| {
            if destinations.len().is_multiple_of(1024) {
                destinations.retain(|_, permits| permits.strong_count() > 0);
            }
            let permits = Arc::new(Semaphore::new(self.calls_per_destination.get()));
            destinations.insert(destination, Arc::downgrade(&permits));
            permits
        })
    }
}

impl Participants for Network {
    fn check(&self, field: &str, url: &str, protocol: Protocol) -> Result<()> {
        let address = Address::parse(url, protocol).map_err(|why| Error::invalid(field, why))?;
        let (host, port) = host_and_port(&address.uri);
        self.guard
            .check_named(host, port)
            .map_err(|why| Error::Forbidden(format!("{field}: {why}")))
    }

    fn call<'a>(&'a self, txn: &'a Transaction, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            self.send(txn, call).await.unwrap_or_else(|error| {
                // The client's own messages say little; the innermost error has the cause.
                let first: &dyn std::error::Error = &*error;
                let causes = std::iter::successors(Some(first), |error| error.source());
                Outcome::Error(causes.last().unwrap_or(first).to_string())
            })
        })
    }
}

/// The four values that tell a participant which call this is.
fn identity<'a>(txn: &'a Transaction, call: &'a Call) -> [(&'static str, &'a str); 4] {
    let (gid, mode) = (txn.gid.as_str(), txn.mode.name());
    [("gid", gid), ("trans_type", mode), ("branch_id", &call.branch_id), ("op", &call.op)]
}

fn http_request(
    address: &Address,
    txn: &Transaction,
    call: &Call,
) -> http::Result<Request<Full<Bytes>>> {
    let query =
        form_urlencoded::Serializer::new(String::new()).extend_pairs(identity(txn, call)).finish();
    let separator = if address.uri.query().is_some() { '&' } else { '?' };
    let get = call.payload.is_empty() && txn.mode != Mode::Xa;
    Request::builder()
        .method(if get { Method::GET } else { Method::POST })
        .uri(format!("{}{separator}{query}", address.uri))
        .header(CONTENT_TYPE, "application/json")
        .body(Full::new(call.payload.clone()))
}

fn json_rpc_request(
    address: &Address,
    method: &str,
    txn: &Transaction,
    call: &Call,
) -> std::result::Result<Request<Full<Bytes>>, Failure> {
    let payload: &[u8] = if call.payload.is_empty() { b"null" } else { &call.payload };
    let params: Option<Map<String, Value>> = serde_json::from_slice(payload)
        .map_err(|_| "the payload of a JSON-RPC call must be a JSON object")?;
    let mut params = params.unwrap_or_default();
    params.extend(identity(txn, call).map(|(name, value)| (name.to_owned(), value.into())));
    let id = format!("{}-{}-{}", call.branch_id, call.op, call.attempt);
    let body = json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params});
    let request = Request::post(&address.uri).header(CONTENT_TYPE, "application/json");
    Ok(request.body(Full::from(body.to_string()))?)
}

fn grpc_request(
    address: &Address,
    txn: &Transaction,
    call: &Call,
) -> std::result::Result<Request<Full<Bytes>>, Failure> {
    let mut message = call.payload.to_vec();
    if (txn.mode, call.target) == (Mode::Workflow, Target::Callback) {
        // DTM's `WorkflowData` has the data in field 1, as does the well-known `BytesValue`.
        message = prost::Message::encode_to_vec(&message);
    }
    let frame = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), &message].concat();
    let mut request = Request::post(&address.uri)
        .header(CONTENT_TYPE, "application/grpc")
        .header("te", "trailers")
        .header("grpc-timeout", format!("{}m", call.timeout_ms));
    for (name, value) in identity(txn, call) {
        request = request.header(format!("dtm-{name}"), value.as_bytes());
    }
    Ok(request.body(Full::from(frame))?)
}

/// Reads an answer: its status, its headers with its trailers, and the start of its body.
async fn read(
    response: http::Response<hyper::body::Incoming>,
) -> hyper::Result<(StatusCode, HeaderMap, Vec<u8>)> {
    let (mut head, mut incoming) = response.into_parts();
    let mut body = Vec::new();
    while body.len() < BODY_BYTES_MAX {
        let Some(frame) = incoming.frame().await else { break };
        match frame?.into_data() {
            Ok(data) => body.extend_from_slice(&data),
            Err(frame) => head.headers.extend(frame.into_trailers().unwrap_or_default()),
        }
    }
    Ok((head.status, head.headers, body))
}
