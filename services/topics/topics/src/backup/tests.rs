use super::export::Export;
use super::*;
use crate::catalog::TOPICS;
use crate::commits::{self, Cursor, Deleted, Stamp};
use crate::compaction::compact;
use crate::held::{CheckPolicy, Checker, Decision, Held, Waiting};
use crate::records::{self, Batch, Compression};
use crate::sender::Admission::Stamped;
use crate::sender::Sender;
use crate::tests::{partition, record};
use crate::{Partition, Record, SERVICE, Topic, Topics};
use axum::http::{Request, Response};
use futures_util::future::BoxFuture;
use handle::db::log::Marker;
use handle::db::{Bucket, Range};
use kit::backup::{Blocks, Producer, Row, Snapshot};
use kit::cli::HttpAccess;
use sql_store::restore::BUCKET as QUEUES;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};
use tower_service::Service;

const COMPACTED: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("segment.ms", "1"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "1000"),
];

/// A node with one partition, which a command reaches through its routes.
struct Node {
    runtime: Runtime,
    topics: Topics,
    partition: Partition,
}

impl Node {
    fn new(config: &[(&str, &str)]) -> Node {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.unwrap();
        let (topics, partition) = runtime.block_on(partition(config));
        Node { runtime, topics, partition }
    }

    fn produce(&self, records: &[(&str, &str)]) {
        for (key, value) in records {
            self.runtime.block_on(self.partition.produce(&[record(key, value, 0)])).unwrap();
        }
    }

    fn wait(&self, seconds: u64) {
        self.runtime.block_on(async { tokio::time::sleep(Duration::from_secs(seconds)).await });
    }

    /// Two passes, of which the second drops the tombstones that are due.
    fn compact(&self) {
        for _ in 0..2 {
            self.runtime.block_on(compact(&self.topics, &self.partition)).unwrap();
            self.wait(15);
        }
    }

    /// Saves the records, and runs `meanwhile` after the first block.
    fn save(&self, export: &Export, meanwhile: impl FnOnce()) -> Vec<Bytes> {
        self.try_save(export, meanwhile).unwrap()
    }

    fn try_save(&self, export: &Export, meanwhile: impl FnOnce()) -> Result<Vec<Bytes>, Failed> {
        let mut saved = Saved(Vec::new(), Some(meanwhile));
        export.save_all(self, &mut saved).map(|()| saved.0)
    }

    fn release_held_messages(&self) -> Held {
        let (db, held) = (self.topics.database(), Held::new(&self.topics));
        self.runtime.block_on(async {
            let peers = kit::testing::context(&SERVICE, db.clone()).peers();
            let policy = CheckPolicy { interval_ms: 1_000, checks_max: 1 };
            db.spawn(held.clone().run(peers, Arc::new(NoProducers), policy.into()));
        });
        held
    }

    /// The rows of held messages, and a backup whose snapshot has them and these producers. The
    /// ends of the logs are read after `meanwhile`.
    fn cut(&self, producers: &[Producer], meanwhile: impl FnOnce()) -> (Vec<Row>, Export) {
        let rows = |bucket: Bucket| {
            let found =
                self.runtime.block_on(self.topics.database().range(&bucket, &Range::prefix("")));
            (bucket.name().to_owned(), found.unwrap())
        };
        let mut export = Export::begin(self).unwrap();
        let mut snapshot =
            Rows([TOPICS, held::BUCKET, QUEUES].map(rows).into(), producers.to_vec());
        meanwhile();
        export.cut_with(self, &mut snapshot).unwrap();
        (snapshot.0.remove(held::BUCKET.name()).unwrap(), export)
    }

    fn export(&self) -> Export {
        self.cut(&[], || ()).1
    }

    fn empty(&self) {
        let db = self.topics.database();
        self.runtime.block_on(db.delete_logs(self.partition.topic().id)).unwrap();
    }

    fn restore(&self, blocks: &[Bytes]) -> Vec<Failed> {
        let mut import = Import::default();
        blocks.iter().for_each(|block| import.store(self, block.clone()).unwrap());
        import.conflicts()
    }

    fn keys(&self) -> String {
        let (mut keys, mut offset) = (Vec::new(), 0);
        loop {
            let found = self.runtime.block_on(self.partition.fetch(offset, 100, 0)).unwrap();
            keys.extend(found.records.into_iter().filter_map(|record| record.key).flatten());
            if std::mem::replace(&mut offset, found.next) == found.next {
                return String::from_utf8(keys).unwrap();
            }
        }
    }
}

