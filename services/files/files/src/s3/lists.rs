//! The four listings of a bucket.

use super::access::{Credentials, LIST, who};
use super::attributes::{initiator, owner};
use super::front::OwnDocument;
use super::reads::parse_version;
use super::{Answer, Api, answer, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::listing::{Listed, Page, Query};
use crate::namespace::{Object, Upload, VersionId};
use base::base64;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::{self, CommonPrefix, ETag, EncodingType};
use s3s::dto::{ListMultipartUploadsInput, ListMultipartUploadsOutput};
use s3s::dto::{ListObjectVersionsInput, ListObjectVersionsOutput};
use s3s::dto::{ListObjectsInput, ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output};
use s3s::xml::{SerResult, SerializeContent, Serializer};
use s3s::{S3Request, S3Response};

pub const XML_NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
const PAGE_MAX: usize = 1_000;
pub const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'*');

/// What the listings share: the query, and how keys are written in the answer.
struct Listing<'a> {
    query: Query<'a>,
    is_encoded: bool,
}

/// The [`Listing`] of one of the S3 library's inputs, which share no trait.
macro_rules! listing_of {
    ($input:expr, $marker:expr, $limit:expr) => {
        Listing::new(
            Query {
                bucket: &$input.bucket,
                prefix: $input.prefix.as_deref().unwrap_or_default(),
                delimiter: $input.delimiter.as_deref().unwrap_or_default(),
                marker: $marker.as_deref().unwrap_or_default(),
                limit: limit($limit)?,
            },
            $input.encoding_type.as_ref(),
        )?
    };
}

pub async fn list_objects(
    api: &Api,
    request: S3Request<ListObjectsInput>,
) -> Answer<ListObjectsOutput> {
    let input = &request.input;
    let listing = listing_of!(input, input.marker, input.max_keys);
    listing.admit(api, &who(&request), "s3:ListBucket").await?;
    let page = api.namespace.list_objects(listing.query).await?;
    answer(ListObjectsOutput {
        name: Some(input.bucket.clone()),
        // Clients do not decode the prefix of this listing, because Amazon does not encode it.
        prefix: Some(listing.query.prefix.to_owned()),
        marker: listing.show(listing.query.marker),
        delimiter: listing.delimiter(),
        max_keys: Some(listing.query.limit as i32),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(page.is_truncated),
        next_marker: page.next().and_then(|(name, _)| listing.show(name)),
        contents: listing.contents(&page, true),
        common_prefixes: listing.prefixes(&page),
        ..Default::default()
    })
}

pub async fn list_objects_v2(
    api: &Api,
    request: S3Request<ListObjectsV2Input>,
) -> Answer<ListObjectsV2Output> {
    let input = &request.input;
    let token = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let marker = token.map(parse_token).transpose()?.or(input.start_after.clone());
    let listing = listing_of!(input, marker, input.max_keys);
    listing.admit(api, &who(&request), "s3:ListBucket").await?;
    let page = api.namespace.list_objects(listing.query).await?;
    answer(ListObjectsV2Output {
        name: Some(input.bucket.clone()),
        prefix: listing.show(listing.query.prefix),
        start_after: input.start_after.as_deref().and_then(|key| listing.show(key)),
        delimiter: listing.delimiter(),
        max_keys: Some(listing.query.limit as i32),
        key_count: Some(page.len() as i32),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(page.is_truncated),
        continuation_token: input.continuation_token.clone(),
        next_continuation_token: page.next().map(|(name, _)| base64::encode(name.as_bytes())),
        contents: listing.contents(&page, input.fetch_owner == Some(true)),
        common_prefixes: listing.prefixes(&page),
        ..Default::default()
    })
}

pub async fn list_object_versions(
    api: &Api,
    request: S3Request<ListObjectVersionsInput>,
) -> Answer<ListObjectVersionsOutput> {
    let input = &request.input;
    let listing = listing_of!(input, input.key_marker, input.max_keys);
    listing.admit(api, &who(&request), "s3:ListBucketVersions").await?;
    let after = parse_version(input.version_id_marker.as_deref().filter(|id| !id.is_empty()))?;
    let why = "A version-id-marker needs a key-marker.";
    ensure(after.is_none() || !listing.query.marker.is_empty(), Code::InvalidArgument, why)?;
    let page = api.namespace.list_versions(listing.query, after).await?;
    let summary = ListObjectVersionsOutput {
        name: Some(input.bucket.clone()),
        prefix: listing.show(listing.query.prefix),
        key_marker: listing.show(listing.query.marker),
        version_id_marker: Some(input.version_id_marker.clone().unwrap_or_default()),
        delimiter: listing.delimiter(),
        max_keys: Some(listing.query.limit as i32),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(page.is_truncated),
        next_key_marker: page.next().and_then(|(name, _)| listing.show(name)),
        next_version_id_marker: page.next().and_then(|(_, last)| last.map(version_marker)),
        common_prefixes: listing.prefixes(&page),
        ..Default::default()
    };
    // The library would write all delete markers before all versions. Clients rely on one list, in
    // which each key's entries follow each other from the newest on.
    let mut document = Vec::new();
    let mut out = Serializer::new(&mut document);
    let written = out.decl().and_then(|()| {
        out.element_with_ns("ListVersionsResult", XML_NAMESPACE, |out| {
            summary.serialize_content(out)?;
            page.entries.iter().try_for_each(|(key, it)| listing.write_version(out, key, it))
        })
    });
    written.expect("writing to memory does not fail");
    let mut response = S3Response::new(ListObjectVersionsOutput::default());
    response.extensions.insert(OwnDocument(document));
    Ok(response)
}

