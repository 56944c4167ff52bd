//! The part of `underpin status` that shows the availability of the cluster and of its services.

use super::{duration, list, word};
use crate::table::Table;
use serde_json::Value;

const OUTAGES_SHOWN: usize = 5;

/// The windows, the newest outages and the roles.
pub fn history(report: &Value) -> String {
    let time = |ms: &Value| duration(ms.as_u64().unwrap_or_default());
    let mut windows = Table::new(["LAST", "AVAILABILITY", "NINES", "UNAVAILABLE", "OBSERVED"]);
    for window in list(&report["windows"]) {
        let nines = |nines: f64| format!("{:.1}", (nines * 10.0).floor() / 10.0);
        windows.row([
            word(&window["window"]),
            percent(window),
            window["nines"].as_f64().map_or("-".into(), nines),
            time(&window["unavailable_ms"]),
            time(&window["observed_ms"]),
        ]);
    }
    let (mut outages, now) = (Table::new(["OUTAGE BEGAN", "LASTED"]), report["now_ms"].as_u64());
    for outage in list(&report["outages"]).iter().take(OUTAGES_SHOWN) {
        let ago =
            now.zip(outage["start_ms"].as_u64()).map_or(0, |(now, at)| now.saturating_sub(at));
        let end = if outage["ongoing"] == true { " so far" } else { "" };
        outages.row([format!("{} ago", duration(ago)), time(&outage["duration_ms"]) + end]);
    }
    let tables = [windows, outages, roles(report)];
    Vec::from_iter(tables.iter().filter(|table| !table.is_empty()).map(Table::text)).join("\n")
}

/// The health of each service. The cluster's own probes are those of the keys.
pub fn services(report: &Value, has_quorum: bool) -> Table {
    let mut table = Table::new(["SERVICE", "HEALTH", "HOUR", "DAY", "MONTH", "OUTAGES"]);
    let keys = ("keys".to_owned(), if has_quorum { "up" } else { "down" }.to_owned(), report);
    let others = list(&report["services"]).iter();
    let others = others.map(|it| (word(&it["service"]), word(&it["health"]), it));
    for (name, health, service) in std::iter::once(keys).chain(others) {
        let share = |window: usize| percent(&service["windows"][window]);
        let outages = service["outages"].as_array().map_or("-".into(), |it| it.len().to_string());
        table.row([name, health, share(0), share(1), share(2), outages]);
    }
    table
}

/// The probes that fail.
pub fn failures(report: &Value) -> Table {
    let mut table = Table::new(["SERVICE", "FAILS ON", "REASON"]);
    for service in list(&report["services"]) {
        for it in list(&service["failing"]) {
            table.row([word(&service["service"]), format!("n{}", it["node"]), word(&it["reason"])]);
        }
    }
    table
}

fn roles(report: &Value) -> Table {
    let mut table = Table::new(["ROLE", "NODE", "EPOCH"]);
    for role in list(&report["roles"]).iter().filter(|role| !role["node"].is_null()) {
        table.row([word(&role["role"]), format!("n{}", role["node"]), role["epoch"].to_string()]);
    }
    table
}

/// Shares are rounded down, so that no outage disappears.
fn percent(window: &Value) -> String {
    let share = window["availability"].as_f64();
    share.map_or("-".into(), |share| format!("{} %", (share * 1e6).floor() / 1e4))
}
