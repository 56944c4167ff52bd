//! Receives bodies, and verifies their length and digests before anything refers to them.

use super::access::who;
use super::{Api, header};
use crate::checksum::{Algorithm, Checksum, Fields, Hasher};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::objects::Download;
use crate::namespace::{Content, Object};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use base::base64;
use bytes::Bytes;
use chunks::{Redundancy, Writer, Written};
use futures_util::{Stream, StreamExt};
use kit::hex;
use kit::resources::memory::{self, Charge};
use kit::resources::{Interrupt, compute};
use md5::{Digest, Md5};
use s3s::dto::StreamingBlob;
use s3s::{Body, S3Request, StdError, TrailingHeaders};
use std::time::Duration;

/// A body up to this size is stored in its object's row.
pub const INLINE_BYTES_MAX: u64 = 16 << 10;
/// The limit of an XML or JSON body. Completing 10,000 parts takes about 2 MiB.
pub const DOCUMENT_BYTES_MAX: usize = 4 << 20;
const UPLOAD_BYTES_MAX: u64 = 5 << 30;
/// How much memory a parsed document takes for each of its bytes, and about how much work.
const COPIES_OF_DOCUMENTS: usize = 12;
const WORK_PER_BYTE: usize = 10;
/// The most that an upload holds while its stripes are being written.
const BUFFERED_BYTES_MAX: usize = 12 << 20;
/// How long a client may pause within a body.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The length and the digests that a request declares for its body.
#[derive(Default)]
pub struct Expected {
    pub length: u64,
    md5: Option<[u8; 16]>,
    /// In hexadecimal, unless the library checks it as part of the signature.
    sha256: Option<String>,
    pub algorithm: Option<Algorithm>,
    checksum: Option<Checksum>,
    /// Where the checksum will arrive, if it follows the body.
    trailers: Option<TrailingHeaders>,
}

/// Hashes bytes, and keeps them in memory or writes them to a blob.
pub struct Sink {
    md5: Md5,
    checksum: Option<Hasher>,
    redundancy: Redundancy,
    inline: Vec<u8>,
    writer: Option<Writer>,
    charge: Charge,
}

/// A whole body, whose last bytes may have yet to reach the disks.
pub struct Unsynced {
    pub sink: Sink,
    /// The digests that it must have.
    pub md5: Option<[u8; 16]>,
    pub checksum: Option<Checksum>,
}

/// Bytes that are durable or inline, and that no row names yet.
pub struct Received {
    pub md5: [u8; 16],
    pub checksum: Option<Checksum>,
    pub content: Content,
    pub blob: Option<Written>,
}

impl Expected {
    /// Reads the headers of an upload. The library has taken the digests out of them.
    pub fn from_request<T>(
        request: &S3Request<T>,
        md5: Option<&str>,
        fields: Fields,
    ) -> Result<Expected> {
        let headers = &request.headers;
        let sha256 = header(headers, "x-amz-content-sha256").unwrap_or_default();
        let is_framed = sha256.starts_with("STREAMING-");
        let why = "A body in aws-chunked framing needs signature version 4 in the header.";
        let is_announced = is_framed || headers.contains_key("x-amz-decoded-content-length");
        let earlier = || who(request).arrival.verified?.trailers;
        let trailers = request.trailing_headers.clone().or_else(earlier);
        ensure(is_announced == trailers.is_some(), Code::InvalidRequest, why)?;
        let given = Checksum::take(fields)?;
        let checksum = given.map(|it| Checksum::parse(it.algorithm, &it.value)).transpose()?;
        let trailer = header(headers, "x-amz-trailer").map(str::to_ascii_lowercase);
        let trailer = trailer.map(|it| Algorithm::parse(it.trim_start_matches("x-amz-checksum-")));
        let trailer = trailer.transpose()?;
        let why = "x-amz-trailer needs aws-chunked framing, and no other checksum.";
        ensure(trailer.is_none() || is_framed && checksum.is_none(), Code::InvalidRequest, why)?;
        let algorithm = trailer.or(checksum.as_ref().map(|checksum| checksum.algorithm));
        let announced = header(headers, "x-amz-sdk-checksum-algorithm").map(Algorithm::parse);
        let why = "The checksum that x-amz-sdk-checksum-algorithm announces is missing.";
        let is_given = announced.transpose()?.is_none_or(|announced| Some(announced) == algorithm);
        ensure(is_given, Code::InvalidRequest, why)?;
        let length = declared_length(headers)?;
        ensure_size(length)?;
        Ok(Expected {
            length,
            md5: md5.map(parse_md5).transpose()?,
            sha256: (sha256.len() == 64 && request.region.is_none()).then(|| sha256.to_owned()),
            algorithm,
            checksum,
            trailers: trailers.filter(|_| trailer.is_some()),
        })
    }

