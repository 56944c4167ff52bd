//! The text of INFO, in the form that monitoring tools for Redis read.
//!
//! A field has its Redis name if the meaning is the same, and is left out if it has no meaning
//! here. Underpin's own fields have a section of their own.

use super::connection::REDIS_VERSION;
use crate::resp::conn::Conn;
use crate::resp::options::ClusterMode;
use crate::resp::reply::role::Role;
use crate::resp::reply::status::InfoRequest;
use crate::resp::server::shared::Server;
use crate::resp::surroundings::KeyCount;
use api::{CacheStatus, Status};
use base::Bytes;

/// What the sections are made from.
struct Facts<'a> {
    status: &'a Status,
    server: &'a Server,
    role: &'a Role,
    has_rule: bool,
    /// The caches, with the figures of all nodes.
    caches: &'a [CacheStatus],
    /// The selected database or bucket, if it is one of them.
    cache: Option<&'a CacheStatus>,
}

type Section = (&'static str, fn(&Facts, &mut Vec<u8>));

const SECTIONS: [Section; 14] = [
    ("Server", general),
    ("Clients", clients),
    ("Memory", memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    ("Modules", nothing),
    ("Commandstats", commandstats),
    ("Errorstats", errorstats),
    ("Cluster", cluster),
    ("Keyspace", keyspace),
    ("Underpin", underpin),
    ("Sentinel", sentinel),
];

/// The sections that the arguments of INFO name; all but the long one if there are none.
pub fn sections(conn: &Conn, args: &[Bytes]) -> Vec<&'static str> {
    let says = |word: &str| args.iter().any(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    let (every, usual) = (says("all") || says("everything"), args.is_empty() || says("default"));
    let exists = |name: &&str| match conn.is_of_sentinel {
        true => matches!(*name, "Server" | "Sentinel"),
        false => *name != "Sentinel",
    };
    let names = SECTIONS.iter().map(|(name, _)| *name).filter(exists);
    names.filter(|name| every || says(name) || usual && *name != "Commandstats").collect()
}

/// The text of those sections.
pub fn text(asked: &InfoRequest, status: &Status, server: &Server) -> Vec<u8> {
    let mut caches = status.caches.clone();
    for part in &server.other_cache_parts {
        if let Some(cache) = caches.iter_mut().find(|cache| cache.bucket == part.bucket) {
            cache.used_bytes += part.used_bytes;
            cache.evicted_keys += part.evicted_keys;
        }
    }
    let cache = caches.iter().find(|cache| cache.bucket == asked.selected);
    let InfoRequest { role, has_rule, .. } = asked;
    let facts = Facts { status, server, role, has_rule: *has_rule, caches: &caches, cache };
    let mut text = Vec::new();
    for (name, write) in SECTIONS.iter().filter(|(name, _)| asked.sections.contains(name)) {
        if !text.is_empty() {
            text.extend(b"\r\n");
        }
        line(&mut text, format_args!("# {name}"));
        write(&facts, &mut text);
    }
    text
}

fn line(text: &mut Vec<u8>, content: std::fmt::Arguments) {
    text.extend(content.to_string().into_bytes());
    text.extend(b"\r\n");
}

fn general(Facts { status, server, role, has_rule, .. }: &Facts, text: &mut Vec<u8>) {
    let seconds = status.uptime_ms / 1000;
    line(text, format_args!("redis_version:{REDIS_VERSION}"));
    line(text, format_args!("redis_git_sha1:00000000"));
    line(text, format_args!("redis_git_dirty:0"));
    line(text, format_args!("redis_mode:{}", role.mode()));
    if !has_rule {
        return;
    }
    line(text, format_args!("underpin_version:{}", server.options.version));
    line(text, format_args!("arch_bits:{}", usize::BITS));
    line(text, format_args!("run_id:{:016x}{:024x}", status.incarnation.0, status.node.0));
    line(text, format_args!("tcp_port:{}", server.options.port));
    for (listener, port) in &server.options.other_ports {
        line(text, format_args!("{listener}_port:{port}"));
    }
    line(text, format_args!("uptime_in_seconds:{seconds}"));
    line(text, format_args!("uptime_in_days:{}", seconds / 86_400));
    line(text, format_args!("hz:10"));
    line(text, format_args!("configured_hz:10"));
    line(text, format_args!("io_threads_active:{}", u8::from(server.options.has_io_threads)));
}

fn clients(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    let conns = || server.conns.by_id.values().filter_map(|conn| conn.as_deref());
    let blocked = conns().filter(|conn| conn.pipeline.is_blocked()).count();
    let subscribed = conns().filter(|conn| conn.subscriber.is_subscribed()).count();
    line(text, format_args!("connected_clients:{}", server.conns.by_id.len()));
    line(text, format_args!("cluster_connections:0"));
    line(text, format_args!("maxclients:{}", server.options.connections_max));
    line(text, format_args!("blocked_clients:{blocked}"));
    let tracking = conns().filter(|conn| conn.tracking.is_some()).count();
    line(text, format_args!("tracking_clients:{tracking}"));
    line(text, format_args!("pubsub_clients:{subscribed}"));
}

/// Bytes as Redis shows them to people.
fn human(bytes: u64) -> String {
    match bytes {
        0..1024 => format!("{bytes}B"),
        1024..1_048_576 => format!("{:.2}K", bytes as f64 / 1024.0),
        1_048_576..1_073_741_824 => format!("{:.2}M", bytes as f64 / 1_048_576.0),
        _ => format!("{:.2}G", bytes as f64 / 1_073_741_824.0),
    }
}

/// In a cache, `used_memory` is what its limit counts, since dashboards divide one by the other. Job
/// queues look at the limit to see whether their keys are safe.
fn memory(Facts { status, cache, .. }: &Facts, text: &mut Vec<u8>) {
    let resident = status.memory_bytes;
    let used = cache.map_or(resident, |cache| cache.used_bytes);
    for (suffix, bytes) in [("", used), ("_rss", resident), ("_peak", used)] {
        line(text, format_args!("used_memory{suffix}:{bytes}"));
        line(text, format_args!("used_memory{suffix}_human:{}", human(bytes)));
    }
    line(text, format_args!("mem_fragmentation_ratio:1.00"));
    let limit = cache.map(|cache| cache.limit);
    let (bytes, policy) = limit.map_or((0, "noeviction"), |it| (it.bytes, it.policy.name()));
    line(text, format_args!("maxmemory:{bytes}"));
    line(text, format_args!("maxmemory_human:{}", human(bytes)));
    line(text, format_args!("maxmemory_policy:{policy}"));
}

/// What was answered is on the disks, so nothing is ever left to be saved.
fn persistence(Facts { status, .. }: &Facts, text: &mut Vec<u8>) {
    let last = if status.disk_full { "err" } else { "ok" };
    line(text, format_args!("loading:0"));
    line(text, format_args!("async_loading:0"));
    line(text, format_args!("rdb_changes_since_last_save:0"));
    line(text, format_args!("rdb_bgsave_in_progress:0"));
    line(text, format_args!("rdb_last_bgsave_status:{last}"));
    line(text, format_args!("aof_enabled:1"));
    line(text, format_args!("aof_rewrite_in_progress:0"));
    line(text, format_args!("aof_rewrite_scheduled:0"));
    line(text, format_args!("aof_last_bgrewrite_status:ok"));
    line(text, format_args!("aof_last_write_status:{last}"));
}

fn stats(Facts { status, server, caches, cache, .. }: &Facts, text: &mut Vec<u8>) {
    let (stats, usage) = (&server.stats, server.usage());
    let [commands, received, sent] = stats.rates;
    line(text, format_args!("total_connections_received:{}", stats.connections));
    line(text, format_args!("total_commands_processed:{}", stats.commands));
    line(text, format_args!("instantaneous_ops_per_sec:{commands}"));
    line(text, format_args!("total_net_input_bytes:{}", usage.received_bytes));
    line(text, format_args!("total_net_output_bytes:{}", usage.sent_bytes));
    line(text, format_args!("instantaneous_input_kbps:{:.2}", received as f64 / 1024.0));
    line(text, format_args!("instantaneous_output_kbps:{:.2}", sent as f64 / 1024.0));
    let rejected = usage.rejected_connections.saturating_sub(stats.rejected_before);
    line(text, format_args!("rejected_connections:{rejected}"));
    line(text, format_args!("total_error_replies:{}", stats.errors));
    line(text, format_args!("keyspace_hits:{}", stats.hits));
    line(text, format_args!("keyspace_misses:{}", stats.misses));
    line(text, format_args!("expired_keys:{}", status.expired_keys));
    let of_all = || caches.iter().map(|it| it.evicted_keys).sum();
    line(text, format_args!("evicted_keys:{}", cache.map_or_else(of_all, |it| it.evicted_keys)));
    line(text, format_args!("evicted_clients:{}", stats.evicted));
    line(text, format_args!("sync_full:0"));
    line(text, format_args!("latest_fork_usec:0"));
}

fn cpu(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    if let Some((user, system)) = server.usage().cpu {
        line(text, format_args!("used_cpu_sys:{:.6}", system.as_secs_f64()));
        line(text, format_args!("used_cpu_user:{:.6}", user.as_secs_f64()));
    }
}

/// As in Redis, an empty database has no line.
fn keyspace(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    let counts = server.key_counts.iter().filter(|it| it.bucket.is_database() && it.keys > 0);
    for KeyCount { bucket, keys, expiring, ttl_ms_mean } in counts {
        let db = bucket.0;
        line(text, format_args!("db{db}:keys={keys},expires={expiring},avg_ttl={ttl_ms_mean}"));
    }
}

fn commandstats(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    for (name, calls) in server.latency.called() {
        let (calls, usec) = (calls.count, calls.took_us);
        let each = usec as f64 / calls as f64;
        line(
            text,
            format_args!("cmdstat_{name}:calls={calls},usec={usec},usec_per_call={each:.2}"),
        );
    }
}

fn errorstats(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    for (code, count) in &server.stats.error_codes {
        text.extend(b"errorstat_");
        text.extend(code.iter().map(|byte| if b"#:\n".contains(byte) { b'_' } else { *byte }));
        line(text, format_args!(":count={count}"));
    }
}

/// A node is a replica only to some clients (`server/discovery.rs`), and takes their writes too.
fn replication(Facts { status, role, .. }: &Facts, text: &mut Vec<u8>) {
    let others = status.nodes.iter().filter(|node| node.node != status.node && node.live).count();
    let cluster = status.cluster.to_string();
    if let Role::Replica { host, port } = role {
        line(text, format_args!("role:slave"));
        line(text, format_args!("master_host:{host}"));
        line(text, format_args!("master_port:{port}"));
        line(text, format_args!("master_link_status:up"));
        line(text, format_args!("master_last_io_seconds_ago:0"));
        line(text, format_args!("master_sync_in_progress:0"));
        line(text, format_args!("slave_repl_offset:0"));
        line(text, format_args!("slave_priority:100"));
        line(text, format_args!("slave_read_only:0"));
        line(text, format_args!("connected_slaves:0"));
    } else {
        line(text, format_args!("role:master"));
        line(text, format_args!("connected_slaves:{others}"));
    }
    line(text, format_args!("master_failover_state:no-failover"));
    line(text, format_args!("master_replid:{cluster:0>40.40}"));
    line(text, format_args!("master_repl_offset:0"));
}

/// None, and what is asked for of them is nothing.
fn nothing(_: &Facts, _: &mut Vec<u8>) {}

fn cluster(Facts { server, .. }: &Facts, text: &mut Vec<u8>) {
    let is_announced = server.options.discovery.cluster_mode == ClusterMode::Announced;
    line(text, format_args!("cluster_enabled:{}", u8::from(is_announced)));
}

fn underpin(Facts { status, caches, .. }: &Facts, text: &mut Vec<u8>) {
    line(text, format_args!("cluster:{}", status.cluster));
    line(text, format_args!("node:{}", status.node.0));
    line(text, format_args!("incarnation:{}", status.incarnation));
    line(text, format_args!("disk_full:{}", u8::from(status.disk_full)));
    line(text, format_args!("requests_waiting:{}", status.requests_waiting));
    for node in &status.nodes {
        let (id, live) = (node.node.0, u8::from(node.live));
        line(text, format_args!("node{id}:address={},live={live}", node.address));
    }
    for cache in *caches {
        let (name, bytes, policy) = (&cache.name, cache.limit.bytes, cache.limit.policy.name());
        let figures = format!("used={},evicted_keys={}", cache.used_bytes, cache.evicted_keys);
        line(text, format_args!("cache_{name}:maxmemory={bytes},policy={policy},{figures}"));
    }
    for shard in &status.shards {
        let leader = shard.leader.map_or(0, |leader| leader.0);
        line(
            text,
            format_args!(
                "shard{}:kind={},role={},leader={leader},term={},commit={},applied={}",
                shard.shard.0, shard.kind, shard.role, shard.term, shard.commit, shard.applied
            ),
        );
    }
}

fn sentinel(Facts { server, role, .. }: &Facts, text: &mut Vec<u8>) {
    let names = &server.options.discovery.sentinel_masters;
    line(text, format_args!("sentinel_masters:{}", names.len()));
    line(text, format_args!("sentinel_tilt:0"));
    let Role::Sentinel { master: Some((host, port)), nodes } = role else { return };
    for (at, name) in names.iter().enumerate() {
        let counts = format!("slaves={},sentinels={nodes}", nodes - 1);
        line(text, format_args!("master{at}:name={name},status=ok,address={host}:{port},{counts}"));
    }
}
