//! PutObject with `x-amz-write-offset-bytes`, which adds its body to the end of an object.
//!
//! The new version shares the object's blobs, and has one more. So that their number stays small,
//! that blob also takes over the last ones, for as long as they are at most twice its size. A byte
//! is therefore rewritten only into a blob that is half as large again, which is a few times in all.

use super::Api;
use super::body::{INLINE_BYTES_MAX, Sink};
use crate::error::{Error, Result};
use crate::namespace::objects::{Condition, Source};
use crate::namespace::{Content, Object};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use chunks::Extent;
use kit::hex;
use md5::{Digest, Md5};

/// The most bytes that one append rewrites.
const REWRITTEN_BYTES_MAX: u64 = 64 << 20;
/// As many as a multipart upload may have.
const EXTENTS_MAX: usize = 10_000;

/// The object that an upload extends. Without one, the upload is left as it is.
pub struct Append<'a> {
    source: Source<'a>,
    base: Option<Object>,
    /// How many of its extents stay as they are.
    kept: usize,
}

impl<'a> Append<'a> {
    /// Checks the offset, if there is one, and narrows the condition to the object that has it.
    pub async fn begin(
        api: &Api,
        source: Source<'a>,
        (offset, length): (Option<i64>, u64),
        condition: &mut Condition,
    ) -> Result<Append<'a>> {
        let Some(offset) = offset else { return Ok(Append { source, base: None, kept: 0 }) };
        let base = api.namespace.find(source).await?.filter(|it| !it.is_delete_marker());
        condition.check(base.as_ref())?;
        let size = base.as_ref().map_or(0, Object::size);
        if u64::try_from(offset) != Ok(size) {
            let why = format!("The write offset is {offset}, expected the object's size {size}.");
            return Err(Error::custom(StatusCode::BAD_REQUEST, "InvalidWriteOffset", why));
        }
        let kept = base.as_ref().map_or(0, |base| kept(base.extents(), length));
        if kept >= EXTENTS_MAX {
            let why = "The object has 10,000 parts. Upload it as a whole to append more.";
            return Err(Error::custom(StatusCode::BAD_REQUEST, "TooManyParts", why));
        }
        condition.sequence = base.as_ref().map(|base| base.sequence);
        (condition.absent, condition.keeps_attributes) = (base.is_none(), true);
        Ok(Append { source, base, kept })
    }

    /// The object that is extended.
    pub fn base(&self) -> Option<&Object> {
        self.base.as_ref()
    }

    /// Whether the object fits into its row with a body of this length.
    pub fn is_inline(&self, length: u64) -> bool {
        self.kept == 0 && self.base.as_ref().map_or(0, Object::size) + length <= INLINE_BYTES_MAX
    }

    /// Gives the sink the bytes that are rewritten.
    pub async fn rewrite(&self, api: &Api, sink: &mut Sink) -> Result<()> {
        let Some(base) = &self.base else { return Ok(()) };
        let start = base.extents()[..self.kept].iter().map(|extent| extent.size).sum();
        let download = api.namespace.open(self.source, base, start..base.size()).await?;
        sink.prepend(download.ok_or_else(Error::precondition_failed)?).await
    }

    /// The whole object, from that of the sink. As after a multipart upload, its ETag is no MD5.
    pub fn finish(self, mut tail: Object) -> Object {
        let Some(base) = self.base else { return tail };
        let hash = hex(&Md5::digest(format!("{}{}", base.etag, tail.etag)));
        if let (Content::Blobs(redundancy, _), 1..) = (&base.content, self.kept) {
            let extents = [&base.extents()[..self.kept], tail.extents()].concat();
            tail.content = Content::Blobs(*redundancy, extents);
        }
        Object { etag: format!("{hash}-{}", self.kept + 1), checksum: None, ..tail }
    }
}

/// Whether a request can append. A copy or a multipart upload would ignore the offset.
pub fn is_put_object(head: &Parts) -> bool {
    let mut query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    head.method == Method::PUT
        && !head.headers.contains_key("x-amz-copy-source")
        && !query.any(|(name, _)| name == "uploadId")
}

/// How many extents stay when `length` bytes are appended.
fn kept(extents: &[Extent], length: u64) -> usize {
    let mut rewritten = 0;
    let is_rewritten = |extent: &&Extent| {
        let is_small = extent.size <= 2 * (rewritten + length);
        rewritten += extent.size;
        is_small && rewritten <= REWRITTEN_BYTES_MAX
    };
    extents.len() - extents.iter().rev().take_while(is_rewritten).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_appends_leave_few_extents_and_rewrite_little() {
        let (mut extents, mut written) = (Vec::<Extent>::new(), 0);
        for _ in 0..100_000 {
            let size = 100 + extents.drain(kept(&extents, 100)..).map(|it| it.size).sum::<u64>();
            extents.push(Extent { blob: chunks::BlobId(0), size });
            written += size;
            assert!(extents.len() <= 17);
        }
        assert!(written <= 17 * 100 * 100_000, "{written}");
    }
}
