//! SENTINEL: every node answers as a Sentinel that watches the whole cluster.
//!
//! One live node is the client's master (`server/discovery.rs`). The other nodes are its replicas, and
//! its other Sentinels. Only the subcommands that clients use to find a server exist.

use crate::resp::conn::Conn;
use crate::resp::reply::errors::{CommandError, arity};
use crate::resp::server::discovery::Endpoint;
use crate::resp::server::shared::Server;
use base::Bytes;
use state::redis::args::is;
use wire::resp::Out;

const ABOUT_ONE: [&str; 5] =
    ["get-master-addr-by-name", "master", "replicas", "slaves", "sentinels"];

/// SENTINEL MASTERS | GET-MASTER-ADDR-BY-NAME name | MASTER name | REPLICAS name | SENTINELS name
pub fn sentinel(server: &Server, conn: &Conn, args: &[Bytes], out: &mut Out) {
    if let Err(wrong) = answer(server, conn, args, out) {
        out.error(wrong.as_bytes());
    }
}

fn answer(server: &Server, conn: &Conn, args: &[Bytes], out: &mut Out) -> Result<(), CommandError> {
    let names = &server.options.discovery.sentinel_masters;
    let ranked = |name: &str| server.directory.ranked(&server.options, conn, name.as_bytes());
    if is(&args[1], "masters") {
        if args.len() != 2 {
            return Err(arity("sentinel|masters"));
        }
        let masters = names.iter().map(|name| (name, ranked(name)));
        let masters = Vec::from_iter(masters.filter(|(_, nodes)| !nodes.is_empty()));
        out.array(masters.len());
        masters.iter().for_each(|(name, nodes)| write_master(name, nodes, out));
        return Ok(());
    }
    let word = ABOUT_ONE.into_iter().find(|word| is(&args[1], word)).ok_or_else(|| {
        let after =
            "'. SENTINEL has GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, REPLICAS and SENTINELS.";
        CommandError::quoting("ERR unknown subcommand '", &args[1], after)
    })?;
    let [_, _, asked] = args else { return Err(arity(&format!("sentinel|{word}"))) };
    let name = names.iter().find(|name| name.as_bytes() == asked);
    let nodes = name.map(|name| ranked(name)).unwrap_or_default();
    if word == "get-master-addr-by-name" {
        // Without an answer, a client asks its next Sentinel.
        match nodes.first().filter(|master| master.is_up) {
            Some(master) => {
                out.array(2);
                out.bulk(master.host.as_bytes());
                out.bulk_integer(master.port.into());
            }
            None => out.null_array(),
        }
        return Ok(());
    }
    let Some((name, (master, others))) = name.zip(nodes.split_first()) else {
        let known = names.join(", ");
        let hint = "add it to `[redis] sentinel_masters`";
        return Err(
            format!("ERR No such master with that name; this node knows {known}: {hint}").into()
        );
    };
    match word {
        "master" => write_master(name, &nodes, out),
        "sentinels" => {
            // Clients remember these, so they get the master too: it may be the only one left.
            let live = Vec::from_iter(nodes.iter().filter(|node| node.is_up));
            out.array(live.len());
            live.iter().for_each(|node| write_server(&node.name(), "sentinel", node, &[], out));
        }
        _ => {
            out.array(others.len());
            others.iter().for_each(|replica| write_replica(replica, master, out));
        }
    }
    Ok(())
}

fn write_master(name: &str, nodes: &[Endpoint], out: &mut Out) {
    let (others, quorum) = ((nodes.len() - 1).to_string(), (nodes.len() / 2 + 1).to_string());
    let fields = [
        ("role-reported", "master"),
        ("config-epoch", "0"),
        ("num-slaves", &others),
        ("num-other-sentinels", &others),
        ("quorum", &quorum),
    ];
    write_server(name, "master", &nodes[0], &fields, out);
}

fn write_replica(replica: &Endpoint, master: &Endpoint, out: &mut Out) {
    let port = master.port.to_string();
    let fields = [
        ("role-reported", "slave"),
        ("master-link-down-time", "0"),
        ("master-link-status", if replica.is_up { "ok" } else { "err" }),
        ("master-host", master.host),
        ("master-port", &port),
        ("slave-priority", "100"),
        ("slave-repl-offset", "0"),
    ];
    write_server(&format!("{}:{}", replica.host, replica.port), "slave", replica, &fields, out);
}

fn write_server(name: &str, role: &str, node: &Endpoint, more: &[(&str, &str)], out: &mut Out) {
    let flags = if node.is_up { role.to_owned() } else { format!("s_down,{role},disconnected") };
    let (port, id) = (node.port.to_string(), node.name());
    let fields =
        [("name", name), ("ip", node.host), ("port", &port), ("runid", &id), ("flags", &flags)];
    out.map(fields.len() + more.len());
    for (field, value) in fields.iter().chain(more) {
        out.bulk(field.as_bytes());
        out.bulk(value.as_bytes());
    }
}
