//! `/schemas`: schemas by their ids.

use super::{Call, READ, Reply};
use crate::error::{Code, Result};
use crate::registry::Version;
use axum::response::Response;
use kit::resources::memory;
use serde_json::json;
use std::collections::BTreeSet;

/// The most text in one list of schemas.
const LIST_BYTES_MAX: usize = 64 << 20;
/// What an entry of that list takes, apart from the copies of its text.
const ENTRY_BYTES: usize = 1_000;
const COPIES: usize = 3;

pub async fn get(call: Call) -> Result<Reply> {
    call.describe(addressed(&call).await?.0).await.map(Reply)
}

pub async fn text(call: Call) -> Result<Response> {
    call.bare(addressed(&call).await?.0).await
}

pub async fn subjects(call: Call) -> Result<Reply> {
    let names: BTreeSet<_> = addressed(&call).await?.1.into_iter().map(|it| it.0).collect();
    Ok(Reply(json!(call.page(names))))
}

pub async fn versions(call: Call) -> Result<Reply> {
    let uses = call.page(addressed(&call).await?.1).into_iter();
    Ok(Reply(uses.map(|(name, it)| json!({"subject": name, "version": it.version})).collect()))
}

pub async fn list(call: Call) -> Result<Reply> {
    let (subjects, mut all) = (super::subjects::readable(&call).await?, Vec::new());
    for subject in &subjects {
        let versions: Vec<_> = subject.visible(call.flag("deleted")).collect();
        let first = if call.flag("latestOnly") { versions.len().saturating_sub(1) } else { 0 };
        all.extend(versions[first..].iter().map(|version| (&subject.name, *version)));
    }
    let (mut list, mut bytes) = (Vec::new(), 0);
    for (subject, version) in call.page(all) {
        let json = call.describe_version(subject, version).await?;
        let length = json["schema"].as_str().map_or(0, str::len);
        memory::hold_for_answer(ENTRY_BYTES + COPIES * length).await?;
        bytes += length;
        if bytes > LIST_BYTES_MAX {
            let why = format!("The list has over {LIST_BYTES_MAX} bytes; use offset and limit.");
            return Err(Code::BadRequest.because(why));
        }
        list.push(json);
    }
    Ok(Reply(list.into()))
}

/// The schema in the path, and its uses that the caller may see. The caller must be allowed to read
/// one of its subjects.
async fn addressed(call: &Call) -> Result<(u32, Vec<(String, Version)>)> {
    let registry = &call.node.registry;
    let missing = || Code::NoSchema.because("Schema not found.");
    let id = match (call.path.get("id"), call.path.get("guid")) {
        (Some(id), _) => id.parse().map_err(|_| missing())?,
        (_, Some(guid)) if guid.len() == 36 => registry.id_of(&guid.to_lowercase()).await?,
        _ => return Err(missing()),
    };
    let mut uses = registry.uses(id).await?;
    let (first, _) = uses.first().ok_or_else(missing)?;
    if !uses.iter().any(|(subject, _)| call.may_read(subject)) {
        call.node.context.authorize(&call.caller, &READ, first)?;
    }
    uses.retain(|(subject, it)| call.may_read(subject) && (call.flag("deleted") || !it.deleted));
    Ok((id, uses))
}
