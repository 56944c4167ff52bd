//! `/subjects` and `/compatibility`.

use super::{Call, DELETE, READ, Reply, WRITE};
use crate::error::{Code, Result};
use crate::registry::{Subject, Version};
use axum::response::Response;
use serde_json::json;

pub async fn list(call: Call) -> Result<Reply> {
    let subjects = readable(&call).await?;
    let (deleted, only) = (call.flag("deleted"), call.flag("deletedOnly"));
    let is_live = |subject: &Subject| subject.visible(false).next().is_some();
    let shown =
        subjects.iter().filter(|it| if only { !is_live(it) } else { deleted || is_live(it) });
    Ok(Reply(json!(call.page(shown.map(|subject| &subject.name)))))
}

/// The subjects with the request's prefix that the caller may read.
pub async fn readable(call: &Call) -> Result<Vec<Subject>> {
    // Java's client asks for all contexts in this way.
    let prefix = call.parameter("subjectPrefix").trim_start_matches(":*:");
    super::check_subject(prefix)?;
    let mut subjects = call.node.registry.subjects(prefix).await?;
    subjects.retain(|subject| call.may_read(&subject.name));
    Ok(subjects)
}

pub async fn versions(call: Call) -> Result<Reply> {
    let subject = call.node.registry.subject(call.subject(&READ)?).await?;
    let only = call.flag("deletedOnly");
    let deleted = only || call.flag("deleted");
    subject.version(-1, deleted)?;
    let shown = subject.visible(deleted).filter(|version| version.deleted || !only);
    Ok(Reply(json!(call.page(shown.map(|version| version.version)))))
}

pub async fn register(call: Call) -> Result<Reply> {
    let (subject, node) = (call.subject(&WRITE)?, &call.node);
    let draft = call.draft()?;
    let result = node.registry.register(subject, &draft).await;
    node.incompatible.add(result.as_ref().is_err_and(|it| it.code == Code::Incompatible).into());
    let (version, is_new) = result?;
    node.added.add(is_new.into());
    // An import sends thousands of versions one after the other.
    if is_new && draft.id.is_none() {
        node.registry.await_caches(subject).await;
    }
    Ok(Reply(json!({"id": version.id, "guid": version.guid, "version": version.version})))
}

pub async fn lookup(call: Call) -> Result<Reply> {
    let subject = call.subject(&READ)?;
    let version = call.node.registry.lookup(subject, &call.draft()?, call.flag("deleted")).await?;
    call.describe_version(subject, &version).await.map(Reply)
}

pub async fn version(call: Call) -> Result<Reply> {
    let (subject, version) = addressed(&call).await?;
    call.describe_version(subject, &version).await.map(Reply)
}

pub async fn text(call: Call) -> Result<Response> {
    call.bare(addressed(&call).await?.1.id).await
}

pub async fn referrers(call: Call) -> Result<Reply> {
    let (subject, version) = addressed(&call).await?;
    Ok(Reply(json!(call.page(call.node.registry.referrers(subject, version.version).await?))))
}

pub async fn delete(call: Call) -> Result<Reply> {
    let (subject, version) = (call.subject(&DELETE)?, call.version()?);
    let numbers = call.node.registry.delete(subject, version, call.flag("permanent")).await?;
    call.node.registry.await_caches(subject).await;
    Ok(Reply(if version.is_some() { json!(numbers.first()) } else { json!(numbers) }))
}

pub async fn check(call: Call) -> Result<Reply> {
    let subject = call.subject(&READ)?;
    let problems = call.node.registry.check(subject, call.version()?, &call.draft()?).await?;
    let mut answer = json!({"is_compatible": problems.is_empty()});
    if call.flag("verbose") {
        answer["messages"] = problems.into();
    }
    Ok(Reply(answer))
}

async fn addressed(call: &Call) -> Result<(&str, Version)> {
    let (name, number) = (call.subject(&READ)?, call.version()?.unwrap_or(-1));
    let subject = call.node.registry.subject(name).await?;
    Ok((name, subject.version(number, call.flag("deleted"))?.clone()))
}
