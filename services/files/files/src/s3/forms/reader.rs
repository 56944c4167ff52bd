//! Reads `multipart/form-data`: the fields into memory, and then the file piece by piece.

use crate::error::{Code, Error, Result, ensure};
use crate::s3::body;
use bytes::{Buf, Bytes, BytesMut};
use kit::resources::memory::Charge;
use memchr::memmem;
use s3s::Body;
use std::collections::BTreeMap;

/// The most that may precede the file, and the most that may follow it.
pub const FIELDS_BYTES_MAX: usize = 64 << 10;

/// The values by their names in lower case.
pub type Fields = BTreeMap<String, String>;

pub struct Reader {
    body: Body,
    /// A line end, two hyphens and the boundary.
    delimiter: Vec<u8>,
    buffer: BytesMut,
    /// How many bytes have been taken from the buffer.
    taken: usize,
    charge: Charge,
    has_ended: bool,
}

impl Reader {
    pub fn new(content_type: &str, body: Body) -> Result<Reader> {
        let boundary =
            parameter(content_type, "boundary").filter(|it| (1..=256).contains(&it.len()));
        let boundary = boundary.ok_or_else(|| malformed("its Content-Type has no boundary"))?;
        let (delimiter, buffer) = (format!("\r\n--{boundary}").into(), BytesMut::from("\r\n"));
        Ok(Reader {
            body,
            delimiter,
            buffer,
            taken: 0,
            charge: Charge::default(),
            has_ended: false,
        })
    }

    /// Reads up to the file's first byte. Returns the fields, and the file's name without its path.
    pub async fn fields(&mut self) -> Result<(Fields, String)> {
        let (mut fields, delimiter) = (Fields::new(), self.delimiter.clone());
        self.take_until(&delimiter).await?;
        loop {
            self.fill_to(2).await?;
            let why = "The form has no field with the name file.";
            ensure(!self.buffer.starts_with(b"--"), Code::InvalidArgument, why)?;
            let head = self.take_until(b"\r\n\r\n").await?;
            let head = String::from_utf8_lossy(&head);
            let mut headers = head.lines().filter_map(|line| line.split_once(':'));
            let found = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-disposition"));
            let disposition = found.map_or("", |(_, value)| value);
            let name =
                parameter(disposition, "name").ok_or_else(|| malformed("a field has no name"))?;
            if name.eq_ignore_ascii_case("file") {
                let path = parameter(disposition, "filename").unwrap_or_default();
                return Ok((fields, path.rsplit(['/', '\\']).next().unwrap_or(path).to_owned()));
            }
            let value = String::from_utf8(self.take_until(&delimiter).await?.to_vec());
            let value = value.map_err(|_| malformed("a field is not UTF-8"))?;
            fields.insert(name.to_ascii_lowercase(), value);
        }
    }

    /// The next bytes of the file. It returns `None` only after the whole body has arrived.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        while !self.has_ended {
            let found = memmem::find(&self.buffer, &self.delimiter);
            // The end of the buffer may be the beginning of the delimiter.
            match found.unwrap_or(self.buffer.len().saturating_sub(self.delimiter.len())) {
                0 if found.is_some() => self.finish().await?,
                0 => self.append(None).await?,
                length => return Ok(Some(self.buffer.split_to(length).freeze())),
            }
        }
        Ok(None)
    }

    /// Skips the fields after the file, as Amazon does.
    async fn finish(&mut self) -> Result<()> {
        self.fill_to(self.delimiter.len() + 2).await?;
        let rest = &self.buffer[self.delimiter.len()..];
        if !rest.starts_with(b"--") && !rest.starts_with(b"\r\n") {
            return Err(malformed("its file contains its boundary"));
        }
        let mut skipped = rest.len();
        while skipped <= FIELDS_BYTES_MAX {
            let Some(bytes) = body::next(&mut self.body).await? else {
                self.has_ended = true;
                return Ok(());
            };
            skipped += bytes.len();
        }
        Err(malformed("more than 64 KiB follow its file"))
    }

    /// Takes what precedes `end`, and drops that.
    async fn take_until(&mut self, end: &[u8]) -> Result<Bytes> {
        let mut searched = 0;
        loop {
            let found = memmem::find(&self.buffer[searched..], end).map(|at| searched + at);
            let fits = self.taken + found.unwrap_or(self.buffer.len()) <= FIELDS_BYTES_MAX;
            let why = "The fields before a form's file may have 64 KiB.";
            ensure(fits, Code::MaxPostPreDataLengthExceededError, why)?;
            if let Some(length) = found {
                let text = self.buffer.split_to(length).freeze();
                self.buffer.advance(end.len());
                self.taken += length + end.len();
                return Ok(text);
            }
            searched = self.buffer.len().saturating_sub(end.len());
            self.append(Some(self.taken + self.buffer.len())).await?;
        }
    }

    async fn fill_to(&mut self, length: usize) -> Result<()> {
        while self.buffer.len() < length {
            self.append(None).await?;
        }
        Ok(())
    }

    /// Reads more of the body. Before the login, `received` counts towards the client's deadline.
    async fn append(&mut self, received: Option<usize>) -> Result<()> {
        let next = match received {
            Some(received) => body::next_in_time(&mut self.body, &self.charge, received).await?,
            None => body::next(&mut self.body).await?,
        };
        let bytes = next.ok_or_else(|| malformed("it ends before its last boundary"))?;
        let needed = self.taken + self.buffer.len() + bytes.len();
        self.charge.grow_async(needed.saturating_sub(self.charge.bytes())).await?;
        self.buffer.extend_from_slice(&bytes);
        Ok(())
    }
}

/// A parameter of a header such as `form-data; name="file"`.
fn parameter<'a>(header: &'a str, wanted: &str) -> Option<&'a str> {
    let mut rest = header;
    loop {
        let (name, after) = rest.split_once(';')?.1.split_once('=')?;
        let value;
        (value, rest) = match after.trim_start().strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => after.split_at(after.find(';').unwrap_or(after.len())),
        };
        if name.trim().eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
    }
}

fn malformed(why: &str) -> Error {
    Error::new(Code::MalformedPOSTRequest, format!("The form is invalid: {why}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(form: &'static str, piece: usize) -> Result<(Fields, String, Vec<u8>)> {
        let pieces = form.as_bytes().chunks(piece).map(Ok::<_, std::io::Error>);
        let body = axum::body::Body::from_stream(futures_util::stream::iter(pieces));
        let mut reader =
            Reader::new("multipart/form-data; boundary=xy", Body::http_body_unsync(body))?;
        let ((fields, name), mut file) = (reader.fields().await?, Vec::new());
        while let Some(bytes) = reader.next().await? {
            file.extend_from_slice(&bytes);
        }
        Ok((fields, name, file))
    }

    #[tokio::test]
    async fn a_form_is_the_same_however_it_arrives_and_is_refused_if_it_is_cut_short() {
        let form = "--xy\r\nContent-Disposition: form-data; name=\"Key\"\r\n\r\nk\r\n--xy\r\n\
            content-disposition: form-data; filename=\"C:\\a; name=b\"; name=file\r\n\r\n\
            \r\n--x--xy\r\n\r\n--xy--";
        for piece in 1..=form.len() {
            let (fields, name, file) = read(form, piece).await.unwrap();
            assert_eq!(fields, Fields::from([("key".into(), "k".into())]));
            assert_eq!((&name[..], &file[..]), ("a; name=b", &b"\r\n--x--xy\r\n"[..]));
            assert!(read(&form[..piece - 1], 7).await.is_err(), "{piece}");
        }
    }
}
