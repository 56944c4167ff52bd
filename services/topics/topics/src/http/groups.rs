//! Consumer groups: their lag, resetting and importing their offsets, and deleting them.

use super::{Answer, Session, parse};
use crate::lag::{Position, Survey};
use crate::permissions::{GROUP, READ};
use crate::{Error, Group, Offset, Offsets};
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use handle::db::log::LogId;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    topic: String,
    /// Without it, all partitions.
    partition: Option<u32>,
    to: Target,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Target {
    Earliest,
    Latest,
    Offset(u64),
    TimeMs(i64),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Imported {
    offsets: Vec<ImportedOffset>,
    /// The `changed_ms` of the `members` in an earlier answer.
    members_changed_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ImportedOffset {
    topic: String,
    partition: u32,
    offset: i64,
    #[serde(default)]
    metadata: String,
    /// Whether none of those members subscribes to the topic.
    #[serde(default)]
    unsubscribed: bool,
}

pub(super) async fn list(session: Session) -> Answer {
    let (mut survey, mut groups) = (Survey::new(&session.topics).await?, Vec::new());
    for (name, group) in session.topics.groups().list().await? {
        if session.context.may(&session.caller, &GROUP, &name) {
            let positions = visible(&session, survey.positions(&name, &group).await?);
            groups.push(summary(&name, &group, &positions));
        }
    }
    Ok(Json(json!({"groups": groups})))
}

pub(super) async fn show(session: Session, Path(name): Path<String>) -> Answer {
    session.authorize(&GROUP, &name)?;
    let found = session.topics.groups().get(&name).await?;
    let (group, _) = found.ok_or_else(|| Error::NoSuchGroup(name.clone()))?;
    let mut survey = Survey::new(&session.topics).await?;
    let positions = visible(&session, survey.positions(&name, &group).await?);
    let describe = |position: &Position| {
        json!({
            "topic": position.topic.name,
            "partition": position.partition,
            "offset": position.committed.as_ref().map(|one| one.offset),
            "end": position.bounds.end,
            "lag": position.lag(),
        })
    };
    let mut answer = summary(&name, &group, &positions);
    answer["offsets"] = positions.iter().map(describe).collect();
    Ok(Json(answer))
}

pub(super) async fn reset(session: Session, Path(name): Path<String>, body: Body) -> Answer {
    let (Reset { topic, partition, to }, topics) = (parse(body).await?, &session.topics);
    session.authorize(&GROUP, &name)?;
    session.authorize(&READ, &topic)?;
    session.context.audit(kit::AuditEntry::of(&session.caller, "reset-group", &[&name, &topic]));
    let (topic, committed_ms) = (topics.catalog().get(&topic).await?, topics.now_ms().await?);
    let mut offsets = Offsets::new();
    for index in partition.map_or(0..=topic.partitions - 1, |one| one..=one) {
        let partition = topics.partition(&topic, index)?;
        let bounds = partition.bounds().await?;
        let offset = match to {
            Target::Earliest => bounds.start,
            Target::Latest => bounds.stable,
            Target::Offset(offset) => offset.clamp(bounds.start, bounds.end),
            Target::TimeMs(time_ms) => {
                partition.at_time(time_ms).await?.map_or(bounds.stable, |first| first.offset)
            }
        };
        offsets.insert(
            partition.id(),
            Offset { offset: offset as i64, committed_ms, ..Offset::default() },
        );
    }
    topics.groups().reset(&name, &offsets).await?;
    show(session, Path(name)).await
}

/// Stores the offsets that a group has in another cluster, except those that it has used in this
/// one. The answer says in how many partitions the group here is behind those offsets, and in how many
/// of these it has begun too `early`. If that depends on subscriptions, it has the group's `members`.
pub(super) async fn import(session: Session, Path(name): Path<String>, body: Body) -> Answer {
    session.authorize(&GROUP, &name)?;
    let (imported, topics): (Imported, _) = (parse(body).await?, &session.topics);
    let (mut offsets, committed_ms) = (Offsets::new(), topics.now_ms().await?);
    let mut unread = BTreeSet::new();
    for ImportedOffset { topic, partition, offset, metadata, unsubscribed } in imported.offsets {
        session.authorize(&READ, &topic)?;
        let log = topics.catalog().cached(&topic).await?.log(partition)?;
        unread.extend(unsubscribed.then_some(log));
        offsets.insert(log, Offset { offset, metadata, committed_ms, leader_epoch: None });
    }
    session.context.audit(kit::AuditEntry::of(&session.caller, "import-group", &[&name]));
    let seen_ms = imported.members_changed_ms;
    let is_unread =
        |group: &Group, log: &LogId| seen_ms == Some(group.changed_ms) && unread.contains(log);
    let arrival = topics.groups().import(&name, &offsets, &is_unread).await?;
    let behind = arrival.behind + arrival.early;
    let mut answer =
        json!({"switched": arrival.has_switched, "behind": behind, "early": arrival.early});
    if let Some(Group { kind, changed_ms, details, .. }) = arrival.in_use {
        let details = base::base64::encode(&details);
        answer["members"] = json!({"protocol": kind, "changed_ms": changed_ms, "details": details});
    }
    Ok(Json(answer))
}

pub(super) async fn delete(session: Session, Path(name): Path<String>) -> Answer {
    session.authorize(&GROUP, &name)?;
    session.context.audit(kit::AuditEntry::of(&session.caller, "delete-group", &[&name]));
    session.topics.groups().delete(&name, None).await?;
    Ok(Json(json!({"name": name})))
}

fn visible(session: &Session, mut positions: Vec<Position>) -> Vec<Position> {
    positions.retain(|position| session.may_see(&position.topic.name));
    positions
}

fn summary(name: &str, group: &Group, positions: &[Position]) -> Value {
    let mut topics = Vec::from_iter(positions.iter().map(|position| &position.topic.name));
    topics.dedup();
    json!({
        "name": name,
        "protocol": group.kind,
        "state": group.state(),
        "members": group.members,
        "topics": topics,
        "lag": positions.iter().map(Position::lag).fold(0, u64::saturating_add),
    })
}
