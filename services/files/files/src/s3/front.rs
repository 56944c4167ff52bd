//! What happens to a request before and after the S3 library.

use super::access::Credentials;
use super::links::{self, HashedLink};
use super::replay::{self, Verified};
use super::screen::{self, Payload};
use super::{
    Api, Operations, access, body, encryption, forms, header, headers, sessions, tags, xml,
};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::rows::Pairs;
use crate::rules::cors;
use crate::rules::facts::Sent;
use axum::http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, VARY};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use hyper::body::Body as _;
use kit::quota::Usage;
use kit::{Caller, Connection};
use percent_encoding::percent_decode_str;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::host::{S3Host, VirtualHost};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, HttpRequest, HttpResponse, S3Result};
use std::pin::pin;
use std::sync::Arc;

/// How far the time of a signed request may be from this node's clock.
pub const SKEW_SECONDS_MAX: u32 = 900;

/// The whole S3 API as one function. It is cheap to clone.
#[derive(Clone)]
pub struct Front {
    pub api: Arc<Api>,
    service: S3Service,
    /// The library would refuse a form 15 minutes after it was signed. A form says how long it lasts,
    /// so it goes to an instance without that limit.
    lasting_service: S3Service,
    domains: Domains,
}

/// What operations know of a request besides its input. It is an extension of every request.
#[derive(Clone, Debug)]
pub struct Arrival {
    pub connection: Connection,
    /// Who logged in on the HTTP port.
    pub caller: Option<Caller>,
    /// What it uses of its signer's quota.
    pub usage: Usage,
    /// What the signature said, if this is the corrected copy of a request.
    pub verified: Option<Verified>,
    /// Headers to store with an object, which were taken out because the library refuses them.
    pub verbatim: Vec<(&'static str, String)>,
    pub bucket: String,
    pub key: String,
    pub sent: Arc<Sent>,
    pub request_id: u64,
    /// The tags in the body of CreateBucket.
    pub bucket_tags: Pairs,
}

/// An extension of an answer, with a document to send instead of the one that the library wrote.
#[derive(Clone)]
pub struct OwnDocument(pub Vec<u8>);

/// The domains whose subdomains are buckets. Under any other name, the path begins with the bucket.
#[derive(Clone)]
struct Domains(kit::Live<Vec<String>>);

impl Front {
    pub fn new(api: Api) -> Front {
        let domains = Domains(api.context.settings().live(|settings| settings.list("domains")));
        let operations = Operations(Arc::new(api));
        let [service, lasting_service] = [SKEW_SECONDS_MAX, u32::MAX]
            .map(|skew_seconds_max| library(&operations, &domains, skew_seconds_max, Vec::new()));
        Front { api: operations.0, service, lasting_service, domains }
    }

    /// The library for a request that has these headers outside its list of signed ones. They are
    /// copies of parameters in its query, which the signature covers.
    fn service_with(&self, skew_seconds_max: u32, copies: Vec<String>) -> S3Service {
        library(&Operations(Arc::clone(&self.api)), &self.domains, skew_seconds_max, copies)
    }

