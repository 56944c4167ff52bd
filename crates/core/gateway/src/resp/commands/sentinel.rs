//! SENTINEL: every node answers as a Sentinel that watches the whole cluster.
//!
//! One live node is the client's master (`server/discovery.rs`). The other nodes are its replicas, and
//! its other Sentinels. Only the subcommands that clients use to find a server exist.

use super::pubsub;
use crate::resp::conn::Conn;
use crate::resp::reply::errors::{CommandError, arity};
use crate::resp::reply::pubsub::write_step;
use crate::resp::server::discovery::Endpoint;
use crate::resp::server::sentinel_events;
use crate::resp::server::shared::Server;
use crate::resp::table::Spec;
use base::Bytes;
use bytes::BytesMut;
use state::redis::args::is;
use wire::resp::Out;

/// How many bytes of names a connection to the Sentinel port may subscribe to.
const SUBSCRIBED_BYTES_MAX: usize = 8 << 10;

const ABOUT_ONE: [&str; 5] =
    ["get-master-addr-by-name", "master", "replicas", "slaves", "sentinels"];

/// SENTINEL MASTERS | GET-MASTER-ADDR-BY-NAME name | MASTER name | REPLICAS name | SENTINELS name
pub fn sentinel(server: &Server, conn: &Conn, args: &[Bytes], out: &mut Out) {
    if let Err(wrong) = answer(server, conn, args, out) {
        out.error(wrong.as_bytes());
    }
}

/// Whether a request of SENTINEL asks for the replicas.
pub fn lists_replicas(args: &[Bytes]) -> bool {
    is(&args[1], "replicas") || is(&args[1], "slaves")
}

/// SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE on the Sentinel port. The node is not told, so no
/// message of an application arrives there.
pub fn subscribe(
    server: &mut Server,
    conn: &mut Conn,
    spec: &Spec,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let (kind, out) = (pubsub::kind(spec.name), &mut Out::new(buffer, conn.state.resp3));
    let (mut names, ends) = (args[1..].to_vec(), spec.name.ends_with("unsubscribe"));
    let all = conn.ongoing.subscriptions.iter().map(|(_, name)| name).chain(&names);
    let bytes = all.map(|name| 1 + name.len()).sum::<usize>();
    if !ends && bytes > SUBSCRIBED_BYTES_MAX {
        let text = format!(
            "ERR these subscriptions have {bytes} bytes, and the Sentinel port allows \
             {SUBSCRIBED_BYTES_MAX}; subscribe only to Sentinel's events here"
        );
        return out.error(text.as_bytes());
    }
    if names.is_empty() {
        let all = conn.ongoing.subscriptions.iter().filter(|(of, _)| *of == kind);
        names.extend(all.map(|(_, name)| name.clone()));
    }
    if names.is_empty() {
        write_step(spec, None, conn.ongoing.subscriptions.len(), out);
    }
    for name in names.chunks(1) {
        if ends {
            conn.ongoing.unsubscribe(kind, name);
        } else {
            sentinel_events::note_subscription(server, conn, kind, name);
            conn.ongoing.subscribe(kind, name);
        }
        write_step(spec, name.first(), conn.ongoing.subscriptions.len(), out);
    }
    let of_kind = conn.ongoing.subscriptions.iter().filter(|(of, _)| *of == kind);
    *conn.subscriber.counts.of(kind) = of_kind.count();
}

fn answer(server: &Server, conn: &Conn, args: &[Bytes], out: &mut Out) -> Result<(), CommandError> {
    let names = &server.options.discovery.sentinel_masters;
    let nodes = server.directory.ranked(&server.options, conn);
    if is(&args[1], "masters") {
        if args.len() != 2 {
            return Err(arity("sentinel|masters"));
        }
        let names = if nodes.is_empty() { &[] } else { &names[..] };
        out.array(names.len());
        names.iter().for_each(|name| write_master(name, &nodes, out));
        return Ok(());
    }
    let word = ABOUT_ONE.into_iter().find(|word| is(&args[1], word)).ok_or_else(|| {
        let after =
            "'. SENTINEL has GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, REPLICAS and SENTINELS.";
        CommandError::quoting("ERR unknown subcommand '", &args[1], after)
    })?;
    let [_, _, asked] = args else { return Err(arity(&format!("sentinel|{word}"))) };
    let name = names.iter().find(|name| name.as_bytes() == asked);
    if word == "get-master-addr-by-name" {
        // Without an answer, a client asks its next Sentinel.
        match nodes.first().filter(|master| master.is_up && name.is_some()) {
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
            let live = server.directory.sentinels(&server.options, conn);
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
