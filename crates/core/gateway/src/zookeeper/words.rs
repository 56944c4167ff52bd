//! Four letter words: what a connection may say instead of a first frame, to be told in text how the
//! server is (ZooKeeper administrator's guide, "the four letter words"). Most are about clients, and say
//! so where none are served; `ruok` only asks whether the process is there.

use api::tree::{Client, Facts};
use std::fmt::Write;

/// The words that are known here.
pub const WORDS: [&str; 14] = [
    "conf", "cons", "crst", "dump", "envi", "isro", "mntr", "ruok", "srst", "srvr", "stat", "wchc",
    "wchp", "wchs",
];

/// What ZooKeeper says while it serves nobody; scripts look for it.
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// Whether the answer has paths of the tree in it.
pub(super) fn lists_paths(word: &str) -> bool {
    matches!(word, "dump" | "wchc" | "wchp")
}

/// Whether a word names paths or clients, or changes something.
pub(super) fn needs_login(word: &str) -> bool {
    lists_paths(word) || matches!(word, "cons" | "crst" | "srst")
}

/// What `word` is answered with.
pub(super) fn answer(word: &str, facts: &Facts) -> String {
    let mut out = String::new();
    write_answer(word, facts, &mut out).expect("writing to a string does not fail");
    out
}

fn write_answer(word: &str, facts: &Facts, out: &mut String) -> std::fmt::Result {
    let clients = &facts.clients;
    match word {
        "ruok" => write!(out, "imok"),
        "isro" if !facts.serving => write!(out, "null"),
        _ if !facts.serving && word != "envi" => writeln!(out, "{NOT_SERVING}"),
        "isro" => write!(out, "rw"),
        "srvr" => server(facts, false, out),
        "stat" => server(facts, true, out),
        "cons" => {
            clients.conns.iter().try_for_each(|of| client(of, true, out))?;
            writeln!(out, "\n")
        }
        "crst" => writeln!(out, "Connection stats reset."),
        "srst" => writeln!(out, "Server stats reset."),
        "conf" => {
            let tick_ms = clients.tick_ms;
            writeln!(out, "clientPort={}\ntickTime={tick_ms}", clients.port)?;
            writeln!(out, "minSessionTimeout={}", 2 * tick_ms)?;
            writeln!(out, "maxSessionTimeout={}", 20 * tick_ms)
        }
        "envi" => {
            writeln!(out, "Environment:\nzookeeper.version={}", clients.version)?;
            writeln!(out, "os.name={}\nos.arch={}", std::env::consts::OS, std::env::consts::ARCH)
        }
        "mntr" => monitor(facts, out),
        "dump" => {
            writeln!(out, "SessionTracker dump:\nSessions ({})", facts.sessions)?;
            writeln!(out, "ephemeral nodes dump:")?;
            let count = facts.ephemerals.chunk_by(|a, b| a.0 == b.0).count();
            writeln!(out, "Sessions with Ephemerals ({count}):")?;
            grouped(&facts.ephemerals, out, ":")
        }
        "wchs" => {
            let mut paths: Vec<&String> = facts.watches.iter().map(|(_, path)| path).collect();
            let all = paths.len();
            paths.sort();
            paths.dedup();
            let watching = facts.watches.chunk_by(|a, b| a.0 == b.0).count();
            writeln!(out, "{watching} connections watching {} paths", paths.len())?;
            writeln!(out, "Total watches:{all}")
        }
        "wchc" => {
            let by_session =
                facts.watches.iter().map(|(conn, path)| (clients.session(*conn), path.clone()));
            grouped(&by_session.collect::<Vec<_>>(), out, "")?;
            writeln!(out)
        }
        "wchp" => {
            let mut watches = facts.watches.clone();
            watches.sort_by(|a, b| a.1.cmp(&b.1));
            for same in watches.chunk_by(|a, b| a.1 == b.1) {
                writeln!(out, "{}", same[0].1)?;
                for (conn, _) in same {
                    writeln!(out, "\t{:#x}", clients.session(*conn))?;
                }
            }
            writeln!(out)
        }
        _ => unreachable!("{word} is in no list of words"),
    }
}

fn grouped(of: &[(u64, String)], out: &mut String, colon: &str) -> std::fmt::Result {
    for same in of.chunk_by(|a, b| a.0 == b.0) {
        writeln!(out, "{:#x}{colon}", same[0].0)?;
        same.iter().try_for_each(|(_, path)| writeln!(out, "\t{path}"))?;
    }
    Ok(())
}

fn server(facts: &Facts, shows_clients: bool, out: &mut String) -> std::fmt::Result {
    let clients = &facts.clients;
    writeln!(out, "Zookeeper version: {}", clients.version)?;
    if shows_clients {
        writeln!(out, "Clients:")?;
        clients.conns.iter().try_for_each(|of| client(of, false, out))?;
        writeln!(out)?;
    }
    let traffic = &clients.traffic;
    let (least, most) = (traffic.ms_min.unwrap_or(0), traffic.ms_max);
    writeln!(out, "Latency min/avg/max: {least}/{:.1}/{most}", traffic.ms_average())?;
    writeln!(out, "Received: {}\nSent: {}", traffic.received, traffic.sent)?;
    writeln!(out, "Connections: {}", clients.conns.len())?;
    writeln!(out, "Outstanding: {}\nZxid: {:#x}", clients.outstanding(), facts.zxid)?;
    writeln!(out, "Mode: {}\nNode count: {}", facts.mode, facts.nodes)
}

fn client(client: &Client, more: bool, out: &mut String) -> std::fmt::Result {
    let (traffic, is_open) = (&client.traffic, u8::from(client.session != 0));
    write!(out, " /{}[{is_open}](queued={}", client.address, client.waiting)?;
    write!(out, ",recved={},sent={}", traffic.received, traffic.sent)?;
    if more && is_open == 1 {
        write!(out, ",sid={:#x},minlat={}", client.session, traffic.ms_min.unwrap_or(0))?;
        write!(out, ",avglat={:.0},maxlat={}", traffic.ms_average(), traffic.ms_max)?;
    }
    writeln!(out, ")")
}

fn monitor(facts: &Facts, out: &mut String) -> std::fmt::Result {
    writeln!(out, "zk_version\t{}", facts.clients.version)?;
    writeln!(out, "zk_server_state\t{}", facts.mode)?;
    writeln!(out, "zk_avg_latency\t{:.1}", facts.clients.traffic.ms_average())?;
    facts.numbers().iter().try_for_each(|(name, value)| writeln!(out, "zk_{name}\t{value}"))
}
