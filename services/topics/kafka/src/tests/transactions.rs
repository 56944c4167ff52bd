use super::*;
use crate::transactions::state::{Identity, Phase, State};
use handle::db::log::{LogId, Marker};

const ID: &str = "txn";

/// A transactional producer of partition 0, with its connections to the two coordinators.
struct Writer {
    link: Client,
    group_link: Client,
    id: i64,
    epoch: i16,
    sequence: i32,
}

impl Writer {
    async fn init(brokers: &Brokers) -> Writer {
        let (link, group_link) = (brokers.connect(1).await, brokers.at_coordinator().await);
        let mut writer = Writer { link, group_link, id: -1, epoch: -1, sequence: 0 };
        assert_eq!(writer.raise_epoch().await, Code::NONE);
        writer
    }

    async fn raise_epoch(&mut self) -> Code {
        let request = InitProducerIdRequest {
            transactional_id: Some(ID.into()),
            timeout_ms: 20_000,
            producer_id: self.id,
            epoch: self.epoch,
        };
        let response: InitProducerIdResponse =
            self.link.call(Api::InitProducerId, 4, request).await;
        if response.error == Code::NONE {
            (self.id, self.epoch, self.sequence) = (response.producer_id, response.epoch, 0);
        }
        response.error
    }

    async fn send(&mut self, value: &str) {
        let request = AddPartitionsToTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            epoch: self.epoch,
            topics: of_topic(0),
        };
        let added: TxnPartitionsResponse =
            self.link.call(Api::AddPartitionsToTxn, 3, request).await;
        assert_eq!(
            (added.topics[0].partitions[0].error, self.append(value).await),
            (Code::NONE, Code::NONE)
        );
        self.sequence += 1;
    }

    async fn append(&mut self, value: &str) -> Code {
        let by = Producer { id: self.id, epoch: self.epoch, sequence: self.sequence };
        self.link.produce(Some(ID), &batch(value).produced_by(by, true)).await.0
    }

    async fn add_group(&mut self) {
        let request = AddOffsetsToTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            epoch: self.epoch,
            group: GROUP.into(),
        };
        assert_eq!(
            self.link.call::<TxnResponse>(Api::AddOffsetsToTxn, 3, request).await.error,
            Code::NONE
        );
    }

    fn offset_request(&self, offset: i64) -> TxnOffsetCommitRequest {
        let topics = of_topic(TxnOffset { offset, ..default() });
        TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            group: GROUP.into(),
            producer_id: self.id,
            epoch: self.epoch,
            topics,
            ..default()
        }
    }

    async fn stage(&mut self, offset: i64) -> Option<Code> {
        let request = self.offset_request(offset);
        stage(&mut self.group_link, request).await
    }

    fn end_request(&self, commit: bool) -> EndTxnRequest {
        EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            epoch: self.epoch,
            commit,
        }
    }

    /// It is `None` if the connection was closed.
    async fn end(&mut self, commit: bool) -> Option<Code> {
        let request = self.end_request(commit);
        end(&mut self.link, request).await
    }
}

async fn end(client: &mut Client, request: EndTxnRequest) -> Option<Code> {
    client.send(Api::EndTxn, 3, request).await;
    Some(client.receive::<TxnResponse>(Api::EndTxn, 3).await?.error)
}

async fn stage(client: &mut Client, request: TxnOffsetCommitRequest) -> Option<Code> {
    client.send(Api::TxnOffsetCommit, 3, request).await;
    Some(
        client.receive::<TxnPartitionsResponse>(Api::TxnOffsetCommit, 3).await?.topics[0]
            .partitions[0]
            .error,
    )
}

const OK: Option<Code> = Some(Code::NONE);

