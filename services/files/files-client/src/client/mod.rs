//! A blocking client for files.
//!
//! It speaks S3 on a node's HTTP port, below `/v1/files/s3`, with the login of the command line. It
//! therefore needs neither an access key nor an S3 listener. A request that fails because a node is
//! unavailable is repeated for a minute, on the other endpoints too.

pub(crate) mod lease;
mod pins;
mod reader;
mod url;
mod writer;
mod xml;

pub use reader::Reader;
pub use url::Url;
pub use writer::{Expected, Writer};

use axum::http::{self, Method, header};
use base::Backoff;
use bytes::Bytes;
use kit::cli::report::{Exit, Failed};
use kit::cli::{Session, escape};
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// The most objects that one [rename](Client::rename) moves.
pub const RENAMES_MAX: usize = 1_000;
/// For how long a request is repeated.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// What a request gets beyond `--timeout`, as it may carry many megabytes.
const TRANSFER_TIME: Duration = Duration::from_secs(60);

const METADATA_PREFIX: &str = "x-amz-meta-";
const COPY_SOURCE: header::HeaderName = header::HeaderName::from_static("x-amz-copy-source");
const WRITE_OFFSET: header::HeaderName =
    header::HeaderName::from_static("x-amz-write-offset-bytes");
const KEEP_ATTRIBUTES: header::HeaderName =
    header::HeaderName::from_static("x-underpin-keep-attributes");
const SUPERSEDE: header::HeaderName =
    header::HeaderName::from_static("x-underpin-supersede-version");

/// A connection to the cluster's files. Clones share their connections, also between threads.
#[derive(Clone)]
pub struct Client {
    session: Arc<dyn Session>,
    /// Whether any node has answered. A wrong endpoint should fail at once.
    reached: Arc<AtomicBool>,
    guard: Option<Arc<Guard>>,
}

/// Says why nothing may be changed now.
type Guard = dyn Fn() -> std::result::Result<(), String> + Send + Sync;

/// An object's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Object {
    /// Its key.
    pub key: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its entity tag, with the quotes.
    pub etag: String,
    /// When it was written: in ISO 8601 from a listing, as an HTTP date from [`Client::head`].
    pub modified: String,
    /// Its user-defined metadata, which a listing does not have.
    pub metadata: Metadata,
}

/// User-defined metadata, by names without `x-amz-meta-`.
pub type Metadata = BTreeMap<String, String>;

/// One page of a listing.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Objects, in the order of their keys.
    pub objects: Vec<Object>,
    /// Prefixes that end in `/`, if the listing is not recursive.
    pub folders: Vec<String>,
    /// What continues the listing.
    pub next: Option<String>,
}

/// Why a request failed.
#[derive(Clone, Debug)]
pub struct Error {
    /// The exit code that fits it.
    pub exit: Exit,
    /// S3's error code, such as `NoSuchKey`. It is empty if there was no answer.
    pub code: String,
    /// The whole message.
    pub message: String,
    /// Whether an earlier try of the request may have taken effect.
    repeated: bool,
}

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

struct Request<'a> {
    method: Method,
    url: &'a Url,
    /// The route below `/v1/files` that takes the bucket, unless it is a request of S3.
    route: Option<&'static str>,
    query: String,
    headers: Vec<(header::HeaderName, String)>,
    body: Bytes,
}

impl Client {
    /// A client that sends its requests through `session`.
    pub fn new(session: Arc<dyn Session>) -> Client {
        Client { session, reached: Arc::default(), guard: None }
    }

    /// A client that asks `guard` before each try of a request that changes something.
    pub(crate) fn guarded(self, guard: Arc<Guard>) -> Client {
        Client { guard: Some(guard), ..self }
    }

    /// Fails if its guard allows no change now.
    pub(crate) fn check_guard(&self) -> Result<()> {
        let verdict = self.guard.as_ref().map_or(Ok(()), |guard| guard());
        verdict.map_err(|why| Error::new(Exit::No, "", why))
    }

    /// The names of all buckets.
    pub fn buckets(&self) -> Result<Vec<String>> {
        let answer = self.text(&Request::new(Method::GET, &Url::default()))?;
        Ok(xml::elements(&answer, "Bucket").map(|bucket| xml::text(bucket, "Name")).collect())
    }

    /// Creates the bucket of `url`.
    pub fn create_bucket(&self, url: &Url) -> Result<()> {
        self.send(&Request::new(Method::PUT, &url.with_key(""))).map(drop)
    }

    /// Deletes the bucket of `url`, which must be empty.
    pub fn delete_bucket(&self, url: &Url) -> Result<()> {
        self.delete(&url.with_key(""))
    }