    /// Reads a body into `sink`, and fails unless it has the declared length and SHA-256.
    pub async fn receive(
        self,
        api: &Api,
        body: Option<StreamingBlob>,
        mut sink: Sink,
    ) -> Result<Unsynced> {
        let mut body = body.map_or_else(Body::empty, Body::from);
        let mut sha256 = self.sha256.as_ref().map(|_| Algorithm::Sha256.hasher());
        let mut left = self.length;
        while let Some(bytes) = next(&mut body).await? {
            left = left.checked_sub(bytes.len() as u64).ok_or_else(incomplete)?;
            api.metrics.received.add(bytes.len() as u64);
            sha256.iter_mut().for_each(|hasher| hasher.update(&bytes));
            sink.write(&bytes).await?;
        }
        if left > 0 {
            return Err(incomplete());
        }
        if let Some((expected, hasher)) = self.sha256.zip(sha256) {
            check_sha256(&expected, hasher)?;
        }
        let mut expected = self.checksum;
        if let Some((trailers, algorithm)) = self.trailers.zip(self.algorithm) {
            let trailers = trailers.take().unwrap_or_default();
            let why = "The trailer that x-amz-trailer announces is missing.";
            let missing = || Error::custom(StatusCode::BAD_REQUEST, "MalformedTrailerError", why);
            let value = header(&trailers, &algorithm.header()).ok_or_else(missing)?;
            expected = Some(Checksum::parse(algorithm, value)?);
        }
        Ok(Unsynced { sink, md5: self.md5, checksum: expected })
    }
}

impl Unsynced {
    pub fn is_inline(&self) -> bool {
        self.sink.writer.is_none()
    }

    /// Waits until the bytes are durable, and fails unless they have their digests.
    pub async fn finish(self) -> Result<Received> {
        let received = self.sink.finish().await?;
        check_md5(self.md5, received.md5)?;
        check_checksum(self.checksum.as_ref(), received.checksum.as_ref()).map(|()| received)
    }
}

impl Sink {
    pub async fn new(
        api: &Api,
        redundancy: Redundancy,
        is_inline: bool,
        algorithm: Option<Algorithm>,
    ) -> Result<Sink> {
        let chunks = &api.namespace.chunks;
        let writer = match is_inline {
            true => chunks.ensure_room().await.map(|()| None)?,
            false => Some(chunks.writer(redundancy).await?),
        };
        let checksum = algorithm.map(Algorithm::hasher);
        Ok(Sink {
            md5: Md5::new(),
            checksum,
            redundancy,
            inline: Vec::new(),
            writer,
            charge: Charge::default(),
        })
    }

    /// Takes its bytes from another object.
    pub async fn copy(mut self, mut download: Download) -> Result<Received> {
        while let Some(bytes) = download.next().await? {
            self.write(&bytes).await?;
        }
        self.finish().await
    }

    /// Stores bytes that precede the body, and that its digests do not cover.
    pub async fn prepend(&mut self, mut download: Download) -> Result<()> {
        while let Some(bytes) = download.next().await? {
            self.store(&bytes).await?;
        }
        Ok(())
    }

    pub async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.md5.update(bytes);
        self.checksum.iter_mut().for_each(|hasher| hasher.update(bytes));
        self.store(bytes).await
    }

    async fn store(&mut self, bytes: &[u8]) -> Result<()> {
        self.charge.grow_async(bytes.len().min(BUFFERED_BYTES_MAX - self.charge.bytes())).await?;
        match &mut self.writer {
            Some(writer) => writer.write(bytes).await?,
            None => self.inline.extend_from_slice(bytes),
        }
        Ok(())
    }

    async fn finish(self) -> Result<Received> {
        let blob = match self.writer {
            Some(writer) => Some(writer.finish().await?),
            None => None,
        };
        let content = match &blob {
            Some(blob) => Content::Blobs(self.redundancy, vec![blob.extent()]),
            None => Content::Inline(self.inline.into()),
        };
        let checksum = self.checksum.map(Hasher::finish);
        Ok(Received { md5: self.md5.finalize().into(), checksum, content, blob })
    }
}

impl Received {
    /// An object with these bytes and nothing else.
    pub fn object(&self) -> Object {
        let (checksum, content) = (self.checksum.clone(), self.content.clone());
        Object { etag: hex(&self.md5), checksum, content, ..Object::default() }
    }
}

/// The length of a body without its framing.
pub fn declared_length(headers: &HeaderMap) -> Result<u64> {
    let length = header(headers, "x-amz-decoded-content-length");
    let length = length.or(header(headers, "content-length")).and_then(|text| text.parse().ok());
    length.ok_or_else(|| Error::new(Code::MissingContentLength, "Content-Length is missing."))
}

pub fn ensure_size(length: u64) -> Result<()> {
    let why = "One request may store 5 GiB. Use a multipart upload for a larger object.";
    ensure(length <= UPLOAD_BYTES_MAX, Code::EntityTooLarge, why)
}

