//! The values of the rows. Each begins with a format byte.
//!
//! A row with a lock, an ACL, notifications, the checksums of parts or the token of a rename has
//! the second format: the first one, followed by an *extension* in JSON. All other rows keep the
//! first format.

use super::acl::{Acl, PublicBlock};
use super::events::Subscription;
use super::lock::{BucketLock, Lock};
use crate::checksum::{Algorithm, Checksum};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use chunks::{BlobId, Extent, Redundancy};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

const FORMAT: u8 = 1;
const EXTENDED_FORMAT: u8 = 2;
/// A bucket's quota is stored as a tag with this key, which no client can set.
const QUOTA_TAG: &str = "";

type Decoded<T> = Result<T, DecodeError>;

/// Names with values: headers, metadata or tags.
pub type Pairs = Vec<(String, String)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    pub name: String,
    pub created_ms: u64,
    pub versioning: Versioning,
    pub redundancy: Option<Redundancy>,
    pub tags: Pairs,
    /// JSON, as the user sent it.
    pub policy: Option<String>,
    /// S3's XML.
    pub cors: Option<String>,
    /// S3's XML.
    pub lifecycle: Option<String>,
    /// The most bytes of all its versions and parts.
    pub quota: Option<u64>,
    pub options: BucketOptions,
}

/// The extension of a bucket's row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BucketOptions {
    pub acl: Acl,
    pub public_block: Option<PublicBlock>,
    /// S3's name for its object ownership.
    pub ownership: Option<String>,
    /// Once it is set, it stays, and versioning stays enabled.
    pub lock: Option<BucketLock>,
    pub subscriptions: Vec<Subscription>,
    /// The [users](crate::rules::grantees) to whom the policy grants something.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub grantees: BTreeMap<String, u64>,
    /// `BucketKeyEnabled`, which has no effect. Clients expect to read it back.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_bucket_key: bool,
    /// The same for the lifecycle's minimum size of transitions, if it is `varies_by_storage_class`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub transition_size_varies: bool,
}

/// The extension of the row of a version or an upload.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ObjectExtension {
    acl: Acl,
    lock: Lock,
    part_checksums: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rename_token: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Versioning {
    #[default]
    NeverEnabled = 0,
    Enabled = 1,
    Suspended = 2,
}

/// The latest version of a key.
#[derive(Clone, Debug)]
pub struct Head {
    pub latest: Object,
    /// How many older versions there are.
    pub older: u64,
    /// The sequence of the `null` version, if it is among the older ones.
    pub null_sequence: Option<u64>,
}

/// One version of a key.
#[derive(Clone, Debug, Default)]
pub struct Object {
    /// Orders the versions of a key.
    pub sequence: u64,
    /// Whether it was written while versioning was not enabled. A key has at most one such version.
    pub is_null: bool,
    pub modified_ms: u64,
    /// When it stopped being the latest version.
    pub superseded_ms: u64,
    /// Without quotes.
    pub etag: String,
    pub checksum: Option<Checksum>,
    /// The multipart upload that made it. Each extent is one part then.
    pub upload: Option<String>,
    /// One for each part, with the algorithm of `checksum`, or none.
    pub part_checksums: Vec<String>,
    /// Identifies the request that renamed it to this key, so that a repetition changes nothing.
    pub rename_token: Option<String>,
    pub attributes: Attributes,
    pub content: Content,
}

/// What a client says about an object.
#[derive(Clone, Debug, Default)]
pub struct Attributes {
    /// Standard headers, such as `content-type`.
    pub headers: Pairs,
    /// The `x-amz-meta-` headers, without that prefix.
    pub metadata: Pairs,
    pub tags: Pairs,
    pub acl: Acl,
    pub lock: Lock,
}

#[derive(Clone, Debug, Default)]
pub enum Content {
    #[default]
    DeleteMarker,
    Inline(Bytes),
    Blobs(Redundancy, Vec<Extent>),
}

/// How a client names a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionId {
    Null,
    Sequence(u64),
}

