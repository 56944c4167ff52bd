//! The operations of multipart uploads.

use super::access::{WRITE, who};
use super::attributes::{self, attributes_of};
use super::body::{self, Expected, Received, Sink};
use super::reads::shown_version;
use super::visit::Visit;
use super::writes::{self, Original, PUT};
use super::{Answer, Api, answer, lists, time};
use crate::checksum::{Algorithm, Checksum, checksum_fields};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::events::Creation;
use crate::namespace::multipart::{Completion, UploadName};
use crate::namespace::objects::Source;
use crate::namespace::quota::Target;
use crate::namespace::rows::Attributes;
use crate::namespace::{Bucket, Part, Upload};
use crate::rules::facts::{Details, Stage};
use kit::hex;
use s3s::S3Request;
use s3s::dto::{self, AbortMultipartUploadInput, AbortMultipartUploadOutput, CopyPartResult, ETag};
use s3s::dto::{CompleteMultipartUploadInput, CompleteMultipartUploadOutput};
use s3s::dto::{CreateMultipartUploadInput, CreateMultipartUploadOutput};
use s3s::dto::{ListPartsInput, ListPartsOutput, UploadPartInput, UploadPartOutput};
use s3s::dto::{UploadPartCopyInput, UploadPartCopyOutput};
use std::ops::Range;

pub async fn create_multipart_upload(
    api: &Api,
    request: S3Request<CreateMultipartUploadInput>,
) -> Answer<CreateMultipartUploadOutput> {
    let (who, mut input, namespace) = (who(&request), request.input, &api.namespace);
    let (visit, stage) = (api.visit(&who, &input.bucket).await?, Some(Stage::Creation));
    let attributes =
        writes::admit_upload(&visit, &input.key, attributes_of!(input, who)?, stage).await?;
    let bucket = visit.bucket()?.clone();
    // MinIO's clients send an upload's conditions here, and not with its completion.
    let condition = attributes::condition(&request.headers)?;
    if condition.absent || condition.matches.is_some() {
        let latest = namespace.find(Source { bucket: &bucket, key: &input.key, version: None });
        condition.check(latest.await?.filter(|it| !it.is_delete_marker()).as_ref())?;
    }
    let algorithm = input.checksum_algorithm.map(|it| Algorithm::parse(it.as_str())).transpose()?;
    let full_object = match (input.checksum_type.as_ref().map(|it| it.as_str()), algorithm) {
        (None, algorithm) => algorithm == Some(Algorithm::Crc64Nvme),
        (Some("FULL_OBJECT"), Some(algorithm)) if algorithm.is_crc() => true,
        (Some("COMPOSITE"), Some(algorithm)) if algorithm != Algorithm::Crc64Nvme => false,
        _ => {
            let why = "This checksum type cannot be used with this checksum algorithm.";
            return Err(Error::new(Code::InvalidRequest, why));
        }
    };
    let (now, redundancy) = (namespace.db.time().await?, namespace.redundancy_of(&bucket));
    let id = format!("{:016x}{:016x}", now.as_micros(), namespace.db.random());
    let started_ms = now.as_millis() as u64;
    let upload = Upload { id, started_ms, redundancy, algorithm, full_object, attributes };
    namespace.create_upload(&bucket, &input.key, &upload).await?;
    answer(CreateMultipartUploadOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        checksum_type: upload.checksum_type().map(Into::into),
        upload_id: Some(upload.id),
        checksum_algorithm: algorithm.map(|algorithm| algorithm.name().to_owned().into()),
        ..Default::default()
    })
}

