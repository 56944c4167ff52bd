//! What one bucket does with one request at a time, by S3's documentation and `docs/compat/s3.md`.
//!
//! S3 does not say when a lifecycle rule acts. So before each request, the model lets the rules do
//! any part of what they may, and a request can leave several states.

use crate::namespace::{VersionId, Versioning};
use std::collections::BTreeMap;

/// Two directories with two files each. The model names a key by its index.
pub const KEYS: [&str; 4] = ["d/a", "d/b", "e/a", "e/b"];
/// How many noncurrent versions of a key the lifecycle rules keep.
pub const NONCURRENT_KEPT: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    /// No two bodies of a run have the same size.
    pub size: u64,
    /// Whether it has the tag that the lifecycle rules select.
    pub expires: bool,
    pub upload: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The model learns it from the first answer that shows the version.
    pub sequence: Option<u64>,
    pub is_null: bool,
    /// A delete marker has none.
    pub content: Option<Content>,
    pub rename_token: Option<u64>,
    /// Whether the rules may have removed it since it was last seen.
    pub may_be_gone: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Upload {
    pub expires: bool,
    /// The size of each part, by its number.
    pub parts: BTreeMap<u16, u64>,
}

#[derive(Clone, Copy, Debug)]
pub enum Guard {
    None,
    Absent,
    /// `If-Match` with the ETag of the content that has this size.
    Matches(u64),
    /// An append to the version with this sequence.
    Extends(u64),
}

/// A key, with one of its versions or else the latest.
pub type Place = (usize, Option<VersionId>);

#[derive(Clone, Debug)]
pub enum Request {
    Read(Place),
    /// What a listing of objects shows of one key.
    List(usize),
    Put {
        key: usize,
        content: Content,
        guard: Guard,
    },
    Copy {
        from: Place,
        sequence: u64,
        to: usize,
        guard: Guard,
    },
    Rename {
        pairs: Vec<(usize, usize)>,
        guard: Guard,
        token: Option<u64>,
    },
    Delete(Place, Guard),
    CreateUpload {
        upload: u64,
        expires: bool,
    },
    PutPart {
        upload: u64,
        number: u16,
        size: u64,
    },
    Complete {
        upload: u64,
        key: usize,
        part: (u16, u64),
        guard: Guard,
    },
    Abort(u64),
    /// The versions of a key at the end, oldest first.
    Remaining(usize, Vec<Version>),
    RemainingUploads(BTreeMap<u64, Upload>),
}

/// The version that a request has found, stored or removed, or the code of its refusal.
pub type Answer = Result<Option<Version>, &'static str>;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    /// Oldest first.
    keys: [Vec<Version>; KEYS.len()],
    uploads: BTreeMap<u64, Upload>,
}

/// The settings of the bucket, as a request has read them.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub versioning: Versioning,
    pub has_rules: bool,
}

impl Request {
    /// The key of the version in its answer.
    pub fn key(&self) -> Option<usize> {
        self.places().last().map(|(key, _)| *key)
    }

