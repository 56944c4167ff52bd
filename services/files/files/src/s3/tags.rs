//! The tags of objects and buckets.

use super::access::{Credentials, MANAGE, READ, WRITE, who};
use super::reads::{self, shown_version};
use super::{Answer, Api, answer, xml};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::events::Creation;
use crate::namespace::lock::Bypass;
use crate::namespace::objects::Amendment;
use crate::namespace::rows::{Attributes, Pairs};
use crate::rules::facts::Details;
use crate::rules::from_xml;
use chunks::Redundancy;
use s3s::S3Request;
use s3s::dto::{BucketInfo, LocationInfo};
use s3s::dto::{DeleteBucketTaggingInput, DeleteBucketTaggingOutput, Tag, Tagging};
use s3s::dto::{DeleteObjectTaggingInput, DeleteObjectTaggingOutput};
use s3s::dto::{GetBucketTaggingInput, GetBucketTaggingOutput};
use s3s::dto::{GetObjectTaggingInput, GetObjectTaggingOutput};
use s3s::dto::{PutBucketTaggingInput, PutBucketTaggingOutput};
use s3s::dto::{PutObjectTaggingInput, PutObjectTaggingOutput};
use s3s::xml::Deserializer;
use std::collections::BTreeSet;

/// The bucket's tag that says how new objects are stored. Every S3 tool can set a tag.
const REDUNDANCY: &str = "underpin:redundancy";
const OBJECT_TAGS_MAX: usize = 10;
const BUCKET_TAGS_MAX: usize = 50;

pub async fn get_object_tagging(
    api: &Api,
    request: S3Request<GetObjectTaggingInput>,
) -> Answer<GetObjectTaggingOutput> {
    let GetObjectTaggingInput { bucket, key, version_id, .. } = &request.input;
    let of_version = version_id.as_ref().map(|_| "s3:GetObjectVersionTagging");
    let names = ((READ, "s3:GetObjectTagging"), of_version);
    let (visit, version) = (api.visit(&who(&request), bucket).await?, version_id.as_deref());
    let object = visit.find(names, key, Details { version, ..Details::default() }).await?;
    let version_id = shown_version(visit.bucket()?, &object);
    answer(GetObjectTaggingOutput { tag_set: show(object.attributes.tags), version_id })
}

pub async fn put_object_tagging(
    api: &Api,
    request: S3Request<PutObjectTaggingInput>,
) -> Answer<PutObjectTaggingOutput> {
    let PutObjectTaggingInput { bucket, key, version_id, tagging, .. } = &request.input;
    let tags = checked(of_xml(&tagging.tag_set), OBJECT_TAGS_MAX)?;
    let change = ("s3:PutObjectTagging", "s3:PutObjectVersionTagging", tags);
    let version_id = tag_object(api, &who(&request), bucket, key, version_id, change).await?;
    answer(PutObjectTaggingOutput { version_id })
}

pub async fn delete_object_tagging(
    api: &Api,
    request: S3Request<DeleteObjectTaggingInput>,
) -> Answer<DeleteObjectTaggingOutput> {
    let DeleteObjectTaggingInput { bucket, key, version_id, .. } = &request.input;
    let change = ("s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging", Pairs::new());
    let version_id = tag_object(api, &who(&request), bucket, key, version_id, change).await?;
    answer(DeleteObjectTaggingOutput { version_id })
}

pub async fn get_bucket_tagging(
    api: &Api,
    request: S3Request<GetBucketTaggingInput>,
) -> Answer<GetBucketTaggingOutput> {
    let permission = (MANAGE, "s3:GetBucketTagging");
    let bucket = api.admit(&who(&request), permission, &request.input.bucket, "").await?;
    ensure(!bucket.tags.is_empty(), Code::NoSuchTagSet, "The bucket has no tags.")?;
    answer(GetBucketTaggingOutput { tag_set: show(bucket.tags) })
}

pub async fn put_bucket_tagging(
    api: &Api,
    request: S3Request<PutBucketTaggingInput>,
) -> Answer<PutBucketTaggingOutput> {
    let tags = checked(of_xml(&request.input.tagging.tag_set), BUCKET_TAGS_MAX)?;
    tag_bucket(api, &who(&request), &request.input.bucket, tags).await?;
    answer(Default::default())
}

pub async fn delete_bucket_tagging(
    api: &Api,
    request: S3Request<DeleteBucketTaggingInput>,
) -> Answer<DeleteBucketTaggingOutput> {
    tag_bucket(api, &who(&request), &request.input.bucket, Pairs::new()).await?;
    answer(Default::default())
}

/// Reads `x-amz-tagging`.
pub fn of_header(header: &str) -> Result<Pairs> {
    checked(form_urlencoded::parse(header.as_bytes()).into_owned().collect(), OBJECT_TAGS_MAX)
}

/// Reads the field `tagging` of a form.
pub fn of_document(document: &str) -> Result<Pairs> {
    let rewritten = xml::rewrite(document.as_bytes())?;
    let invalid = |_| Error::new(Code::MalformedXML, "The field tagging is no Tagging document.");
    let tagging: Tagging = from_xml(rewritten.as_deref().unwrap_or(document)).map_err(invalid)?;
    checked(of_xml(&tagging.tag_set), OBJECT_TAGS_MAX)
}

