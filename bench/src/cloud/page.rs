//! The page: for each time of a sync, the floor, the goals, the bulk work and the peers.

use super::bulk::{Disturbed, SETS_PER_S};
use super::clients::{KEYS, ROWS};
use super::floor::Floor;
use super::lines::{Bulk, System};
use super::nodes::MEMORY;
use super::options::Options;
use super::semi_sync;
use super::systems::Served;
use crate::machine::said;
use crate::subject::Subject;
use crate::table::{Bounds, Goals, Table};
use underpin_e2e::{files, place};

/// The MiB that a volume takes in a second.
pub const VOLUME_MIB_PER_S: u64 = 125;
/// The same beside bulk work. Two cores can fill three such volumes.
pub const SLOW_VOLUME_MIB_PER_S: u64 = 25;

/// All that one round has shown at one time of a sync.
pub struct Round {
    pub sync_ms: usize,
    pub floor: Floor,
    pub served: Vec<Served>,
    pub disturbed: Vec<Disturbed>,
}

/// The page in Markdown.
pub fn text(options: &Options, rounds: &[Round], failures: &[String]) -> String {
    let mut text = format!(
        "# Three zones and network volumes\n\nThe zones and the volumes are **modelled** on one \
         machine. Each server has a volume of {VOLUME_MIB_PER_S} MiB/s and 3,000 operations a \
         second, and all traffic between zones passes a relay. The floor of a write is one sync \
         and one round trip. Each zone has the same clients, which use their zone's server. One \
         client runs in each zone in turn.\n\nA latency is the mean of the three zones' medians, \
         or of their 99th percentiles. Cells show the median [lowest–highest] of {} rounds of {} s. \
         The bounds are set for syncs of 1 ms.\n\n",
        options.timed.rounds, options.timed.seconds
    );
    text.extend(failures.iter().map(|failure| format!("**{failure}**\n\n")));
    for sync_ms in &options.syncs_ms {
        let rounds = Vec::from_iter(rounds.iter().filter(|it| it.sync_ms == *sync_ms));
        text += &format!("## Syncs of {sync_ms} ms\n\n");
        for (title, table) in tables(&rounds) {
            text.extend(table.map(|table| format!("### {title}\n\n{table}\n")));
        }
    }
    text += &format!(
        "## Conditions\n\nA `SET` writes 100 bytes to one of {KEYS} keys, and each `PUT` has a new \
         key. SQL is sysbench's `oltp_update_index` and `oltp_read_write` on {ROWS} rows. Beside \
         bulk work, each zone sends {SETS_PER_S} `SET`s a second, and their latency counts from \
         when they were due. The model does not charge for reads, so a backup costs only \
         processor time.\n\n"
    );
    let peers = options.systems().into_iter().filter(|it| *it != System::Underpin);
    for system in [System::Underpin].into_iter().chain(peers) {
        text += &format!("- {}: {}\n", system.name(), conditions(system));
    }
    text
}

fn tables(rounds: &[&Round]) -> [(String, Option<String>); 6] {
    let [mut floors, mut bulks, mut medians, mut p99s, mut syncs] = <[Table; 5]>::default();
    for Round { floor, served, disturbed, .. } in rounds {
        for (row, ms) in [
            ("a sync of 4 KiB", floor.sync_ms),
            ("a round trip through the relay", floor.round_trip_ms),
            ("**the floor**", floor.total_ms()),
            ("a sync under the supervisor", floor.supervised_sync_ms),
            ("a write with `O_DSYNC` under the supervisor", floor.supervised_write_ms),
        ] {
            floors.add(row, "ms", Some(ms));
        }
        for it in disturbed {
            for (column, value) in [
                ("median, ms", it.latency.median_ms()),
                ("p99, ms", it.latency.p99_ms()),
                ("errors", it.errors as f64),
                ("the work, MiB/s", it.mib_per_s),
                ("a volume, MiB/s", it.volume_mib_per_s),
                ("elections", it.elections as f64),
            ] {
                bulks.add(it.bulk.title(), column, Some(value));
            }
        }
        for Served { system, line, latency, syncs_per_write } in served {
            medians.add(line.title, system.name(), Some(latency.median_ms()));
            p99s.add(line.title, system.name(), Some(latency.p99_ms()));
            if syncs_per_write.is_some() {
                syncs.add(line.title, system.name(), *syncs_per_write);
            }
        }
    }
    [
        ("Goals".into(), goals(rounds).text()),
        ("The floor".into(), floors.text()),
        (
            format!("`SET`s beside bulk work, on volumes of {SLOW_VOLUME_MIB_PER_S} MiB/s"),
            bulks.text(),
        ),
        ("Medians, ms".into(), medians.text()),
        ("99th percentiles, ms".into(), p99s.text()),
        ("Syncs of all servers for each write, as the volumes counted them".into(), syncs.text()),
    ]
}

