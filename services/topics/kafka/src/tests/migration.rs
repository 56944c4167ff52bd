//! Consumers that change their protocol one at a time.

use super::groups::{first_heartbeat, join_request};
use super::*;
use base::Random;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Who reads each partition of the topic.
type Owners = Arc<Mutex<[Option<usize>; 4]>>;

struct Consumer {
    number: usize,
    client: Client,
    topic_id: u128,
    owners: Owners,
    member: String,
    generation: i32,
}

impl Consumer {
    fn owned(&self) -> Vec<i32> {
        let owners = self.owners.lock().unwrap();
        (0..4).filter(|index| owners[*index as usize] == Some(self.number)).collect()
    }

    /// Returns whether it has given any partition up.
    fn own(&self, partitions: &[i32]) -> bool {
        let (before, mut owners) = (self.owned(), self.owners.lock().unwrap());
        before.iter().for_each(|index| owners[*index as usize] = None);
        for index in partitions {
            assert_eq!(
                owners[*index as usize].replace(self.number),
                None,
                "{index} has two owners"
            );
        }
        before.iter().any(|index| !partitions.contains(index))
    }

    /// Joins as an eager or a cooperative member. Returns whether it must join again.
    async fn rebalance(&mut self, is_eager: bool) -> bool {
        if is_eager {
            self.own(&[]);
        }
        let mut metadata = Codec::writer(1, false);
        metadata.write(&mut Subscription { version: 1, topics: vec![TOPIC.into()] });
        let owned = vec![ByTopic { name: TOPIC.into(), partitions: self.owned() }];
        metadata.write(&mut SubscriptionRest { owned, ..default() });
        let protocols = vec![Protocol { name: "range".into(), metadata: metadata.finish().into() }];
        let request = JoinGroupRequest { protocols, ..join_request(&self.member, None, "") };
        let joined: JoinGroupResponse = self.client.call(Api::JoinGroup, 3, request).await;
        assert_eq!(joined.error, Code::NONE);
        (self.member, self.generation) = (joined.member, joined.generation);
        let (owners, count) = (*self.owners.lock().unwrap(), joined.members.len());
        let assign = |(place, one): (usize, &JoinedMember)| {
            let mut metadata = Codec::reader(one.metadata.clone(), 1, false);
            metadata.read::<Subscription>().unwrap();
            let owned = metadata.read::<SubscriptionRest>().unwrap().owned.remove(0).partitions;
            let is_free = |index: &i32| owned.contains(index) || owners[*index as usize].is_none();
            let partitions =
                (0..4).filter(|index| *index as usize % count == place).filter(is_free).collect();
            let mut out = Codec::writer(0, false);
            out.write(&mut ClassicAssignment {
                topics: vec![ByTopic { name: TOPIC.into(), partitions }],
                ..default()
            });
            MemberAssignment { member: one.member.clone(), assignment: out.finish().into() }
        };
        let assignments = joined.members.iter().enumerate().map(assign).collect();
        let (group, member, generation) = (GROUP.into(), self.member.clone(), self.generation);
        let request = SyncGroupRequest { group, member, generation, assignments, ..default() };
        let synced: SyncGroupResponse = self.client.call(Api::SyncGroup, 3, request).await;
        if synced.error == Code::REBALANCE_IN_PROGRESS {
            return true;
        }
        let assignment: ClassicAssignment =
            Codec::reader(synced.assignment, 0, false).read().unwrap();
        self.own(&Vec::from_iter(assignment.topics.into_iter().flat_map(|topic| topic.partitions)))
    }

    async fn beat_classic(&mut self, is_eager: bool) {
        let (group, member, generation) = (GROUP.into(), self.member.clone(), self.generation);
        if !self.member.is_empty() {
            let request = HeartbeatRequest { group, member, generation, instance: None };
            match self.client.call::<HeartbeatResponse>(Api::Heartbeat, 3, request).await.error {
                Code::NONE => return,
                error => assert_eq!(error, Code::REBALANCE_IN_PROGRESS),
            }
            // This is when a consumer commits what it may lose.
            let committed = self.client.commit(&self.member, generation, 1).await;
            assert_eq!(committed, Code::NONE);
        }
        while self.rebalance(is_eager).await {}
    }

    async fn beat(&mut self) {
        let owned = Some(vec![TopicPartitions { id: self.topic_id, partitions: self.owned() }]);
        let request = ConsumerGroupHeartbeatRequest {
            epoch: self.generation,
            owned,
            ..first_heartbeat(&self.member)
        };
        let answer: GroupHeartbeatResponse =
            self.client.call(Api::ConsumerGroupHeartbeat, 1, request).await;
        if answer.error != Code::COORDINATOR_LOAD_IN_PROGRESS {
            assert_eq!(answer.error, Code::NONE);
            self.generation = answer.epoch;
        }
        if let Some(Assignment { topics }) = answer.assignment {
            self.own(&Vec::from_iter(topics.into_iter().flat_map(|topic| topic.partitions)));
        }
    }

    async fn run(mut self, is_classic: bool, is_eager: bool, mut stop: oneshot::Receiver<()>) {
        if !is_classic {
            self.member = format!("new-{}", self.number);
        }
        while stop.try_recv().is_err() {
            if is_classic {
                self.beat_classic(is_eager).await
            } else {
                self.beat().await
            }
            tokio::time::sleep(Duration::from_millis(700 + 100 * (self.number as u64 % 5))).await;
        }
        self.own(&[]);
        let request = LeaveGroupRequest { group: GROUP.into(), member: self.member, ..default() };
        self.client.call::<LeaveGroupResponse>(Api::LeaveGroup, 1, request).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_changes_the_protocol_and_no_partition_has_two_owners() {
    for seed in 0..8 {
        let (brokers, owners, mut random) =
            (Brokers::start().await, Owners::default(), Random::new(seed));
        let mut running = VecDeque::<(oneshot::Sender<()>, JoinHandle<()>)>::new();
        for (round, kind) in ["classic", "consumer", "classic"].into_iter().enumerate() {
            for number in 3 * round..3 * round + 3 {
                if round > 0 {
                    let (stop, task) = running.pop_front().unwrap();
                    stop.send(()).unwrap();
                    task.await.unwrap();
                }
                let (client, topic_id, owners) =
                    (brokers.at_coordinator().await, brokers.topic_id, owners.clone());
                let consumer = Consumer {
                    number,
                    client,
                    topic_id,
                    owners,
                    member: String::new(),
                    generation: 0,
                };
                let (stop, stopped) = oneshot::channel();
                running.push_back((
                    stop,
                    tokio::spawn(consumer.run(kind == "classic", seed % 2 == 0, stopped)),
                ));
                tokio::time::sleep(Duration::from_millis(random.between(0, 4_000))).await;
            }
            pass(8).await;
            let (row, _) = brokers.topics.groups().get(GROUP).await.unwrap().unwrap();
            assert_eq!(
                (row.kind.as_str(), row.state(), row.members),
                (kind, "Stable", 3),
                "seed {seed}"
            );
            let readers = BTreeSet::from_iter(*owners.lock().unwrap());
            assert_eq!(readers, (3 * round..3 * round + 3).map(Some).collect(), "seed {seed}");
        }
        running.iter().for_each(|(_, task)| task.abort());
    }
}
