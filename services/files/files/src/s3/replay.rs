//! Lets the library serve a corrected request instead of the one that the client signed.
//!
//! A correction would break the signature. So the library first gets the original, and stops at
//! our route once it has verified the signature. It then gets the corrected request without any
//! signature, and with the signer in its [`Arrival`].

use super::front::{Arrival, failed};
use super::screen;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{Extensions, Uri};
use s3s::service::S3Service;
use s3s::{Body, HttpRequest, HttpResponse, S3Request, S3Response, TrailingHeaders};

/// Marks a request of which only the signature is to be verified.
#[derive(Clone)]
struct VerifyOnly;

/// What the library has learned from a signature that it accepts.
#[derive(Clone, Debug)]
pub struct Verified {
    /// The access key, unless the request is not signed.
    pub signer: Option<String>,
    /// Where the trailers of a body in `aws-chunked` framing will arrive.
    pub trailers: Option<TrailingHeaders>,
}

/// Verifies a request's signature. The answer is a refusal, or else it has the request's body,
/// which the library verifies and frees of its framing while it is read.
pub async fn verify(
    service: &S3Service,
    mut head: Parts,
    body: Body,
) -> (Option<Verified>, HttpResponse) {
    head.extensions.insert(VerifyOnly);
    let mut answer = service.call(HttpRequest::from_parts(head, body)).await.unwrap_or_else(failed);
    (answer.extensions_mut().remove(), answer)
}

/// Replaces a request's signature by the outcome of its verification.
pub fn vouch(head: &mut Parts, verified: Verified) {
    let arrival = head.extensions.get_mut::<Arrival>().expect("the front adds it");
    arrival.verified.get_or_insert(verified);
    head.headers.remove(AUTHORIZATION);
    head.uri = without(&head.uri, screen::is_signature);
}

/// Whether a request comes from [`verify`].
pub fn is_verification(extensions: &Extensions) -> bool {
    extensions.get::<VerifyOnly>().is_some()
}

/// The answer to such a request, whose signature the library has accepted.
pub fn verified(request: S3Request<Body>) -> S3Response<Body> {
    let signer = request.credentials.map(|it| it.access_key);
    let mut response = S3Response::new(request.input);
    response.extensions.insert(Verified { signer, trailers: request.trailing_headers });
    response
}

/// An address without some of its query parameters.
pub fn without(uri: &Uri, is_dropped: fn(&str) -> bool) -> Uri {
    let is_kept =
        |pair: &&str| form_urlencoded::parse(pair.as_bytes()).all(|(name, _)| !is_dropped(&name));
    let query = Vec::from_iter(uri.query().unwrap_or_default().split('&').filter(is_kept));
    let target = format!("{}?{}", uri.path(), query.join("&"));
    target.trim_end_matches('?').parse().unwrap_or_else(|_| uri.clone())
}
