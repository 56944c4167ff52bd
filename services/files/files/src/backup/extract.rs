//! `underpin restore --only files:BUCKET[/PREFIX]`.
//!
//! The current version of each saved object is uploaded through S3. Blobs do not come in the order
//! of their objects, so they wait in a temporary file. An object that the cluster has is left alone,
//! so a repeated restore continues an interrupted one.

use super::{BACKUP, Piece, RETRY_MAX};
use crate::namespace::acl::Acl;
use crate::namespace::rows::Row;
use crate::namespace::{Bucket, Content, FILES, Head, Object, head_key};
use crate::routes::STORED_PREFIX;
use crate::s3::headers::STORED;
use axum::http::{self, HeaderMap, Method as Verb, StatusCode, header};
use base::{Bytes, base64};
use chunks::BlobId;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed, say};
use kit::extract::{Kind, Method, Reader, Request};
use kit::hex;
use md5::{Digest, Md5};
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

/// A larger object is uploaded in parts of at least this size.
const PART_BYTES: u64 = 16 << 20;
const PARTS_MAX: u64 = 10_000;
/// How many keys a failure names.
const NAMED_MAX: usize = 20;
const REPORT_AFTER: Duration = Duration::from_secs(5);

pub const EXTRACT: Kind = Kind {
    name: "files",
    forms: "BUCKET[/PREFIX]",
    buckets: &[FILES],
    block_kind: Some(BACKUP.block_kind),
    begin,
};

type Headers = Vec<(String, String)>;

struct Extraction {
    request: Request,
    has_bucket: bool,
    /// By what follows the prefix in their keys.
    objects: Vec<(String, Object)>,
    /// Where each blob lies in the temporary file.
    blobs: BTreeMap<BlobId, u64>,
    file: File,
    /// The bytes that the file is to have, and those that it has got.
    expected: u64,
    received: u64,
}

fn begin(request: Request) -> Result<Method, Failed> {
    if [&request.name, &request.new_name].iter().any(|name| split(name).0.is_empty()) {
        return Err(Failed::new(Exit::Usage, "expected files:BUCKET or files:BUCKET/PREFIX"));
    }
    let file = tempfile::tempfile().map_err(unusable)?;
    let (has_bucket, objects, blobs, expected, received) = Default::default();
    let extraction = Extraction { request, has_bucket, objects, blobs, file, expected, received };
    Ok(Method::Read(Box::new(extraction)))
}

/// The bucket and the prefix.
fn split(name: &str) -> (&str, &str) {
    name.split_once('/').unwrap_or((name, ""))
}

fn unusable(error: std::io::Error) -> Failed {
    Failed::new(Exit::No, format!("cannot use a temporary file: {error}"))
        .help("TMPDIR must have room for the restored objects")
}

fn malformed(why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::No, format!("a saved file is malformed: {why}"))
}

impl Reader for Extraction {
    fn row(&mut self, key: &[u8], value: Bytes) -> Result<(), Failed> {
        let (bucket, prefix) = split(&self.request.name);
        if key.first() == Some(&b'b') {
            self.has_bucket |= Bucket::decode(value).map_err(malformed)?.name == bucket;
        } else if let Some(rest) = key.strip_prefix(&head_key(bucket, prefix)[..]) {
            // The value is a slice of a whole block, which must not stay in memory.
            let object = Head::decode(value.to_vec().into()).map_err(malformed)?.latest;
            for extent in object.extents() {
                self.blobs.entry(extent.blob).or_insert_with(|| {
                    self.expected += extent.size;
                    self.expected - extent.size
                });
            }
            let rest = String::from_utf8(rest.to_vec()).map_err(malformed)?;
            self.objects.extend((!object.is_delete_marker()).then_some((rest, object)));
        }
        Ok(())
    }

    fn wants(&self, series: &[u8]) -> bool {
        let id = series.last_chunk().map(|id| BlobId(u128::from_be_bytes(*id)));
        id.is_some_and(|id| self.blobs.contains_key(&id))
    }

    fn block(&mut self, block: Bytes) -> Result<(), Failed> {
        let Piece { info, offset, bytes } = Piece::decode(block).map_err(malformed)?;
        let Some(start) = self.blobs.get(&info.id) else { return Ok(()) };
        self.received += bytes.len() as u64;
        self.file.write_all_at(&bytes, start + offset).map_err(unusable)
    }