    /// Up to 1,000 entries whose keys begin with that of `prefix`.
    pub fn list(&self, prefix: &Url, recursive: bool, next: Option<&str>) -> Result<Page> {
        let mut query = format!("list-type=2&encoding-type=url&prefix={}", escape(&prefix.key));
        query.extend((!recursive).then_some("&delimiter=%2F"));
        query.extend(next.map(|token| format!("&continuation-token={}", escape(token))));
        let answer = self.text(&Request::new(Method::GET, &prefix.with_key("")).query(query))?;
        let object = |entry: &str| Object {
            key: url::unescape(&xml::text(entry, "Key")),
            size: xml::text(entry, "Size").parse().unwrap_or(0),
            etag: xml::text(entry, "ETag"),
            modified: xml::text(entry, "LastModified"),
            metadata: Metadata::new(),
        };
        let folder = |entry: &str| url::unescape(&xml::text(entry, "Prefix"));
        Ok(Page {
            objects: xml::elements(&answer, "Contents").map(object).collect(),
            folders: xml::elements(&answer, "CommonPrefixes").map(folder).collect(),
            next: Some(xml::text(&answer, "NextContinuationToken")).filter(|it| !it.is_empty()),
        })
    }

    /// The first two keys that begin with that of `prefix`: enough to tell whether a folder exists,
    /// and whether it has more than its own marker.
    pub fn first_keys(&self, prefix: &Url) -> Result<Vec<String>> {
        let query =
            format!("list-type=2&encoding-type=url&max-keys=2&prefix={}", escape(&prefix.key));
        let answer = self.text(&Request::new(Method::GET, &prefix.with_key("")).query(query))?;
        let key = |entry: &str| url::unescape(&xml::text(entry, "Key"));
        Ok(xml::elements(&answer, "Contents").map(key).collect())
    }

    /// All objects whose keys begin with that of `prefix`. Pages are fetched as they are needed.
    pub fn objects(&self, prefix: &Url) -> impl Iterator<Item = Result<Object>> + use<> {
        let (client, prefix) = (self.clone(), prefix.clone());
        let mut position = Some(None::<String>);
        let pages = std::iter::from_fn(move || {
            let page = client.list(&prefix, true, position.take()?.as_deref());
            position = page.as_ref().ok().and_then(|page| page.next.clone()).map(Some);
            Some(page)
        });
        pages.flat_map(|page| match page {
            Ok(page) => page.objects.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        })
    }

    /// An object's metadata, if it exists.
    pub fn head(&self, url: &Url) -> Result<Option<Object>> {
        let response = match self.send(&Request::new(Method::HEAD, url)) {
            Err(error) if error.is_not_found() => return Ok(None),
            response => response?,
        };
        let value = |name| header_text(&response, name);
        let entry = |name: &header::HeaderName| {
            Some((name.as_str().strip_prefix(METADATA_PREFIX)?.to_owned(), value(name.clone())))
        };
        Ok(Some(Object {
            key: url.key.clone(),
            size: value(header::CONTENT_LENGTH).parse().unwrap_or(0),
            etag: value(header::ETAG),
            modified: value(header::LAST_MODIFIED),
            metadata: response.headers().keys().filter_map(entry).collect(),
        }))
    }

    /// The nodes that store parts of a range that is not empty, each with its number of bytes. A
    /// small object has none, because it is stored with its metadata.
    pub fn locate(&self, url: &Url, range: Range<u64>) -> Result<Vec<(u64, u64)>> {
        let nodes = header::HeaderName::from_static("x-underpin-nodes");
        let mut request = Request::new(Method::HEAD, url);
        request.headers.push((header::RANGE, format!("bytes={}-{}", range.start, range.end - 1)));
        request.headers.push((nodes.clone(), "true".into()));
        let pair = |text: &str| {
            let (node, bytes) = text.split_once('=')?;
            node.parse().ok().zip(bytes.parse().ok())
        };
        Ok(header_text(&self.send(&request)?, nodes).split(',').filter_map(pair).collect())
    }

    /// A whole object, in memory.
    pub fn get(&self, url: &Url) -> Result<Bytes> {
        Ok(self.send(&Request::new(Method::GET, url))?.into_body())
    }