    /// Answers a request. With a `caller`, it needs no signature.
    pub async fn call(
        &self,
        request: HttpRequest,
        connection: Connection,
        caller: Option<Caller>,
    ) -> HttpResponse {
        let (db, (head, body)) = (&self.api.namespace.db, request.into_parts());
        let (began, method, has_body) = (db.now(), head.method.clone(), !body.is_end_stream());
        let (bucket, key) = self.domains.target(&head);
        let cors = self.cors(&head, &bucket).await;
        let (request_id, is_sts) = (db.random(), is_sts(&head, &bucket));
        let is_of_object = is_form(&head)
            || !key.is_empty() && !matches!(method, Method::DELETE | Method::OPTIONS);
        let arrival = Arrival {
            connection,
            caller,
            usage: head.extensions.get().cloned().unwrap_or_default(),
            verified: None,
            verbatim: Vec::new(),
            bucket,
            key,
            sent: Arc::default(),
            request_id,
            bucket_tags: Pairs::new(),
        };
        let result = match method {
            Method::OPTIONS => {
                let why = "No CORS rule of the bucket allows this origin, method and headers.";
                ensure(cors.is_some(), Code::AccessDenied, why).map(|()| HttpResponse::default())
            }
            _ => {
                let connection = arrival.connection.clone();
                // The future is large, and every function that took it by value would hold a copy.
                let answer = pin!(self.dispatch(head, body, arrival));
                self.api.audit_login(&connection, answer).await
            }
        };
        let mut response =
            result.unwrap_or_else(|Error(error)| error.to_http_response().unwrap_or_else(failed));
        correct_document(&mut response, request_id);
        if is_sts && response.status().as_u16() >= 400 {
            sessions::wrap_error(&mut response);
        }
        if response.status() == StatusCode::OK && response.headers().contains_key(CONTENT_RANGE) {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        let (status, headers) = (response.status(), response.headers_mut());
        if is_of_object && status.is_success() {
            encryption::report(&self.api, headers);
        }
        if status.as_u16() >= 400 {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
            if has_body {
                // The body may be unread, and then the connection cannot carry another request.
                headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
        }
        headers.extend(cors.unwrap_or_default());
        headers.insert(VARY, HeaderValue::from_static("Origin"));
        headers.insert("x-amz-request-id", request_id.into());
        self.api.metrics.answered(&method, status, db.now() - began);
        response
    }

    async fn dispatch(
        &self,
        mut head: Parts,
        body: Body,
        mut arrival: Arrival,
    ) -> Result<HttpResponse> {
        if is_sts(&head, &arrival.bucket) {
            return Box::pin(self.serve_sts(head, body, arrival)).await;
        }
        let (payload, query) = screen::check(&self.api, &mut head, &arrival)?;
        if is_form(&head) {
            let form = forms::serve((&self.api, &self.lasting_service), head, body, arrival);
            return Box::pin(form).await;
        }
        let copies = screen::copied_headers(&query);
        arrival.sent = Arc::new(Sent { headers: head.headers.clone(), query });
        access::note_token(header(&head.headers, sessions::TOKEN_HEADER));
        head.extensions.insert(arrival);
        self.verify_hashed_link(&mut head, &copies).await?;
        let service = &match copies.is_empty() {
            true => self.service.clone(),
            false => self.service_with(SKEW_SECONDS_MAX, copies),
        };
        let (body, rewritten) = match payload {
            Payload::Object => (body, None),
            Payload::Other => (body::read_document(&head, body).await?.into(), None),
            Payload::Xml | Payload::NewBucket => {
                let document = body::read_document(&head, body).await?;
                let rewritten = xml::rewrite(&document)?;
                if payload == Payload::NewBucket
                    && let Some(arrival) = head.extensions.get_mut::<Arrival>()
                {
                    let correct = rewritten.as_ref().map_or(&document[..], String::as_bytes);
                    arrival.bucket_tags = tags::of_creation(correct)?;
                }
                (document.into(), rewritten)
            }
        };
        let corrected = headers::correct(&head);
        let Some(mut corrected) = corrected.or_else(|| rewritten.as_ref().map(|_| head.clone()))
        else {
            return Ok(serve(service, head, body).await);
        };
        let (verified, answer) = Box::pin(replay::verify(service, head, body)).await;
        let Some(verified) = verified else { return Ok(answer) };
        replay::vouch(&mut corrected, verified);
        if let Some(document) = &rewritten {
            corrected.headers.insert(CONTENT_LENGTH, document.len().into());
        }
        let body = rewritten.map_or_else(|| answer.into_body(), Body::from);
        Ok(serve(service, corrected, body).await)
    }

    async fn serve_sts(
        &self,
        head: Parts,
        body: Body,
        mut arrival: Arrival,
    ) -> Result<HttpResponse> {
        // The signature of a link would not cover the parameters in the body.
        let query = head.uri.query().unwrap_or_default().to_owned();
        let authorization = header(&head.headers, "authorization").unwrap_or_default();
        let is_covered = authorization.starts_with("AWS4-") && !query.contains("Signature=");
        let why = "A request to STS needs signature version 4 in its Authorization header.";
        ensure(is_covered, Code::AccessDenied, why)?;
        arrival.sent = Arc::new(Sent { headers: head.headers.clone(), query: Pairs::new() });
        access::note_token(header(&head.headers, sessions::TOKEN_HEADER));
        let document = body::read_document(&head, body).await?;
        let (verified, refusal) =
            replay::verify(&self.service, head, document.clone().into()).await;
        let Some(verified) = verified else { return Ok(refusal) };
        let parameters = [query.as_bytes(), &document].map(form_urlencoded::parse);
        let parameters = parameters.into_iter().flat_map(|it| it.into_owned()).collect();
        sessions::serve(&self.api, &Credentials::new(arrival, verified.signer), parameters).await
    }

    /// If this fails, the library judges the link in its own way. Otherwise the hash stays in a
    /// header, and the body is checked against it as that of an unsigned request is.
    async fn verify_hashed_link(&self, head: &mut Parts, copies: &[String]) -> Result<()> {
        let Some(link) = HashedLink::of(head) else { return Ok(()) };
        if link.is_valid_at(self.api.namespace.now_ms().await?) {
            let hash = link.head.headers[links::HASH].clone();
            // Its age has just been checked, and the library would allow only 15 minutes.
            let service = self.service_with(u32::MAX, [copies, &[links::DATE.into()]].concat());
            let (verified, _) = Box::pin(replay::verify(&service, link.head, Body::empty())).await;
            if let Some(verified) = verified.filter(|it| it.signer.is_some()) {
                head.headers.insert(links::HASH, hash);
                replay::vouch(head, verified);
            }
        }
        Ok(())
    }

    async fn cors(&self, head: &Parts, bucket: &str) -> Option<HeaderMap> {
        let origin = header(&head.headers, "origin")?;
        let method = match head.method {
            Method::OPTIONS => header(&head.headers, "access-control-request-method")?,
            _ => head.method.as_str(),
        };
        let asked = header(&head.headers, "access-control-request-headers").unwrap_or_default();
        cors::allow(&self.api.namespace.bucket(bucket).await.ok()??, origin, method, asked)
    }
}

fn library(
    operations: &Operations,
    domains: &Domains,
    skew_seconds_max: u32,
    unsigned_headers: Vec<String>,
) -> S3Service {
    let mut config = S3Config::default();
    config.presigned_url_max_skew_time_secs = skew_seconds_max;
    config.unsigned_amz_header_allowlist = unsigned_headers;
    config.xml_max_body_size = body::DOCUMENT_BYTES_MAX;
    // boto3 signs links and forms with version 2 by default.
    config.enable_sig_v2 = true;
    // `screen` judges a request by its method and subresources, so `x-id` must not decide.
    config.operation_id_routing = false;
    // `body` checks the lengths, and whole objects pass through the route of `replay`.
    config.normalize_content_length = false;
    (config.put_object_max_size, config.custom_route_max_body_size) = (None, None);
    let mut builder = S3ServiceBuilder::new(operations.clone());
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    builder.set_host(domains.clone());
    builder.set_auth(operations.clone());
    builder.set_access(operations.clone());
    builder.set_route(operations.clone());
    builder.build()
}

impl Domains {
    fn bucket<'a>(&self, host: &'a str) -> Option<&'a str> {
        let name = host.split(':').next()?;
        let domains = self.0.get().into_iter().filter(|domain| name.ends_with(domain.as_str()));
        name.strip_suffix(domains.max_by_key(|domain| domain.len())?.as_str())?.strip_suffix('.')
    }