impl Session for Node {
    fn send(&self, request: Request<Bytes>, _: Duration) -> Result<Response<Bytes>, Failed> {
        self.runtime.block_on(async {
            let context = kit::testing::context(&SERVICE, self.topics.database().clone());
            let mut request = request.map(axum::body::Body::from);
            request.extensions_mut().insert(kit::testing::connection());
            let routes = crate::http::routes(&context, &self.topics);
            let response = routes.merge(crate::http::maintenance(&context)).call(request).await;
            let (head, body) = response.unwrap().into_parts();
            Ok(Response::from_parts(head, axum::body::to_bytes(body, usize::MAX).await.unwrap()))
        })
    }

    fn access(&self) -> Result<HttpAccess, Failed> {
        unreachable!("no other program takes part")
    }
}

struct Rows(BTreeMap<String, Vec<Row>>, Vec<Producer>);

impl Snapshot for Rows {
    fn scan(&mut self, bucket: &Bucket, prefix: &[u8], limit: usize) -> Result<Vec<Row>, Failed> {
        let found = self.0[bucket.name()].iter().filter(|row| row.0.starts_with(prefix));
        Ok(found.take(limit).cloned().collect())
    }

    fn producers(&mut self) -> Result<Vec<Producer>, Failed> {
        Ok(self.1.clone())
    }
}

struct Saved<F>(Vec<Bytes>, Option<F>);

impl<F: FnOnce()> Blocks for Saved<F> {
    fn put(&mut self, block: Bytes) -> Result<(), Failed> {
        self.0.push(block);
        self.1.take().into_iter().for_each(|meanwhile| meanwhile());
        Ok(())
    }
}

struct NoProducers;

impl Checker for NoProducers {
    fn ask<'a>(&'a self, _: &'a Topic, _: &'a Waiting, _: Record) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }

    fn parked(&self, _: &Topic, _: &Waiting) {}
}

/// A snapshot that knows where the log ends.
struct Exact(Rows, u64);

impl Snapshot for Exact {
    fn scan(&mut self, bucket: &Bucket, prefix: &[u8], limit: usize) -> Result<Vec<Row>, Failed> {
        self.0.scan(bucket, prefix, limit)
    }

    fn log_end(&self, _: handle::db::log::LogId) -> Option<u64> {
        Some(self.1)
    }

    fn producers(&mut self) -> Result<Vec<Producer>, Failed> {
        self.0.producers()
    }
}

#[test]
fn a_release_that_is_under_way_keeps_its_offset_and_is_not_repeated() {
    let node = Node::new(&[]);
    let (db, held) = (node.topics.database(), node.release_held_messages());
    let rows = |bucket: Bucket| {
        let found = node.runtime.block_on(db.range(&bucket, &Range::prefix("")));
        (bucket.name().to_owned(), found.unwrap())
    };
    let due_ms = node.runtime.block_on(node.topics.now_ms()).unwrap() + 60_000;
    node.runtime.block_on(held.delay(&node.partition, 1, &record("m", "v", 0), due_ms)).unwrap();
    let mut snapshot = Exact(Rows([TOPICS, held::BUCKET, QUEUES].map(rows).into(), Vec::new()), 1);
    let mut export = Export::begin(&node).unwrap();
    node.wait(90);
    assert_eq!(node.keys(), "m");
    // The release row as it was between the append and the last step: its producer, the sequence
    // number 0, and the message's timer.
    let find = |rows: &[Row], tag| rows.iter().find(|row| row.0[0] == tag).unwrap().clone();
    let saved = snapshot.0.0.get_mut(held::BUCKET.name()).unwrap();
    let ((key, done), (_, timer)) = (find(&rows(held::BUCKET).1, b'r'), find(saved, b't'));
    saved.insert(0, (key, [&done[..9], &[0; 4], &timer[1..]].concat().into()));
    let saved = saved.clone();
    export.cut_with(&node, &mut snapshot).unwrap();
    let blocks = node.save(&export, || ());

    node.empty();
    node.runtime.block_on(db.delete_range(&held::BUCKET, &Range::prefix(""))).unwrap();
    node.restore(&blocks);
    node.produce(&[("p", "plain")]);
    for (key, value) in saved {
        node.runtime.block_on(db.set(&held::BUCKET, key, value)).unwrap();
    }
    node.wait(60);
    assert_eq!(node.keys(), "mp");
    assert!(rows(held::BUCKET).1.iter().all(|row| row.0[0] != b't'), "the release has ended");
}