    /// A range of an object. With an `etag`, it fails if the object has been replaced.
    pub fn get_range(&self, url: &Url, range: Range<u64>, etag: Option<&str>) -> Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let mut request = Request::new(Method::GET, url);
        request.headers.push((header::RANGE, format!("bytes={}-{}", range.start, range.end - 1)));
        request.headers.extend(etag.map(|etag| (header::IF_MATCH, etag.to_owned())));
        match self.send(&request) {
            Ok(response) => Ok(response.into_body()),
            Err(error) if error.code == "PreconditionFailed" => {
                Err(Error { message: format!("{url} changed while it was being read"), ..error })
            }
            Err(error) => Err(error),
        }
    }

    /// Writes an object with one request. [`Writer`] takes objects of any size.
    pub fn put(&self, url: &Url, body: impl Into<Bytes>) -> Result<()> {
        self.send(&Request::new(Method::PUT, url).body(body)).map(drop)
    }

    /// Adds bytes and metadata to an object that has this entity tag and size, and returns its new
    /// tag. Returns `None` if the cluster cannot append to it.
    pub(crate) fn append(
        &self,
        url: &Url,
        (expected, size): (&Expected, u64),
        metadata: &Metadata,
        body: Vec<u8>,
    ) -> Result<Option<String>> {
        let mut request = Request::new(Method::PUT, url).metadata(metadata)?.body(body);
        request
            .headers
            .extend(expected.headers().into_iter().chain([(WRITE_OFFSET, size.to_string())]));
        match self.send(&request) {
            Err(error)
                if matches!(&*error.code, "NotImplemented" | "TooManyParts") && !error.repeated =>
            {
                Ok(None)
            }
            response => Ok(Some(header_text(&response?, header::ETAG))),
        }
    }

    /// Copies an object inside the cluster.
    pub fn copy(&self, from: &Url, to: &Url) -> Result<()> {
        let mut request = Request::new(Method::PUT, to);
        request.headers.push((COPY_SOURCE, from.path()));
        self.send(&request).map(drop)
    }

    /// Adds metadata to an object that has this entity tag, and returns the tag that it has then.
    pub fn add_metadata(&self, url: &Url, etag: &str, metadata: &Metadata) -> Result<String> {
        let mut request = Request::new(Method::PUT, url).metadata(metadata)?;
        request.headers.push((COPY_SOURCE, url.path()));
        request.headers.push((header::IF_MATCH, etag.to_owned()));
        request.headers.push((KEEP_ATTRIBUTES, "true".into()));
        Ok(xml::text(&self.text(&request)?, "ETag"))
    }

    /// Deletes an object that has been copied, unless it no longer has this entity tag.
    pub fn delete_unchanged(&self, url: &Url, etag: &str) -> Result<()> {
        let mut request = Request::new(Method::DELETE, url);
        request.headers.push((header::IF_MATCH, etag.to_owned()));
        match self.send(&request) {
            Err(error) if error.code == "PreconditionFailed" => {
                let message = format!("{url} changed while it was being moved, so it stays");
                Err(Error { message, ..error })
            }
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }

    /// Deletes an object, if it exists.
    pub fn delete(&self, url: &Url) -> Result<()> {
        self.send(&Request::new(Method::DELETE, url)).map(drop)
    }

    /// Gives objects in the bucket of `bucket` other keys, all or none. Each pair is a source and a
    /// target. The last source must not be a target too.
    pub fn rename(&self, bucket: &Url, keys: &[(String, String)], overwrite: bool) -> Result<()> {
        let Some((source, target)) = keys.last() else { return Ok(()) };
        let renames: Vec<_> =
            keys.iter().map(|(from, to)| json!({"from": from, "to": to})).collect();
        let body = json!({"renames": renames, "overwrite": overwrite}).to_string();
        let root = bucket.with_key("");
        let exists = |key: &str| Ok(self.head(&bucket.with_key(key))?.is_some());
        match self.send(&Request::new(Method::POST, &root).query("renameObjects").body(body)) {
            Err(error) if error.repeated && !exists(source)? && exists(target)? => Ok(()),
            result => result.map(drop),
        }
    }

    /// Aborts the multipart uploads whose keys begin with that of `prefix`.
    pub fn abort_uploads(&self, prefix: &Url) -> Result<()> {
        let query = format!("uploads&encoding-type=url&prefix={}", escape(&prefix.key));
        let root = prefix.with_key("");
        loop {
            let answer = self.text(&Request::new(Method::GET, &root).query(&query))?;
            for upload in xml::elements(&answer, "Upload") {
                let url = prefix.with_key(url::unescape(&xml::text(upload, "Key")));
                self.abort_upload(&url, &xml::text(upload, "UploadId"))?;
            }
            if xml::text(&answer, "IsTruncated") != "true" {
                return Ok(());
            }
        }
    }

    fn abort_upload(&self, url: &Url, upload: &str) -> Result<()> {
        let request =
            Request::new(Method::DELETE, url).query(format!("uploadId={}", escape(upload)));
        match self.send(&request) {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }

    fn text(&self, request: &Request) -> Result<String> {
        Ok(String::from_utf8_lossy(self.send(request)?.body()).into_owned())
    }

    fn send(&self, request: &Request) -> Result<http::Response<Bytes>> {
        let (began, mut backoff, mut repeated) =
            (Instant::now(), Backoff::millis(20, 1_000), false);
        loop {
            let error = match self.send_once(request) {
                Ok(response) => return Ok(response),
                Err(error) => Error { repeated, ..error },
            };
            let passing = error.is_passing();
            if !passing || !self.reached.load(Ordering::Relaxed) || began.elapsed() > RETRY_MAX {
                return Err(error);
            }
            std::thread::sleep(backoff.advance());
            repeated = true;
        }
    }

    fn send_once(&self, request: &Request) -> Result<http::Response<Bytes>> {
        let Request { method, url, route, query, headers, body } = request;
        if !method.is_safe() && route.is_none() {
            self.check_guard()?;
        }
        let separator = if query.is_empty() { "" } else { "?" };
        let path = route.map_or_else(
            || format!("s3{}", url.path()),
            |route| format!("{route}/{}", escape(&url.bucket)),
        );
        let target = format!("/v1/files/{path}{separator}{query}");
        let mut built = http::Request::builder().method(method).uri(target);
        for (name, value) in headers {
            built = built.header(name, value.as_bytes());
        }
        let built = built.header(header::CONTENT_LENGTH, body.len()).body(body.clone());
        let built = built.map_err(|why| Error::new(Exit::Usage, "", format!("{url}: {why}")))?;
        let response = self.session.send(built, TRANSFER_TIME).map_err(|failed| {
            let tried = failed.lines.iter().filter(|(label, _)| *label == "tried");
            let message = tried.fold(failed.what, |all, (_, line)| format!("{all}; {line}"));
            Error::new(failed.exit, "", message)
        })?;
        self.reached.store(true, Ordering::Relaxed);
        // S3 may report the failure of a long request after it has sent the status 200.
        let late_failure = *method != Method::GET && xml::is_error(response.body());
        if response.status().is_success() && !late_failure {
            return Ok(response);
        }
        Err(Error::of_response(url, &response))
    }
}

impl<'a> Request<'a> {
    fn new(method: Method, url: &'a Url) -> Request<'a> {
        Request {
            method,
            url,
            route: None,
            query: String::new(),
            headers: Vec::new(),
            body: Bytes::new(),
        }
    }

    fn query(self, query: impl Into<String>) -> Request<'a> {
        Request { query: query.into(), ..self }
    }

    fn metadata(mut self, metadata: &Metadata) -> Result<Request<'a>> {
        for (name, value) in metadata {
            let wrong = |_| Error::new(Exit::Usage, "", format!("{name:?} cannot name metadata"));
            let name = format!("{METADATA_PREFIX}{name}").parse().map_err(wrong)?;
            self.headers.push((name, value.clone()));
        }
        Ok(self)
    }

    fn body(self, body: impl Into<Bytes>) -> Request<'a> {
        Request { body: body.into(), ..self }
    }
}