pub async fn list_multipart_uploads(
    api: &Api,
    request: S3Request<ListMultipartUploadsInput>,
) -> Answer<ListMultipartUploadsOutput> {
    let input = &request.input;
    let listing = listing_of!(input, input.key_marker, input.max_uploads);
    listing.admit(api, &who(&request), "s3:ListBucketMultipartUploads").await?;
    let after = input.upload_id_marker.as_deref().filter(|id| !id.is_empty());
    let page = api.namespace.list_uploads(listing.query, after).await?;
    let show = |(key, upload): &(String, Upload)| dto::MultipartUpload {
        key: listing.show(key),
        upload_id: Some(upload.id.clone()),
        initiated: Some(time::timestamp(upload.started_ms)),
        checksum_algorithm: upload.algorithm.map(|it| it.name().to_owned().into()),
        checksum_type: upload.checksum_type().map(Into::into),
        initiator: Some(initiator()),
        owner: Some(owner()),
        storage_class: Some(upload.attributes.storage_class().into()),
    };
    answer(ListMultipartUploadsOutput {
        bucket: Some(input.bucket.clone()),
        prefix: listing.show(listing.query.prefix),
        key_marker: listing.show(listing.query.marker),
        upload_id_marker: Some(after.unwrap_or_default().to_owned()),
        delimiter: listing.delimiter(),
        max_uploads: Some(listing.query.limit as i32),
        encoding_type: input.encoding_type.clone(),
        is_truncated: Some(page.is_truncated),
        next_key_marker: page.next().and_then(|(name, _)| listing.show(name)),
        next_upload_id_marker: page.next().and_then(|(_, last)| Some(last?.id.clone())),
        uploads: Some(page.entries.iter().map(show).collect()),
        common_prefixes: listing.prefixes(&page),
        ..Default::default()
    })
}

/// The size of a page.
pub fn limit(asked: Option<i32>) -> Result<usize> {
    let negative = |_| Error::new(Code::InvalidArgument, "The size of a page cannot be negative.");
    Ok(asked.map_or(Ok(PAGE_MAX), usize::try_from).map_err(negative)?.min(PAGE_MAX))
}

/// Names the place after a version, also if a client deletes that version before the next page.
fn version_marker((object, is_latest): &Listed) -> String {
    if *is_latest { object.version() } else { VersionId::Sequence(object.sequence) }.to_string()
}

fn parse_token(token: &str) -> Result<String> {
    let marker = base64::decode(token).and_then(|bytes| String::from_utf8(bytes).ok());
    marker.ok_or_else(|| Error::new(Code::InvalidArgument, "The continuation token is invalid."))
}

impl<'a> Listing<'a> {
    fn new(query: Query<'a>, encoding: Option<&EncodingType>) -> Result<Listing<'a>> {
        let is_known = encoding.is_none_or(|encoding| encoding.as_str() == "url");
        ensure(is_known, Code::InvalidArgument, "The only encoding-type is url.")?;
        Ok(Listing { query, is_encoded: encoding.is_some() })
    }

    async fn admit(&self, api: &Api, who: &Credentials, operation: &'static str) -> Result<()> {
        api.admit(who, (LIST, operation), self.query.bucket, self.query.prefix).await.map(drop)
    }

    fn show(&self, key: &str) -> Option<String> {
        Some(if self.is_encoded { utf8_percent_encode(key, ESCAPED).collect() } else { key.into() })
    }

    fn delimiter(&self) -> Option<String> {
        self.show(self.query.delimiter).filter(|delimiter| !delimiter.is_empty())
    }

    fn prefixes<T>(&self, page: &Page<T>) -> Option<Vec<CommonPrefix>> {
        Some(
            page.prefixes.iter().map(|prefix| CommonPrefix { prefix: self.show(prefix) }).collect(),
        )
    }

    fn contents(&self, page: &Page<Object>, with_owner: bool) -> Option<Vec<dto::Object>> {
        Some(page.entries.iter().map(|(key, it)| self.object(key, it, with_owner)).collect())
    }

    fn write_version(
        &self,
        out: &mut Serializer<&mut Vec<u8>>,
        key: &str,
        (object, is_latest): &Listed,
    ) -> SerResult {
        let dto::Object { key, owner, e_tag, size, checksum_algorithm, checksum_type, .. } =
            self.object(key, object, true);
        let last_modified = Some(time::exact_timestamp(object.modified_ms));
        let (version_id, is_latest) = (Some(object.version().to_string()), Some(*is_latest));
        if object.is_delete_marker() {
            let marker =
                dto::DeleteMarkerEntry { key, last_modified, owner, version_id, is_latest };
            return out.content("DeleteMarker", &marker);
        }
        let storage_class = Some(object.attributes.storage_class().into());
        let rest = dto::ObjectVersion {
            e_tag,
            size,
            storage_class,
            checksum_algorithm,
            checksum_type,
            ..Default::default()
        };
        let version =
            dto::ObjectVersion { key, last_modified, owner, version_id, is_latest, ..rest };
        out.content("Version", &version)
    }

    fn object(&self, key: &str, object: &Object, with_owner: bool) -> dto::Object {
        let checksum = object.checksum.as_ref();
        dto::Object {
            key: self.show(key),
            e_tag: Some(ETag::Strong(object.etag.clone())),
            last_modified: Some(time::timestamp(object.modified_ms)),
            size: Some(object.size() as i64),
            storage_class: Some(object.attributes.storage_class().into()),
            owner: with_owner.then(owner),
            checksum_algorithm: checksum.map(|it| vec![it.algorithm.name().to_owned().into()]),
            checksum_type: checksum.map(|it| it.kind().to_owned().into()),
            ..Default::default()
        }
    }
}
