//! Sums up a node's statements by their shape, for `events_statements_summary_by_digest`.
//!
//! Each node keeps its own sums in memory. A query of the table asks all nodes, and adds theirs up.

mod shape;

pub use shape::{MYSQL_KEYWORDS, Shape};

use crate::{process, redaction, text};
use bytes::Bytes;
use futures_util::future::join_all;
use handle::locked;
use handle::peers::Peers;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The name of the table in `performance_schema`.
pub const TABLE: &str = "events_statements_summary_by_digest";

/// A node sums up the statements of further shapes in one row without a digest.
const DIGESTS_MAX: usize = 4_000;
/// The bytes of a shape or a sample that are kept.
const SHOWN_MAX: usize = 1_024;
/// A sample is replaced by a slower statement, or by any once it is this old.
const SAMPLE_AGE_MICROS: i64 = 60_000_000;
/// Durations are counted in buckets, of which each doubling has this many.
const BUCKETS_PER_DOUBLING: f64 = 8.0;
/// The sums are sent in this many parts, to keep each answer small.
const PARTS: u8 = 8;
const SERVICE: &str = "sql-digests";
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// The sums of one node.
pub struct Digests {
    peers: Peers,
    /// By a hash of the database and the shape. The row without a digest has no key.
    sums: Mutex<HashMap<Option<u64>, Sums>>,
}

/// One statement that has ended.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Execution<'a> {
    pub database: Option<&'a str>,
    pub shape: &'a Shape,
    /// The text as the process list has it.
    pub text: &'a [u8],
    pub(crate) started_micros: i64,
    pub(crate) took: Duration,
    pub counts: Counts,
}

/// What is added up.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Counts {
    pub errors: u64,
    pub warnings: u64,
    pub rows_affected: u64,
    pub rows_sent: u64,
    pub rows_examined: u64,
    /// The statements that have read a table without the help of an index.
    pub without_index: u64,
}

/// The statements of one shape in one database. Durations are in nanoseconds.
#[derive(Clone, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Sums {
    pub database: Option<String>,
    pub digest: Option<String>,
    pub shape: Option<String>,
    pub statements: u64,
    pub total_nanos: u64,
    pub least_nanos: u64,
    pub most_nanos: u64,
    pub counts: Counts,
    pub first_micros: i64,
    pub last_micros: i64,
    pub sample: Option<Sample>,
    /// How many statements each bucket of durations has, in ascending order.
    buckets: Vec<(u16, u64)>,
}

/// One statement with its values.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Sample {
    pub text: String,
    pub seen_micros: i64,
    pub nanos: u64,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Read { part: u8 },
    Clear,
}

impl Digests {
    /// Empty sums that answer the other nodes.
    pub fn start(peers: &Peers) -> Arc<Digests> {
        let digests = Arc::new(Digests { peers: peers.named(SERVICE), sums: Mutex::default() });
        let weak = Arc::downgrade(&digests);
        digests.peers.serve(move |_, request| {
            let request = serde_json::from_slice(&request).ok().zip(weak.upgrade());
            let sums = request.map(|(request, digests)| digests.answer(&request));
            std::future::ready(serde_json::to_vec(&sums).unwrap_or_default().into())
        });
        digests
    }

    /// Counts one execution.
    pub fn add(&self, execution: &Execution) {
        let mut hasher = DefaultHasher::new();
        (execution.database, execution.shape.hash).hash(&mut hasher);
        let (key, mut all) = (Some(hasher.finish()), locked(&self.sums));
        let key = key.filter(|_| all.len() < DIGESTS_MAX || all.contains_key(&key));
        let new = || if key.is_some() { Sums::named_for(execution) } else { Sums::default() };
        all.entry(key).or_insert_with(new).add(execution);
    }

    /// The sums of the cluster, and the nodes that are missing from them.
    pub async fn read(&self) -> (Vec<Sums>, Vec<u64>) {
        let requests = Vec::from_iter((0..PARTS).map(|part| Request::Read { part }));
        self.ask(&requests).await
    }

    /// Forgets the sums of the cluster, and returns the nodes that have not confirmed that.
    pub async fn clear(&self) -> Vec<u64> {
        self.ask(&[Request::Clear]).await.1
    }

    async fn ask(&self, requests: &[Request]) -> (Vec<Sums>, Vec<u64>) {
        let (nodes, own) = (self.peers.nodes().await, self.peers.node());
        let merged = &Mutex::new(BTreeMap::new());
        let merge = |all: Vec<Sums>| {
            let mut merged = locked(merged);
            for sums in all {
                let key = (sums.digest.clone(), sums.database.clone());
                merged.entry(key).and_modify(|it: &mut Sums| it.merge(&sums)).or_insert(sums);
            }
        };
        requests.iter().for_each(|request| merge(self.answer(request)));
        let ask_node = |node: u64, is_alive: bool| async move {
            for request in requests {
                let answer = if is_alive { self.call(node, request).await } else { None };
                let Some(sums) = answer else { return Some(node) };
                merge(sums);
            }
            None
        };
        let others = nodes.iter().filter(|node| node.id != own);
        let calls = Vec::from_iter(others.map(|node| ask_node(node.id, node.alive)));
        let missing = join_all(calls).await.into_iter().flatten().collect();
        let sums = std::mem::take(&mut *locked(merged)).into_values().collect();
        (sums, missing)
    }

