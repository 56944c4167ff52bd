//! A client that sends random requests. It calls the namespace as the S3 operations do.

use super::history::{Operation, VersionListing};
use super::model::{Content, Guard, KEYS, Place, Request};
use super::shared::{KnownUpload, Round, Shared, TAG};
use super::shared::{bucket_name, expect, settings_of, version_of};
use crate::error::{Code, Error, Result};
use crate::namespace::listing::Query;
use crate::namespace::lock::Bypass;
use crate::namespace::lookup::Intent;
use crate::namespace::multipart::{Completion, UploadName};
use crate::namespace::objects::{self, Condition, Deletion, Source};
use crate::namespace::quota::OnDeletion;
use crate::namespace::rows::Attributes;
use crate::namespace::{self, Bucket, Lookup, Namespace, Object, Part, Upload, VersionId};
use chunks::Written;
use futures_util::future::{BoxFuture, join};
use kit::hex;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

/// The codes that the model can answer with.
const REFUSALS: [&str; 4] = ["PreconditionFailed", "NoSuchKey", "NoSuchUpload", "InvalidPart"];

/// One request, or a few that belong together.
pub struct Client {
    namespace: Namespace,
    shared: Arc<Shared>,
    round: usize,
    bucket: Bucket,
    /// The key that was looked up beside the bucket. Most requests are for that one.
    key: usize,
}

pub async fn work(namespace: Namespace, shared: Arc<Shared>) {
    let db = &namespace.db;
    while db.now() < shared.end {
        db.sleep(Duration::from_millis(db.random() % 40)).await;
        let round = {
            let rounds = &shared.records().rounds;
            rounds.last().filter(|it| !it.is_over()).map(|_| rounds.len() - 1)
        };
        let Some(round) = round else { continue };
        let send = async {
            let (key, shared) = (db.random() as usize % KEYS.len(), Arc::clone(&shared));
            let (namespace, bucket) = look_up(&namespace, &bucket_name(round), KEYS[key]).await?;
            Client { namespace, shared, round, bucket, key }.send_any().await
        };
        shared.judge(send.await);
    }
}

/// A bucket, and the namespace for a request that has looked up a key in it.
async fn look_up(namespace: &Namespace, name: &str, key: &str) -> Result<(Namespace, Bucket)> {
    let Lookup { bucket, prefetched } = namespace.look_up(name, key, Intent::Write).await?;
    let mut namespace = namespace.clone();
    namespace.prefetched = prefetched;
    Ok((namespace, bucket.ok_or_else(Bucket::missing)?))
}

