//! Listing, describing and deleting groups.

use super::commits::timely;
use super::{Call, distinct, shares};
use crate::brokers;
use crate::groups::{Group, Step};
use crate::permissions::{DELETE_GROUP, Resource, SEE_GROUP};
use crate::wire::*;
use handle::db::Version;

/// Clients ask every broker and add the lists up, so each lists the groups that it coordinates.
pub async fn list(call: &Call, request: ListGroupsRequest) -> ListGroupsResponse {
    let (context, groups) = (&call.broker.context, everybody(call).await);
    let mut groups = match groups {
        Ok(groups) => groups,
        Err(error) => return ListGroupsResponse { error: error.into(), ..default() },
    };
    let nodes = context.nodes().await;
    let passes = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|one| one.eq_ignore_ascii_case(value))
    };
    groups.retain(|ListedGroup { group, state, kind, .. }| {
        brokers::coordinator(&nodes, group) == Some(context.node())
            && passes(&request.states, state)
            && passes(&request.kinds, kind)
            && call.may(&SEE_GROUP, group)
    });
    ListGroupsResponse { groups, ..default() }
}

async fn everybody(call: &Call) -> topics::Result<Vec<ListedGroup>> {
    let mut groups = Vec::new();
    for (group, row) in call.broker.topics.groups().list().await? {
        let kind = if row.kind.is_empty() { "classic" } else { &row.kind };
        if matches!(kind, "classic" | "consumer") {
            let (protocol_type, state) = (row.protocol_type.clone(), row.state().into());
            groups.push(ListedGroup { group, protocol_type, state, kind: kind.into() });
        }
    }
    for group in shares::admin::groups(call).await?.into_keys() {
        let state = shares::admin::state(call, &group).into();
        groups.push(ListedGroup {
            group,
            protocol_type: "share".into(),
            state,
            kind: "share".into(),
        });
    }
    Ok(groups)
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
            Ok(description) => {
                let operations = call.operations(request.with_operations, Resource::Group, &group);
                ClassicDescription { group, operations, ..description }
            }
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
            Ok(description) => {
                let operations = call.operations(request.with_operations, Resource::Group, &group);
                ConsumerDescription { group, operations, ..description }
            }
            Err(error) => ConsumerDescription { group, error, ..default() },
        });
    }
    ConsumerGroupDescribeResponse { groups, throttle_ms: 0 }
}

pub async fn delete(call: &Call, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let (mut groups, shared) = (Vec::new(), shares::admin::groups(call).await.map_err(Code::from));
    for group in distinct(request.groups) {
        let delete = async {
            call.authorize(&DELETE_GROUP, &group)?;
            call.broker.context.audit(kit::AuditEntry::of(&call.caller, "delete-group", &[&group]));
            // The row does not list members that are still in their first rebalance.
            let check = |group: &Group, version| match group.member_count() {
                0 if version == Version::ABSENT => Err(Code::GROUP_ID_NOT_FOUND),
                0 => Ok(()),
                _ => Err(Code::NON_EMPTY_GROUP),
            };
            let claim = match call.broker.groups.claim(&group, check).await {
                Err(Code::GROUP_ID_NOT_FOUND) => {
                    let read = shared.as_ref().map_err(|code| *code)?.get(&group);
                    return shares::admin::delete(
                        call,
                        &group,
                        read.ok_or(Code::GROUP_ID_NOT_FOUND)?,
                    )
                    .await;
                }
                claimed => claimed?.1,
            };
            let version = timely(call, claim).await?;
            Ok(call.broker.topics.groups().delete(&group, Some(version)).await?)
        };
        groups.push(DeletedGroup { error: Code::of(delete.await), group });
    }
    DeleteGroupsResponse { groups, throttle_ms: 0 }
}

/// Looks at a group that exists.
async fn inspect<T>(call: &Call, name: &str, look: fn(&Group) -> Option<T>) -> Result<T, Code> {
    call.authorize(&SEE_GROUP, name)?;
    let look = |Step { group, version, .. }: Step| {
        let exists = version != Version::ABSENT || group.member_count() > 0;
        look(group).filter(|_| exists).ok_or(Code::GROUP_ID_NOT_FOUND)
    };
    call.broker.groups.step(name, look).await
}
