//! GetObjectAttributes: an object's size, ETag, checksum and parts in one answer.

use super::access::{READ, who};
use super::front::OwnDocument;
use super::reads::shown_version;
use super::{Answer, Api, lists, time};
use crate::checksum::{Checksum, checksum_fields};
use crate::error::{Code, Result, ensure};
use crate::namespace::Object;
use crate::rules::facts::Details;
use s3s::dto::{self, GetObjectAttributesInput, GetObjectAttributesOutput};
use s3s::xml::{SerializeContent, Serializer};
use s3s::{S3Request, S3Response};

const ATTRIBUTES: [&str; 5] = ["Checksum", "ETag", "ObjectParts", "ObjectSize", "StorageClass"];

pub async fn get_object_attributes(
    api: &Api,
    request: S3Request<GetObjectAttributesInput>,
) -> Answer<GetObjectAttributesOutput> {
    let input = &request.input;
    let (visit, version) =
        (api.visit(&who(&request), &input.bucket).await?, input.version_id.as_deref());
    let names = match version {
        Some(_) => ((READ, "s3:GetObjectVersion"), Some("s3:GetObjectVersionAttributes")),
        None => ((READ, "s3:GetObject"), Some("s3:GetObjectAttributes")),
    };
    let details = Details { version, ..Details::default() };
    let object = visit.find(names, &input.key, details).await?;
    for operation in ["s3:GetObject", "s3:GetObjectAttributes"] {
        let details = Details { existing: Some(&object), ..details };
        if visit.is_plain(details) {
            visit.check_not_denied((READ, operation), &input.key, details)?;
        }
    }
    let asked = input.object_attributes.iter().flat_map(|list| list.as_str().split(','));
    let asked = Vec::from_iter(asked.map(str::trim));
    let why = "The attributes are Checksum, ETag, ObjectParts, ObjectSize and StorageClass.";
    ensure(asked.iter().all(|name| ATTRIBUTES.contains(name)), Code::InvalidArgument, why)?;
    let wants = |name| asked.contains(&name);
    let checksum = object.checksum.as_ref().filter(|_| wants("Checksum")).map(|checksum| {
        let checksum_type = Some(checksum.kind().to_owned().into());
        let mut shown = dto::Checksum { checksum_type, ..Default::default() };
        // This answer has the number of parts in a field of its own.
        let value = checksum.value.split('-').next().unwrap_or_default().to_owned();
        Checksum::fill(Some(&Checksum { value, ..*checksum }), checksum_fields!(shown));
        shown
    });
    let has_parts = wants("ObjectParts") && object.upload.is_some();
    let output = GetObjectAttributesOutput {
        checksum,
        last_modified: Some(time::timestamp(object.modified_ms)),
        object_parts: has_parts.then(|| parts(&object, input)).transpose()?,
        object_size: wants("ObjectSize").then(|| object.size() as i64),
        storage_class: wants("StorageClass").then(|| object.attributes.storage_class().into()),
        version_id: shown_version(visit.bucket()?, &object),
        ..Default::default()
    };
    // The library would put the ETag in quotes, which this one answer does not have.
    let mut document = Vec::new();
    let mut out = Serializer::new(&mut document);
    let written = out.decl().and_then(|()| {
        out.element_with_ns("GetObjectAttributesResponse", lists::XML_NAMESPACE, |out| {
            if wants("ETag") {
                out.content("ETag", &object.etag)?;
            }
            output.serialize_content(out)
        })
    });
    written.expect("writing to memory does not fail");
    let mut response = S3Response::new(output);
    response.extensions.insert(OwnDocument(document));
    Ok(response)
}

/// A page of the parts. They are numbered as `partNumber` reads them, from 1 without gaps.
fn parts(
    object: &Object,
    input: &GetObjectAttributesInput,
) -> Result<dto::GetObjectAttributesParts> {
    let (extents, limit) = (object.extents(), lists::limit(input.max_parts)?);
    let after = input.part_number_marker.unwrap_or(0).max(0) as usize;
    let show = |(index, extent): (usize, &chunks::Extent)| {
        let (part_number, size) = (Some(index as i32 + 1), Some(extent.size as i64));
        let mut shown = dto::ObjectPart { part_number, size, ..Default::default() };
        Checksum::fill(object.part_checksum(index).as_ref(), checksum_fields!(shown));
        shown
    };
    let page = Vec::from_iter(extents.iter().enumerate().skip(after).take(limit).map(show));
    Ok(dto::GetObjectAttributesParts {
        is_truncated: Some(after + page.len() < extents.len()),
        max_parts: Some(limit as i32),
        next_part_number_marker: Some(page.last().and_then(|part| part.part_number).unwrap_or(0)),
        part_number_marker: Some(after as i32),
        total_parts_count: Some(extents.len() as i32),
        parts: Some(page),
    })
}