pub async fn upload_part(
    api: &Api,
    mut request: S3Request<UploadPartInput>,
) -> Answer<UploadPartOutput> {
    let (who, mut input) = (who(&request), std::mem::take(&mut request.input));
    let bucket = admit(&api.visit(&who, &input.bucket).await?, &input.key, Stage::Part)?;
    let expected =
        Expected::from_request(&request, input.content_md5.as_deref(), checksum_fields!(input))?;
    let name = UploadName { bucket: &bucket, key: &input.key, id: &input.upload_id };
    let (number, upload) = (part_number(input.part_number)?, api.namespace.upload(name).await?);
    let algorithm = upload.algorithm.or(expected.algorithm);
    let why = "The part's checksum has another algorithm than the upload.";
    ensure(expected.algorithm.is_none_or(|it| Some(it) == algorithm), Code::InvalidRequest, why)?;
    api.namespace.check_quota(&bucket, Target::Part(name.id, number), expected.length).await?;
    let sink = Sink::new(api, upload.redundancy, false, algorithm).await?;
    let received = expected.receive(api, input.body, sink).await?.finish().await?;
    let part = store(api, name, number, received).await?;
    let mut output = UploadPartOutput { e_tag: etag(&part), ..Default::default() };
    Checksum::fill(part.checksum.as_ref(), checksum_fields!(output));
    answer(output)
}

pub async fn upload_part_copy(
    api: &Api,
    request: S3Request<UploadPartCopyInput>,
) -> Answer<UploadPartCopyOutput> {
    let (who, input) = (who(&request), &request.input);
    let bucket = admit(&api.visit(&who, &input.bucket).await?, &input.key, Stage::Part)?;
    let name = UploadName { bucket: &bucket, key: &input.key, id: &input.upload_id };
    let (number, upload) = (part_number(input.part_number)?, api.namespace.upload(name).await?);
    let from = Original::of(api, &who, &input.copy_source).await?;
    let (original, download) = loop {
        let (original, source) = from.find(&request.headers).await?;
        let range = copied_range(input.copy_source_range.as_deref(), original.size())?;
        let size = range.end - range.start;
        body::ensure_size(size)?;
        api.namespace.check_quota(&bucket, Target::Part(name.id, number), size).await?;
        if let Some(download) = api.namespace.open(source, &original, range).await? {
            break (original, download);
        }
    };
    let sink = Sink::new(api, upload.redundancy, false, upload.algorithm).await?;
    let part = store(api, name, number, sink.copy(download).await?).await?;
    let last_modified = Some(time::timestamp(part.modified_ms));
    let mut result = CopyPartResult { e_tag: etag(&part), last_modified, ..Default::default() };
    Checksum::fill(part.checksum.as_ref(), checksum_fields!(result));
    answer(UploadPartCopyOutput {
        copy_part_result: Some(result),
        copy_source_version_id: shown_version(from.visit.bucket()?, &original),
        ..Default::default()
    })
}

pub async fn complete_multipart_upload(
    api: &Api,
    request: S3Request<CompleteMultipartUploadInput>,
) -> Answer<CompleteMultipartUploadOutput> {
    let (who, S3Request { mut input, headers, uri, .. }) = (who(&request), request);
    let visit = api.visit(&who, &input.bucket).await?;
    let bucket = admit(&visit, &input.key, Stage::Completion)?;
    let listed = |mut part: dto::CompletedPart| {
        let checksum = Checksum::take(checksum_fields!(part))?;
        let etag = part.e_tag.map(ETag::into_value).unwrap_or_default();
        Ok((part.part_number.unwrap_or(0), etag, checksum))
    };
    let parts = input.multipart_upload.take().and_then(|it| it.parts).unwrap_or_default();
    let completion = Completion {
        parts: parts.into_iter().map(listed).collect::<Result<_>>()?,
        checksum: Checksum::take(checksum_fields!(input))?,
        full_object: input.checksum_type.as_ref().map(|it| it.as_str() == "FULL_OBJECT"),
        size: input.mpu_object_size,
        condition: attributes::condition(&headers)?,
    };
    let name = UploadName { bucket: &bucket, key: &input.key, id: &input.upload_id };
    let namespace = visit.namespace(Creation::CompleteMultipartUpload);
    let judge = |key: &str, stored: &Attributes| {
        writes::admit_stored(&visit, key, stored, Some(Stage::Creation))
    };
    let stored = namespace.complete_upload(name, &completion, &judge).await?;
    let scheme = if who.arrival.connection.tls { "https" } else { "http" };
    let host = super::header(&headers, "host").unwrap_or_default();
    let mut output = CompleteMultipartUploadOutput {
        location: Some(format!("{scheme}://{host}{}", uri.path())),
        version_id: shown_version(&bucket, &stored).filter(|_| !stored.is_null),
        checksum_type: stored.checksum.as_ref().map(|it| it.kind().to_owned().into()),
        e_tag: Some(ETag::Strong(stored.etag)),
        bucket: Some(input.bucket),
        key: Some(input.key),
        ..Default::default()
    };
    Checksum::fill(stored.checksum.as_ref(), checksum_fields!(output));
    answer(output)
}

