//! What `underpin status` always shows: whether all is well, the services, the space and the backups.

use super::{availability, duration, leaderless, list, live, size, word};
use crate::node_command::state;
use crate::table::Table;
use serde_json::Value;

/// Each of thousands of shards can have a problem. The worst come first.
const PROBLEMS_MAX: usize = 10;

/// `overview` and `backups` are the answers of the HTTP routes of these names.
pub fn text(status: &Value, overview: &Value, backups: Option<&Value>) -> String {
    let report = &status["availability"];
    let failures = availability::failures(report);
    let parts = [
        verdict(status) + &warnings(status),
        availability::services(report, leaderless(status).is_empty()).text(),
        if failures.is_empty() { String::new() } else { failures.text() },
        nodes(status, overview).text(),
        ages(backups),
    ];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
}

fn verdict(status: &Value) -> String {
    let (live, all) = (live(status), list(&status["nodes"]).len());
    let services = list(&status["availability"]["services"]);
    let is_troubled = live < all
        || status["disk_full"] == true
        || !problems(status).is_empty()
        || services.iter().any(|it| !list(&it["failing"]).is_empty());
    let verdict = if !leaderless(status).is_empty() {
        "Requests are failing"
    } else if is_troubled {
        "The cluster needs attention"
    } else if status["problems"].is_array() {
        "All is well"
    } else {
        "The cluster has a quorum"
    };
    format!("{verdict}. Nodes up: {live} of {all}.\n")
}

/// What the node's HTTP port has named, but for the upgrade, which has a line of its own.
fn problems(status: &Value) -> Vec<&Value> {
    list(&status["problems"]).iter().filter(|it| it["what"] != status["upgrade"]["what"]).collect()
}

fn warnings(status: &Value) -> String {
    let lines = |title: &str, it: &Value| {
        format!("{title:9}{}\n         {}\n", plain(&it["what"]), plain(&it["do"]))
    };
    let (all, mut out) = (problems(status), String::new());
    if status["disk_full"] == true {
        out.push_str("Disk     full: writes are refused until some is free\n");
    }
    if !status["problems"].is_array() {
        out.push_str("Problems unknown, since the node's HTTP port is out of reach\n");
    }
    out.extend(all.iter().take(PROBLEMS_MAX).map(|it| lines("Problem", it)));
    if all.len() > PROBLEMS_MAX {
        out.push_str(&format!("         and {} more problems\n", all.len() - PROBLEMS_MAX));
    }
    if status["upgrade"].is_object() {
        out.push_str(&lines("Upgrade", &status["upgrade"]));
    }
    out
}

fn nodes(status: &Value, overview: &Value) -> Table {
    let mut table = Table::new(["NODE", "STATE", "CLIENTS", "DISK USED", "DISK FREE"]);
    for node in list(&status["nodes"]) {
        let report = list(&overview["nodes"]).iter().find(|it| it["node"] == node["node"]);
        let space = |name: &str| report.and_then(|it| it["disk"][name].as_u64());
        let [used, free] =
            ["used_bytes", "free_bytes"].map(|it| space(it).map_or("-".into(), size));
        let name = format!("n{}", node["node"]);
        table.row([name, state(node).to_owned(), word(&node["client_address"]), used, free]);
    }
    table
}

fn ages(backups: Option<&Value>) -> String {
    let Some(backups) = backups else { return "Backup   unknown\n".to_owned() };
    let ago = |ms: &Value| ms.as_u64().map(|ms| format!("{} ago", duration(ms)));
    let last = ago(&backups["backup_age_ms"]).unwrap_or("none is recorded".into());
    let mut out = format!("Backup   {last}\n");
    for archive in list(&backups["archives"]) {
        let age =
            ago(&archive["age_ms"]).map_or("no point yet".into(), |it| format!("up to date {it}"));
        out.push_str(&format!("Archive  {age}, in {}\n", plain(&archive["location"])));
    }
    if list(&backups["archives"]).is_empty() {
        out.push_str("Archive  none\n");
    }
    out
}

/// A text without control characters, since it may be an archiver's.
fn plain(text: &Value) -> String {
    word(text).replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn status() -> Value {
        json!({
            "problems": [],
            "nodes": [{ "node": 1, "client_address": "db1:6379", "live": true }],
            "shards": [{ "kind": "kv", "leader": 1 }],
            "availability": {
                "windows": [{ "availability": 1.0 }], "outages": [],
                "services": [{ "service": "sql", "health": "up", "outages": [{}] }],
            },
        })
    }

    #[test]
    fn a_status_reads_like_this() {
        let disk = json!({ "used_bytes": 3 << 20, "free_bytes": 20_u64 << 30 });
        let overview = json!({ "nodes": [{ "node": 1, "disk": disk }] });
        let archive = json!({ "location": "/safe", "age_ms": 61_000 });
        let backups = json!({ "backup_age_ms": null, "archives": [archive] });
        let expected = "\
All is well. Nodes up: 1 of 1.

SERVICE  HEALTH  HOUR   DAY  MONTH  OUTAGES
keys     up      100 %  -    -      0
sql      up      -      -    -      1

NODE  STATE  CLIENTS   DISK USED  DISK FREE
n1    live   db1:6379  3 MiB      20 GiB

Backup   none is recorded
Archive  up to date 1 min 1 s ago, in /safe
";
        assert_eq!(text(&status(), &overview, Some(&backups)), expected);
    }

    #[test]
    fn all_is_well_only_if_that_is_known() {
        for (place, value, expected) in [
            ("/problems", json!(null), "The cluster has a quorum"),
            ("/problems", json!([{ "what": "a clock is off" }]), "The cluster needs attention"),
            ("/availability/services/0", json!({ "failing": [{}] }), "The cluster needs attention"),
            ("/shards/0/leader", json!(null), "Requests are failing"),
        ] {
            let mut status = status();
            *status.pointer_mut(place).unwrap() = value;
            assert_eq!(verdict(&status), format!("{expected}. Nodes up: 1 of 1.\n"));
        }
    }
}
