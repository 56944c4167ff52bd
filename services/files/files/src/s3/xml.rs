//! Guards against what the S3 library gets wrong in XML.
//!
//! When it reads, the library drops CDATA sections, keeps carriage returns that XML defines as line
//! ends, refuses references to most characters above U+FFFF, reads `1e3` as 1, and skips text and
//! some elements that it does not expect. A key or a prefix that loses a part names other objects,
//! so such a document is rewritten or refused. When it writes, it leaves carriage returns raw.

use crate::error::{Code, Error, Result};
use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, BytesStart, Event};

/// The elements in which the library skips unknown children, with the children that they may have.
const CHILDREN: &[(&str, &[&str])] = &[
    ("AccessControlList", &["Grant"]),
    ("AccessControlPolicy", &["AccessControlList", "Owner"]),
    ("BucketLifecycleConfiguration", &["Rule"]),
    ("CORSConfiguration", &["CORSRule"]),
    ("CompleteMultipartUpload", &["Part"]),
    ("DefaultRetention", &["Days", "Mode", "Years"]),
    ("Delete", &["Object", "Quiet"]),
    ("FilterRule", &["Name", "Value"]),
    ("LegalHold", &["Status"]),
    ("LifecycleConfiguration", &["Rule"]),
    (
        "NotificationConfiguration",
        &[
            "CloudFunctionConfiguration",
            "EventBridgeConfiguration",
            "QueueConfiguration",
            "TopicConfiguration",
        ],
    ),
    ("ObjectLockConfiguration", &["ObjectLockEnabled", "Rule"]),
    ("OwnershipControls", &["Rule"]),
    (
        "PublicAccessBlockConfiguration",
        &["BlockPublicAcls", "BlockPublicPolicy", "IgnorePublicAcls", "RestrictPublicBuckets"],
    ),
    ("QueueConfiguration", &["Event", "Filter", "Id", "Queue"]),
    ("Retention", &["Mode", "RetainUntilDate"]),
    ("S3Key", &["FilterRule"]),
    ("TagSet", &["Tag"]),
    ("Tagging", &["TagSet"]),
    ("Tags", &["Tag"]),
    ("TopicConfiguration", &["Event", "Filter", "Id", "Topic"]),
    ("VersioningConfiguration", &["MfaDelete", "Status"]),
];

/// The other elements that hold no text, and that mean something when they are empty.
const CONTAINERS: &[&str] = &[
    "AbortIncompleteMultipartUpload",
    "And",
    "Expiration",
    "Filter",
    "NoncurrentVersionExpiration",
    "Tag",
];

const INTEGERS: &[&str] = &[
    "Days",
    "DaysAfterInitiation",
    "MaxAgeSeconds",
    "NewerNoncurrentVersions",
    "NoncurrentDays",
    "ObjectSizeGreaterThan",
    "ObjectSizeLessThan",
    "PartNumber",
    "Years",
];

/// S3's documents have six levels.
const DEPTH_MAX: usize = 16;

/// Checks a request's document. If the library would misread it, this returns one with the same
/// meaning that the library reads correctly.
pub fn rewrite(document: &[u8]) -> Result<Option<String>> {
    let given = str::from_utf8(document).map_err(|_| malformed("it is not UTF-8"))?;
    let text = given.replace("\r\n", "\n").replace('\r', "\n");
    let mut copy = Rewriter { differs: text != given, ..Rewriter::default() };
    let mut reader = Reader::from_str(&text);
    reader.config_mut().expand_empty_elements = true;
    loop {
        match reader.read_event().map_err(malformed)? {
            Event::Start(start) => copy.open(&start)?,
            Event::End(_) => copy.close()?,
            Event::Text(text) => copy.text += &text,
            Event::CData(section) => {
                copy.text += &section;
                copy.differs = true;
            }
            Event::GeneralRef(reference) => copy.resolve(&reference)?,
            Event::Decl(declaration) => {
                let encoding = declaration.encoding().transpose().map_err(malformed)?;
                let is_utf8 = encoding.is_none_or(|name| name.eq_ignore_ascii_case("utf-8"));
                if !is_utf8 && !text.is_ascii() {
                    return Err(malformed("it declares another encoding than UTF-8"));
                }
            }
            Event::Eof if copy.parents.is_empty() => return Ok(copy.differs.then_some(copy.out)),
            Event::Eof => return Err(malformed("it ends inside an element")),
            Event::Comment(_) | Event::PI(_) | Event::DocType(_) | Event::Empty(_) => {}
        }
    }
}

