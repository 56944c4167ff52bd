//! The rules for producers follow Kafka's. The random test compares the log with a plain list.

use super::*;
use base::codec::{Reader, Writer};
use base::{Random, Term};

fn append(producer: Option<Producer>, count: u32, bytes: usize) -> Write {
    Write::Append(Append { body: vec![7; bytes].into(), count, time: None, producer })
}

fn by(id: u64, epoch: u16, sequence: u32, transaction: Option<u64>) -> Write {
    append(Some(Producer { id, epoch, sequence, transaction }), 2, 10)
}

fn end(producer: u64, epoch: u16, transaction: u64, commit: bool) -> Write {
    Write::EndTransaction(Marker { producer, epoch, transaction, commit })
}

fn offset(log: &mut MemoryLog, write: &Write) -> Result<u64, Rejection> {
    match log.write(0, write) {
        Answer::Appended(appended) => Ok(appended.offset),
        Answer::Bounds(bounds) => Ok(bounds.end),
        Answer::Rejected(rejection) => Err(rejection),
        other => panic!("{other:?}"),
    }
}

fn records(log: &MemoryLog, query: Query) -> Records {
    let Answer::Records(records) = log.query(&query) else { panic!("{query:?} was rejected") };
    records
}

fn committed(log: &MemoryLog, offset: u64) -> Records {
    records(log, Query::Read(Read { offset, bytes_max: 1 << 20, committed: true, wait_ms: 0 }))
}

#[test]
fn a_producer_may_repeat_its_last_five_batches_and_leave_no_gap() {
    let log = &mut MemoryLog::default();
    assert_eq!(offset(log, &by(1, 0, 2, None)), Err(Rejection::OutOfSequence { expected: 0 }));
    (0..6).for_each(|at| assert_eq!(offset(log, &by(1, 0, 2 * at, None)), Ok(u64::from(2 * at))));
    assert_eq!(offset(log, &by(1, 0, 2, None)), Ok(2));
    assert_eq!(offset(log, &by(1, 0, 0, None)), Err(Rejection::OutOfSequence { expected: 12 }));
    assert_eq!(offset(log, &by(1, 0, 14, None)), Err(Rejection::OutOfSequence { expected: 12 }));
    assert_eq!(offset(log, &by(1, 1, 12, None)), Err(Rejection::OutOfSequence { expected: 0 }));
    assert_eq!(offset(log, &by(1, 1, 0, None)), Ok(12));
    assert_eq!(offset(log, &by(1, 0, 12, None)), Err(Rejection::Fenced));
}

#[test]
fn a_forgotten_producer_may_continue_with_any_sequence_number() {
    let log = &mut MemoryLog::default();
    offset(log, &by(5, 0, 0, None)).unwrap();
    log.write(8 * 24 * 3_600_000, &Write::Expire);
    assert_eq!(offset(log, &by(5, 0, 2, None)), Ok(2));
    assert!(offset(log, &by(6, 0, 2, None)).is_err());
}

#[test]
fn a_new_producer_must_begin_with_0_after_a_lent_id_was_forgotten() {
    let log = &mut MemoryLog::default();
    offset(log, &by(LENT_PRODUCERS.start, 0, 0, None)).unwrap();
    log.write(8 * 24 * 3_600_000, &Write::Expire);
    assert_eq!(offset(log, &by(6, 0, 2, None)), Err(Rejection::OutOfSequence { expected: 0 }));
}

#[test]
fn late_markers_and_late_batches_do_not_touch_the_next_transaction() {
    let log = &mut MemoryLog::default();
    offset(log, &by(1, 0, 0, Some(1))).unwrap();
    assert_eq!(offset(log, &end(1, 0, 1, true)), Ok(3));
    assert_eq!(offset(log, &by(1, 0, 2, Some(1))), Err(Rejection::TransactionEnded));
    assert_eq!(offset(log, &by(1, 0, 2, Some(2))), Ok(3));
    assert_eq!(offset(log, &end(1, 0, 1, true)), Ok(5));
    assert_eq!(offset(log, &by(1, 0, 4, None)), Err(Rejection::TransactionOpen));
    assert_eq!((committed(log, 0).next, committed(log, 0).bounds.stable), (3, 3));

    assert_eq!(offset(log, &end(1, 1, 2, false)), Ok(6));
    assert_eq!(offset(log, &by(1, 0, 4, Some(3))), Err(Rejection::Fenced));
    assert_eq!(committed(log, 4).aborted, [Aborted { producer: 1, first: 3, marker: 5 }]);
    assert_eq!(committed(log, 6).aborted, []);
}