#[test]
fn a_topic_that_is_being_created_is_not_ahead_of_the_snapshot() {
    let node = Node::new(&[]);
    node.produce(&[("k", "the effect")]);
    for pending in [false, true] {
        let topic = Topic { pending, ..Topic::clone(node.partition.topic()) };
        let row = (format!("name/{}", topic.name).into(), topic.encode());
        let rows = [(TOPICS, vec![row]), (held::BUCKET, Vec::new()), (QUEUES, Vec::new())];
        let rows = rows.map(|(bucket, rows)| (bucket.name().to_owned(), rows));
        // Before the snapshot, there was no log.
        let mut export = Export::default();
        export.cut_with(&node, &mut Rows(rows.into(), Vec::new())).unwrap();
        assert_eq!(node.save(&export, || ()).is_empty(), pending);
    }
}

#[test]
fn a_key_that_is_overwritten_and_compacted_during_a_backup_is_saved() {
    // Each of these values fills a page.
    let (node, large) = (Node::new(COMPACTED), &"x".repeat(1_200_000)[..]);
    node.produce(&[("a", large), ("b", large), ("k", "old"), ("c", large)]);
    let blocks = node.save(&node.export(), || {
        node.produce(&[("d", large), ("k", "new")]);
        node.compact();
    });
    node.empty();
    assert!(node.restore(&blocks).is_empty());
    assert_eq!(node.keys(), "abcdk");
}

#[test]
fn a_key_that_is_deleted_during_a_backup_is_saved_with_its_tombstone() {
    let (node, large) = (Node::new(COMPACTED), &"x".repeat(1_200_000)[..]);
    node.produce(&[("k", "old"), ("a", large), ("b", large), ("k", ""), ("c", "last")]);
    let blocks = node.save(&node.export(), || node.compact());
    node.wait(300);
    node.compact();
    assert_eq!(node.keys(), "abc");
    node.empty();
    node.restore(&blocks);
    assert_eq!(node.keys(), "kabkc");
}