/// A multipart upload that is neither completed nor aborted.
#[derive(Clone, Debug)]
pub struct Upload {
    /// 32 hexadecimal digits, which begin with the time.
    pub id: String,
    pub started_ms: u64,
    pub redundancy: Redundancy,
    pub algorithm: Option<Algorithm>,
    /// Whether the object's checksum covers its bytes, and not its parts' checksums.
    pub full_object: bool,
    pub attributes: Attributes,
}

#[derive(Clone, Debug)]
pub struct Part {
    pub number: u16,
    pub modified_ms: u64,
    pub md5: [u8; 16],
    pub checksum: Option<Checksum>,
    pub extent: Extent,
}

impl Object {
    pub fn size(&self) -> u64 {
        match &self.content {
            Content::Inline(bytes) => bytes.len() as u64,
            _ => self.extents().iter().map(|extent| extent.size).sum(),
        }
    }

    pub fn extents(&self) -> &[Extent] {
        match &self.content {
            Content::Blobs(_, extents) => extents,
            Content::DeleteMarker | Content::Inline(_) => &[],
        }
    }

    /// The checksum of a part, which counts from 0.
    pub fn part_checksum(&self, index: usize) -> Option<Checksum> {
        let value = self.part_checksums.get(index)?.clone();
        Some(Checksum { algorithm: self.checksum.as_ref()?.algorithm, value })
    }

    pub fn is_delete_marker(&self) -> bool {
        matches!(self.content, Content::DeleteMarker)
    }

    pub fn version(&self) -> VersionId {
        if self.is_null { VersionId::Null } else { VersionId::Sequence(self.sequence) }
    }
}

impl Upload {
    /// S3's name for what the object's checksum will cover.
    pub fn checksum_type(&self) -> Option<String> {
        self.algorithm.map(|_| if self.full_object { "FULL_OBJECT" } else { "COMPOSITE" }.into())
    }
}

impl VersionId {
    /// Only the spelling that answers use is valid, because policies compare IDs as text.
    pub fn parse(text: &str) -> Option<VersionId> {
        match text {
            "null" => Some(VersionId::Null),
            _ => u64::from_str_radix(text, 16)
                .ok()
                .map(VersionId::Sequence)
                .filter(|id| id.to_string() == text),
        }
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VersionId::Null => f.write_str("null"),
            VersionId::Sequence(sequence) => write!(f, "{sequence:016x}"),
        }
    }
}

/// A value of a row.
pub trait Row: Sized {
    /// The default is not stored.
    type Extension: Default + PartialEq + Serialize + DeserializeOwned;

    fn write(&self, out: &mut Writer);

    fn read(from: &mut Reader) -> Decoded<Self>;

    fn extension(&self) -> Self::Extension {
        Default::default()
    }

    fn extend(&mut self, _: Self::Extension) {}

    fn is_extended(&self) -> bool {
        self.extension() != Default::default()
    }

    fn encode(&self) -> Bytes {
        let (mut out, is_extended) = (Writer::new(), self.is_extended());
        out.u8(if is_extended { EXTENDED_FORMAT } else { FORMAT });
        self.write(&mut out);
        if is_extended {
            out.raw(&serde_json::to_vec(&self.extension()).expect("all keys are texts"));
        }
        out.finish()
    }

    fn decode(value: Bytes) -> Decoded<Self> {
        let mut from = Reader::new(value);
        match from.u8()? {
            FORMAT => Self::read(&mut from).and_then(|row| from.end().map(|()| row)),
            EXTENDED_FORMAT => {
                let mut row = Self::read(&mut from)?;
                let extension = serde_json::from_slice(&from.rest());
                row.extend(extension.map_err(|_| DecodeError::Invalid("extension"))?);
                Ok(row)
            }
            other => Err(DecodeError::unknown("format", other)),
        }
    }
}

impl Row for Bucket {
    type Extension = BucketOptions;

    fn extension(&self) -> BucketOptions {
        self.options.clone()
    }

    fn extend(&mut self, extension: BucketOptions) {
        self.options = extension;
    }

