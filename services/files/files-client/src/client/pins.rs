//! Pins, which keep an object's bytes readable after it was replaced, and the modes of a folder.

use super::{Client, Error, Request, Result, Url};
use axum::http::Method;
use bytes::Bytes;
use kit::cli::escape;
use kit::cli::report::Exit;
use std::collections::BTreeMap;
use std::ops::Range;

impl Client {
    /// Pins the object if it has this entity tag, or renews the pin with this ID.
    pub(crate) fn pin(&self, url: &Url, id: &str, etag: &str) -> Result<()> {
        self.send(&pin_request(Method::PUT, url, id, &format!("&etag={}", escape(etag)))).map(drop)
    }

    pub(crate) fn read_pin(&self, url: &Url, id: &str, range: Range<u64>) -> Result<Bytes> {
        let span = format!("&offset={}&length={}", range.start, range.end - range.start);
        Ok(self.send(&pin_request(Method::GET, url, id, &span))?.into_body())
    }

    /// Tries only once, since a pin also expires.
    pub(crate) fn unpin(&self, url: &Url, id: &str) -> Result<()> {
        self.send_once(&pin_request(Method::DELETE, url, id, "")).map(drop)
    }

    /// The metadata `mode` of up to 1,000 objects in a folder.
    pub(crate) fn modes(&self, folder: &Url, names: &[&str]) -> Result<BTreeMap<String, String>> {
        let request = Request { route: Some("modes"), ..Request::new(Method::POST, folder) };
        let request = request.query(format!("prefix={}", escape(&folder.key)));
        let answer = self.send(&request.body(serde_json::json!(names).to_string()))?;
        serde_json::from_slice(answer.body())
            .map_err(|why| Error::new(Exit::No, "", format!("{folder}: unknown answer: {why}")))
    }
}

fn pin_request<'a>(method: Method, url: &'a Url, id: &str, more: &str) -> Request<'a> {
    let query = format!("key={}&id={id}{more}", escape(&url.key));
    Request { route: Some("pins"), ..Request::new(method, url) }.query(query)
}