#[test]
fn a_merge_names_the_keys_whose_tombstones_have_expired() {
    let node = Node::new(COMPACTED);
    let large = &"x".repeat(1_200_000)[..];
    let history =
        [("g", "gone"), ("o", "old"), ("a", large), ("b", large), ("g", ""), ("o", "new")];
    node.produce(&history);
    node.compact();
    let blocks = node.save(&node.export(), || ());
    assert_eq!((node.keys(), blocks.len()), ("abo".into(), 2));
    for (own_records, is_stale) in [(0, false), (1, true), (4, true), (5, false), (6, false)] {
        node.empty();
        node.produce(&history[..own_records]);
        for _ in 0..2 {
            let conflicts = format!("{:?}", node.restore(&blocks));
            let is_named = conflicts.contains("(1 in all)") && conflicts.contains(r#""g""#);
            assert!(
                if is_stale { is_named } else { conflicts == "[]" },
                "{own_records} {conflicts}"
            );
        }
    }
}

#[test]
fn a_message_that_is_released_during_a_backup_is_released_once_after_the_restore() {
    for (config, earlier, expected) in
        [(&[][..], "", "pm"), (&[], "e", "epm"), (COMPACTED, "", "pm"), (COMPACTED, "e", "epm")]
    {
        let node = Node::new(config);
        let (db, held) = (node.topics.database(), node.release_held_messages());
        let delay = |id, key, delay_ms: u64| {
            node.runtime.block_on(async {
                let due_ms = node.topics.now_ms().await.unwrap() + delay_ms;
                held.delay(&node.partition, id, &record(key, "v", 0), due_ms).await.unwrap();
            })
        };
        if !earlier.is_empty() {
            delay(1, earlier, 0);
        }
        delay(2, "m", 60_000);
        node.wait(30);
        let (rows, export) = node.cut(&[], || {
            node.wait(60);
            node.produce(&[("p", "plain")]);
        });
        assert_eq!(node.keys(), format!("{earlier}mp"));
        let blocks = node.save(&export, || ());

        node.empty();
        node.runtime.block_on(db.delete_range(&held::BUCKET, &Range::prefix(""))).unwrap();
        node.restore(&blocks);
        // A timer's row comes after its record and the release row.
        for (key, value) in rows {
            node.runtime.block_on(db.set(&held::BUCKET, key, value)).unwrap();
        }
        node.wait(60);
        assert_eq!(node.keys(), expected);
    }
}

#[test]
fn a_backup_fails_if_it_stalls_for_longer_than_tombstones_stay() {
    for (retention_ms, seconds, fails) in
        [("1000", 200, false), ("1000", 400, true), ("86400000", 400, false)]
    {
        let node = Node::new(&[COMPACTED, &[("delete.retention.ms", retention_ms)]].concat());
        let large = &"x".repeat(1_200_000)[..];
        node.produce(&[("k", "old"), ("a", large), ("b", large), ("k", ""), ("c", "last")]);
        let saved = node.try_save(&node.export(), || {
            node.wait(seconds);
            node.compact();
        });
        assert_eq!(node.keys(), if fails { "abc" } else { "abkc" });
        assert_eq!(saved.is_err_and(|failed| failed.what.contains("held up")), fails);
    }
}

#[test]
fn a_backup_fails_if_a_half_message_of_its_snapshot_has_superseded_a_value() {
    let node = Node::new(COMPACTED);
    let held = node.release_held_messages();
    node.produce(&[("a", "1"), ("a", "2"), ("k", "old")]);
    node.compact();
    let (to, half) = (&node.partition, record("k", "new", 0));
    node.runtime.block_on(held.prepare(to, 1, &half, 3_600_000, "")).unwrap();
    let (_, export) = node.cut(&[], || {
        node.runtime.block_on(held.decide(to.topic(), 1, Decision::Commit)).unwrap();
        node.wait(30);
    });
    assert_eq!(node.keys(), "akk");
    node.save(&export, || ());
    node.compact();
    assert!(node.try_save(&export, || ()).unwrap_err().what.contains("half message"));
}

#[test]
fn a_backup_fails_if_a_topic_is_deleted_before_its_records_are_saved() {
    let large = &"x".repeat(1_200_000)[..];
    for (count, is_replaced, succeeds) in [(1, false, true), (3, false, false), (3, true, false)] {
        let node = Node::new(&[]);
        node.produce(&[("a", large)].repeat(count));
        let export = node.export();
        let catalog = node.topics.catalog();
        let saved = node.try_save(&export, || {
            node.runtime.block_on(catalog.delete("orders", None)).unwrap();
            if is_replaced {
                node.runtime.block_on(catalog.create("orders", 1, Default::default())).unwrap();
            }
        });
        assert_eq!(saved.is_ok(), succeeds, "{count} records");
        assert!(saved.err().is_none_or(|failed| failed.what.contains("was deleted")));
    }
}

#[test]
fn a_backup_has_the_transactions_and_rounds_that_its_snapshot_has() {
    let node = Node::new(&[]);
    let append = |key: &str, id, sequence, transaction: Option<u64>| {
        let batch = Batch::encode(&[record(key, "v", 0)], Compression::None);
        let batch =
            batch.produced_by(records::Producer { id, epoch: 0, sequence }, transaction.is_some());
        node.runtime.block_on(node.partition.append(batch, transaction)).unwrap();
    };
    let commit = |producer, transaction| {
        let marker = Marker { producer, epoch: 0, transaction, commit: true };
        node.runtime.block_on(node.partition.log().end_transaction(marker)).unwrap();
    };
    // The snapshot has decided the first transaction of 1, none of 2, and one round of 3.
    append("a", 1, 0, Some(1));
    append("x", 2, 0, Some(1));
    append("b", 3, 0, None);
    append("y", 3, 1, None);
    let producers = [
        Producer::Transactional { id: 1, decided: 1, committing: vec![node.partition.id()] },
        Producer::Transactional { id: 2, decided: 0, committing: Vec::new() },
        Producer::Resuming { id: 3, sequences: [(0, 1)].into() },
    ];
    let (_, export) = node.cut(&producers, || {
        commit(1, 1);
        commit(2, 1);
        append("z", 1, 1, Some(2));
        commit(1, 2);
        node.produce(&[("c", "plain")]);
    });
    node.produce(&[("w", "late")]);
    let blocks = node.save(&export, || ());
    node.empty();
    node.restore(&blocks);
    assert_eq!(node.keys(), "abc");
}

#[test]
fn a_backup_has_the_batches_of_the_sql_commits_in_its_snapshot_with_their_stamps() {
    let node = Node::new(&[]);
    let append = |key: &str, timestamp, sequence| {
        let (records, stamp) = ([record(key, "v", 0)], Stamp { timestamp, sequence });
        let appended =
            Sender::resume(9, 0, sequence).append(&node.partition, &records, Stamped(stamp));
        node.runtime.block_on(appended).unwrap();
    };
    // This one was restored from a cluster whose SQL data was left out.
    append("a", 99, 0);
    let (_, export) = node.cut(&[commits::resumption(7)], || {
        append("b", 7, 1);
        append("x", 8, 2);
        node.produce(&[("c", "plain")]);
    });
    let blocks = node.save(&export, || ());
    node.empty();
    node.restore(&blocks);
    assert_eq!(node.keys(), "abc");
    let mut stamps = Vec::new();
    let visit = &mut |stamp: Stamp, _| stamps.push((stamp.timestamp, stamp.sequence));
    node.runtime.block_on(commits::visit_stamps(&node.partition, 0, visit)).unwrap();
    assert_eq!(stamps, [(99, 0), (7, 1)]);
}

/// The cursor has passed the commit 1, whose message is at offset 0. The queue has a message of the
/// commit `queued`. In the snapshot, two messages of the commit 2 and two other records follow.
/// Afterwards comes one more message. Returns how many a restored cluster counts as deleted.
fn deleted_before(start: u64, queued: u64, config: &[(&str, &str)]) -> Result<Option<u64>, Exit> {
    let node = Node::new(config);
    let (db, log) = (node.topics.database(), node.partition.id());
    let append = |timestamp, sequence, count| {
        let (records, stamp) = (vec![record("k", "v", 0); count], Stamp { timestamp, sequence });
        let appended =
            Sender::resume(9, 0, sequence).append(&node.partition, &records, Stamped(stamp));
        node.runtime.block_on(appended).unwrap();
    };
    append(1, 0, 1);
    append(2, 1, 2);
    node.produce(&[("c", "plain"), ("d", "plain")]);
    let cursor = Bytes::from_static(&[1, 1, 0, 0, 1, 1, 9, 0]);
    let name = [&b"p"[..], &log.key()[..]].concat();
    node.runtime.block_on(db.set(&QUEUES, [&b"o"[..], &name].concat(), cursor.clone())).unwrap();
    let position = [queued, 0, 0].map(u64::to_be_bytes);
    let message = [&[b'm', name.len() as u8][..], &name, position.as_flattened()].concat();
    node.runtime.block_on(db.set(&QUEUES, message.clone(), vec![1_u8])).unwrap();

    let (_, export) = node.cut(&[commits::resumption(2)], || ());
    append(2, 3, 1);
    node.runtime.block_on(db.delete(&QUEUES, message)).unwrap();
    node.runtime.block_on(node.partition.delete_before(start)).unwrap();
    let blocks = node.try_save(&export, || ()).map_err(|failed| failed.exit)?;
    node.empty();
    node.restore(&blocks);
    let cursor = Cursor::decode(cursor).unwrap();
    let deleted = node.runtime.block_on(Deleted::behind(db, log, &cursor)).unwrap();
    Ok(deleted.inspect(|it| assert_eq!(it.timestamp, 2)).map(|it| it.released))
}

#[test]
fn a_backup_counts_the_queued_messages_whose_last_stamp_is_deleted() {
    // A stamp is left, or no message is queued.
    assert_eq!([deleted_before(2, 2, &[]), deleted_before(5, 1, &[])], [Ok(None); 2]);
    // The message behind the snapshot's end is still there, so it must be sent.
    assert_eq!([deleted_before(3, 2, &[]), deleted_before(5, 2, &[])], [Ok(Some(3)); 2]);
    // It is deleted too, and any of the four offsets behind the cursor may have had a message.
    assert_eq!(deleted_before(6, 2, &[]), Ok(Some(5)));
    assert_eq!(deleted_before(6, 2, &[("cleanup.policy", "compact,delete")]), Err(Exit::Conflict));
}
