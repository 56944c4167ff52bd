//! The tables.

use super::transfers::{Bank, TELLERS};
use super::{Found, idle, many};
use crate::closed_loop::Speed;
use crate::spread::Spread;
use serde_json::json;
use std::fmt::Write;

/// Transfers by bank, and single keys by how many shards there are.
pub fn write(name: &str, facts: &[(&'static str, String)], found: &Found) -> String {
    let mut page = format!("# bench {name}\n\n");
    let mut line = |text: String| writeln!(page, "{text}").expect("a String takes everything");
    facts.iter().for_each(|(name, value)| line(format!("- {name}: {value}")));
    line("\nMedian of the turns, with lowest and highest.".into());
    line(format!("\n## Transfers between two shards or servers, {TELLERS} at once\n"));
    line(
        "Each is synced before it is acknowledged: on one disk, on two of three, on two.\n".into(),
    );
    line("| | a second | beside PostgreSQL | p50, ms | p99, ms | servers' CPU, µs |".into());
    line("| --- | --- | --- | --- | --- | --- |".into());
    let peer = found.transfers.iter().find(|(bank, _)| *bank == Bank::Postgres);
    for (bank, speeds) in &found.transfers {
        let spread = |of: fn(&Speed) -> f64| Spread::of(speeds.iter().map(of)).unwrap_or_default();
        let peers = peer.into_iter().flat_map(|(_, speeds)| speeds);
        let ratio =
            Spread::of(speeds.iter().zip(peers).map(|(ours, theirs)| ours.rate / theirs.rate));
        line(format!(
            "| {} | {:.0} | {:.2} | {:.1} | {:.1} | {:.0} |",
            bank.name(),
            spread(|speed| speed.rate),
            ratio.unwrap_or_default(),
            spread(|speed| speed.p50_ms),
            spread(|speed| speed.p99_ms),
            spread(|speed| speed.server_us),
        ));
    }
    line("\n## Three idle nodes together\n".into());
    line("| shards | % of a core | memory, MiB |\n| --- | --- | --- |".into());
    for (shards, cost) in [0, idle::SHARDS].into_iter().zip(found.idle) {
        line(format!("| {shards} | {:.1} | {} |", cost.percent_of_core, cost.memory_bytes >> 20));
    }
    let more = found.idle[1].memory_bytes.saturating_sub(found.idle[0].memory_bytes);
    line(format!("\nA copy of a shard takes {} KiB.", (more / (3 * idle::SHARDS as u64)) >> 10));
    line("\n## Single keys of a bucket, three nodes\n".into());
    line("| | 1 shard, a second | many | ratio |\n| --- | --- | --- | --- |".into());
    let [(_, one), (shards, many)] = &found.many[..] else { return page };
    for (kind, name) in many::ASKED.into_iter().enumerate() {
        let spread = |rates: &[[f64; 2]]| Spread::of(rates.iter().map(|rates| rates[kind]));
        let ratio = Spread::of(one.iter().zip(many).map(|(one, many)| many[kind] / one[kind]));
        line(format!(
            "| {name}, {shards} shards | {:.0} | {:.0} | {:.2} |",
            spread(one).unwrap_or_default(),
            spread(many).unwrap_or_default(),
            ratio.unwrap_or_default(),
        ));
    }
    page
}

/// The same as raw data, a line for each turn.
pub fn raw(found: &Found) -> String {
    let transfers = found.transfers.iter().flat_map(|(bank, speeds)| {
        speeds.iter().map(|speed| {
            json!({
                "transfers": bank.name(),
                "rate": speed.rate,
                "p50_ms": speed.p50_ms,
                "p99_ms": speed.p99_ms,
                "server_us": speed.server_us,
            })
        })
    });
    let many = found.many.iter().flat_map(|(shards, rates)| {
        rates.iter().map(move |[set, get]| json!({ "shards": shards, "set": set, "get": get }))
    });
    transfers.chain(many).map(|turn| format!("{turn}\n")).collect()
}
