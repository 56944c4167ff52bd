//! Answers as a strict client reads them, without what may differ: the time, the case of headers' names
//! and their order, how a body was framed, and its trailers, which hyper sends only on request.

use httparse::{EMPTY_HEADER, Response, Status, parse_chunk_size, parse_headers};
use std::collections::BTreeMap;

/// A whole answer.
#[derive(Debug, PartialEq, Eq)]
pub struct Heard {
    pub status: u16,
    pub reason: String,
    pub headers: BTreeMap<String, Vec<String>>,
    pub body: String,
}

/// Takes the next answer out of `bytes`; `None` if it breaks off.
pub fn next(bytes: &mut &[u8], head_only: bool) -> Option<Heard> {
    let mut headers = [EMPTY_HEADER; 100];
    let mut response = Response::new(&mut headers);
    let parsed = response.parse(bytes);
    let parsed = parsed.unwrap_or_else(|error| panic!("{error}: {}", bytes.escape_ascii()));
    let Status::Complete(head) = parsed else { return None };
    bytes.split_off(..head)?;
    let (status, reason) = (response.code?, response.reason?.to_owned());
    if status < 200 {
        return next(bytes, head_only);
    }
    let mut headers = BTreeMap::<_, Vec<String>>::new();
    for header in response.headers.iter() {
        let values = headers.entry(header.name.to_ascii_lowercase()).or_default();
        values.push(header.value.escape_ascii().to_string());
    }
    headers.remove("trailer");
    headers.entry("date".to_owned()).and_modify(Vec::clear);
    let (length, coding) = (headers.remove("content-length"), headers.remove("transfer-encoding"));
    let body = match (length.as_deref(), coding.as_deref()) {
        _ if status == 204 || status == 304 => Vec::new(),
        (Some([length]), None) if head_only && length != "0" => {
            format!("{length} bytes").into_bytes()
        }
        _ if head_only => Vec::new(),
        (Some([length]), None) => bytes.split_off(..length.parse().expect("a length"))?.to_vec(),
        (None, Some([coding])) if coding == "chunked" => chunks(bytes)?,
        unclear => panic!("an answer without a clear end: {unclear:?}"),
    };
    Some(Heard { status, reason, headers, body: body.escape_ascii().to_string() })
}

fn chunks(bytes: &mut &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    while let Status::Complete((line, size)) = parse_chunk_size(bytes).expect("a chunk's size") {
        bytes.split_off(..line)?;
        body.extend_from_slice(bytes.split_off(..size as usize)?);
        if size == 0 {
            let mut fields = [EMPTY_HEADER; 100];
            let trailers = parse_headers(bytes, &mut fields).expect("trailers");
            let Status::Complete((length, _)) = trailers else { return None };
            return bytes.split_off(..length).map(|_| body);
        }
        assert_eq!(bytes.split_off(..2)?, b"\r\n");
    }
    None
}