    fn write(&self, out: &mut Writer) {
        write_text(out, &self.name);
        out.varint(self.created_ms);
        out.u8(self.versioning as u8);
        out.option(self.redundancy, |out, redundancy| redundancy.encode(out));
        let quota = self.quota.map(|bytes| (QUOTA_TAG.to_owned(), bytes.to_string()));
        write_pairs(out, &self.tags.iter().cloned().chain(quota).collect());
        for document in [&self.policy, &self.cors, &self.lifecycle] {
            out.option(document.as_deref(), write_text);
        }
    }

    fn read(from: &mut Reader) -> Decoded<Bucket> {
        let mut bucket = Bucket {
            name: read_text(from)?,
            created_ms: from.varint()?,
            versioning: match from.u8()? {
                0 => Versioning::NeverEnabled,
                1 => Versioning::Enabled,
                2 => Versioning::Suspended,
                other => return Err(DecodeError::unknown("versioning", other)),
            },
            redundancy: from.option(Redundancy::decode)?,
            tags: read_pairs(from)?,
            policy: from.option(read_text)?,
            cors: from.option(read_text)?,
            lifecycle: from.option(read_text)?,
            quota: None,
            options: BucketOptions::default(),
        };
        let quota = bucket.tags.pop_if(|(key, _)| key == QUOTA_TAG);
        Ok(Bucket { quota: quota.and_then(|(_, bytes)| bytes.parse().ok()), ..bucket })
    }
}

impl Row for Head {
    type Extension = ObjectExtension;

    fn extension(&self) -> ObjectExtension {
        self.latest.extension()
    }

    fn extend(&mut self, extension: ObjectExtension) {
        self.latest.extend(extension);
    }

    fn write(&self, out: &mut Writer) {
        out.varint(self.older);
        out.option(self.null_sequence, Writer::u64);
        self.latest.write(out);
    }

    fn read(from: &mut Reader) -> Decoded<Head> {
        let (older, null_sequence) = (from.varint()?, from.option(Reader::u64)?);
        Ok(Head { older, null_sequence, latest: Object::read(from)? })
    }
}

impl Row for Object {
    type Extension = ObjectExtension;

    fn extension(&self) -> ObjectExtension {
        let Attributes { acl, lock, .. } = self.attributes;
        let (part_checksums, rename_token) =
            (self.part_checksums.clone(), self.rename_token.clone());
        ObjectExtension { acl, lock, part_checksums, rename_token }
    }

    fn extend(&mut self, extension: ObjectExtension) {
        (self.attributes.acl, self.attributes.lock) = (extension.acl, extension.lock);
        (self.part_checksums, self.rename_token) =
            (extension.part_checksums, extension.rename_token);
    }

    fn write(&self, out: &mut Writer) {
        out.u64(self.sequence);
        out.bool(self.is_null);
        out.varint(self.modified_ms);
        out.varint(self.superseded_ms);
        write_text(out, &self.etag);
        out.option(self.checksum.as_ref(), write_checksum);
        out.option(self.upload.as_deref(), write_text);
        write_attributes(out, &self.attributes);
        match &self.content {
            Content::DeleteMarker => out.u8(0),
            Content::Inline(bytes) => {
                out.u8(1);
                out.blob(bytes);
            }
            Content::Blobs(redundancy, extents) => {
                out.u8(2);
                redundancy.encode(out);
                out.varint(extents.len() as u64);
                extents.iter().for_each(|extent| write_extent(out, extent));
            }
        }
    }

    fn read(from: &mut Reader) -> Decoded<Object> {
        Ok(Object {
            sequence: from.u64()?,
            is_null: from.bool()?,
            modified_ms: from.varint()?,
            superseded_ms: from.varint()?,
            etag: read_text(from)?,
            checksum: from.option(read_checksum)?,
            upload: from.option(read_text)?,
            part_checksums: Vec::new(),
            rename_token: None,
            attributes: read_attributes(from)?,
            content: match from.u8()? {
                0 => Content::DeleteMarker,
                1 => Content::Inline(from.blob()?),
                2 => Content::Blobs(
                    Redundancy::decode(from)?,
                    (0..from.varint()?).map(|_| read_extent(from)).collect::<Decoded<_>>()?,
                ),
                other => return Err(DecodeError::unknown("content", other)),
            },
        })
    }
}

