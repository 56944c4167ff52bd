//! Turns a client's request into the one that a server gets.

use super::flow::Progress;
use super::proxy::Context;
use super::retry::Refusal;
use super::upgrade::{Change, Tunnel};
use super::{Body, Flow, Source, headers};
use crate::config::{self, Protocol};
use bytes::Bytes;
use hyper::header::{CONTENT_LENGTH, HOST, TRAILER};
use hyper::http::request::Parts;
use hyper::http::uri::PathAndQuery;
use hyper::{Method, Request, StatusCode, Uri, Version};
use std::sync::Arc;

const PARENT_SEGMENT: Refusal =
    (StatusCode::BAD_REQUEST, "the path must not contain a .. segment here\n");
const BAD_HOST: Refusal = (StatusCode::BAD_REQUEST, "the host is not valid\n");

/// A request that is ready for a server.
pub struct Prepared {
    pub request: Request<Body>,
    /// The change of protocol that it asks for.
    pub change: Option<Change>,
    /// The progress of its body, if it has one.
    pub progress: Option<Arc<Progress>>,
}

pub fn prepare(
    context: &Context<'_>,
    rules: &config::Service,
    request: Request<Source>,
    tunnel: Option<Tunnel>,
) -> Result<Prepared, Refusal> {
    let Context { client, site, route, origin } = context;
    let (mut head, source) = request.into_parts();
    let (has_body, from_http2) = (!source.has_ended(), head.version == Version::HTTP_2);
    let length = head.headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
    // An extended CONNECT has no place for another method or a body, so such a request reaches an
    // HTTP/2 server without its offer to upgrade.
    let can_upgrade =
        rules.protocol == Protocol::Http1 || (head.method == Method::GET && !has_body);
    let upgrade = headers::strip_hop_by_hop(&mut head.headers).filter(|_| can_upgrade);
    let change = Change::asked(&mut head, upgrade, tunnel);
    if let Some(change) = &change {
        change.ask(&mut head, rules.protocol);
    }
    if from_http2 {
        headers::join_cookies(&mut head.headers);
    }
    // Where the target names a host, the header has no say (RFC 9112, 3.2.2).
    if let Some(host) = &origin.host {
        head.headers.insert(HOST, host.clone());
    }
    origin.add_headers(&mut head.headers, &client.forwarded);
    route.request_headers.apply(&mut head.headers, origin);
    let target = head.uri.path_and_query().cloned();
    let target = target.unwrap_or_else(|| PathAndQuery::from_static("/"));
    let target = route.rewrite(&target).ok_or(PARENT_SEGMENT)?;
    match rules.protocol {
        Protocol::Http1 => to_http1(&mut head, target, has_body, from_http2),
        Protocol::Http2 => to_http2(&mut head, target, rules.tls.is_some())?,
    }
    if !has_body {
        let request = Request::from_parts(head, Body::Full(Bytes::new()));
        return Ok(Prepared { request, change, progress: None });
    }
    let flow = Flow::new(source, rules.timeout.idle.0);
    let (flow, progress) = flow.of_request(length, site.about.body_max.unwrap_or(u64::MAX));
    let request = Request::from_parts(head, Body::Upload(Box::new(flow)));
    Ok(Prepared { request, change, progress: Some(progress) })
}

fn to_http1(head: &mut Parts, target: PathAndQuery, has_body: bool, from_http2: bool) {
    (head.version, head.uri) = (Version::HTTP_11, Uri::from(target));
    if has_body {
        // In HTTP/1.1 only a chunked body can have trailers.
        if from_http2 && head.headers.contains_key(TRAILER) {
            head.headers.remove(CONTENT_LENGTH);
        }
        headers::announce_body(&mut head.headers);
    } else if from_http2 && [Method::POST, Method::PUT, Method::PATCH].contains(&head.method) {
        // Some servers answer 411 to these methods without a length.
        head.headers.insert(CONTENT_LENGTH, 0.into());
    }
}

fn to_http2(head: &mut Parts, target: PathAndQuery, secure: bool) -> Result<(), Refusal> {
    let host = head.headers.remove(HOST).filter(|host| !host.is_empty());
    let authority = host.as_ref().map_or(&b"localhost"[..], |host| host.as_bytes());
    let uri = Uri::builder().scheme(if secure { "https" } else { "http" }).authority(authority);
    head.uri = uri.path_and_query(target).build().map_err(|_| BAD_HOST)?;
    head.version = Version::HTTP_2;
    Ok(())
}