    fn finish(self: Box<Self>) -> Result<String, Failed> {
        if !self.has_bucket || self.objects.is_empty() && !split(&self.request.name).1.is_empty() {
            return Err(self.request.missing("bucket or prefix"));
        } else if self.received != self.expected {
            return Err(malformed(format!("got {} of {} bytes", self.received, self.expected)));
        }
        let (bucket, prefix) = split(&self.request.new_name);
        // The prefix may be a whole key, or the marker of a folder.
        let last = self.request.name.rsplit('/').next().unwrap_or_default();
        let has = |rest: &str| self.objects.iter().any(|it| it.0 == rest);
        if prefix.is_empty() && !last.is_empty() && has("") && has(last) {
            return Err(Failed::new(Exit::Usage, format!("two objects would get the key {last}"))
                .help("add a prefix to --as"));
        }
        let bucket = format!("/{}", escape(bucket));
        if self.send(Verb::HEAD, &bucket, &[], Bytes::new())?.status() == StatusCode::NOT_FOUND {
            succeed(self.send(Verb::PUT, &bucket, &[], Bytes::new())?)?;
        }
        let (mut kept, mut reported) = (Vec::new(), Instant::now());
        for (count, (rest, object)) in self.objects.iter().enumerate() {
            let mut key = format!("{prefix}{rest}");
            if key.is_empty() {
                key = last.to_owned();
            }
            if key.is_empty() {
                continue;
            }
            let path = Vec::from_iter(key.split('/').map(escape)).join("/");
            if !self.upload(&format!("{bucket}/{path}"), object)? {
                kept.push(key);
            }
            if reported.elapsed() > REPORT_AFTER {
                say(&format!("{count} of {} objects so far", self.objects.len()));
                reported = Instant::now();
            }
        }
        let count = self.objects.len() - kept.len();
        let done = format!("restored {count} objects into {}", self.request.new_name);
        if kept.is_empty() {
            return Ok(done);
        }
        let failed = Failed::new(Exit::Conflict, format!("{done}; {} others exist", kept.len()));
        let failed = kept.iter().take(NAMED_MAX).fold(failed, |all, key| all.line("kept", key));
        Err(failed.help("choose another name with --as, or replace them with --overwrite"))
    }
}

impl Extraction {
    /// Returns `false` if the cluster keeps an object of its own.
    fn upload(&self, path: &str, object: &Object) -> Result<bool, Failed> {
        let found = self.send(Verb::HEAD, path, &[], Bytes::new())?;
        if !found.status().is_success() {
            return self.put(path, object);
        } else if self.is_there(path, found.headers(), object)? {
            return Ok(true);
        } else if !self.request.overwrites {
            return Ok(false);
        }
        let acl = self.shared_acl(path, object)?;
        self.put(path, object)?;
        if let Some(acl) = acl {
            let header = [("x-amz-acl".to_owned(), acl.to_owned())];
            let set = self.send(Verb::PUT, &format!("{path}?acl"), &header, Bytes::new())?;
            if let Err(failed) = succeed(set) {
                say(&format!("warning: {path} is no longer {acl}: {}", failed.what));
            }
        }
        Ok(true)
    }

