//! Finds out whether the source may have groups or topics that it does not list.
//!
//! A broker leaves out of its lists what the user may not see, without saying so. But it refuses a
//! question about such a name. So the import asks about a name that nobody has.

use super::Job;
use super::catalog::now_ms;
use super::source::brokers;
use crate::wire::*;
use kit::cli::report::Failed;

/// The topic whose partitions' leaders coordinate the groups.
const OFFSETS: &str = "__consumer_offsets";

/// Says what the user may be unable to see.
pub fn from_user(job: &Job) -> Result<Option<String>, Failed> {
    if job.import.accepts_uncertain {
        return Ok(None);
    }
    let (name, mut kinds) = (format!("{}-underpin-import", now_ms()), Vec::new());
    let request = DescribeGroupsRequest { groups: vec![name.clone()], ..default() };
    let answer: DescribeGroupsResponse =
        job.source.call_any(Api::DescribeGroups, 0..=5, request)?;
    if answer.groups.iter().any(|it| it.error == Code::GROUP_AUTHORIZATION_FAILED) {
        kinds.push("groups");
    }
    if job.import.topics.is_none() {
        let topics = Some(vec![MetadataTopic { name: Some(name), id: 0 }]);
        let request = MetadataRequest { topics, allow_creation: false, ..default() };
        let answer: MetadataResponse = job.source.call_any(Api::Metadata, 4..=12, request)?;
        if answer.topics.iter().any(|it| it.error == Code::TOPIC_AUTHORIZATION_FAILED) {
            kinds.push("topics");
        }
    }
    Ok((!kinds.is_empty()).then(|| {
        format!(
            "the source's user may not see all {}, so some may be missing here (give it Describe \
             on all of them, or add --accept-uncertain if it sees all that must move)",
            kinds.join(" and ")
        )
    }))
}

/// Says so if some groups have no coordinator, since no broker lists those.
pub fn by_outage(metadata: &MetadataResponse) -> Option<String> {
    let brokers = brokers(metadata);
    let offsets = metadata.topics.iter().find(|it| it.name.as_deref() == Some(OFFSETS))?;
    let is_down = offsets.partitions.iter().any(|it| !brokers.contains_key(&it.leader));
    is_down
        .then(|| format!("some groups are out of reach, since a part of {OFFSETS} has no leader"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_hidden_while_a_partition_of_their_offsets_has_no_leader() {
        let metadata = |leader| MetadataResponse {
            brokers: vec![BrokerMetadata { id: 1, ..default() }],
            topics: vec![TopicMetadata {
                name: Some(OFFSETS.into()),
                partitions: [1, leader]
                    .map(|leader| PartitionMetadata { leader, ..default() })
                    .into(),
                ..default()
            }],
            ..default()
        };
        assert_eq!([1, -1].map(|leader| by_outage(&metadata(leader)).is_some()), [false, true]);
    }
}
