//! What the clients of a run share with its checks.

use super::history::History;
use super::model::{Content, Settings, Version};
use crate::error::{Code, Error, Result};
use crate::namespace::objects::Download;
use crate::namespace::{Bucket, Object};
use base::Random;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// A round takes no more requests when it has this many, or this many without an answer.
pub const OPERATIONS_MAX: usize = 80;
const UNANSWERED_MAX: usize = 10;
/// The key of the tag that the lifecycle rules select.
pub const TAG: &str = "expires";

pub struct Shared {
    /// Clients and faults end at this time.
    pub end: Duration,
    /// Whether the run has no faults, so that no request may fail.
    pub is_calm: bool,
    state: Mutex<Records>,
}

#[derive(Default)]
pub struct Records {
    /// Clients work in the last one.
    pub rounds: Vec<Round>,
    /// Every body, by its size.
    pub bodies: BTreeMap<u64, Vec<u8>>,
    pub violation: Option<String>,
    pub counts: Counts,
    numbers: u64,
}

/// The work in one bucket. Each has a short history, which keeps the search through it short.
#[derive(Default)]
pub struct Round {
    pub history: History,
    /// The versions that answers have shown, each with its key.
    pub seen: Vec<(usize, Object)>,
    pub uploads: Vec<KnownUpload>,
}

#[derive(Clone)]
pub struct KnownUpload {
    pub id: u64,
    pub key: usize,
    /// The number and the size of the part that was last sent.
    pub part: Option<(u16, u64)>,
}

/// How often each thing has happened: a run in which nothing happens proves nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts(pub BTreeMap<&'static str, usize>);

impl Shared {
    pub fn new(end: Duration, is_calm: bool) -> Shared {
        Shared { end, is_calm, state: Mutex::default() }
    }

    pub fn records(&self) -> MutexGuard<'_, Records> {
        self.state.lock().unwrap()
    }

    pub fn count(&self, what: &'static str) {
        self.records().counts.add(what, 1);
    }

    /// A number that the run has not used.
    pub fn number(&self) -> u64 {
        let mut records = self.records();
        records.numbers += 1;
        records.numbers
    }

    /// A body of a new size, which begins with an earlier one.
    pub fn body(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let size = self.number();
        let random = &mut Random::new(size);
        bytes.resize_with(size as usize, || random.u64() as u8);
        self.records().bodies.insert(size, bytes.clone());
        bytes
    }

    /// Reads a download to its end. It must be the body of this size.
    pub async fn verify(&self, mut download: Download, size: u64) -> Result<()> {
        let mut bytes = Vec::new();
        while let Some(piece) = download.next().await? {
            bytes.extend_from_slice(&piece);
        }
        let is_right = self.records().bodies.get(&size) == Some(&bytes);
        expect(is_right, || format!("the body of {size} bytes is wrong"))
    }

    /// Notes a failure as a violation, unless a fault can have caused it.
    pub fn judge(&self, result: Result<()>) {
        match result {
            Err(error) if self.is_calm || !is_transient(&error) => {
                self.records().violation.get_or_insert(describe(&error));
            }
            _ => {}
        }
    }
}

impl Round {
    pub fn is_over(&self) -> bool {
        self.history.operations.len() >= OPERATIONS_MAX
            || self.history.unanswered() >= UNANSWERED_MAX
    }
}

impl Counts {
    pub fn add(&mut self, what: &'static str, count: usize) {
        *self.0.entry(what).or_default() += count;
    }

    pub fn of(&self, what: &str) -> usize {
        self.0.get(what).copied().unwrap_or(0)
    }
}

pub fn bucket_name(round: usize) -> String {
    format!("b{round:02}")
}

pub fn settings_of(bucket: &Bucket) -> Settings {
    Settings { versioning: bucket.versioning, has_rules: bucket.lifecycle.is_some() }
}

pub fn version_of(object: &Object) -> Version {
    let number = |text: &Option<String>| text.as_ref().map(|it| it.parse().unwrap());
    let expires = !object.attributes.tags.is_empty();
    let content = Content { size: object.size(), expires, upload: number(&object.upload) };
    Version {
        sequence: Some(object.sequence),
        is_null: object.is_null,
        content: (!object.is_delete_marker()).then_some(content),
        rename_token: number(&object.rename_token),
        may_be_gone: false,
    }
}

/// Fails with an error that counts as a violation.
pub fn expect(holds: bool, otherwise: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::new(Code::InternalError, otherwise())) }
}

pub fn is_transient(error: &Error) -> bool {
    matches!(error.0.code(), Code::ServiceUnavailable | Code::SlowDown)
}

pub fn describe(Error(error): &Error) -> String {
    format!("{}: {}", error.code().as_str(), error.message().unwrap_or_default())
}
