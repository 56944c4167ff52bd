//! Bad input, and clients that may not.

use super::*;
use base::Random;

#[tokio::test(start_paused = true)]
async fn a_client_that_is_too_new_learns_our_versions_in_the_oldest_format() {
    let mut client = Brokers::start().await.connect(1).await;
    client.send(Api::ApiVersions, 99, 0_i64).await;
    let response: ApiVersionsResponse = client.receive(Api::ApiVersions, 0).await.unwrap();
    assert_eq!((response.error, response.apis.len()), (Code::UNSUPPORTED_VERSION, APIS.len()));
}

#[tokio::test(start_paused = true)]
async fn absurd_lengths_close_the_connection_at_once() {
    let brokers = Brokers::start().await;
    let many =
        MetadataRequest { topics: Some(vec![default(); codec::ELEMENTS_MAX + 1]), ..default() };
    for bytes in [
        frame(Api::Metadata, 1, i32::MAX),
        frame(Api::Metadata, 1, many),
        frame(Api::Metadata, 99, 0_i32),
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
    ] {
        let (mut client, began) = (brokers.connect(1).await, tokio::time::Instant::now());
        client.stream.write_all(&bytes).await.unwrap();
        assert_eq!(client.next_frame().await, None);
        assert_eq!(began.elapsed().as_secs(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_batches_get_their_codes() {
    let brokers = Brokers::start().await;
    let (mut client, good) = (brokers.connect(1).await, batch("a").bytes().clone());
    let bomb = Record { value: Some(vec![0; 33 << 20].into()), ..default() };
    for (records, code) in [
        (good.slice(..good.len() - 1), Code::INVALID_RECORD),
        ([&good[..good.len() - 1], b"?"].concat().into(), Code::CORRUPT_MESSAGE),
        (Bytes::new(), Code::INVALID_RECORD),
        (good.repeat(2).into(), Code::INVALID_RECORD),
        (Batch::empty(1).bytes().clone(), Code::INVALID_RECORD),
        (Batch::marker(1, 0, true, 0).bytes().clone(), Code::INVALID_RECORD),
        (Batch::encode(&[bomb], Compression::Zstd).bytes().clone(), Code::MESSAGE_TOO_LARGE),
    ] {
        let response: ProduceResponse = client.call(Api::Produce, 9, produce(0, &records)).await;
        assert_eq!(response.topics[0].partitions[0].error, code);
    }
    assert_eq!(client.produce(None, &batch("a")).await, (Code::NONE, 0));
}

/// A plausible request for each API whose handler has much to get wrong, and zeros for the others.
fn seed(api: Api, version: i16) -> Vec<u8> {
    let (group, id) = (GROUP.to_owned(), "txn".to_owned());
    let mut bytes = match api {
        Api::Produce => frame(api, version, produce(0, batch("a").bytes())),
        Api::Fetch => {
            let topics =
                vec![FetchTopic { name: TOPIC.into(), id: 0, partitions: vec![default()] }];
            frame(api, version, FetchRequest { topics, ..default() })
        }
        Api::ListOffsets => {
            frame(api, version, ListOffsetsRequest { topics: of_topic(default()), ..default() })
        }
        Api::DeleteRecords => {
            frame(api, version, DeleteRecordsRequest { topics: of_topic(default()), ..default() })
        }
        Api::OffsetCommit => frame(
            api,
            version,
            OffsetCommitRequest { group, generation: -1, topics: of_topic(default()), ..default() },
        ),
        Api::OffsetFetch => frame(
            api,
            version,
            OffsetFetchRequest {
                group,
                topics: Some(of_topic(0)),
                groups: vec![default()],
                ..default()
            },
        ),
        Api::JoinGroup => frame(api, version, groups::join_request("", Some("i"), "a")),
        Api::LeaveGroup => {
            frame(api, version, LeaveGroupRequest { group, members: vec![default()], ..default() })
        }
        Api::ConsumerGroupHeartbeat => frame(
            api,
            version,
            ConsumerGroupHeartbeatRequest {
                group: "new".into(),
                pattern: Some("o.*".into()),
                ..groups::first_heartbeat("m")
            },
        ),
        Api::InitProducerId => frame(
            api,
            version,
            InitProducerIdRequest { transactional_id: Some(id), timeout_ms: 1000, ..default() },
        ),
        Api::CreateTopics => {
            let configs =
                vec![ConfigValue { name: "retention.ms".into(), value: Some("1".into()) }];
            let topics = vec![NewTopic { name: "new".into(), configs, ..default() }];
            frame(api, version, CreateTopicsRequest { topics, ..default() })
        }
        _ => admin::seed(api, version),
    };
    bytes.extend([0; 48]);
    bytes
}

/// Each mutated request is answered or closes its connection. A panic fails the connection's task.
#[tokio::test(start_paused = true)]
async fn mutated_requests_of_every_version_never_panic() {
    let (brokers, mut random) = (Brokers::start().await, Random::new(37));
    let (serve, mut answered) = (&brokers.handlers[brokers.coordinator().await as usize - 1], 0);
    for &(api, min, max, _) in APIS {
        for (version, round) in (min..=max).flat_map(|version| (0..25).map(move |n| (version, n))) {
            let mut bytes = seed(api, version);
            for _ in 0..round % 5 {
                let at = random.between(18, bytes.len() as u64 - 40) as usize;
                bytes[at] = *random.pick(&[0, 1, 2, 0x7f, 0x80, 0xff, bytes[at] ^ 1]).unwrap();
            }
            let length = bytes.len() as u32 - 4;
            bytes[..4].copy_from_slice(&length.to_be_bytes());
            let (stream, server) = tokio::io::duplex(1 << 20);
            let task = tokio::spawn(serve(Box::new(server), kit::testing::connection()));
            let mut client = Client { stream };
            client.stream.write_all(&bytes).await.unwrap();
            let answer =
                tokio::time::timeout(Duration::from_millis(100), client.next_frame()).await;
            answered += usize::from(matches!(answer, Ok(Some(_))));
            assert!(
                round > 0 || matches!(answer, Ok(Some(_))) || api == Api::JoinGroup,
                "{api:?} {version}"
            );
            task.abort();
            assert!(
                !task.await.is_err_and(|error| error.is_panic()),
                "{api:?} {version}: {bytes:?}"
            );
        }
    }
    assert!(answered > 2_000, "only {answered} requests got past the codec");
}

#[tokio::test(start_paused = true)]
async fn a_user_needs_a_login_and_a_rule_for_each_topic_and_group() {
    let brokers = Brokers::start().await;
    brokers.cluster.users().add("default", "locked", &[]);
    brokers.cluster.users().add("ann", "secret", &["topics:read:orders"]);
    let mut anonymous = brokers.connect(1).await;
    anonymous.send(Api::Metadata, 1, MetadataRequest::default()).await;
    assert_eq!(anonymous.next_frame().await, None);

    let log_in = async |token: &'static str| {
        let mut client = brokers.at_coordinator().await;
        let plain = SaslHandshakeRequest { mechanism: "PLAIN".into() };
        client.call::<SaslHandshakeResponse>(Api::SaslHandshake, 1, plain).await;
        let request = SaslAuthenticateRequest { token: token.into() };
        (
            client.call::<SaslAuthenticateResponse>(Api::SaslAuthenticate, 1, request).await.error,
            client,
        )
    };
    for token in ["\0ann\0wrong", "default\0ann\0secret", "ann"] {
        let (error, mut client) = log_in(token).await;
        assert_eq!((error, client.next_frame().await), (Code::SASL_AUTHENTICATION_FAILED, None));
    }
    let (_, mut ann) = log_in("\0ann\0secret").await;
    assert_eq!(ann.produce(None, &batch("a")).await.0, Code::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(ann.commit("", -1, 1).await, Code::GROUP_AUTHORIZATION_FAILED);
    brokers.topics.catalog().create("secret", 1, Config::default()).await.unwrap();
    let listed: MetadataResponse = ann.call(Api::Metadata, 12, MetadataRequest::default()).await;
    assert_eq!(Vec::from_iter(listed.topics.into_iter().filter_map(|topic| topic.name)), [TOPIC]);
}
