use super::*;
use tokio::time::Instant;

fn fetch(offsets: &[i64], wait_ms: i32) -> FetchRequest {
    let part = |(index, &offset)| FetchPartition { index, offset, bytes_max: 1 << 20, ..default() };
    let topics = vec![FetchTopic {
        name: TOPIC.into(),
        id: 0,
        partitions: (0..).zip(offsets).map(part).collect(),
    }];
    FetchRequest { wait_ms, bytes_min: 1, bytes_max: 1 << 20, topics, ..default() }
}

async fn sizes(client: &mut Client, request: FetchRequest) -> Vec<usize> {
    let response: FetchResponse = client.call(Api::Fetch, 12, request).await;
    response.topics[0].partitions.iter().map(|partition| partition.records.len()).collect()
}

#[tokio::test(start_paused = true)]
async fn pipelined_batches_keep_their_order_and_acks_zero_gets_no_answer() {
    let brokers = Brokers::start().await;
    let mut client = brokers.connect(1).await;
    for number in 0..200 {
        let request = produce(0, batch(&number.to_string()).bytes());
        client.send(Api::Produce, 9, ProduceRequest { acks: number % 2, ..request }).await;
    }
    for number in (1..200).step_by(2) {
        let response: ProduceResponse = client.receive(Api::Produce, 9).await.unwrap();
        assert_eq!(response.topics[0].partitions[0].base_offset, number);
    }
    assert_eq!(brokers.committed_values().await.0, Vec::from_iter((0..200).map(|n| n.to_string())));
}

