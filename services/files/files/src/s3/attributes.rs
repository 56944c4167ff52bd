//! What a request says about the object that it writes: headers, metadata, tags and conditions.

use super::{header, tags};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::objects::{Condition, METADATA_BYTES_MAX};
use crate::namespace::rows::{Attributes, Pairs};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use s3s::dto::{Initiator, Metadata, Owner};

/// The ID of the owner of all buckets and objects. There are no accounts.
pub const OWNER: &str = "underpin";

/// Our own header, with which a write keeps the attributes of the object that it replaces.
pub const KEEP: &str = "x-underpin-keep-attributes";

/// Our own header, with which a mount says that the version that it replaces was an unfinished state
/// of the same file.
pub const SUPERSEDE: &str = "x-underpin-supersede-version";

const STORAGE_CLASS: &str = "x-amz-storage-class";
const HEADERS_BYTES_MAX: usize = 8 << 10;

/// The [`Attributes`] in one of the S3 library's inputs, which share no trait.
macro_rules! attributes_of {
    ($input:expr, $who:expr) => {
        $crate::s3::attributes::build(
            [
                ("cache-control", $input.cache_control.take()),
                ("content-disposition", $input.content_disposition.take()),
                ("content-encoding", $input.content_encoding.take()),
                ("content-language", $input.content_language.take()),
                ("content-type", $input.content_type.take()),
                ("expires", $input.expires.take()),
            ],
            &$who.arrival.verbatim,
            $input.metadata.take(),
            $input.tagging.as_deref(),
        )
    };
}
pub(super) use attributes_of;

pub fn build(
    headers: [(&str, Option<String>); 6],
    verbatim: &[(&str, String)],
    metadata: Option<Metadata>,
    tagging: Option<&str>,
) -> Result<Attributes> {
    let stored = |(name, value): (&str, Option<String>)| {
        let value = value.or_else(|| Some(verbatim.iter().find(|it| it.0 == name)?.1.clone()));
        let value = if name == "content-encoding" { without_framing(&value?) } else { value? };
        (!value.is_empty()).then(|| (name.to_owned(), value))
    };
    let headers: Pairs = headers.into_iter().filter_map(stored).collect();
    let mut metadata = Pairs::from_iter(metadata.unwrap_or_default());
    metadata.sort();
    let size = |pairs: &Pairs| pairs.iter().map(|it| it.0.len() + it.1.len()).sum::<usize>();
    let why = "An object may have 2 KiB of metadata and 8 KiB of other headers.";
    let fits = size(&metadata) <= METADATA_BYTES_MAX && size(&headers) <= HEADERS_BYTES_MAX;
    ensure(fits, Code::MetadataTooLarge, why)?;
    // The fields of a form have not passed an HTTP parser.
    let is_valid = headers
        .iter()
        .all(|(_, value)| HeaderValue::from_bytes(value.as_bytes()).is_ok())
        && metadata.iter().all(|(name, value)| {
            HeaderName::try_from(name).is_ok() && HeaderValue::from_bytes(value.as_bytes()).is_ok()
        });
    ensure(is_valid, Code::InvalidArgument, "A field is not valid as an HTTP header.")?;
    let tags = tags::of_header(tagging.unwrap_or_default())?;
    Ok(Attributes { headers, metadata, tags, ..Attributes::default() })
}

/// The conditions of a write.
pub fn condition(headers: &HeaderMap) -> Result<Condition> {
    let absent = match header(headers, "if-none-match") {
        None => false,
        Some("*") => true,
        Some(_) => return Err(Error::not_implemented("If-None-Match with an ETag for writes")),
    };
    let keeps_attributes = header(headers, KEEP) == Some("true");
    Ok(Condition {
        matches: header(headers, "if-match").map(str::to_owned),
        absent,
        sequence: None,
        access: None,
        keeps_attributes,
        drops_version: false,
        sets_acl: header(headers, "x-amz-acl").is_some_and(|name| !name.is_empty()),
    })
}

/// The storage class that a write asks for, unless it is the standard one. It is only a label: the
/// bucket decides how bytes are stored.
pub fn storage_class_of(headers: &HeaderMap) -> Result<Option<&str>> {
    match header(headers, STORAGE_CLASS) {
        None | Some("" | "STANDARD") => Ok(None),
        class @ Some("REDUCED_REDUNDANCY") => Ok(class),
        Some(_) => {
            let why = "The storage classes are STANDARD and REDUCED_REDUNDANCY.";
            Err(Error::new(Code::InvalidStorageClass, why))
        }
    }
}

impl Attributes {
    /// It is stored among the headers.
    pub fn storage_class(&self) -> String {
        let stored = self.headers.iter().find(|(name, _)| name == STORAGE_CLASS);
        stored.map_or("STANDARD", |(_, class)| class).to_owned()
    }

    pub fn set_storage_class(&mut self, class: Option<&str>) {
        self.headers.retain(|(name, _)| name != STORAGE_CLASS);
        self.headers.extend(class.map(|class| (STORAGE_CLASS.to_owned(), class.to_owned())));
    }
}

/// The cluster owns every bucket and object.
pub fn owner() -> Owner {
    Owner { display_name: Some(OWNER.into()), id: Some(OWNER.into()) }
}

pub fn initiator() -> Initiator {
    Initiator { display_name: Some(OWNER.into()), id: Some(OWNER.into()) }
}

/// `aws-chunked` describes the request, and not the object.
fn without_framing(encoding: &str) -> String {
    let kept = encoding.split(',').filter(|coding| coding.trim() != "aws-chunked");
    Vec::from_iter(kept).join(",").trim().to_owned()
}
