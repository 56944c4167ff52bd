//! `underpin fs status` and `underpin fs degraded`.

use super::{Done, printable};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Remote, escape, units};
use serde_json::Value;
use std::time::Duration;

/// What an answer gets beyond `--timeout`, as it may wait for nodes that are down.
const PATIENCE: Duration = Duration::from_secs(60);

pub fn status(remote: &dyn Remote, json: bool) -> Done {
    let status = remote.session()?.json("GET", "/v1/files/status", None, PATIENCE)?.json()?;
    if json {
        return report::put(&status.to_string());
    }
    report::list(&format!("{:6}{:>11}{:>11}  disk", "node", "files", "free"))?;
    for node in list(&status["nodes"]) {
        // A node that is down lists no disks.
        let disks = node["disks"].as_array().map_or(std::slice::from_ref(node), Vec::as_slice);
        for disk in disks {
            let [live, free] = ["live_bytes", "free_bytes"]
                .map(|name| disk[name].as_u64().map_or("-".into(), units::size));
            let note = match disk["fault"].as_str() {
                Some(fault) => format!(" (failed: {fault})"),
                None if node["reachable"] != true => "(the node does not answer)".into(),
                None if disk["draining"] == true => " (draining)".into(),
                None => String::new(),
            };
            let (id, path) = (format!("n{}", node["id"]), text(&disk["path"]));
            report::list(&printable(&format!("{id:6}{live:>11}{free:>11}  {path}{note}")))?;
        }
    }
    let note = |name: &str, note| if status[name] == true { note } else { "" };
    report::list(&format!(
        "{} blobs are degraded, of which {} may be unreadable{}{}",
        status["degraded_blobs"],
        status["unavailable_blobs"],
        note("checking", "; repair is checking"),
        note("rebalancing", "; files are moving"),
    ))
}

pub fn degraded(remote: &dyn Remote, json: bool) -> Done {
    let (session, mut query) = (remote.session()?, Some(String::new()));
    let (mut found, mut hidden) = (0, 0);
    while let Some(position) = query {
        let target = format!("/v1/files/degraded{position}");
        let page = session.json("GET", &target, None, PATIENCE)?.json()?;
        for object in list(&page["objects"]) {
            let [state, bucket, key] = ["state", "bucket", "key"].map(|name| text(&object[name]));
            let note = |name| Some(format!("  ({name} {})", object[name].as_str()?));
            let note = note("version").or(note("upload")).unwrap_or_default();
            let line = printable(&format!("{state:11}  s3://{bucket}/{key}{note}"));
            report::list(&if json { object.to_string() } else { line })?;
            found += 1;
        }
        hidden += page["hidden"].as_u64().unwrap_or(0);
        query = page["next"].as_str().map(|next| format!("?after={}", escape(next)));
    }
    if found + hidden == 0 {
        return Ok(());
    }
    let note = if hidden > 0 { format!(", of which you may not list {hidden}") } else { "".into() };
    Err(Failed::new(Exit::No, format!("objects that lack redundancy: {}{note}", found + hidden))
        .help("`underpin fs status` shows the nodes and disks that are down or full"))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
