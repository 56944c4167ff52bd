//! The controller moves entries from Root to Meta.
//!
//! ```text
//! Meta   read the fence                        the version of the newest flush
//! Meta   write the entries and the fence       one transaction, if the fence is unchanged
//! Root   EndFlush                              the entries leave Root, unless they have changed since
//! ```
//!
//! A former controller may still be flushing. The fence keeps it from replacing newer entries.

use super::{read_rows, request};
use crate::cluster::View;
use crate::core::shard_ids::META;
use crate::tasks::Context;
use api::{Call, Reply, Request};
use base::key::KEY_BYTES_MAX;
use base::{ConnId, Failure};
use state::Command;
use state::kv::scan::WalkReply;
use state::kv::{Answer, Batch, Condition, Op, Outcome};
use state::meta::{self, ClusterMap, Flush, META_BUCKET, SpanRecord, meta_rows};
use std::fmt::Debug;

/// How many rows one flush writes or deletes.
const ROWS_MAX: usize = 1_000;
/// A flush takes no further row once it has so many bytes.
const BYTES_MAX: usize = 512 << 10;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Flusher {
    awaited: Option<(ConnId, Step)>,
    has_failed: bool,
}

#[derive(Debug)]
enum Step {
    ReadFence,
    Write(Flush),
    /// Lists rows of this dropped bucket.
    ListDropped(u16),
    DeleteDropped,
}

impl Flusher {
    pub fn awaits(&self, conn: ConnId) -> bool {
        self.awaited.as_ref().is_some_and(|(awaited, _)| *awaited == conn)
    }

    /// Starts a flush if there is something to flush, or creates Meta if Root has become too large.
    pub fn tend(&mut self, cx: &mut Context, requests: &mut Vec<Request>) {
        let leads = cx.store.is_settled_leader(META);
        if !leads || self.awaited.is_some() || !cx.cluster.map.is_formed() {
            return;
        }
        let root = cx.cluster.root();
        if !root.has_meta_shards() {
            let mut ranges = root.spans.values().filter(|span| span.belongs_in_meta());
            if ranges.nth(cx.core.options.root_ranges_max).is_some() {
                let split_bytes = cx.core.options.meta_split_bytes;
                cx.tell_meta(meta::Command::CreateMeta { split_bytes, nodes: Vec::new() });
            }
            return;
        }
        let is_dropped =
            |bucket: &u16| root.sharded.get(bucket).is_none_or(|it| it.name.is_empty());
        if !root.index.retired.is_empty() || root.spans.values().any(|it| rests(cx.view(), it)) {
            let call = Call::Kv(Batch::one(META_BUCKET, Op::GetVersioned(meta_rows::FENCE)));
            self.awaited = Some((request(cx, call, requests), Step::ReadFence));
        } else if let Some(bucket) = root.index.buckets.keys().copied().find(is_dropped) {
            let call = read_rows(meta_rows::keys_of(bucket), 32);
            self.awaited = Some((request(cx, call, requests), Step::ListDropped(bucket)));
        }
    }

