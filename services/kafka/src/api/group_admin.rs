//! Listing, describing and deleting groups.

use super::commits::timely;
use super::{Call, distinct};
use crate::brokers;
use crate::groups::{Group, Step};
use crate::wire::*;
use handle::db::Version;
use topics::permissions::GROUP;

/// Clients ask every broker and add the lists up, so each lists the groups that it coordinates.
pub async fn list(call: &Call, request: ListGroupsRequest) -> ListGroupsResponse {
    let (context, rows) = (&call.broker.context, call.broker.topics.groups().list().await);
    let rows = match rows {
        Ok(rows) => rows,
        Err(error) => return ListGroupsResponse { error: error.into(), ..default() },
    };
    let nodes = context.nodes().await;
    let passes = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|one| one.eq_ignore_ascii_case(value))
    };
    let listed = |(group, row): (String, topics::Group)| {
        let kind = if row.kind.is_empty() { "classic" } else { &row.kind };
        let is_listed = brokers::coordinator(&nodes, &group) == Some(context.node())
            && matches!(kind, "classic" | "consumer")
            && passes(&request.states, row.state())
            && passes(&request.kinds, kind)
            && call.may(&GROUP, &group);
        let (protocol_type, state, kind) =
            (row.protocol_type.clone(), row.state().into(), kind.into());
        is_listed.then_some(ListedGroup { group, protocol_type, state, kind })
    };
    ListGroupsResponse { groups: rows.into_iter().filter_map(listed).collect(), ..default() }
}

pub async fn describe_classic(
    call: &Call,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut groups = Vec::new();
    for group in distinct(request.groups) {
        let describe = |group: &Group| {
            if let Group::Classic(group) = group { Some(group.describe()) } else { None }
        };
        groups.push(match inspect(call, &group, describe).await {
            Ok(description) => ClassicDescription { group, ..description },
            Err(Code::GROUP_ID_NOT_FOUND) if call.version() < 6 => {
                ClassicDescription { group, state: "Dead".into(), ..default() }
            }
            Err(error) => ClassicDescription { group, error, ..default() },
        });
    }
    DescribeGroupsResponse { groups, throttle_ms: 0 }
}

pub async fn describe_consumer(
    call: &Call,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let mut groups = Vec::new();
    for group in distinct(request.groups) {
        let describe = |group: &Group| {
            if let Group::Consumer(group) = group { Some(group.describe()) } else { None }
        };
        groups.push(match inspect(call, &group, describe).await {
            Ok(description) => ConsumerDescription { group, ..description },
            Err(error) => ConsumerDescription { group, error, ..default() },
        });
    }
    ConsumerGroupDescribeResponse { groups, throttle_ms: 0 }
}

pub async fn delete(call: &Call, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut groups = Vec::new();
    for group in distinct(request.groups) {
        let delete = async {
            call.authorize(&GROUP, &group)?;
            call.broker.context.audit(kit::AuditEntry::of(&call.caller, "delete-group", &[&group]));
            // The row does not list members that are still in their first rebalance.
            let check = |group: &Group, version| match group.member_count() {
                0 if version == Version::ABSENT => Err(Code::GROUP_ID_NOT_FOUND),
                0 => Ok(()),
                _ => Err(Code::NON_EMPTY_GROUP),
            };
            let version = timely(call, call.broker.groups.claim(&group, check).await?.1).await?;
            Ok(call.broker.topics.groups().delete(&group, Some(version)).await?)
        };
        groups.push(DeletedGroup { error: Code::of(delete.await), group });
    }
    DeleteGroupsResponse { groups, throttle_ms: 0 }
}

/// Looks at a group that exists.
async fn inspect<T>(call: &Call, name: &str, look: fn(&Group) -> Option<T>) -> Result<T, Code> {
    call.authorize(&GROUP, name)?;
    let look = |Step { group, version, .. }: Step| {
        let exists = version != Version::ABSENT || group.member_count() > 0;
        look(group).filter(|_| exists).ok_or(Code::GROUP_ID_NOT_FOUND)
    };
    call.broker.groups.step(name, look).await
}
