//! Writing an object of unknown size.

use super::{Client, KEEP_ATTRIBUTES, Metadata, Request, Result, SUPERSEDE, Url, header_text, xml};
use axum::http::{HeaderName, Method, header};
use kit::cli::escape;
use std::io::{self, Write};

/// The size of the first thousand parts. It doubles with each further thousand.
const PART_BYTES: usize = 8 << 20;

/// An object as a stream. It appears with [`finish`](Writer::finish), and not at all if the writer
/// is dropped before. A small object is one request, and a large one a multipart upload.
#[derive(Debug)]
pub struct Writer {
    client: Client,
    url: Url,
    metadata: Metadata,
    buffer: Vec<u8>,
    written: u64,
    upload: Option<String>,
    part_etags: Vec<String>,
}

/// What a key must hold at the moment at which a write takes effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    /// No object.
    Nothing,
    /// An object with this entity tag. Its type, metadata and tags are kept.
    Object(String),
    /// The same for an unfinished state of what is written, of which no version needs to be kept.
    Draft(String),
}

impl Expected {
    /// The entity tag, if an object is expected.
    pub fn etag(&self) -> Option<&str> {
        match self {
            Expected::Nothing => None,
            Expected::Object(etag) | Expected::Draft(etag) => Some(etag),
        }
    }

    pub(super) fn headers(&self) -> Vec<(HeaderName, String)> {
        let Some(etag) = self.etag() else { return vec![(header::IF_NONE_MATCH, "*".into())] };
        let mut headers = vec![(header::IF_MATCH, etag.into()), (KEEP_ATTRIBUTES, "true".into())];
        headers.extend(matches!(self, Expected::Draft(_)).then(|| (SUPERSEDE, "true".into())));
        headers
    }
}

impl Writer {
    /// A writer that has sent nothing yet.
    pub fn new(client: &Client, url: Url) -> Writer {
        Writer::with_metadata(client, url, Metadata::new())
    }

    /// The same for an object with this metadata, which is added to what it [keeps](Expected).
    pub fn with_metadata(client: &Client, url: Url, metadata: Metadata) -> Writer {
        let (client, buffer, part_etags) = (client.clone(), Vec::new(), Vec::new());
        Writer { client, url, metadata, buffer, written: 0, upload: None, part_etags }
    }

    /// How many bytes it has taken.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Makes the object appear, and returns its size.
    pub fn finish(mut self) -> Result<u64> {
        self.publish(Vec::new()).map(|_| self.written)
    }

    /// Makes the object appear if its key holds what is expected, and returns its entity tag.
    pub fn finish_if(mut self, expected: &Expected) -> Result<String> {
        self.publish(expected.headers())
    }

    fn publish(&mut self, headers: Vec<(HeaderName, String)>) -> Result<String> {
        if self.upload.is_none() {
            let request = Request { headers, ..Request::new(Method::PUT, &self.url) };
            let request = request.metadata(&self.metadata)?;
            let response = self.client.send(&request.body(std::mem::take(&mut self.buffer)))?;
            return Ok(header_text(&response, header::ETAG));
        }
        let upload = self.send_part()?;
        let mut body = String::from("<CompleteMultipartUpload>");
        for (number, etag) in (1..).zip(&self.part_etags) {
            body += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        body += "</CompleteMultipartUpload>";
        let query = format!("uploadId={}", escape(&upload));
        let request = Request { headers, ..Request::new(Method::POST, &self.url) };
        let answer = self.client.text(&request.query(query).body(body))?;
        self.upload = None;
        Ok(xml::text(&answer, "ETag"))
    }

    fn part_bytes(&self) -> usize {
        PART_BYTES << (self.part_etags.len() / 1_000)
    }

    /// Sends the buffer, and returns the upload's ID.
    fn send_part(&mut self) -> Result<String> {
        let upload = match self.upload.clone() {
            Some(upload) => upload,
            None => {
                let request = Request::new(Method::POST, &self.url).query("uploads");
                let request = request.metadata(&self.metadata)?;
                self.upload.insert(xml::text(&self.client.text(&request)?, "UploadId")).clone()
            }
        };
        let query =
            format!("partNumber={}&uploadId={}", self.part_etags.len() + 1, escape(&upload));
        let request = Request::new(Method::PUT, &self.url).query(query);
        let response = self.client.send(&request.body(std::mem::take(&mut self.buffer)))?;
        self.part_etags.push(header_text(&response, header::ETAG));
        Ok(upload)
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == self.part_bytes() && !bytes.is_empty() {
            self.send_part()?;
            self.buffer.reserve_exact(self.part_bytes());
        }
        let count = bytes.len().min(self.part_bytes() - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..count]);
        self.written += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(upload) = &self.upload {
            // If this fails too, the upload stays until it is aborted by hand or by a rule.
            let query = format!("uploadId={}", escape(upload));
            let _ = self.client.send_once(&Request::new(Method::DELETE, &self.url).query(query));
        }
    }
}