    async fn call(&self, node: u64, request: &Request) -> Option<Vec<Sums>> {
        let request = Bytes::from(serde_json::to_vec(request).ok()?);
        serde_json::from_slice(&self.peers.call(node, request, CALL_TIMEOUT).await.ok()?).ok()
    }

    fn answer(&self, request: &Request) -> Vec<Sums> {
        let mut all = locked(&self.sums);
        let Request::Read { part } = *request else {
            all.clear();
            return Vec::new();
        };
        let is_in_part = |key: &Option<u64>| key.unwrap_or(0) % u64::from(PARTS) == u64::from(part);
        all.iter().filter(|(key, _)| is_in_part(key)).map(|(_, sums)| sums.clone()).collect()
    }
}

impl Sums {
    /// The duration that a share of the statements has not exceeded. It may be a tenth too long.
    pub fn quantile_nanos(&self, share: f64) -> u64 {
        let mut left = (self.statements as f64 * share).ceil() as u64;
        let reached = self.buckets.iter().find(|(_, count)| {
            left = left.saturating_sub(*count);
            left == 0
        });
        let end = |(bucket, _): &(u16, u64)| (f64::from(*bucket) / BUCKETS_PER_DOUBLING).exp2();
        reached.map_or(0, |bucket| end(bucket).ceil() as u64).min(self.most_nanos)
    }

    fn named_for(execution: &Execution) -> Sums {
        let shape = execution.shape.text();
        let digest = digest(&SHA256, shape.as_bytes());
        Sums {
            database: execution.database.map(str::to_owned),
            digest: Some(text::hex(digest.as_ref()).trim_start_matches("0x").to_lowercase()),
            shape: Some(shown(shape)),
            ..Sums::default()
        }
    }

    fn add(&mut self, execution: &Execution) {
        let nanos = u64::try_from(execution.took.as_nanos()).unwrap_or(u64::MAX);
        let now = execution.started_micros.saturating_add((nanos / 1000) as i64);
        if self.statements == 0 {
            (self.least_nanos, self.first_micros) = (nanos, now);
        }
        self.statements += 1;
        self.total_nanos = self.total_nanos.saturating_add(nanos);
        (self.least_nanos, self.most_nanos) =
            (self.least_nanos.min(nanos), self.most_nanos.max(nanos));
        self.last_micros = self.last_micros.max(now);
        self.counts.add(&execution.counts);
        self.count(((nanos as f64).log2() * BUCKETS_PER_DOUBLING).ceil() as u16, 1);
        let gives_way =
            |old: &Sample| nanos > old.nanos || now - old.seen_micros > SAMPLE_AGE_MICROS;
        if self.digest.is_some() && self.sample.as_ref().is_none_or(gives_way) {
            let text = shown(&redaction::without_passwords(process::shortened(execution.text)));
            self.sample = Some(Sample { text, seen_micros: now, nanos });
        }
    }

    fn count(&mut self, bucket: u16, statements: u64) {
        match self.buckets.binary_search_by_key(&bucket, |(known, _)| *known) {
            Ok(at) => self.buckets[at].1 += statements,
            Err(at) => self.buckets.insert(at, (bucket, statements)),
        }
    }

    fn merge(&mut self, other: &Sums) {
        self.statements += other.statements;
        self.total_nanos = self.total_nanos.saturating_add(other.total_nanos);
        self.least_nanos = self.least_nanos.min(other.least_nanos);
        self.most_nanos = self.most_nanos.max(other.most_nanos);
        self.first_micros = self.first_micros.min(other.first_micros);
        self.last_micros = self.last_micros.max(other.last_micros);
        self.counts.add(&other.counts);
        other.buckets.iter().for_each(|(bucket, statements)| self.count(*bucket, *statements));
        let nanos = |sums: &Sums| sums.sample.as_ref().map(|sample| sample.nanos);
        if nanos(other) > nanos(self) {
            self.sample.clone_from(&other.sample);
        }
    }
}

impl Counts {
    fn add(&mut self, other: &Counts) {
        self.errors += other.errors;
        self.warnings += other.warnings;
        self.rows_affected += other.rows_affected;
        self.rows_sent += other.rows_sent;
        self.rows_examined += other.rows_examined;
        self.without_index += other.without_index;
    }
}

fn shown(text: &str) -> String {
    let end = (0..=SHOWN_MAX.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    [&text[..end.unwrap_or(0)], if text.len() > SHOWN_MAX { " ..." } else { "" }].concat()
}