/// Reads the tags in the body of CreateBucket, which the library skips.
pub fn of_creation(document: &[u8]) -> Result<Pairs> {
    if !document.windows(5).any(|text| text == b"<Tags") {
        return Ok(Pairs::new());
    }
    let mut tags: Vec<Tag> = Vec::new();
    let read = Deserializer::new(document).element(|configuration, _| {
        configuration.for_each_element(|field, name| match name {
            b"Tags" => field.list_content("Tag").map(|more| tags.extend(more)),
            b"Bucket" => field.content::<BucketInfo>().map(drop),
            b"Location" => field.content::<LocationInfo>().map(drop),
            _ => field.content::<String>().map(drop),
        })
    });
    read.map_err(|why| Error::new(Code::MalformedXML, format!("The XML is invalid: {why}.")))?;
    checked(of_xml(&tags), BUCKET_TAGS_MAX)
}

async fn tag_object(
    api: &Api,
    who: &Credentials,
    bucket: &str,
    key: &str,
    version: &Option<String>,
    (operation, of_version, tags): (&'static str, &'static str, Pairs),
) -> Result<Option<String>> {
    let names = ((WRITE, operation), version.as_ref().map(|_| of_version));
    let (visit, version) = (api.visit(who, bucket).await?, version.as_deref());
    let requested = Attributes { tags, ..Attributes::default() };
    let details = Details { version, requested: Some(&requested), ..Details::default() };
    visit.find(names, key, details).await?;
    let change = &|attributes: &mut Attributes| attributes.tags.clone_from(&requested.tags);
    let is_put = operation.starts_with("s3:Put");
    let event = Some(if is_put { "ObjectTagging:Put" } else { "ObjectTagging:Delete" });
    let (how, target) =
        (Amendment { change, event, bypass: Bypass::Nothing }, visit.source(key, version)?);
    let object =
        reads::existing(visit.namespace(Creation::Put).amend(target, &how).await?, target)?;
    Ok(shown_version(target.bucket, &object))
}

async fn tag_bucket(api: &Api, who: &Credentials, name: &str, tags: Pairs) -> Result<()> {
    api.admit(who, (MANAGE, "s3:PutBucketTagging"), name, "").await?;
    let redundancy = redundancy(api, &tags).await?;
    let change = |bucket: &mut crate::namespace::Bucket| {
        (bucket.tags, bucket.redundancy) = (tags.clone(), redundancy);
    };
    api.namespace.change_bucket(name, &change).await
}

/// The redundancy that a bucket's tags ask for, if the cluster can provide it.
pub async fn redundancy(api: &Api, tags: &Pairs) -> Result<Option<Redundancy>> {
    let asked = tags.iter().find(|(key, _)| key == REDUNDANCY).map(|(_, value)| value.parse());
    let redundancy: Option<Redundancy> =
        asked.transpose().map_err(|why| Error::new(Code::InvalidTag, why))?;
    let nodes = api.context.nodes().await.len();
    if let Some(code) = redundancy.filter(|it| it.is_erasure_code() && it.slots() > nodes) {
        let why = format!("{code} needs {} nodes, and the cluster has {nodes}.", code.slots());
        return Err(Error::new(Code::InvalidTag, why));
    }
    Ok(redundancy)
}

fn of_xml(tags: &[Tag]) -> Pairs {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    tags.iter().map(|tag| (text(&tag.key), text(&tag.value))).collect()
}

fn checked(mut tags: Pairs, count_max: usize) -> Result<Pairs> {
    if tags.len() > count_max {
        let why = format!("There are {} tags, and the limit is {count_max}.", tags.len());
        return Err(Error::new(Code::InvalidTag, why));
    }
    let fits = |(key, value): &(String, String)| {
        (1..=128).contains(&key.chars().count()) && value.chars().count() <= 256
    };
    let why = "A tag's key has 1 to 128 characters, and its value at most 256.";
    ensure(tags.iter().all(fits), Code::InvalidTag, why)?;
    let keys: BTreeSet<&String> = tags.iter().map(|(key, _)| key).collect();
    ensure(keys.len() == tags.len(), Code::InvalidTag, "Two tags have the same key.")?;
    tags.sort();
    Ok(tags)
}

fn show(tags: Pairs) -> Vec<Tag> {
    tags.into_iter().map(|(key, value)| Tag { key: Some(key), value: Some(value) }).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_body_of_a_creation_gives_tags() {
        let read = |tags: &str| {
            let document = format!(
                "<?xml version=\"1.0\"?><CreateBucketConfiguration xmlns=\"x\">\
                 <LocationConstraint>eu-west-1</LocationConstraint>{tags}</CreateBucketConfiguration>"
            );
            super::of_creation(document.as_bytes()).ok()
        };
        let tag = "<Tag><Key>team</Key><Value>a&amp;b</Value></Tag>";
        assert_eq!(read(&format!("<Tags>{tag}</Tags>")), Some(vec![("team".into(), "a&b".into())]));
        assert_eq!(read(&format!("<Tags>{tag}{tag}</Tags>")), None);
        assert_eq!((read(""), read("<Tags/>")), (Some(Vec::new()), Some(Vec::new())));
    }
}