    /// The bucket and the key of a request, as the library finds them. Either may be empty.
    fn target(&self, head: &Parts) -> (String, String) {
        let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
        let path = path.strip_prefix('/').unwrap_or(&path);
        let (bucket, key) = match header(&head.headers, "host").and_then(|host| self.bucket(host)) {
            Some(bucket) => (bucket, path),
            None => path.split_once('/').unwrap_or((path, "")),
        };
        (bucket.to_owned(), key.to_owned())
    }
}

impl S3Host for Domains {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(match self.bucket(host) {
            Some(bucket) => VirtualHost::new(host).with_bucket(bucket),
            None => VirtualHost::new(host),
        })
    }
}

async fn serve(service: &S3Service, head: Parts, body: Body) -> HttpResponse {
    service.call(HttpRequest::from_parts(head, body)).await.unwrap_or_else(failed)
}

/// The bytes of an object are a stream, so they are never taken for a document.
fn correct_document(response: &mut HttpResponse, request_id: u64) {
    let error = response.body().bytes().filter(|_| response.status().as_u16() >= 400);
    if let Some(fields) = error.as_ref().and_then(|it| it.strip_suffix(b"</Error>")) {
        let end = format!("<RequestId>{request_id}</RequestId></Error>");
        *response.body_mut() = [fields, end.as_bytes()].concat().into();
    }
    if let Some(OwnDocument(document)) = response.extensions_mut().remove() {
        *response.body_mut() = document.into();
    }
    if let Some(escaped) = response.body().bytes().and_then(|it| xml::escape_controls(&it)) {
        *response.body_mut() = escaped.into();
    }
}

fn is_sts(head: &Parts, bucket: &str) -> bool {
    head.method == Method::POST && bucket.is_empty() && !is_form(head)
}

fn is_form(head: &Parts) -> bool {
    let kind = header(&head.headers, "content-type").unwrap_or_default();
    head.method == Method::POST && kind.to_ascii_lowercase().starts_with("multipart/form-data")
}

pub fn failed(error: impl std::fmt::Debug) -> HttpResponse {
    tracing::error!(?error, "an S3 answer cannot be written");
    let mut response = HttpResponse::default();
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    response
}
