//! What the page and the command line show.

use super::{Call, READ, Reply, parse_version};
use crate::error::Result;
use crate::registry::{Level, Mode};
use serde_json::json;

pub async fn subjects(call: Call) -> Result<Reply> {
    let mut list = Vec::new();
    for subject in call.page(super::subjects::readable(&call).await?) {
        let live = subject.visible(false).next_back();
        let Some(latest) = live.or(subject.versions.last()) else { continue };
        list.push(json!({
            "subject": subject.name,
            "versions": subject.visible(false).count(),
            "latest": latest.version,
            "id": latest.id,
            "deleted": latest.deleted,
        }));
    }
    Ok(Reply(list.into()))
}

/// Compares version `to` (the latest by default) with version `from` (the one before it).
pub async fn diff(call: Call) -> Result<Reply> {
    let (name, registry) = (call.subject(&READ)?, &call.node.registry);
    let subject = registry.subject(name).await?;
    let chosen = |key| call.query.get(key).map(|text| subject.version(parse_version(text)?, true));
    let to =
        chosen("to").unwrap_or_else(|| subject.version(-1, false).or(subject.version(-1, true)))?;
    let before = subject.visible(true).rfind(|version| version.version < to.version);
    let from = chosen("from").transpose()?.or(before).unwrap_or(to);
    let (old, new) = (registry.schema(from.id).await?, registry.schema(to.id).await?);
    Ok(Reply(json!({
        "subject": name,
        "schemaType": new.format(),
        "compatibility": registry.effective::<Level>(name).await?,
        "mode": registry.effective::<Mode>(name).await?,
        "versions": subject.versions,
        "from": from.version,
        "to": to.version,
        "lines": crate::diff::lines(&old.pretty(), &new.pretty()),
        "backward": new.problems_reading(&old),
        "forward": old.problems_reading(&new),
    })))
}