#[tokio::test(start_paused = true)]
async fn a_late_end_from_an_old_connection_does_not_end_the_next_transaction() {
    for commits_first in [true, false] {
        let brokers = Brokers::start().await;
        let mut writer = Writer::init(&brokers).await;
        writer.send("first").await;
        // EndTxn is stuck on the old connection, and on one that was opened for it and never used.
        let (late, mut unused) = (writer.end_request(commits_first), brokers.connect(3).await);
        let mut old = std::mem::replace(&mut writer.link, brokers.connect(2).await);
        assert_eq!(writer.end(commits_first).await, None, "a new connection is challenged");
        let mut stuck_too = brokers.connect(3).await;
        writer.link = brokers.connect(2).await;
        assert_eq!(writer.end(commits_first).await, OK);

        writer.send("second").await;
        for connection in [&mut old, &mut unused, &mut stuck_too] {
            assert_eq!(end(connection, late.clone()).await, None);
        }
        writer.send("third").await;
        assert_eq!(writer.end(!commits_first).await, OK);
        let expected = if commits_first { vec!["first"] } else { vec!["second", "third"] };
        assert_eq!(
            brokers.committed_values().await,
            (expected.into_iter().map(Bytes::from).collect(), 5)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn late_offsets_from_an_old_connection_do_not_replace_newer_ones() {
    let brokers = Brokers::start().await;
    let (mut writer, mut old) = (Writer::init(&brokers).await, brokers.at_coordinator().await);
    for offset in [100, 200] {
        writer.add_group().await;
        assert_eq!(writer.stage(offset).await, OK);
        if offset == 200 {
            assert_eq!(stage(&mut old, writer.offset_request(100)).await, None);
        }
        assert_eq!(writer.end(true).await, OK);
    }
    assert_eq!(writer.link.offset().await, Ok(200));
}

#[tokio::test(start_paused = true)]
async fn offsets_that_an_aborted_transaction_gave_up_on_do_not_enter_the_next_one() {
    for (has_staged_before, times_out) in [(false, false), (true, false), (true, true)] {
        let brokers = Brokers::start().await;
        let mut writer = Writer::init(&brokers).await;
        if has_staged_before {
            writer.add_group().await;
            assert_eq!(writer.stage(100).await, OK);
        }
        writer.add_group().await;
        pass(if times_out { 25 } else { 0 }).await;
        assert_eq!(writer.end(false).await, OK);

        writer.add_group().await;
        assert_eq!(writer.stage(200).await, None, "this is the late request");
        writer.group_link = brokers.at_coordinator().await;
        assert_eq!((writer.stage(7).await, writer.end(true).await), (OK, OK));
        assert_eq!(writer.link.offset().await, Ok(7));
    }
}

#[tokio::test(start_paused = true)]
async fn a_producer_with_one_connection_keeps_it_after_giving_offsets_up() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.link = brokers.at_coordinator().await;
    writer.add_group().await;
    assert_eq!(writer.end(false).await, OK);
    writer.add_group().await;
    let request = writer.offset_request(7);
    assert_eq!(stage(&mut writer.link, request).await, OK);
}

#[test]
fn this_version_and_the_last_read_each_others_timeouts() {
    let state = State { number: 3, timed_out: true, ..default() };
    let earlier = crate::stored::encode_extended(state.clone(), true);
    assert_eq!(State::decode(earlier).unwrap(), state);
    let state = State { awaited: vec![GROUP.into()], ..state };
    assert_eq!(State::decode(state.encode()).unwrap(), state);
    assert!(crate::stored::decode_extended::<State, bool>(state.encode()).unwrap().1);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_with_only_offsets_commits_them_and_they_are_pending_until_then() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    for (offset, commit) in [(5, true), (9, false)] {
        writer.add_group().await;
        assert_eq!(writer.stage(offset).await, OK);
        assert_eq!(writer.link.offset().await, Err(Code::UNSTABLE_OFFSET_COMMIT));
        assert_eq!((writer.end(commit).await, writer.end(commit).await), (OK, OK));
        assert_eq!(writer.end(!commit).await, Some(Code::INVALID_TXN_STATE));
        assert_eq!(writer.link.offset().await, Ok(5));
    }
}

#[tokio::test(start_paused = true)]
async fn staged_offsets_survive_the_groups_expiry_and_a_failover() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.add_group().await;
    assert_eq!(writer.group_link.commit("", -1, 7).await, Code::NONE);
    assert_eq!(writer.stage(50).await, OK);
    brokers.topics.groups().expire(GROUP, u64::MAX).await.unwrap();
    assert_eq!(writer.end(true).await, OK);
    brokers.cluster.stop(brokers.coordinator().await);
    assert_eq!(brokers.at_coordinator().await.offset().await, Ok(50));
}

#[tokio::test(start_paused = true)]
async fn a_fenced_producer_or_member_can_do_nothing() {
    let brokers = Brokers::start().await;
    let mut zombie = Writer::init(&brokers).await;
    zombie.send("lost").await;
    zombie.add_group().await;
    let mut successor = Writer::init(&brokers).await;
    assert_eq!(zombie.append("late").await, Code::INVALID_PRODUCER_EPOCH);
    assert_eq!(zombie.stage(3).await, Some(Code::INVALID_PRODUCER_EPOCH));
    assert_eq!(zombie.end(true).await, Some(Code::PRODUCER_FENCED));
    assert_eq!(zombie.raise_epoch().await, Code::PRODUCER_FENCED);
    assert_eq!(brokers.committed_values().await, (vec![], 2));

    let member = successor.group_link.enter("", None).await.member;
    successor.add_group().await;
    let outdated = TxnOffsetCommitRequest { member, generation: 0, ..successor.offset_request(3) };
    assert_eq!(stage(&mut successor.group_link, outdated).await, Some(Code::ILLEGAL_GENERATION));
    assert_eq!(successor.link.offset().await, Ok(-1));
}

#[tokio::test(start_paused = true)]
async fn no_batch_outside_a_transaction_can_hang_a_partition() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    assert_eq!(writer.append("never added").await, Code::INVALID_TXN_STATE);
    writer.send("aborted").await;
    assert_eq!(writer.end(false).await, OK);
    assert_eq!(writer.append("late").await, Code::INVALID_TXN_STATE);
    assert_eq!(brokers.committed_values().await, (vec![], 2));
}

