//! Copying the offsets of consumer groups.

use super::Job;
use super::catalog::Catalog;
use super::records::Partition;
use super::source::{Broker, brokers, check};
use crate::groups::Group;
use crate::wire::*;
use base::base64;
use kit::cli::escape;
use kit::cli::report::Failed;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The most offsets in one request to this cluster.
const OFFSETS_AT_ONCE: usize = 1_000;
/// How often unchanged offsets are sent again, since this cluster deletes those of idle groups.
const RENEW_EVERY: Duration = Duration::from_secs(600);

/// A group of the source, with its offsets in the imported topics.
pub struct Committed {
    group: String,
    has_members: bool,
    offsets: Vec<(String, CommittedOffset)>,
}

/// What was sent last for each group.
#[derive(Default)]
pub struct Groups(BTreeMap<String, Sent>);

struct Sent {
    offsets: Vec<Value>,
    /// How the group had switched too early for them.
    conflict: Option<&'static str>,
    /// When, unless they have to be sent again.
    at: Option<Instant>,
}

/// The groups that have offsets in the imported topics.
pub fn read(
    job: &Job,
    metadata: &MetadataResponse,
    catalog: &Catalog,
) -> Result<Vec<Committed>, Failed> {
    let (brokers, mut listed) = (brokers(metadata), BTreeMap::new());
    for broker in brokers.values() {
        let answer: ListGroupsResponse =
            job.source.call(broker, Api::ListGroups, 0..=5, ListGroupsRequest::default())?;
        check(answer.error, || "the list of groups".into())?;
        for group in answer.groups {
            if group.group.is_empty() || group.protocol_type == "share" {
                job.note(format!("the progress of the group {:?} is not copied: it is a share group, or has no name", group.group));
            } else {
                listed.insert(group.group.clone(), (broker, group));
            }
        }
    }
    let groups = job.in_parallel(listed.into_values().collect(), |(broker, group)| {
        read_group(job, broker, group, catalog)
    })?;
    Ok(groups.into_iter().filter(|group| !group.offsets.is_empty()).collect())
}

fn read_group(
    job: &Job,
    coordinator: &Broker,
    listed: ListedGroup,
    catalog: &Catalog,
) -> Result<Committed, Failed> {
    let ListedGroup { group, mut state, .. } = listed;
    let what = || format!("the group {group:?}");
    if state.is_empty() {
        // ListGroups has no states before version 4.
        let request = DescribeGroupsRequest { groups: vec![group.clone()], ..default() };
        let mut answer: DescribeGroupsResponse =
            job.source.call(coordinator, Api::DescribeGroups, 0..=5, request)?;
        let described = answer.groups.pop().unwrap_or_default();
        check(described.error, what)?;
        state = described.state;
    }
    let request = OffsetFetchRequest { group: group.clone(), require_stable: true, ..default() };
    let answer: OffsetFetchResponse =
        job.source.call(coordinator, Api::OffsetFetch, 2..=7, request)?;
    check(answer.error, what)?;
    let mut offsets = Vec::new();
    for ByTopic { name, partitions } in
        answer.topics.into_iter().filter(|it| catalog.get(&it.name).is_some())
    {
        for found in partitions {
            if found.error != Code::UNSTABLE_OFFSET_COMMIT {
                check(found.error, what)?;
            }
            offsets.extend(
                (found.offset >= 0 || found.error != Code::NONE).then(|| (name.clone(), found)),
            );
        }
    }
    offsets.sort_by(|a, b| (&a.0, a.1.index).cmp(&(&b.0, b.1.index)));
    Ok(Committed { has_members: !matches!(state.as_str(), "Empty" | "Dead"), group, offsets })
}

impl Groups {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_any_behind(&self) -> bool {
        self.0.values().any(|sent| sent.conflict.is_some())
    }