impl Error {
    /// Whether the bucket, the object or the upload does not exist.
    pub fn is_not_found(&self) -> bool {
        self.code.starts_with("NoSuch") || self.code == "404"
    }

    /// Whether the request, or an earlier try of it, may have taken effect.
    pub fn is_in_doubt(&self) -> bool {
        self.repeated || self.exit == Exit::Unknown
    }

    /// Whether a later try may succeed.
    pub(crate) fn is_passing(&self) -> bool {
        matches!(self.exit, Exit::Unavailable | Exit::Unknown)
    }

    fn new(exit: Exit, code: &str, message: String) -> Error {
        Error { exit, code: code.to_owned(), message, repeated: false }
    }

    fn of_response(url: &Url, response: &http::Response<Bytes>) -> Error {
        let (status, body) = (response.status(), String::from_utf8_lossy(response.body()));
        let exit = match status.as_u16() {
            401 | 403 => Exit::Denied,
            404 | 501 | 507 => Exit::No,
            409 | 412 => Exit::Conflict,
            400..=499 => Exit::Usage,
            503 => Exit::Unavailable,
            _ => Exit::Unknown,
        };
        match (xml::text(&body, "Code"), xml::text(&body, "Message")) {
            (code, _) if code.is_empty() => {
                Error::new(exit, status.as_str(), format!("{url}: {status} {}", body.trim()))
            }
            (code, message) => Error::new(exit, &code, format!("{url}: {message} ({code})")),
        }
    }
}

fn header_text(response: &http::Response<Bytes>, name: header::HeaderName) -> String {
    let value = response.headers().get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().to_owned()
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::other(error)
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        let failed = Failed::new(error.exit, error.message);
        match &*error.code {
            "NoSuchBucket" => failed.help("`underpin fs mb s3://NAME` creates a bucket"),
            _ => failed,
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client")
    }
}