/// Ratios are taken within a round.
fn goals(rounds: &[&Round]) -> Goals {
    let mut goals = Goals::default();
    let disturbed = Vec::from_iter(rounds.iter().flat_map(|round| &round.disturbed));
    for it in disturbed.iter().filter(|it| it.bulk == Bulk::Producer) {
        let name = "a `SET` beside a producer: median, ms";
        goals.add(name, Bounds::at_most(Some(15.0), Some(6.0)), it.latency.median_ms());
        goals.add(
            "the same: p99, ms",
            Bounds::at_most(Some(50.0), Some(15.0)),
            it.latency.p99_ms(),
        );
        let name = "that producer's rate, over the volume's";
        let share = it.mib_per_s / SLOW_VOLUME_MIB_PER_S as f64;
        goals.add(name, Bounds::at_least(Some(0.4), Some(0.85)), share);
    }
    for Round { floor, served, .. } in rounds {
        for Served { line, latency, .. } in served.iter().filter(|it| it.system == System::Underpin)
        {
            let mut add = |unit: &str, ms: f64| {
                goals.add(
                    &format!("{}, {unit}", line.title),
                    line.bounds,
                    latency.median_ms() / ms,
                );
            };
            if !line.request.is_sql() {
                add("in floors", floor.total_ms());
            }
            for mysql in served.iter().filter(|it| it.system == System::MySql && it.line == *line) {
                add("over MySQL's time", mysql.latency.median_ms());
            }
        }
    }
    if !disturbed.is_empty() {
        let elections: u64 = disturbed.iter().map(|it| it.elections).sum();
        let name = "elections beside bulk work, in all rounds together";
        goals.add(name, Bounds::at_most(Some(0.0), None), elections as f64);
    }
    goals
}

fn conditions(system: System) -> String {
    let supervised = "It runs under the supervisor, where a sync pays for the blocks that its file \
                      has gained, and at least for one operation. Overwritten bytes are free, which \
                      is **easier** than for Underpin.";
    let first_line = |program: &std::path::Path| {
        let version = said(&program.to_string_lossy(), &["--version"]);
        version.lines().next().unwrap_or_default().to_owned()
    };
    match system {
        System::Underpin => format!(
            "{}, with default settings and `{MEMORY}`. Files have three copies. Before SQL is \
             measured, it runs until no leader changes any more.",
            first_line(place::underpin())
        ),
        System::ZooKeeper => format!("{}. A `SET` is `setData`.", Subject::ZooKeeper.description()),
        System::Etcd => format!("{}. A `SET` is `Put`. {supervised}", Subject::Etcd.description()),
        System::Valkey => {
            format!(
                "{}, two thirds across zones. A lone client's `WAITAOF` can wait for up to a second, \
                 which it does on loopback and without the model too.",
                Subject::ValkeyWaitaof.description()
            )
        }
        System::Nats => {
            format!("{}. A `SET` is a message. {supervised}", Subject::NatsAlways.description())
        }
        System::Minio => format!(
            "{}, 3 servers with the erasure code 2+1. {supervised} Its writes with `O_DIRECT` \
             are buffered, and cost nothing until it syncs them.",
            first_line(&files::minio())
        ),
        System::MySql | System::MySqlSyncingRelayLog => format!(
            "8.4 with `{}`, and a semi-synchronous replica in another zone. Two thirds of its \
             clients cross zones. Without `sync_relay_log = 1` it is **weaker**, because the \
             replica acknowledges what it has not synced.",
            semi_sync::ARGUMENTS.join(" ")
        ),
    }
}
