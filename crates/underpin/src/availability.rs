//! The part of `underpin status` that shows the availability of the cluster and of its services.

use crate::status::{duration, list, word};
use crate::table::Table;
use client::Options;
use cmdline::session::Session;
use kit::cli::Session as _;
use serde_json::Value;
use std::time::Duration;

/// The status must not wait long for an HTTP port that cannot be reached.
const TIMEOUT: Duration = Duration::from_secs(2);
const OUTAGES_SHOWN: usize = 5;

/// Gets JSON from a node's HTTP port, unless that is out of reach or refuses.
pub fn asker(options: Options, endpoint: &str) -> impl Fn(&str) -> Option<Value> + use<> {
    let options = Options { endpoints: vec![endpoint.into()], timeout: TIMEOUT, ..options };
    let session = Session::new(options);
    move |path| session.json("GET", path, None, Duration::ZERO).ok()?.json().ok()
}

/// The windows and the newest outages. Shares are rounded down, so that no outage disappears.
pub fn text(report: &Value) -> String {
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
    let tables = [windows, outages, services(report), failures(report), roles(report)];
    Vec::from_iter(tables.iter().filter(|table| !table.is_empty()).map(Table::text)).join("\n")
}

fn services(report: &Value) -> Table {
    let mut table = Table::new(["SERVICE", "HEALTH", "HOUR", "DAY", "MONTH", "OUTAGES"]);
    for service in list(&report["services"]) {
        let share = |window: usize| percent(&service["windows"][window]);
        let (name, health) = (word(&service["service"]), word(&service["health"]));
        let outages = list(&service["outages"]).len().to_string();
        table.row([name, health, share(0), share(1), share(2), outages]);
    }
    table
}

fn failures(report: &Value) -> Table {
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

fn percent(window: &Value) -> String {
    let share = window["availability"].as_f64();
    share.map_or("-".into(), |share| format!("{} %", (share * 1e6).floor() / 1e4))
}