impl Row for Upload {
    type Extension = ObjectExtension;

    fn extension(&self) -> ObjectExtension {
        let Attributes { acl, lock, .. } = self.attributes;
        ObjectExtension { acl, lock, ..ObjectExtension::default() }
    }

    fn extend(&mut self, extension: ObjectExtension) {
        (self.attributes.acl, self.attributes.lock) = (extension.acl, extension.lock);
    }

    fn write(&self, out: &mut Writer) {
        write_text(out, &self.id);
        out.varint(self.started_ms);
        self.redundancy.encode(out);
        out.option(self.algorithm.map(|algorithm| algorithm as u8), Writer::u8);
        out.bool(self.full_object);
        write_attributes(out, &self.attributes);
    }

    fn read(from: &mut Reader) -> Decoded<Upload> {
        Ok(Upload {
            id: read_text(from)?,
            started_ms: from.varint()?,
            redundancy: Redundancy::decode(from)?,
            algorithm: from.option(read_algorithm)?,
            full_object: from.bool()?,
            attributes: read_attributes(from)?,
        })
    }
}

impl Row for Part {
    type Extension = ();

    fn write(&self, out: &mut Writer) {
        out.u16(self.number);
        out.varint(self.modified_ms);
        out.raw(&self.md5);
        out.option(self.checksum.as_ref(), write_checksum);
        write_extent(out, &self.extent);
    }

    fn read(from: &mut Reader) -> Decoded<Part> {
        Ok(Part {
            number: from.u16()?,
            modified_ms: from.varint()?,
            md5: from.u128()?.to_le_bytes(),
            checksum: from.option(read_checksum)?,
            extent: read_extent(from)?,
        })
    }
}

fn write_text(out: &mut Writer, text: &str) {
    out.blob(text.as_bytes());
}

fn read_text(from: &mut Reader) -> Decoded<String> {
    String::from_utf8(from.blob()?.to_vec()).map_err(|_| DecodeError::Invalid("UTF-8"))
}

fn write_pairs(out: &mut Writer, pairs: &Pairs) {
    out.varint(pairs.len() as u64);
    for (name, value) in pairs {
        write_text(out, name);
        write_text(out, value);
    }
}

fn read_pairs(from: &mut Reader) -> Decoded<Pairs> {
    (0..from.varint()?).map(|_| Ok((read_text(from)?, read_text(from)?))).collect()
}

fn write_attributes(out: &mut Writer, Attributes { headers, metadata, tags, .. }: &Attributes) {
    [headers, metadata, tags].into_iter().for_each(|pairs| write_pairs(out, pairs));
}

fn read_attributes(from: &mut Reader) -> Decoded<Attributes> {
    let (headers, metadata) = (read_pairs(from)?, read_pairs(from)?);
    Ok(Attributes { headers, metadata, tags: read_pairs(from)?, ..Attributes::default() })
}

fn write_extent(out: &mut Writer, extent: &Extent) {
    out.u128(extent.blob.0);
    out.varint(extent.size);
}

fn read_extent(from: &mut Reader) -> Decoded<Extent> {
    Ok(Extent { blob: BlobId(from.u128()?), size: from.varint()? })
}

fn write_checksum(out: &mut Writer, checksum: &Checksum) {
    out.u8(checksum.algorithm as u8);
    write_text(out, &checksum.value);
}

fn read_checksum(from: &mut Reader) -> Decoded<Checksum> {
    Ok(Checksum { algorithm: read_algorithm(from)?, value: read_text(from)? })
}

fn read_algorithm(from: &mut Reader) -> Decoded<Algorithm> {
    let number = from.u8()?;
    let known = Algorithm::ALL.into_iter().find(|algorithm| *algorithm as u8 == number);
    known.ok_or(DecodeError::unknown("checksum algorithm", number))
}