#[tokio::test(start_paused = true)]
async fn another_node_aborts_a_transaction_at_its_timeout_and_the_producer_recovers() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.send("slow").await;
    brokers.cluster.stop(1);
    writer.link = brokers.connect(2).await;
    pass(18).await;
    assert_eq!(brokers.committed_values().await, (vec![], 0));
    pass(4).await;
    assert_eq!(brokers.committed_values().await, (vec![], 2));
    assert_eq!(writer.end(true).await, None, "it has changed its connection");
    writer.link = brokers.connect(2).await;
    assert_eq!(writer.end(true).await, Some(Code::PRODUCER_FENCED));
    assert_eq!(writer.raise_epoch().await, Code::NONE);
    writer.send("again").await;
    assert_eq!(writer.end(true).await, OK);
    assert_eq!(brokers.committed_values().await.0, ["again"]);
}

#[tokio::test(start_paused = true)]
async fn after_a_timeout_only_the_producers_own_abort_lets_it_go_on() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    assert_eq!(writer.end(false).await, Some(Code::INVALID_TXN_STATE));
    writer.send("slow").await;
    let mut late = brokers.connect(2).await;
    pass(25).await;
    assert_eq!(end(&mut late, writer.end_request(false)).await, None);
    assert_eq!(writer.append("refused").await, Code::INVALID_PRODUCER_EPOCH);
    assert_eq!(writer.end(true).await, Some(Code::PRODUCER_FENCED));
    assert_eq!(writer.end(false).await, OK);
    writer.send("again").await;
    assert_eq!(writer.end(true).await, OK);
    assert_eq!(brokers.committed_values().await.0, ["again"]);
}

#[tokio::test(start_paused = true)]
async fn a_producer_goes_on_at_once_in_a_topic_that_was_created_again() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.send("old").await;
    assert_eq!(writer.end(true).await, OK);
    brokers.topics.catalog().delete(TOPIC, None).await.unwrap();
    brokers.topics.catalog().create(TOPIC, 1, Config::default()).await.unwrap();
    writer.send("first").await;
    let repeat = Producer { id: writer.id, epoch: writer.epoch, sequence: 1 };
    let repeat = batch("first").produced_by(repeat, true);
    assert_eq!(brokers.connect(2).await.produce(Some(ID), &repeat).await, (Code::NONE, 0));
    assert_eq!(writer.end(true).await, OK);
    writer.send("aborted").await;
    assert_eq!(writer.end(false).await, OK);
    assert_eq!(writer.raise_epoch().await, Code::NONE);
    writer.send("last").await;
    assert_eq!(writer.end(true).await, OK);
    assert_eq!(brokers.committed_values().await.0, ["first", "last"]);
}

/// Changes the stored state as no request can.
async fn edit(brokers: &Brokers, change: impl FnOnce(&mut State)) {
    let (db, key) = (brokers.topics.database(), format!("transaction/{ID}"));
    let row = db.get(&crate::stored::KAFKA, &key).await.unwrap().unwrap();
    let mut state = crate::stored::decode(row.value).unwrap();
    change(&mut state);
    db.set(&crate::stored::KAFKA, key, crate::stored::encode(state)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_decision_whose_node_died_is_finished_and_its_late_marker_is_harmless() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.send("decided").await;
    edit(&brokers, |state| state.phase = Phase::PrepareCommit).await;
    pass(25).await;
    writer.send("next").await;
    let late = Marker { producer: writer.id as u64, epoch: 0, transaction: 1, commit: true };
    let log = brokers.topics.database().log(LogId { set: brokers.topic_id, partition: 0 });
    log.end_transaction(late).await.unwrap();
    assert_eq!(brokers.committed_values().await, (vec!["decided".into()], 2));
}

#[tokio::test(start_paused = true)]
async fn a_producer_whose_epochs_run_out_gets_a_new_id() {
    let brokers = Brokers::start().await;
    let mut writer = Writer::init(&brokers).await;
    writer.epoch = i16::MAX - 1;
    let old = Identity { id: writer.id, epoch: writer.epoch };
    edit(&brokers, |state| state.producer = old.clone()).await;
    writer.send("aborted").await;
    assert_eq!(writer.raise_epoch().await, Code::NONE);
    assert!(writer.id > old.id && writer.epoch == 0);
    assert_eq!(brokers.committed_values().await, (vec![], 2));
}