    /// The name of the saved object's ACL, if that is public and the cluster's object has it too.
    fn shared_acl(&self, path: &str, object: &Object) -> Result<Option<&'static str>, Failed> {
        let (name, grants): (_, &[&str]) = match object.attributes.acl {
            Acl::Private => return Ok(None),
            Acl::PublicRead => ("public-read", &["/AllUsers<"]),
            Acl::PublicReadWrite => ("public-read-write", &["/AllUsers<", ">WRITE<"]),
            Acl::AuthenticatedRead => ("authenticated-read", &["/AuthenticatedUsers<"]),
        };
        let own = self.send(Verb::GET, &format!("{path}?acl"), &[], Bytes::new())?;
        let own = String::from_utf8_lossy(own.body());
        Ok(grants.iter().all(|it| own.contains(it)).then_some(name))
    }

    /// Returns `false` if a client has been first.
    fn put(&self, path: &str, object: &Object) -> Result<bool, Failed> {
        let (size, mut condition) = (object.size(), Headers::new());
        if !self.request.overwrites {
            condition.push((header::IF_NONE_MATCH.to_string(), "*".into()));
        }
        let answer = if size <= PART_BYTES {
            // That of an upload in parts may only fit those parts.
            let checksum = object.checksum.iter().filter(|it| !it.value.contains('-'));
            let checksum = checksum.map(|it| (it.algorithm.header(), it.value.clone())).collect();
            let headers = [headers_of(object), condition, checksum].concat();
            self.send(Verb::PUT, path, &headers, self.read(object, 0..size)?)?
        } else {
            let target = format!("{path}?uploads");
            let begun = self.send(Verb::POST, &target, &headers_of(object), Bytes::new())?;
            let id = element(succeed(begun)?.body(), "UploadId");
            let upload = format!("{path}?uploadId={}", escape(&id));
            let parts = self.upload_parts(&upload, object);
            let answer = parts.and_then(|parts| self.send(Verb::POST, &upload, &condition, parts));
            if !answer.as_ref().is_ok_and(|answer| answer.status().is_success()) {
                drop(self.send(Verb::DELETE, &upload, &[], Bytes::new()));
            }
            answer?
        };
        if answer.status() == StatusCode::PRECONDITION_FAILED {
            return Ok(false);
        }
        succeed(answer).map(|_| true)
    }

    /// Whether the object that has answered a HEAD with these headers is the saved one.
    fn is_there(&self, path: &str, found: &HeaderMap, object: &Object) -> Result<bool, Failed> {
        let value = |name: &str| found.get(name).map_or(&[][..], |value| value.as_bytes());
        let (saved, etag) = (&object.attributes, String::from_utf8_lossy(value("etag")));
        let has_header = |name: &&str| {
            let default = if *name == "content-type" { "binary/octet-stream" } else { "" };
            let saved = saved.headers.iter().find(|it| it.0 == *name).map_or(default, |it| &it.1);
            match *name {
                // The route replaces these.
                "cache-control" | "content-disposition" | "content-type" => {
                    value(&format!("{STORED_PREFIX}{name}")) == saved.as_bytes()
                }
                _ => value(name) == saved.as_bytes(),
            }
        };
        let has_metadata = |(key, saved): &(String, String)| {
            let own = value(&format!("x-amz-meta-{key}"));
            own == saved.as_bytes() || decoded(own) == saved.as_bytes()
        };
        let count = found.keys().filter(|name| name.as_str().starts_with("x-amz-meta-")).count();
        Ok(value("content-length") == object.size().to_string().as_bytes()
            && STORED.iter().all(has_header)
            && count == saved.metadata.len()
            && saved.metadata.iter().all(has_metadata)
            && (etag.trim_matches('"') == object.etag
                || etag.trim_matches('"') == self.etag(object)?)
            && (saved.tags.is_empty() && value("x-amz-tagging-count").is_empty()
                || self.has_tags(path, object)?))
    }

    fn has_tags(&self, path: &str, object: &Object) -> Result<bool, Failed> {
        let answer = self.send(Verb::GET, &format!("{path}?tagging"), &[], Bytes::new())?;
        let xml = String::from_utf8_lossy(answer.body());
        let tag = |xml: &str| (element(xml.as_bytes(), "Key"), element(xml.as_bytes(), "Value"));
        let own = BTreeMap::from_iter(xml.split("<Tag>").skip(1).map(tag));
        Ok(answer.status().is_success() && own == object.attributes.tags.iter().cloned().collect())
    }

    /// The ETag that an upload gives an object.
    fn etag(&self, object: &Object) -> Result<String, Failed> {
        let digest = |part| self.read(object, part).map(|bytes| Md5::digest(bytes).to_vec());
        if object.size() <= PART_BYTES {
            return Ok(hex(&digest(0..object.size())?));
        }
        let digests = parts_of(object).map(digest).collect::<Result<Vec<_>, _>>()?;
        Ok(format!("{}-{}", hex(&Md5::digest(digests.concat())), digests.len()))
    }

    /// Returns the body that completes the upload.
    fn upload_parts(&self, upload: &str, object: &Object) -> Result<Bytes, Failed> {
        let mut parts = String::new();
        for (number, part) in (1..).zip(parts_of(object)) {
            let bytes = self.read(object, part)?;
            let target = format!("{upload}&partNumber={number}");
            let answer = succeed(self.send(Verb::PUT, &target, &[], bytes)?)?;
            let etag = answer.headers().get(header::ETAG).and_then(|it| it.to_str().ok());
            let etag = etag.unwrap_or_default();
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        Ok(format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>").into())
    }

    fn read(&self, object: &Object, range: Range<u64>) -> Result<Bytes, Failed> {
        if let Content::Inline(bytes) = &object.content {
            return Ok(bytes.slice(range.start as usize..range.end as usize));
        }
        let (mut bytes, mut start) = (vec![0; (range.end - range.start) as usize], 0);
        for extent in object.extents() {
            let (from, until) = (range.start.max(start), range.end.min(start + extent.size));
            if from < until {
                let part = (from - range.start) as usize..(until - range.start) as usize;
                let place = self.blobs[&extent.blob] + from - start;
                self.file.read_exact_at(&mut bytes[part], place).map_err(unusable)?;
            }
            start += extent.size;
        }
        Ok(bytes.into())
    }

    fn send(
        &self,
        verb: Verb,
        target: &str,
        headers: &[(String, String)],
        body: Bytes,
    ) -> Result<http::Response<Bytes>, Failed> {
        let request = http::Request::builder().method(verb).uri(format!("/v1/files/s3{target}"));
        let request =
            headers.iter().fold(request, |all, (name, value)| all.header(name, value.as_bytes()));
        let request = request.header(header::CONTENT_LENGTH, body.len()).body(body);
        self.request.cluster.send(request.map_err(malformed)?, RETRY_MAX)
    }
}

/// The parts in which a large object is uploaded.
fn parts_of(object: &Object) -> impl Iterator<Item = Range<u64>> {
    let size = object.size();
    let step = PART_BYTES.max(size.div_ceil(PARTS_MAX));
    (0..size).step_by(step as usize).map(move |start| start..size.min(start + step))
}

/// The object's type, metadata and tags.
fn headers_of(object: &Object) -> Headers {
    let saved = &object.attributes;
    let metadata = saved.metadata.iter().map(|(key, it)| (format!("x-amz-meta-{key}"), it.clone()));
    let tags = saved.tags.iter().map(|(key, value)| format!("{}={}", escape(key), escape(value)));
    let tags = Some(Vec::from_iter(tags).join("&")).filter(|tags| !tags.is_empty());
    let headers = saved.headers.iter().map(|(name, value)| (name.clone(), value.clone()));
    headers.chain(metadata).chain(tags.map(|tags| ("x-amz-tagging".into(), tags))).collect()
}

/// S3 may report the failure of a long request after it has sent the status 200.
fn succeed(answer: http::Response<Bytes>) -> Result<http::Response<Bytes>, Failed> {
    let [code, message] = ["Code", "Message"].map(|name| element(answer.body(), name));
    let exit = match answer.status().as_u16() {
        200..300 if code.is_empty() => return Ok(answer),
        401 | 403 => Exit::Denied,
        503 => Exit::Unavailable,
        _ => Exit::No,
    };
    let status = answer.status();
    Err(Failed::new(exit, format!("a file cannot be stored: {status} {code} {message}")))
}

fn element(xml: &[u8], name: &str) -> String {
    let xml = String::from_utf8_lossy(xml);
    let rest = xml.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    unescape(rest.split('<').next().unwrap_or_default())
}

fn unescape(xml: &str) -> String {
    quick_xml::escape::unescape(xml).map_or(xml.to_owned(), |text| text.into_owned())
}

/// The bytes of a header's value. S3 sends metadata that is not ASCII as the words of RFC 2047.
fn decoded(value: &[u8]) -> Vec<u8> {
    let word = |it: &str| base64::decode(it.strip_prefix("=?UTF-8?B?")?.strip_suffix("?=")?);
    let words: Option<Vec<_>> = String::from_utf8_lossy(value).split(' ').map(word).collect();
    words.map_or(value.to_vec(), |words| words.concat())
}
