//! The assignors that the coordinator runs for groups of the consumer protocol.

use super::consumer::SubscribedTopic;
use crate::wire::TopicPartitions;
use crate::wire::codec::{Codec, Field, Malformed};
use std::collections::{BTreeMap, BTreeSet};

/// The assignors. The first is the default.
pub const NAMES: [&str; 2] = ["uniform", "range"];

/// Partitions, each as its topic's id and its index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(pub BTreeSet<(u128, i32)>);

/// A member as an assignor sees it.
#[derive(Debug)]
pub struct Subscriber<'a> {
    pub topics: &'a [SubscribedTopic],
    /// Its partitions in the last target, which the assignor replaces.
    pub target: &'a mut Partitions,
}

/// A topic's number of partitions, and the positions of the members that read it.
type Readers = BTreeMap<u128, (i32, Vec<usize>)>;

/// Gives every partition of the subscribed topics to exactly one of its subscribers.
pub fn assign(assignor: &str, members: &mut [Subscriber]) {
    let mut readers = Readers::new();
    for (position, member) in members.iter().enumerate() {
        for topic in member.topics {
            let (partitions, positions) = readers.entry(topic.id).or_default();
            *partitions = topic.partitions.max(*partitions);
            positions.push(position);
        }
    }
    if assignor == "range" {
        range(&readers, members)
    } else {
        uniform(&readers, members)
    }
    let wanted: usize = readers.values().map(|(partitions, _)| *partitions.max(&0) as usize).sum();
    let given: usize = members.iter().map(|member| member.target.0.len()).sum();
    assert_eq!(given, wanted, "{assignor} has not assigned each partition once");
}

/// Members that read the same topics get the same indexes of each, which joins rely on.
fn range(readers: &Readers, members: &mut [Subscriber]) {
    members.iter_mut().for_each(|member| member.target.0.clear());
    for (topic, (partitions, positions)) in readers {
        for index in 0..*partitions {
            let position = positions[index as usize * positions.len() / *partitions as usize];
            members[position].target.0.insert((*topic, index));
        }
    }
}

/// Evens out the members' numbers of partitions, and moves no partition without that need.
fn uniform(readers: &Readers, members: &mut [Subscriber]) {
    let mut owners = BTreeMap::new();
    for (position, member) in members.iter_mut().enumerate() {
        member.target.0.retain(|(topic, index)| {
            let reads = |(count, positions): &(i32, Vec<usize>)| {
                (0..*count).contains(index) && positions.binary_search(&position).is_ok()
            };
            // After a migration, the last target is whatever a classic leader has assigned.
            readers.get(topic).is_some_and(reads) && !owners.contains_key(&(*topic, *index))
        });
        owners.extend(member.target.0.iter().map(|partition| (*partition, position)));
    }
    // The first pass only places what has no owner. Each later move lowers the sum of the squared
    // loads, so the passes end.
    for pass in 0.. {
        let mut has_moved = false;
        for (topic, (partitions, positions)) in readers {
            for partition in (0..*partitions).map(|index| (*topic, index)) {
                let load = |position: &usize| members[*position].target.0.len();
                let idlest = positions.iter().copied().min_by_key(load).expect("it has a reader");
                if let Some(owner) = owners.get(&partition) {
                    if pass == 0 || load(owner) <= load(&idlest) + 1 {
                        continue;
                    }
                    members[*owner].target.0.remove(&partition);
                }
                members[idlest].target.0.insert(partition);
                owners.insert(partition, idlest);
                has_moved = true;
            }
        }
        if pass > 0 && !has_moved {
            return;
        }
    }
}

impl Partitions {
    pub fn from_topics(topics: &[TopicPartitions]) -> Partitions {
        let pairs =
            topics.iter().flat_map(|one| one.partitions.iter().map(|index| (one.id, *index)));
        Partitions(pairs.collect())
    }

    pub fn by_topic(&self) -> Vec<TopicPartitions> {
        let mut topics: Vec<TopicPartitions> = Vec::new();
        for (id, index) in &self.0 {
            match topics.last_mut().filter(|last| last.id == *id) {
                Some(last) => last.partitions.push(*index),
                None => topics.push(TopicPartitions { id: *id, partitions: vec![*index] }),
            }
        }
        topics
    }
}

impl Field for Partitions {
    fn code(&mut self, codec: &mut Codec) -> Result<(), Malformed> {
        let mut topics = self.by_topic();
        topics.code(codec)?;
        *self = Partitions::from_topics(&topics);
        Ok(())
    }
}