    /// Makes the next round send all offsets, since this cluster may have lost some.
    pub fn recheck(&mut self) {
        self.0.values_mut().for_each(|sent| (sent.at, sent.conflict) = (None, None));
    }

    /// Stores the offsets whose records have been copied. Returns why groups cannot switch yet.
    pub fn store(
        &mut self,
        job: &Job,
        groups: Vec<Committed>,
        partitions: &[Partition],
        is_thorough: bool,
    ) -> Result<Vec<String>, Failed> {
        let partitions =
            BTreeMap::from_iter(partitions.iter().map(|it| ((it.topic, it.index), it)));
        let store = |Committed { group, has_members, offsets }| {
            let (mut ready, mut is_waiting) = (Vec::new(), false);
            for (topic, CommittedOffset { index, offset, metadata, error, .. }) in offsets {
                let Some(partition) = partitions.get(&(topic.as_str(), index)) else { continue };
                // A consumer that reads uncommitted records can be ahead of the copy.
                if error != Code::NONE
                    || (partition.position() + 1..=partition.end).contains(&(offset as u64))
                {
                    is_waiting = true;
                } else {
                    ready.push(json!({"topic": topic, "partition": index, "offset": offset, "metadata": metadata}));
                }
            }
            let known = self.0.get(&group).filter(|sent| sent.offsets == ready);
            let is_due = |sent: &Sent| {
                is_thorough
                    && (sent.conflict.is_some()
                        || sent.at.is_none_or(|at| at.elapsed() >= RENEW_EVERY))
            };
            let (conflict, at) = match known {
                Some(sent) if !is_due(sent) => (sent.conflict, sent.at),
                _ => (send(job, &group, &ready)?, Some(Instant::now())),
            };
            let why = match () {
                () if conflict.is_some() => conflict,
                () if has_members || known.is_none() => Some("is in use at the source"),
                () => is_waiting.then_some("waits for a transaction at the source"),
            };
            let obstacle = why.map(|why| format!("the group {group:?} {why}"));
            Ok((group, Sent { offsets: ready, conflict, at }, obstacle))
        };
        let mut obstacles = Vec::new();
        for (group, sent, obstacle) in job.in_parallel(groups, store)? {
            self.0.insert(group, sent);
            obstacles.extend(obstacle);
        }
        obstacles.sort();
        Ok(obstacles)
    }
}

/// Returns how the group has switched too early for these offsets, if it has.
fn send(job: &Job, group: &str, offsets: &[Value]) -> Result<Option<&'static str>, Failed> {
    let (path, mut conflict) =
        (format!("/v1/consumer-groups/{}/imported-offsets", escape(group)), None);
    for some in offsets.chunks(OFFSETS_AT_ONCE) {
        let mut answer = job.target.call("POST", &path, Some(&json!({"offsets": some})))?;
        if let Some(members) = members(&answer["members"]) {
            let mut some = some.to_vec();
            for offset in &mut some {
                let topic = offset["topic"].as_str().unwrap_or_default();
                offset["unsubscribed"] = (!members.is_subscribed(topic)).into();
            }
            let body =
                json!({"offsets": some, "members_changed_ms": answer["members"]["changed_ms"]});
            answer = job.target.call("POST", &path, Some(&body))?;
        }
        if answer["early"].as_u64().is_some_and(|count| count > 0) {
            conflict = Some(
                "has read a topic here before its offsets arrived, and may have skipped or repeated records",
            );
        } else if answer["behind"] != 0 {
            conflict = conflict.or(Some("was used here before it had the source's last offsets"));
        }
    }
    Ok(conflict)
}

/// A group of this cluster, as its coordinator has stored it.
fn members(described: &Value) -> Option<Group> {
    let row = topics::Group {
        kind: described["protocol"].as_str()?.into(),
        details: base64::decode(described["details"].as_str()?)?.into(),
        ..default()
    };
    Group::restore(&row, Duration::ZERO, Duration::ZERO).ok()
}