pub async fn abort_multipart_upload(
    api: &Api,
    request: S3Request<AbortMultipartUploadInput>,
) -> Answer<AbortMultipartUploadOutput> {
    let AbortMultipartUploadInput { bucket, key, upload_id, .. } = &request.input;
    let bucket = api.admit(&who(&request), (WRITE, "s3:AbortMultipartUpload"), bucket, key).await?;
    api.namespace.abort_upload(UploadName { bucket: &bucket, key, id: upload_id }).await?;
    answer(Default::default())
}

pub async fn list_parts(api: &Api, request: S3Request<ListPartsInput>) -> Answer<ListPartsOutput> {
    let (who, input) = (who(&request), request.input);
    let permission = (WRITE, "s3:ListMultipartUploadParts");
    let bucket = api.admit(&who, permission, &input.bucket, &input.key).await?;
    let name = UploadName { bucket: &bucket, key: &input.key, id: &input.upload_id };
    let (upload, limit) = (api.namespace.upload(name).await?, lists::limit(input.max_parts)?);
    let after = input.part_number_marker.unwrap_or(0).clamp(0, 10_000);
    let mut parts = api.namespace.parts(&upload, after as u16, limit + 1).await?;
    let is_truncated = parts.len() > limit;
    parts.truncate(limit);
    let show = |part: &Part| {
        let mut shown = dto::Part {
            e_tag: etag(part),
            last_modified: Some(time::timestamp(part.modified_ms)),
            part_number: Some(part.number.into()),
            size: Some(part.extent.size as i64),
            ..Default::default()
        };
        Checksum::fill(part.checksum.as_ref(), checksum_fields!(shown));
        shown
    };
    answer(ListPartsOutput {
        parts: Some(parts.iter().map(show).collect()),
        is_truncated: Some(is_truncated),
        max_parts: Some(limit as i32),
        part_number_marker: Some(after),
        next_part_number_marker: Some(parts.last().map_or(0, |part| part.number.into())),
        checksum_algorithm: upload.algorithm.map(|algorithm| algorithm.name().to_owned().into()),
        checksum_type: upload.checksum_type().map(Into::into),
        initiator: Some(attributes::initiator()),
        owner: Some(attributes::owner()),
        storage_class: Some(upload.attributes.storage_class().into()),
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        ..Default::default()
    })
}

fn admit(visit: &Visit, key: &str, stage: Stage) -> Result<Bucket> {
    visit.check_with(PUT, key, Details { stage: Some(stage), ..Details::default() })?;
    visit.bucket().cloned()
}

async fn store(api: &Api, name: UploadName<'_>, number: u16, received: Received) -> Result<Part> {
    let Received { md5, checksum, blob, .. } = received;
    let (blob, modified_ms) =
        (blob.expect("a part is never inline"), api.namespace.now_ms().await?);
    let part = Part { number, modified_ms, md5, checksum, extent: blob.extent() };
    api.namespace.put_part(name, &part, &blob).await.map(|()| part)
}

fn etag(part: &Part) -> Option<ETag> {
    Some(ETag::Strong(hex(&part.md5)))
}

fn part_number(number: i32) -> Result<u16> {
    let why = "A part's number is from 1 to 10,000.";
    ensure((1..=10_000).contains(&number), Code::InvalidArgument, why).map(|()| number as u16)
}

fn copied_range(header: Option<&str>, size: u64) -> Result<Range<u64>> {
    match header.map(dto::Range::parse) {
        None => Ok(0..size),
        Some(Ok(dto::Range::Int { first, last: Some(last) })) if last < size => Ok(first..last + 1),
        Some(_) => {
            let why =
                format!("The range must be bytes=FIRST-LAST within the source's {size} bytes.");
            Err(Error::new(Code::InvalidArgument, why))
        }
    }
}