#[tokio::test(start_paused = true)]
async fn an_idempotent_producer_may_repeat_but_not_skip() {
    let brokers = Brokers::start().await;
    let (mut first, mut second) = (brokers.connect(1).await, brokers.connect(2).await);
    let from = |epoch, sequence| batch("a").produced_by(Producer { id: 5, epoch, sequence }, false);
    assert_eq!(first.produce(None, &from(1, 0)).await, (Code::NONE, 0));
    assert_eq!(first.produce(None, &from(1, 1)).await, (Code::NONE, 1));
    assert_eq!(second.produce(None, &from(1, 0)).await, (Code::NONE, 0));
    assert_eq!(second.produce(None, &from(1, 3)).await.0, Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(second.produce(None, &from(0, 2)).await.0, Code::INVALID_PRODUCER_EPOCH);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_fetch_is_answered_by_a_batch_or_at_its_time() {
    let brokers = Brokers::start().await;
    let (mut consumer, mut producer) = (brokers.connect(1).await, brokers.connect(2).await);
    for _ in 0..3 {
        let began = Instant::now();
        assert_eq!(sizes(&mut consumer, fetch(&[0; 4], 7_000)).await, [0; 4]);
        assert_eq!(began.elapsed().as_secs(), 7);
    }
    let (began, size) = (Instant::now(), batch("a").bytes().len());
    let slowly = async {
        for partition in [2, 3] {
            pass(1).await;
            producer
                .call::<ProduceResponse>(Api::Produce, 9, produce(partition, batch("a").bytes()))
                .await;
        }
    };
    let two_batches = FetchRequest { bytes_min: size as i32 + 1, ..fetch(&[0; 4], 20_000) };
    assert_eq!(tokio::join!(sizes(&mut consumer, two_batches), slowly).0, [0, 0, size, size]);
    assert_eq!(began.elapsed().as_secs(), 2);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_batch_may_exceed_the_limit_of_a_fetch() {
    let brokers = Brokers::start().await;
    let (mut client, big) = (brokers.connect(1).await, batch(&"x".repeat(1000)));
    for partition in [1, 1, 2] {
        client.call::<ProduceResponse>(Api::Produce, 9, produce(partition, big.bytes())).await;
    }
    let small = FetchRequest { bytes_max: 10, ..fetch(&[0; 3], 100) };
    assert_eq!(sizes(&mut client, small).await, [0, big.bytes().len(), 0]);
    let response: FetchResponse = client.call(Api::Fetch, 12, fetch(&[-1, 3, 1, 0, 0], 100)).await;
    let errors = Vec::from_iter(response.topics[0].partitions.iter().map(|one| one.error.0));
    assert_eq!(errors, [1, 1, 0, 0, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_is_behind_gets_every_batch_whole_and_with_its_offset() {
    let (brokers, mut random) = (Brokers::start().await, base::Random::new(1));
    let mut client = brokers.connect(1).await;
    let mut expected = [const { Vec::new() }; 4];
    for offset in 0..30_u64 {
        for (partition, expected) in (0..).zip(&mut expected) {
            let length = [10, 5_000, 60_000, 200_000][random.below(4) as usize];
            let sent = batch(&(offset % 10).to_string().repeat(length));
            client.call::<ProduceResponse>(Api::Produce, 9, produce(partition, sent.bytes())).await;
            let (length, epoch, rest) = (&sent.bytes()[8..12], [0; 4], &sent.bytes()[16..]);
            expected.push([&offset.to_be_bytes(), length, &epoch, rest].concat());
        }
    }
    let mut offsets = [0; 4];
    while offsets != [30; 4] {
        let (mut request, before) = (fetch(&offsets, 100), offsets);
        request.topics[0].partitions.iter_mut().for_each(|part| part.bytes_max = 400_000);
        let mut response: FetchResponse = client.call(Api::Fetch, 12, request).await;
        let parts = response.topics.remove(0).partitions;
        assert!(parts.iter().map(|part| part.records.len()).sum::<usize>() <= 1 << 20);
        for ((part, offset), expected) in parts.into_iter().zip(&mut offsets).zip(&expected) {
            let mut rest = part.records.into_bytes();
            while !rest.is_empty() {
                let next = &expected[*offset as usize];
                assert!(rest.split_to(next.len()) == *next, "the batch at {offset}");
                *offset += 1;
            }
        }
        assert_ne!(offsets, before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_crosses_offsets_that_hold_nothing() {
    let brokers = Brokers::start().await;
    let log = handle::db::log::LogId { set: brokers.topic_id, partition: 0 };
    let mut client = brokers.connect(1).await;
    client.produce(None, &batch("a")).await;
    brokers.topics.database().log(log).skip_to(50).await.unwrap();
    let response: FetchResponse = client.call(Api::Fetch, 12, fetch(&[1], 100)).await;
    let served = response.topics[0].partitions[0].records.clone().into_bytes();
    let served = Batch::parse(served).unwrap();
    assert!(served.is_control() && served.bytes().starts_with(&49_u64.to_be_bytes()));
}

#[tokio::test(start_paused = true)]
async fn a_producer_goes_on_counting_only_in_a_topic_that_was_created_again() {
    let brokers = Brokers::start().await;
    let (mut first, mut second) = (brokers.connect(1).await, brokers.connect(2).await);
    let from = |sequence| batch("a").produced_by(Producer { id: 5, epoch: 0, sequence }, false);
    assert_eq!(first.produce(None, &from(7)).await.0, Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    brokers.topics.catalog().delete(TOPIC, None).await.unwrap();
    brokers.topics.catalog().create(TOPIC, 1, Config::default()).await.unwrap();
    assert_eq!(first.produce(None, &from(7)).await, (Code::NONE, 0));
    assert_eq!(second.produce(None, &from(0)).await.0, Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(second.produce(None, &from(8)).await, (Code::NONE, 1));
    assert_eq!(brokers.connect(3).await.produce(None, &from(7)).await, (Code::NONE, 0));
    assert_eq!(first.produce(None, &from(10)).await.0, Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

#[tokio::test(start_paused = true)]
async fn a_changed_setting_holds_on_every_node_when_the_change_returns() {
    let brokers = Brokers::start().await;
    let mut client = brokers.connect(2).await;
    assert_eq!(client.produce(None, &batch("a")).await.0, Code::NONE);
    let shrink = |topic: &mut topics::Topic| topic.config.set("max.message.bytes", Some("10"));
    brokers.topics.update(TOPIC, &shrink).await.unwrap();
    assert_eq!(client.produce(None, &batch("a")).await.0, Code::MESSAGE_TOO_LARGE);
}