    /// Takes the next step. After a failure, the next round begins again.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        result: Result<Reply, Failure>,
        requests: &mut Vec<Request>,
    ) {
        let Some((_, step)) = self.awaited.take() else { return };
        let reply = match result {
            Ok(reply) => reply,
            Err(failure) => return self.failed(cx, failure),
        };
        match (step, reply) {
            (Step::ReadFence, Reply::Kv(Outcome::Answers(answers))) => {
                let Some((stamp, version)) = answers.first().and_then(read_fence) else { return };
                if version <= cx.cluster.map.index.version {
                    let (flush, ops) = collect(cx.view(), cx.cluster.root());
                    let fence =
                        Condition { bucket: META_BUCKET, key: meta_rows::FENCE, version: stamp };
                    let ops = ops.into_iter().map(|op| (META_BUCKET, op)).collect();
                    let call = Call::Kv(Batch { conditions: vec![fence], ops });
                    self.awaited = Some((request(cx, call, requests), Step::Write(flush)));
                }
            }
            (Step::Write(flush), Reply::Kv(Outcome::Answers(answers)))
                if !answers
                    .iter()
                    .any(|it| matches!(it, Answer::Refused(_) | Answer::Error(_))) =>
            {
                self.has_failed = false;
                end_flush(cx, flush);
            }
            (Step::Write(_), reply) => self.failed(cx, reply),
            (Step::ListDropped(bucket), Reply::Walk(WalkReply::Range { found, .. })) => {
                if found.is_empty() {
                    return end_flush(cx, Flush { purged: Some(bucket), ..Flush::default() });
                }
                let delete = Op::Delete(found.into_iter().map(|row| row.key).collect());
                let call = Call::Kv(Batch::one(META_BUCKET, delete));
                self.awaited = Some((request(cx, call, requests), Step::DeleteDropped));
            }
            (Step::DeleteDropped, _) => self.tend(cx, requests),
            _ => {}
        }
    }

    /// Logs the first of a series of failures.
    fn failed(&mut self, cx: &Context, cause: impl Debug) {
        if !std::mem::replace(&mut self.has_failed, true) {
            let node = cx.core.me;
            tracing::warn!(%node, ?cause, "cannot write to the Meta shards yet; the entries stay in Root");
        }
    }
}

fn end_flush(cx: &mut Context, flush: Flush) {
    if cx.store.leads(META) {
        cx.store.propose(META, Command::Meta(Box::new(meta::Command::EndFlush(flush))));
    }
}

/// The fence's own version as a key, and the version of the index that it names.
fn read_fence(answer: &Answer) -> Option<(u64, u64)> {
    match (answer, answer.items()) {
        (Answer::Nil, _) => Some((0, 0)),
        (_, [Answer::Integer(stamp), _, Answer::Bytes(version)]) => {
            Some((*stamp as u64, u64::from_be_bytes(version[..].try_into().ok()?)))
        }
        _ => None,
    }
}

/// Whether an entry may leave Root. Until a shard has its members, they must all hear of it there.
fn rests(view: View, span: &SpanRecord) -> bool {
    span.belongs_in_meta()
        && span.leaving.is_empty()
        && !view.map.is_resizing(span.shard)
        && !view.is_moving(span)
        && meta_rows::key(span.bucket, view.map.end_of(span.shard).as_deref()).len()
            <= KEY_BYTES_MAX
}

/// The next flush, and its writes.
fn collect(view: View, root: &ClusterMap) -> (Flush, Vec<Op>) {
    let version = root.index.version;
    let mut flush = Flush { version, ..Flush::default() };
    let mut pairs = vec![(meta_rows::FENCE, version.to_be_bytes().to_vec().into())];
    let (mut deleted, mut bytes) = (Vec::new(), 0);
    let is_full = |flush: &Flush, bytes| {
        flush.retired.len() + flush.shards.len() >= ROWS_MAX || bytes >= BYTES_MAX
    };
    // These go first. A row under a removed boundary is harmless only while Root has the merged entry.
    for boundary in root.index.retired.keys() {
        if is_full(&flush, bytes) {
            break;
        }
        let key = meta_rows::key(boundary.0, Some(&boundary.1));
        bytes += key.len();
        if !root.starts.contains_key(boundary) && key.len() <= KEY_BYTES_MAX {
            deleted.push(key);
        }
        flush.retired.push(boundary.clone());
    }
    let resting = root.spans.values().filter(|span| rests(view, span));
    for entry in resting.filter_map(|span| root.entry(span.shard)) {
        if is_full(&flush, bytes) {
            break;
        }
        let key = meta_rows::key(entry.span.bucket, entry.end.as_deref());
        let value = meta_rows::value(version, &entry);
        bytes += key.len() + value.len();
        pairs.push((key, value));
        flush.shards.push(entry.span.shard);
    }
    let delete = (!deleted.is_empty()).then_some(Op::Delete(deleted));
    (flush, delete.into_iter().chain([Op::SetMany { pairs, absent: false }]).collect())
}