/// An answer with its control characters as references, if it has any. A client would read a raw
/// carriage return as a newline, and so get the key of another object.
pub fn escape_controls(answer: &[u8]) -> Option<Vec<u8>> {
    let is_control = |byte: &u8| *byte < b' ' && !matches!(byte, b'\t' | b'\n');
    if !answer.starts_with(b"<?xml") || !answer.iter().any(is_control) {
        return None;
    }
    let mut escaped = Vec::with_capacity(answer.len());
    for byte in answer {
        match is_control(byte) {
            true => escaped.extend(format!("&#x{byte:X};").bytes()),
            false => escaped.push(*byte),
        }
    }
    Some(escaped)
}

#[derive(Default)]
struct Rewriter {
    out: String,
    /// Whether the library would read the original otherwise than `out`.
    differs: bool,
    /// The names of the open elements, and whether each has had a child.
    parents: Vec<(String, bool)>,
    /// The text since the last tag.
    text: String,
}

impl Rewriter {
    fn open(&mut self, start: &BytesStart) -> Result<()> {
        let mut name = start.name().as_ref().to_owned();
        // Amazon's reference has both spellings.
        if name == "MFADelete" {
            (name, self.differs) = ("MfaDelete".into(), true);
        }
        let text = std::mem::take(&mut self.text);
        if let Some((parent, has_children)) = self.parents.last_mut() {
            ensure_blank(parent, &text)?;
            *has_children = true;
            if let Some(known) = children_of(parent).filter(|it| !it.contains(&name.as_str())) {
                let known = known.join(" or ");
                return Err(malformed(format!("{parent} holds {name}, expected {known}")));
            }
        }
        if self.parents.len() == DEPTH_MAX {
            return Err(malformed("its elements are nested too deeply"));
        }
        self.out += &format!("<{name}{}>", start.attributes_raw());
        self.parents.push((name, false));
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        let (name, has_children) =
            self.parents.pop().ok_or_else(|| malformed("a stray end tag"))?;
        let mut text = std::mem::take(&mut self.text);
        if has_children || children_of(&name).is_some() || CONTAINERS.contains(&name.as_str()) {
            ensure_blank(&name, &text)?;
        } else if INTEGERS.contains(&name.as_str()) {
            let wrong = |_| malformed(format!("{name} is {text:?}, expected a whole number"));
            let number = text.trim_ascii().parse::<i64>().map_err(wrong)?.to_string();
            self.differs |= number != text;
            text = number;
        }
        // A carriage return that is left came from a reference. The library keeps a raw one.
        self.out += &format!("{}</{name}>", quick_xml::escape::minimal_escape(&text));
        Ok(())
    }

    fn resolve(&mut self, reference: &BytesRef) -> Result<()> {
        if let Some(character) = reference.resolve_char_ref().map_err(malformed)? {
            self.text.push(character);
            self.differs |= !(' '..='\u{ffff}').contains(&character);
            return Ok(());
        }
        let name: &str = reference;
        let unknown = || malformed(format!("&{name}; is not one of XML's five entities"));
        self.text += resolve_xml_entity(name).ok_or_else(unknown)?;
        Ok(())
    }
}

fn children_of(name: &str) -> Option<&'static [&'static str]> {
    CHILDREN.iter().find(|(parent, _)| *parent == name).map(|(_, children)| *children)
}

fn ensure_blank(name: &str, text: &str) -> Result<()> {
    if text.trim_ascii().is_empty() {
        return Ok(());
    }
    Err(malformed(format!("{name} holds text, expected only elements")))
}

fn malformed(why: impl std::fmt::Display) -> Error {
    Error::new(Code::MalformedXML, format!("The XML is invalid: {why}."))
}
