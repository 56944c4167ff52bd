//! The rows of the bucket `_schemas`. Each value is a format byte and JSON.
//!
//! | key | value |
//! | --- | --- |
//! | `n` | the highest id so far |
//! | `i/ID` | the [`Stored`] schema. The row stays after a permanent delete, without its text. |
//! | `g/GUID` | the id of the schema with this content |
//! | `s/SUBJECT` | its [`Subject`] |
//! | `u/ID/SUBJECT` | nothing: the subject has this schema as a version, perhaps a deleted one |
//! | `r/SUBJECT\0VERSION/ID` | nothing: this schema refers to that version |
//! | `c/SUBJECT`, `m/SUBJECT` | a level and a mode; without a subject, those of the registry |

use crate::error::{Code, Result};
use crate::formats::Format;
use handle::db::{Bucket, Range, Transaction};
use kit::restore::{Link, Rule, Whole};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub const BUCKET: Bucket = Bucket::system("_schemas");
pub const LAST_ID: &str = "n";
pub const SUBJECTS: &str = "s/";
const FORMAT: u8 = 1;

/// Records and clients' caches name schemas by id, so a restore must neither reuse nor change one.
pub const RESTORE: &[Rule] = &[Rule::Whole(Whole {
    what: "schemas",
    flag: "without-schemas",
    flag_help: "Leave the schema registry out",
    buckets: &[BUCKET],
    link: |key| match key {
        [b'c' | b'm', b'/', ..] => Link::Independent,
        _ => Link::Linked,
    },
    fence: None,
})];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stored {
    pub format: Format,
    /// A hash of the schema's meaning, in the form of a UUID.
    pub guid: String,
    /// As it was registered. `None` once no version has this schema.
    pub text: Option<String>,
    /// Each with the id that it meant at the registration.
    pub references: Vec<(Reference, u32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    /// In a request, -1 means the latest version.
    pub version: i32,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Subject {
    #[serde(skip)]
    pub name: String,
    /// In ascending order.
    pub versions: Vec<Version>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub version: i32,
    pub id: u32,
    pub guid: String,
    /// Whether it is softly deleted.
    pub deleted: bool,
}

impl Subject {
    pub async fn read(txn: &Transaction, name: &str) -> Result<Subject> {
        let found: Option<Subject> = get(txn, &subject_key(name)).await?;
        Ok(Subject { name: name.to_owned(), ..found.unwrap_or_default() })
    }

    pub fn write(&self, txn: &Transaction) {
        match self.versions.is_empty() {
            true => txn.delete(&BUCKET, subject_key(&self.name)),
            false => put(txn, &subject_key(&self.name), self),
        }
    }

    pub fn visible(&self, with_deleted: bool) -> impl DoubleEndedIterator<Item = &Version> {
        self.versions.iter().filter(move |version| with_deleted || !version.deleted)
    }

    /// A version by its number, or the latest one for -1.
    pub fn version(&self, number: i32, with_deleted: bool) -> Result<&Version> {
        let name = &self.name;
        let latest = self.visible(with_deleted).next_back();
        let latest = latest
            .ok_or_else(|| Code::NoSubject.because(format!("Subject '{name}' not found.")))?;
        let found = self.visible(with_deleted).find(|version| version.version == number);
        (if number == -1 { Some(latest) } else { found }).ok_or_else(|| {
            Code::NoVersion.because(format!("Version {number} of '{name}' not found."))
        })
    }
}

pub fn schema_key(id: u32) -> String {
    format!("i/{id:010}")
}

pub fn guid_key(guid: &str) -> String {
    format!("g/{guid}")
}

fn subject_key(name: &str) -> String {
    format!("{SUBJECTS}{name}")
}

pub fn uses_prefix(id: u32) -> String {
    format!("u/{id:010}/")
}

pub fn referrers_prefix(subject: &str, version: i32) -> String {
    format!("r/{subject}\0{version}/")
}

pub async fn get<T: DeserializeOwned>(txn: &Transaction, key: &str) -> Result<Option<T>> {
    txn.get(&BUCKET, key).await?.map(|value| decode(&value)).transpose()
}

pub fn put(txn: &Transaction, key: &str, value: &impl Serialize) {
    let mut bytes = vec![FORMAT];
    serde_json::to_writer(&mut bytes, value).expect("rows are plain data");
    txn.set(&BUCKET, key, bytes);
}

/// What follows the prefix in each key that has it.
pub async fn suffixes(txn: &Transaction, prefix: &str) -> Result<Vec<String>> {
    let rows = txn.range(&BUCKET, &Range::prefix(prefix)).await?;
    Ok(rows.iter().map(|(key, _)| String::from_utf8_lossy(&key[prefix.len()..]).into()).collect())
}

pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Result<T> {
    let json = value.strip_prefix(&[FORMAT]).and_then(|json| serde_json::from_slice(json).ok());
    json.ok_or_else(|| Code::Store.because("a row has an unknown format; upgrade this node"))
}