    fn places(&self) -> Vec<Place> {
        match self {
            Request::Read(place) | Request::Delete(place, _) => vec![*place],
            Request::List(key)
            | Request::Put { key, .. }
            | Request::Complete { key, .. }
            | Request::Remaining(key, _) => vec![(*key, None)],
            Request::Copy { from, to, .. } => vec![*from, (*to, None)],
            Request::Rename { pairs, .. } => {
                pairs.iter().flat_map(|(from, to)| [(*from, None), (*to, None)]).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl State {
    /// The states that a request can leave if it has this answer. Without one, they are those in
    /// which it has succeeded.
    pub fn after(&self, request: &Request, answer: Option<Answer>, how: Settings) -> Vec<State> {
        let mut states = vec![self.clone()];
        for place in request.places().into_iter().filter(|_| how.has_rules) {
            states = states.into_iter().flat_map(|it| it.after_rules(place, how)).collect();
        }
        if let Request::PutPart { upload, .. }
        | Request::Complete { upload, .. }
        | Request::Abort(upload) = request
            && how.has_rules
            && self.uploads.get(upload).is_some_and(|it| it.expires)
        {
            let mut aborted = states.clone();
            aborted.iter_mut().for_each(|state| drop(state.uploads.remove(upload)));
            states.append(&mut aborted);
        }
        states.retain_mut(|state| {
            let expected = state.apply(request, how);
            state.mark_expired(how);
            match (expected, answer) {
                (_, None) => expected.is_ok(),
                (Ok(Some(own)), Some(Ok(Some(seen)))) => state.identify(request, own, seen),
                (_, Some(answer)) => expected == answer,
            }
        });
        states
    }

    fn apply(&mut self, request: &Request, how: Settings) -> Answer {
        match *request {
            Request::Read(place) => Ok(self.get(place)),
            Request::List(key) => Ok(self.object((key, None))),
            Request::Put { key, content, guard } => {
                guard.check(self.object((key, None)))?;
                Ok(Some(self.push(key, Some(content), None, how)))
            }
            Request::Copy { from, sequence, to, guard } => {
                let source = self.get(from).filter(|it| it.sequence == Some(sequence));
                let Some(source) = source else { return Ok(None) };
                guard.check(self.object((to, None)))?;
                Ok(Some(self.push(to, source.content, None, how)))
            }
            Request::Rename { ref pairs, guard, token } => {
                *self = self.clone().renamed(pairs, guard, token, how)?;
                Ok(None)
            }
            Request::Delete(place @ (key, version), guard) => {
                guard.check(self.object(place))?;
                Ok(match version {
                    Some(_) => self.position(place).map(|at| self.keys[key].remove(at)),
                    None => self.delete(key, how),
                })
            }
            Request::CreateUpload { upload, expires } => {
                self.uploads.insert(upload, Upload { expires, ..Upload::default() });
                Ok(None)
            }
            Request::PutPart { upload, number, size } => {
                self.uploads.get_mut(&upload).ok_or("NoSuchUpload")?.parts.insert(number, size);
                Ok(None)
            }
            Request::Complete { upload, key, part: (number, size), guard } => {
                let current = self.object((key, None));
                let Some(Upload { expires, parts }) = self.uploads.get(&upload).cloned() else {
                    let is_repeated = current.and_then(|it| it.content?.upload) == Some(upload);
                    return is_repeated.then_some(current).ok_or("NoSuchUpload");
                };
                if parts.get(&number) != Some(&size) {
                    return Err("InvalidPart");
                }
                guard.check(current)?;
                self.uploads.remove(&upload);
                let content = Content { size, expires, upload: Some(upload) };
                Ok(Some(self.push(key, Some(content), None, how)))
            }
            Request::Abort(upload) => {
                self.uploads.remove(&upload).map(|_| None).ok_or("NoSuchUpload")
            }
            Request::Remaining(key, ref seen) => {
                can_remain(&self.keys[key], seen).then_some(None).ok_or("other versions")
            }
            Request::RemainingUploads(ref seen) => {
                self.uploads.retain(|_, upload| !(how.has_rules && upload.expires));
                (self.uploads == *seen).then_some(None).ok_or("other uploads")
            }
        }
    }

    fn renamed(
        mut self,
        pairs: &[(usize, usize)],
        guard: Guard,
        token: Option<u64>,
        how: Settings,
    ) -> Result<State, &'static str> {
        for (from, to) in pairs.iter().copied() {
            let target = self.object((to, None));
            if token.is_some() && target.is_some_and(|it| it.rename_token == token) {
                break;
            }
            let moved = self.object((from, None)).ok_or("NoSuchKey")?;
            guard.check(target)?;
            self.delete(from, how);
            self.push(to, moved.content, token, how);
        }
        Ok(self)
    }

    fn push(
        &mut self,
        key: usize,
        content: Option<Content>,
        rename_token: Option<u64>,
        how: Settings,
    ) -> Version {
        let is_null = how.versioning != Versioning::Enabled;
        let version = Version { is_null, content, rename_token, ..Version::default() };
        self.keys[key].retain(|older| !(is_null && older.is_null));
        self.keys[key].push(version);
        version
    }

    /// A request that has not seen versioning enabled must still destroy no version with an ID.
    fn delete(&mut self, key: usize, how: Settings) -> Option<Version> {
        let versions = &mut self.keys[key];
        if how.versioning == Versioning::NeverEnabled && versions.iter().all(|it| it.is_null) {
            versions.clear();
            return None;
        }
        Some(self.push(key, None, None, how))
    }

    /// Whether the model's version can be the one in an answer. It has that sequence from then on.
    fn identify(&mut self, request: &Request, own: Version, seen: Version) -> bool {
        let is_removed = matches!(request, Request::Delete((_, Some(_)), _));
        if let Some(key) = request.key().filter(|_| own.sequence.is_none() && !is_removed) {
            let at = self.position((key, own.is_null.then_some(VersionId::Null)));
            self.keys[key][at.expect("it is the null version or the latest")].sequence =
                seen.sequence;
        }
        own.can_be(seen)
    }

    /// The states in which it is decided what the rules have done to a key's latest version, and to
    /// the one at `place`.
    fn after_rules(mut self, place @ (key, _): Place, how: Settings) -> Vec<State> {
        let mut found = [(key, None), place].into_iter().filter_map(|it| self.position(it));
        let in_doubt = found.find(|at| self.keys[key][*at].may_be_gone);
        let mut changed = self.clone();
        let mut states = match (in_doubt, self.keys[key].split_last()) {
            (Some(at), _) => {
                changed.keys[key].remove(at);
                self.keys[key][at].may_be_gone = false;
                self.after_rules(place, how)
            }
            (None, Some((latest, _))) if latest.content.is_some_and(|it| it.expires) => {
                changed.delete(key, how);
                changed.mark_expired(how);
                vec![self]
            }
            (None, Some((latest, older)))
                if latest.content.is_none() && older.iter().all(|it| it.may_be_gone) =>
            {
                changed.keys[key].clear();
                vec![self]
            }
            _ => return vec![self],
        };
        states.extend(changed.after_rules(place, how));
        states
    }

    fn mark_expired(&mut self, how: Settings) {
        for versions in self.keys.iter_mut().filter(|_| how.has_rules) {
            let expired = versions.iter_mut().rev().skip(1 + NONCURRENT_KEPT);
            expired.for_each(|version| version.may_be_gone = true);
        }
    }

    fn position(&self, (key, version): Place) -> Option<usize> {
        self.keys[key].iter().rposition(|it| version.is_none() || it.id() == version)
    }

    fn get(&self, place: Place) -> Option<Version> {
        self.position(place).map(|at| self.keys[place.0][at])
    }

    fn object(&self, place: Place) -> Option<Version> {
        self.get(place).filter(|it| it.content.is_some())
    }
}

impl Version {
    pub fn id(&self) -> Option<VersionId> {
        if self.is_null { Some(VersionId::Null) } else { self.sequence.map(VersionId::Sequence) }
    }

    fn can_be(self, seen: Version) -> bool {
        Version { sequence: self.sequence.or(seen.sequence), may_be_gone: false, ..self } == seen
    }
}

impl Guard {
    fn check(self, current: Option<Version>) -> Result<(), &'static str> {
        let holds = match self {
            Guard::None => true,
            Guard::Absent => current.is_none(),
            Guard::Matches(size) => {
                current.and_then(|it| it.content).ok_or("NoSuchKey")?.size == size
            }
            Guard::Extends(sequence) => current.and_then(|it| it.sequence) == Some(sequence),
        };
        holds.then_some(()).ok_or("PreconditionFailed")
    }
}

fn can_remain(own: &[Version], seen: &[Version]) -> bool {
    let Some((first, later)) = own.split_first() else { return seen.is_empty() };
    seen.first().is_some_and(|it| first.can_be(*it)) && can_remain(later, &seen[1..])
        || first.may_be_gone && can_remain(later, seen)
}