impl Client {
    fn send_any(&self) -> BoxFuture<'_, Result<()>> {
        match self.draw(32) {
            0..7 => Box::pin(self.put()),
            7 => Box::pin(self.append()),
            8..12 => Box::pin(self.download()),
            12..14 => Box::pin(self.copy()),
            14..17 => Box::pin(self.rename()),
            17..21 => Box::pin(self.delete()),
            21..27 => Box::pin(self.continue_upload()),
            27 => Box::pin(self.list_objects()),
            28..31 => Box::pin(self.list_versions()),
            _ => Box::pin(self.put_while_the_bucket_is_deleted()),
        }
    }

    async fn put(&self) -> Result<()> {
        let (key, body) = (self.any_key(), self.shared.body(Vec::new()));
        let (object, blob) = self.receive(body, self.draw(3) == 0).await?;
        self.store(key, object, blob, self.any_guard(key)).await
    }

    async fn append(&self) -> Result<()> {
        let key = self.any_key();
        let base = self.find((key, None)).await?.filter(|it| !it.extents().is_empty());
        let Some(base) = base else { return Ok(()) };
        let old = self.shared.records().bodies[&base.size()].clone();
        let added = self.shared.body(old).split_off(base.size() as usize);
        let (mut object, blob) = self.receive(added, false).await?;
        let extents = [base.extents(), object.extents()].concat();
        object.content = namespace::Content::Blobs(self.namespace.redundancy.get(), extents);
        object.etag = object.size().to_string();
        let condition = Condition { sequence: Some(base.sequence), ..Condition::default() };
        self.store(key, object, blob, (Guard::Extends(base.sequence), condition)).await
    }

    async fn store(
        &self,
        key: usize,
        object: Object,
        blob: Option<Written>,
        (guard, condition): (Guard, Condition),
    ) -> Result<()> {
        let content: Content = version_of(&object).content.unwrap();
        let (bucket, blob) = (&self.bucket, blob.as_ref());
        let put = self.namespace.put(bucket, KEYS[key], &object, blob, &condition, &allow);
        self.write("puts", Request::Put { key, content, guard }, async { put.await.map(Some) })
            .await
    }

    async fn download(&self) -> Result<()> {
        let place = self.any_place();
        let Some(object) = self.find(place).await?.filter(|it| !it.is_delete_marker()) else {
            return Ok(());
        };
        self.dawdle().await;
        let opened = self.namespace.open(self.source(place), &object, 0..object.size()).await?;
        let Some(download) = opened else { return Ok(()) };
        self.dawdle().await;
        self.shared.verify(download, object.size()).await?;
        self.shared.count("downloads");
        Ok(())
    }

    async fn copy(&self) -> Result<()> {
        let (from, to) = (self.any_place(), self.any_key());
        let Some(found) = self.find(from).await?.filter(|it| !it.is_delete_marker()) else {
            return Ok(());
        };
        self.dawdle().await;
        let ((guard, condition), sequence) = (self.any_guard(to), found.sequence);
        let copy = Object { rename_token: None, ..found };
        let copy =
            self.namespace.copy(self.source(from), &self.bucket, KEYS[to], &copy, &condition);
        self.write("copies", Request::Copy { from, sequence, to, guard }, copy).await
    }

    /// Renames a directory or a file. The request for a file has a token, and may be repeated.
    async fn rename(&self) -> Result<()> {
        let from = self.any_key();
        let (what, pairs, token) = match self.draw(2) {
            0 => ("renames of directories", vec![(from, from ^ 2), (from ^ 1, from ^ 3)], None),
            _ => ("renames", vec![(from, from ^ (1 + self.draw(3)))], Some(self.shared.number())),
        };
        let (guard, condition) = self.any_guard(pairs[0].1);
        let names = pairs.iter().map(|(from, to)| (KEYS[*from].into(), KEYS[*to].into()));
        let (names, text) = (Vec::from_iter(names), token.map(|it| it.to_string()));
        for _ in 0..=self.draw(2) * usize::from(token.is_some()) {
            let rename =
                self.namespace.rename(&self.bucket, &names, &condition, text.as_deref(), &allow);
            let request = Request::Rename { pairs: pairs.clone(), guard, token };
            self.shared
                .judge(self.write(what, request, async { rename.await.map(|()| None) }).await);
        }
        Ok(())
    }

    async fn delete(&self) -> Result<()> {
        let place = self.any_place();
        let (guard, condition) = self.any_guard(place.0);
        let guard = if condition.absent { Guard::None } else { guard };
        let (target, etag) = (self.source(place), condition.matches.as_deref());
        let deletions = [Deletion { target, etag, bypass: Bypass::Nothing }];
        let delete =
            async { self.namespace.delete(&self.bucket, &deletions).await?.swap_remove(0) };
        self.write("deletes", Request::Delete(place, guard), delete).await
    }

    /// All clients work on the last upload, and go on for a while after its end.
    async fn continue_upload(&self) -> Result<()> {
        let known = self.in_round(|round| round.uploads.last().cloned());
        let Some(KnownUpload { id: upload, key, part }) = known.filter(|_| self.draw(5) > 0) else {
            return self.create_upload().await;
        };
        let id = upload_id(upload);
        let name = UploadName { bucket: &self.bucket, key: KEYS[key], id: &id };
        match (self.draw(8), part) {
            (0, _) => {
                let abort = async { self.namespace.abort_upload(name).await.map(|()| None) };
                self.write("aborts", Request::Abort(upload), abort).await
            }
            (1..4, Some(part @ (number, size))) => {
                let (guard, condition) = self.any_guard(key);
                let asked = Completion {
                    parts: vec![(number.into(), hex(&md5_of(size)), None)],
                    checksum: None,
                    full_object: None,
                    size: None,
                    condition,
                };
                let complete = self.namespace.complete_upload(name, &asked, &allow);
                let request = Request::Complete { upload, key, part, guard };
                self.write("completions", request, async { complete.await.map(Some) }).await
            }
            _ => self.put_part(upload, name).await,
        }
    }

    async fn create_upload(&self) -> Result<()> {
        let (id, key, attributes) = (self.shared.number(), self.any_key(), self.any_attributes());
        let request = Request::CreateUpload { upload: id, expires: !attributes.tags.is_empty() };
        let upload = Upload {
            id: upload_id(id),
            started_ms: self.namespace.now_ms().await?,
            redundancy: self.namespace.redundancy.get(),
            algorithm: None,
            full_object: false,
            attributes,
        };
        let create = self.namespace.create_upload(&self.bucket, KEYS[key], &upload);
        self.write("uploads", request, async { create.await.map(|()| None) }).await?;
        self.in_round(|round| round.uploads.push(KnownUpload { id, key, part: None }));
        Ok(())
    }

    async fn put_part(&self, upload: u64, name: UploadName<'_>) -> Result<()> {
        let blob = self.write_blob(&self.shared.body(Vec::new())).await?;
        let (number, extent) = (1 + self.draw(2) as u16, blob.extent());
        let size = extent.size;
        let part = Part { number, modified_ms: 0, md5: md5_of(size), checksum: None, extent };
        self.in_round(|round| {
            let known = round.uploads.iter_mut().filter(|it| it.id == upload);
            known.for_each(|it| it.part = Some((number, size)));
        });
        let put = async { self.namespace.put_part(name, &part, &blob).await.map(|()| None) };
        self.write("parts", Request::PutPart { upload, number, size }, put).await
    }

    async fn list_objects(&self) -> Result<()> {
        let (began, delimiter) = (self.now(), ["", "", "/"][self.draw(3)]);
        let (mut marker, mut entries, mut prefixes) = (String::new(), Vec::new(), Vec::new());
        loop {
            let query = Query { delimiter, marker: &marker, ..self.query(4) };
            let page = self.namespace.list_objects(query).await?;
            let next = page.next().map(|(name, _)| name.to_owned());
            entries.extend(page.entries);
            prefixes.extend(page.prefixes);
            let Some(next) = next else { break };
            marker = next;
        }
        let ascends = entries.is_sorted_by(|one, next| one.0 < next.0)
            && prefixes.is_sorted_by(|one, next| one < next);
        expect(ascends, || format!("a listing is out of order: {entries:?} {prefixes:?}"))?;
        for (key, name) in KEYS.into_iter().enumerate() {
            if !prefixes.iter().any(|prefix| name.starts_with(prefix)) {
                let found = entries.iter().find(|it| it.0 == name).map(|it| &it.1);
                self.note_read(Request::List(key), began, found);
            }
        }
        self.shared.count("listings");
        Ok(())
    }

    async fn list_versions(&self) -> Result<()> {
        let (began, mut versions) = (self.now(), Vec::new());
        let (mut marker, mut after) = (String::new(), None);
        loop {
            let query = Query { marker: &marker, ..self.query(20) };
            let page = self.namespace.list_versions(query, after).await?;
            let entries = page.entries.iter();
            versions.extend(entries.map(|(key, (it, _))| (index_of(key), version_of(it))));
            let Some((key, last)) = page.next() else { break };
            (marker, after) = (key.to_owned(), last.map(|it| VersionId::Sequence(it.0.sequence)));
        }
        let order = versions.iter().map(|(key, version)| (*key, Reverse(version.sequence)));
        let ascends = order.is_sorted_by(|one, next| one < next);
        expect(ascends, || format!("a listing is out of order: {versions:?}"))?;
        let listing = VersionListing { began, ended: self.now(), versions };
        self.in_round(|round| round.history.listings.push(listing));
        self.shared.count("listings of versions");
        Ok(())
    }

    /// In a bucket of its own, which may be created again. An acknowledged object must exist.
    async fn put_while_the_bucket_is_deleted(&self) -> Result<()> {
        let (namespace, name) = (&self.namespace, format!("c{}", self.shared.number()));
        let new = || Bucket { name: name.clone(), ..Bucket::default() };
        namespace.create_bucket(new()).await?;
        let (namespace, bucket) = &look_up(namespace, &name, "k").await?;
        let (object, blob) = self.receive(self.shared.body(Vec::new()), self.draw(2) == 0).await?;
        let any = Condition::default();
        let put = namespace.put(bucket, "k", &object, blob.as_ref(), &any, &allow);
        let delete = async {
            namespace.delete_bucket(&name, OnDeletion::Forget).await?;
            if self.draw(2) == 0 {
                namespace.create_bucket(new()).await?;
            }
            Ok::<_, Error>(())
        };
        let late_put = async {
            namespace.db.sleep(Duration::from_millis(self.draw(20) as u64)).await;
            put.await
        };
        match join(late_put, delete).await.0 {
            Ok(_) => {
                let found = namespace.find(Source { bucket, key: "k", version: None }).await?;
                let exists = found.is_some() && namespace.bucket(&name).await?.is_some();
                expect(exists, || format!("the acknowledged object in {name} is lost"))
            }
            Err(error) if *error.0.code() == Code::NoSuchBucket => {
                self.shared.count("puts into deleted buckets");
                Ok(())
            }
            // Even a calm run may tell the client to repeat it.
            Err(error) if *error.0.code() == Code::ServiceUnavailable => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn find(&self, place: Place) -> Result<Option<Object>> {
        let began = self.now();
        let found = match place {
            (key, None) if self.draw(2) == 0 => {
                let lookup = self.namespace.look_up(&self.bucket.name, KEYS[key], Intent::Read);
                objects::latest(&lookup.await?.prefetched.unwrap())?
            }
            _ => self.namespace.find(self.source(place)).await?,
        };
        self.note_read(Request::Read(place), began, found.as_ref());
        Ok(found)
    }

    fn note_read(&self, request: Request, began: u64, found: Option<&Object>) {
        self.in_round(|round| {
            round.seen.extend(request.key().zip(found.cloned()));
            round.history.add(request, settings_of(&self.bucket), began, Ok(found.map(version_of)));
        });
    }

    /// Notes a request before it is sent, so that it stays without an answer if the process dies.
    async fn write(
        &self,
        what: &'static str,
        request: Request,
        send: impl Future<Output = Result<Option<Object>>>,
    ) -> Result<()> {
        let (key, began, settings) = (request.key(), self.now(), settings_of(&self.bucket));
        let operation = Operation { request, settings, began, answer: None };
        self.in_round(|round| round.history.operations.push(operation));
        let result = send.await;
        let code = result.as_ref().err().map(|error| error.0.code().as_str().to_owned());
        let refusal = REFUSALS.into_iter().find(|it| Some(*it) == code.as_deref());
        let answer = match (result, refusal) {
            (Ok(object), _) => Ok(object),
            (Err(_), Some(refusal)) => Err(refusal),
            // The counter also holds what others have reserved, so the model cannot predict this.
            (Err(_), None) if code.as_deref() == Some("QuotaExceeded") => {
                self.in_round(|round| round.history.operations.retain(|it| it.began != began));
                self.shared.count("QuotaExceeded");
                return Ok(());
            }
            (Err(error), None) => return Err(error),
        };
        self.shared.count(refusal.unwrap_or(what));
        let ended = self.now();
        self.in_round(|round| {
            let operation = round.history.operations.iter_mut().find(|it| it.began == began);
            let shown = answer.as_ref().map(|it| it.as_ref().map(version_of)).map_err(|it| *it);
            operation.unwrap().answer = Some((ended, shown));
            round.seen.extend(key.zip(answer.ok().flatten()));
        });
        Ok(())
    }

    async fn receive(&self, body: Vec<u8>, is_inline: bool) -> Result<(Object, Option<Written>)> {
        let etag = body.len().to_string();
        let (content, blob) = if is_inline {
            (namespace::Content::Inline(body.into()), None)
        } else {
            let blob = self.write_blob(&body).await?;
            (
                namespace::Content::Blobs(self.namespace.redundancy.get(), vec![blob.extent()]),
                Some(blob),
            )
        };
        let (modified_ms, attributes) = (self.namespace.now_ms().await?, self.any_attributes());
        Ok((Object { etag, content, modified_ms, attributes, ..Object::default() }, blob))
    }

    async fn write_blob(&self, body: &[u8]) -> Result<Written> {
        let mut writer = self.namespace.chunks.writer(self.namespace.redundancy.get()).await?;
        writer.write(body).await?;
        let blob = writer.finish().await?;
        self.dawdle().await;
        Ok(blob)
    }

    /// Sometimes waits long enough for the collector to make a few passes.
    async fn dawdle(&self) {
        if self.draw(8) == 0 {
            self.namespace.db.sleep(Duration::from_millis(self.draw(600) as u64)).await;
        }
    }

    fn any_key(&self) -> usize {
        if self.draw(2) == 0 { self.key } else { self.draw(KEYS.len()) }
    }

    fn any_place(&self) -> Place {
        let key = self.any_key();
        (key, self.recent(key).filter(|_| self.draw(2) == 0).map(|it| it.version()))
    }

    fn any_guard(&self, key: usize) -> (Guard, Condition) {
        let none = Condition::default();
        match (self.draw(6), self.recent(key).filter(|it| !it.is_delete_marker())) {
            (0, _) => (Guard::Absent, Condition { absent: true, ..none }),
            (1, Some(it)) => {
                (Guard::Matches(it.size()), Condition { matches: Some(it.etag), ..none })
            }
            _ => (Guard::None, none),
        }
    }

    fn any_attributes(&self) -> Attributes {
        let tag = (self.draw(4) == 0).then(|| (TAG.to_owned(), TAG.to_owned()));
        Attributes { tags: Vec::from_iter(tag), ..Attributes::default() }
    }

    /// One of the last versions of a key that any client has seen.
    fn recent(&self, key: usize) -> Option<Object> {
        let age = self.draw(6).saturating_sub(2);
        self.in_round(|round| {
            round.seen.iter().rev().filter(|it| it.0 == key).nth(age).map(|it| it.1.clone())
        })
    }

    fn source(&self, (key, version): Place) -> Source<'_> {
        Source { bucket: &self.bucket, key: KEYS[key], version }
    }

    fn query(&self, limit_max: usize) -> Query<'_> {
        Query { bucket: &self.bucket.name, limit: 1 + self.draw(limit_max), ..Query::default() }
    }

    fn in_round<T>(&self, work: impl FnOnce(&mut Round) -> T) -> T {
        work(&mut self.shared.records().rounds[self.round])
    }

    fn now(&self) -> u64 {
        self.in_round(|round| round.history.now())
    }

    fn draw(&self, below: usize) -> usize {
        self.namespace.db.random() as usize % below
    }
}

pub fn index_of(key: &str) -> usize {
    KEYS.iter().position(|it| *it == key).expect("no client writes another key")
}

fn upload_id(number: u64) -> String {
    format!("{number:032}")
}

/// The namespace only compares the hashes of parts, so any that differ will do.
fn md5_of(size: u64) -> [u8; 16] {
    u128::from(size).to_le_bytes()
}

fn allow(_: &str, _: &Attributes) -> Result<()> {
    Ok(())
}