#[test]
fn a_long_aborted_transaction_is_listed_behind_shorter_ones() {
    let log = &mut MemoryLog::default();
    for write in
        [by(1, 0, 0, Some(1)), by(2, 0, 0, Some(1)), end(2, 0, 1, false), end(1, 0, 1, false)]
    {
        offset(log, &write).unwrap();
    }
    let first =
        records(log, Query::Read(Read { offset: 0, bytes_max: 1, committed: true, wait_ms: 0 }));
    assert_eq!(first.aborted, [Aborted { producer: 1, first: 0, marker: 5 }]);
}

#[test]
fn retention_deletes_old_batches_and_their_files() {
    let mut log = MemoryLog::default();
    let config =
        Config { retention_ms: Some(1_000), retention_bytes: None, segment_bytes: 1 << 20 };
    log.write(0, &Write::Configure(config));
    for now_ms in (0..5_000).step_by(10) {
        log.write(now_ms, &append(None, 1, 100));
        let kept = log.partition.bounds().end - log.partition.bounds().start;
        assert!((100.min(now_ms / 10)..=111).contains(&kept), "{kept} batches at {now_ms} ms");
    }
    assert!(log.files.values().map(Vec::len).sum::<usize>() < 3 * 100 * 129);
    assert!(log.partition.has_expired(7_000));
    log.write(7_000, &Write::Expire);
    assert_eq!(log.partition.bounds(), Bounds { start: 500, stable: 500, end: 500, bytes: 0 });
    assert!(log.files.is_empty());
}

#[test]
fn delayed_older_settings_delete_nothing() {
    let log = &mut MemoryLog::default();
    let short = Config { retention_ms: Some(1), ..Config::default() };
    log.write(0, &Write::ConfigureAt(2, Config::default()));
    log.write(0, &append(None, 1, 100));
    for late in [Write::ConfigureAt(1, short), Write::Configure(short)] {
        assert_eq!(log.write(9, &late), Answer::Rejected(Rejection::Superseded { version: 2 }));
    }
    assert_eq!(log.partition.bounds().start, 0);
    log.write(9, &Write::ConfigureAt(3, short));
    assert_eq!(log.partition.bounds().start, 1);
}

#[test]
fn a_batch_for_one_offset_is_stored_there_or_nowhere() {
    let log = &mut MemoryLog::default();
    let batch = Append { body: "a".into(), count: 1, time: None, producer: None };
    let write = Write::AppendAt(0, batch);
    assert_eq!(offset(log, &write), Ok(0));
    assert!(matches!(offset(log, &write), Err(Rejection::OutOfRange(Bounds { end: 1, .. }))));
}

#[test]
fn random_writes_and_queries_agree_with_a_list_also_after_reloading_the_rows() {
    for seed in 0..20 {
        let (random, mut log) = (&mut Random::new(seed), MemoryLog::default());
        let (mut list, mut leader) = (Vec::<Batch>::new(), Leader::default());
        let config =
            Config { retention_bytes: Some(3 << 20), segment_bytes: 300_000, ..Config::default() };
        log.write(0, &Write::ConfigureAt(seed % 2, config));
        for _ in 0..400 {
            change(&mut log, &mut leader, &mut list, random);
            compare(&log, &list, random);
        }
        leader.term.0 += 1;
        leader.close(&mut log);
        let mut loaded = Partition { tail: log.partition.tail.clone(), ..Partition::default() };
        log.rows.iter().for_each(|(key, row)| loaded.load(key, row.clone()).unwrap());
        assert_eq!(loaded, log.partition);
        assert!(log.files.keys().eq(&loaded.segments()));
    }
}

#[derive(Default)]
struct Leader {
    term: Term,
    places: Places,
}

impl Leader {
    fn place(&mut self, log: &MemoryLog, write: &Write) -> Option<Place> {
        self.places.take(self.term, &log.partition, write.body()?.len())
    }

    fn close(&mut self, log: &mut MemoryLog) {
        if let Some(place) = self.places.close(self.term, &log.partition) {
            log.write_at(0, &Write::Expire, Some(place));
        }
    }
}