/// Reads an XML or JSON body and verifies its digests, which the library does not.
pub async fn read_document(head: &Parts, body: Body) -> Result<Bytes> {
    let sha256 = header(&head.headers, "x-amz-content-sha256").unwrap_or_default();
    if sha256.starts_with("STREAMING-") {
        return Err(Error::not_implemented("aws-chunked framing for bodies other than objects"));
    }
    let bytes = read_all(body, DOCUMENT_BYTES_MAX).await?;
    memory::hold(COPIES_OF_DOCUMENTS * bytes.len()).await?;
    let hash = |algorithm: Algorithm| {
        let mut hasher = algorithm.hasher();
        hasher.update(&bytes);
        hasher
    };
    // A read has no body, and some clients send the hash of the object with it.
    if sha256.len() == 64 && !head.method.is_safe() {
        check_sha256(sha256, hash(Algorithm::Sha256))?;
    }
    let md5 = header(&head.headers, "content-md5").map(parse_md5).transpose()?;
    check_md5(md5, Md5::digest(&bytes).into())?;
    // When an upload is completed, the checksum header is that of the object.
    if !head.uri.query().is_some_and(|query| query.contains("uploadId=")) {
        for algorithm in Algorithm::ALL {
            if let Some(value) = header(&head.headers, &algorithm.header()) {
                let expected = Checksum::parse(algorithm, value)?;
                check_checksum(Some(&expected), Some(&hash(algorithm).finish()))?;
            }
        }
    }
    Ok(bytes)
}

async fn read_all(mut body: Body, limit: usize) -> Result<Bytes> {
    let mut all = Vec::new();
    let mut charge = Charge::default();
    while let Some(bytes) = next_in_time(&mut body, &charge, all.len()).await? {
        let why = "The request's body is longer than 4 MiB.";
        ensure(all.len() + bytes.len() <= limit, Code::MaxMessageLengthExceeded, why)?;
        charge.grow_async(bytes.len()).await?;
        all.extend_from_slice(&bytes);
    }
    charge.keep();
    // Hashing and parsing follow.
    compute::expect(WORK_PER_BYTE * all.len()).await;
    Ok(all.into())
}

/// The same as [`next`], with the deadline of a client that has not logged in.
pub async fn next_in_time(
    body: &mut Body,
    charge: &Charge,
    received: usize,
) -> Result<Option<Bytes>> {
    let time = charge.anonymous_time_left(received).unwrap_or(PAUSE_MAX);
    tokio::time::timeout(time, next(body)).await.map_err(|_| Error::from(Interrupt::TimedOut))?
}

/// The next bytes of a body.
pub async fn next(
    body: &mut (impl Stream<Item = Result<Bytes, StdError>> + Unpin),
) -> Result<Option<Bytes>> {
    let stalled = |_| Error::new(Code::RequestTimeout, "No bytes of the body came for a minute.");
    let next = tokio::time::timeout(PAUSE_MAX, body.next()).await.map_err(stalled)?;
    // The library's error types are private, so their texts tell them apart.
    next.transpose().map_err(|error| match error.to_string() {
        text if text.contains("Sha256Mismatch") => sha256_mismatch(),
        text if text.contains("SignatureMismatch") => {
            Error::new(Code::SignatureDoesNotMatch, "The signature of a chunk is wrong.")
        }
        _ => incomplete(),
    })
}

pub fn parse_md5(text: &str) -> Result<[u8; 16]> {
    let md5 = base64::decode(text).and_then(|bytes| bytes.try_into().ok());
    md5.ok_or_else(|| Error::new(Code::InvalidDigest, "Content-MD5 is not the base64 of 16 bytes."))
}

fn check_md5(expected: Option<[u8; 16]>, actual: [u8; 16]) -> Result<()> {
    let why = "The body does not match Content-MD5.";
    ensure(expected.is_none_or(|expected| expected == actual), Code::BadDigest, why)
}

fn check_checksum(expected: Option<&Checksum>, actual: Option<&Checksum>) -> Result<()> {
    let why = "The body does not match its checksum.";
    ensure(expected.is_none() || expected == actual, Code::BadDigest, why)
}

fn check_sha256(expected: &str, hasher: Hasher) -> Result<()> {
    let actual = hex(&base64::decode(&hasher.finish().value).unwrap_or_default());
    if actual.eq_ignore_ascii_case(expected) { Ok(()) } else { Err(sha256_mismatch()) }
}

fn sha256_mismatch() -> Error {
    let why = "The body does not match x-amz-content-sha256.";
    Error::custom(StatusCode::BAD_REQUEST, "XAmzContentSHA256Mismatch", why)
}

fn incomplete() -> Error {
    Error::new(Code::IncompleteBody, "The body does not have the length that was announced.")
}
