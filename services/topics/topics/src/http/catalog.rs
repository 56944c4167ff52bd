//! Listing, creating, changing and deleting topics.

use super::{Answer, Session, parse};
use crate::permissions::{self, MANAGE, READ};
use crate::{Config, Topic, lag, quota};
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The body that creates or changes a topic. A null value returns a key to its default.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wanted {
    #[serde(default)]
    name: String,
    partitions: Option<i64>,
    #[serde(default)]
    config: BTreeMap<String, Option<String>>,
}

/// The body that gives a restored topic its name.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewName {
    name: String,
    #[serde(default)]
    replace: bool,
}

pub(super) async fn list(session: Session) -> Answer {
    let topics = session.topics.catalog().list().await?;
    let visible = topics.iter().filter(|topic| session.may_see(&topic.name));
    Ok(Json(json!({"topics": Vec::from_iter(visible.map(|topic| summary(topic)))})))
}

pub(super) async fn create(session: Session, body: Body) -> Answer {
    let wanted: Wanted = parse(body).await?;
    session.authorize(&MANAGE, &wanted.name)?;
    let (partitions, mut config) =
        (Topic::check_partitions(wanted.partitions.unwrap_or(1))?, Config::default());
    wanted.configure(&mut config)?;
    permissions::check_new_quota(&session.context, &session.caller, &config)?;
    Ok(Json(summary(&*session.topics.catalog().create(&wanted.name, partitions, config).await?)))
}

pub(super) async fn show(session: Session, Path(name): Path<String>) -> Answer {
    if !session.may_see(&name) {
        session.authorize(&READ, &name)?;
    }
    let topic = session.topics.catalog().get(&name).await?;
    let bounds = lag::bounds(&session.topics, &topic).await?;
    let placements = session.topics.database().list_logs(Some(topic.id)).await?;
    let describe = |(partition, bounds): (usize, &handle::db::log::Bounds)| {
        let placement =
            placements.get(partition).filter(|at| at.log.partition as usize == partition);
        json!({
            "partition": partition,
            "start": bounds.start,
            "stable": bounds.stable,
            "end": bounds.end,
            "bytes": bounds.bytes,
            "leader": placement.and_then(|at| at.leader),
            "nodes": placement.map_or(&[][..], |at| &at.nodes),
        })
    };
    let mut answer = summary(&topic);
    answer["logs"] = bounds.iter().enumerate().map(describe).collect();
    if let Some(used) = quota::used_bytes(&session.topics, &topic).await {
        answer["quota"] = json!({"bytes": topic.config.quota_bytes(), "used_bytes": used});
    }
    Ok(Json(answer))
}

pub(super) async fn change(session: Session, Path(name): Path<String>, body: Body) -> Answer {
    session.authorize(&MANAGE, &name)?;
    let wanted: Wanted = parse(body).await?;
    let change = |topic: &mut Topic| {
        topic.partitions =
            wanted.partitions.map_or(Ok(topic.partitions), Topic::check_partitions)?;
        wanted.configure(&mut topic.config)
    };
    let change = permissions::guard_quota(&session.context, &session.caller, change);
    Ok(Json(summary(&*session.topics.update(&name, &change).await?)))
}

pub(super) async fn delete(session: Session, Path(name): Path<String>) -> Answer {
    session.authorize(&MANAGE, &name)?;
    Ok(Json(summary(&session.topics.catalog().delete(&name, None).await?)))
}

pub(super) async fn publish(session: Session, Path(staged): Path<String>, body: Body) -> Answer {
    let NewName { name, replace } = parse(body).await?;
    session.authorize(&MANAGE, &staged)?;
    session.authorize(&MANAGE, &name)?;
    Ok(Json(summary(&session.topics.catalog().publish(&staged, &name, replace).await?)))
}

impl Wanted {
    fn configure(&self, config: &mut Config) -> crate::Result<()> {
        self.config.iter().try_for_each(|(key, value)| config.set(key, value.as_deref()))
    }
}

fn summary(topic: &Topic) -> Value {
    json!({
        "name": topic.name,
        "id": format!("{:032x}", topic.id),
        "partitions": topic.partitions,
        "type": topic.config.get("message.type"),
        "config": topic.config.entries(),
    })
}