#[test]
fn a_file_of_large_batches_outlives_its_blocks_until_it_is_closed() {
    let (log, leader, write) =
        (&mut MemoryLog::default(), &mut Leader::default(), append(None, 1, 99));
    let places = [leader.place(log, &write), leader.place(log, &write)];
    log.write_at(0, &write, places[0]);
    leader.close(log);
    log.write(0, &Write::DeleteBefore(1));
    assert_eq!(log.files.len(), 1, "the second body may lie there already");
    log.write_at(0, &write, places[1]);
    assert_eq!(committed(log, 1).batches.len(), 1);
    log.write(0, &Write::DeleteBefore(2));
    leader.close(log);
    assert!(log.files.is_empty());
    assert_eq!(leader.places.close(leader.term, &log.partition), None);
}

fn change(log: &mut MemoryLog, leader: &mut Leader, list: &mut Vec<Batch>, random: &mut Random) {
    let Bounds { start, end, .. } = log.partition.bounds();
    let write = match random.below(20) {
        0 => Write::DeleteBefore(end.min(start + random.below(9))),
        1 => Write::SkipTo(end + random.below(5)),
        2 | 3 => {
            let Answer::Span(mut span, _) = log.query(&Query::Span(random.between(start, end)))
            else {
                panic!("a span is never rejected")
            };
            span.batches.retain(|_| random.chance(2, 3));
            list.retain(|it| {
                !(span.from..span.until).contains(&it.offset) || span.batches.contains(it)
            });
            Write::Rewrite(span)
        }
        _ => {
            let body = base::Bytes::from(vec![end as u8; 1 << random.below(18)]);
            let (count, time) = (random.between(1, 4) as u32, (end + random.below(50)) as i64);
            list.push(Batch { offset: end, count, time, content: Content::Records(body.clone()) });
            Write::Append(Append { body, count, time: Some(time), producer: None })
        }
    };
    let mut out = Writer::new();
    write.encode(&mut out);
    if random.chance(1, 20) {
        // This body is never committed, and its leader may be replaced.
        let lost = leader.place(log, &append(None, 1, 9)).unwrap();
        log.files.entry(lost.segment).or_default();
        leader.term.0 += random.below(2);
    }
    let place = random.chance(1, 2).then(|| leader.place(log, &write)).flatten();
    log.write_at(0, &Write::decode(&mut Reader::new(out.finish())).unwrap(), place);
    if random.chance(1, 10) {
        leader.close(log);
    }
    if matches!(write, Write::Rewrite(_)) {
        assert_eq!(log.write(0, &write), Answer::Rejected(Rejection::Stale));
    }
    list.retain(|batch| batch.end() > log.partition.bounds().start);
}

fn compare(log: &MemoryLog, list: &[Batch], random: &mut Random) {
    let Bounds { start, end, .. } = log.partition.bounds();
    let offset = if random.chance(1, 2) {
        random.between(start, end)
    } else {
        start.max(end.saturating_sub(9))
    };
    let bytes_max = 1 << random.below(20);
    let read = records(log, Query::Read(Read { offset, bytes_max, ..Read::default() }));
    assert!(
        read.batches.iter().eq(list.iter().filter(|it| it.end() > offset && it.offset < read.next))
    );
    assert!(read.next > offset || offset == end);
    assert!(read.batches.len() <= 1 || frame::length_of(&read.batches) <= u64::from(bytes_max));

    let time = random.between(start, end + 50) as i64;
    let found = records(log, Query::AtTime(time)).batches;
    assert_eq!(found.first(), list.iter().find(|batch| batch.time >= time));
}

#[test]
fn a_consumer_of_large_batches_has_each_of_them_loaded_once() {
    for bytes in [16_000, 100_000, 600_000, 1_000_000] {
        let log = &mut MemoryLog::default();
        (0..8_000_000 / bytes).for_each(|_| drop(log.write(0, &append(None, 1, bytes))));
        let (mut offset, mut loaded) = (0, 0);
        while offset < log.partition.bounds().end {
            let read = Read { offset, bytes_max: 1 << 20, committed: true, wait_ms: 0 };
            let plan = log.partition.plan(&Query::Read(read));
            loaded += plan.extents.iter().map(|extent| extent.length).sum::<u64>();
            offset = committed(log, offset).next;
        }
        let stored = log.files.values().map(|file| file.len() as u64).sum::<u64>();
        assert_eq!(loaded, stored, "batches of {bytes} bytes");
    }
}
