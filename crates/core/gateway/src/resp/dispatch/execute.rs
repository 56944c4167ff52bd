//! Executes a command that has passed its checks, according to its row in the table and the kind of
//! bucket that is selected.

use super::send::{refuse, reply, reply_ok, send, send_and_retry, send_op};
use super::{exec, handlers, wrappers};
use crate::guard::sleep;
use crate::resp::commands::filtered_scan::{self, ScanStep};
use crate::resp::commands::pause::{self, Unblock};
use crate::resp::commands::{buckets, config, info, pubsub, sentinel, system_buckets, transaction};
use crate::resp::conn::Conn;
use crate::resp::options::ClusterMode;
use crate::resp::reply::errors::{CommandError, exec_abort};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::pubsub::ChannelFormat;
use crate::resp::reply::scan::write_page;
use crate::resp::server::shared::Server;
use crate::resp::server::{access, discovery, login};
use crate::resp::table::{
    self, CallCommand as C, Context, FlowCommand as F, LocalCommand as L, Run, Spec,
};
use api::leader::Leader;
use api::leaderless::Ask;
use api::{Call, FromConn, channel};
use base::{Bytes, Time};
use state::keyspace::spec::{Group, PUBSUB, READ, WRITE};
use state::kv::Op;
use state::leaderless::is_leaderless;
use state::redis::Shape;
use std::time::Duration;
use wire::resp::Out;

/// How long a paused connection waits before it looks whether the pause goes on.
const LOOK_MS: u64 = 50;
/// The same for one that waits for the host to ask the nodes, or to count the keys.
const HOST_MS: u64 = 2;
/// After this long, a role is answered from the nodes as they were last known. A node that has not
/// reached its cluster has no list of them, and must still answer HELLO and INFO.
const ROLE_WAIT: Duration = Duration::from_secs(1);

/// Executes a command. CLIENT UNBLOCK is returned to the caller, because it resumes the requests of
/// another connection.
pub fn execute(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    leader: &mut dyn Leader,
    out: &mut Vec<FromConn>,
) -> Option<Unblock> {
    let Context { now, spec, .. } = *context;
    if server.pause.delays(now, spec) {
        send_and_retry(conn, server, context, sleep(LOOK_MS), args, cost, out);
        return None;
    }
    if server.guard.is_ruled() && access::hides_keys(conn, server, context, args) {
        scan_filtered(conn, server, context, args, cost, out);
        return None;
    }
    if let Some(plan) = plan_for_bucket(conn, server, context, args) {
        match plan {
            Ok(plan) => send_for_bucket(conn, server, context, args, plan, cost, out),
            Err(wrong) => conn.error(wrong),
        }
        return None;
    }
    match spec.run {
        Run::Op(plan) => match plan(&context.of_keys(), args) {
            Ok((op, _)) if conn.pipeline.must_wait(op.writes(), || op.keys().count()) => {
                conn.pipeline.stall(args, cost);
            }
            Ok((op, shape)) => drop(send_op(conn, server, context, (op, shape), cost, leader, out)),
            Err(wrong) => conn.error(wrong),
        },
        // A subscriber must see what this client wrote before.
        Run::Data if spec.has(table::PUBSUB) && conn.pipeline.logged_waiting > 0 => {
            conn.pipeline.stall(args, cost);
        }
        Run::Data if spec.has(table::PUBSUB) => {
            let (call, format) = pubsub::publish(spec, args);
            send(conn, server, now, spec, call, format, cost, out);
        }
        Run::Data if spec.has(table::WRITE | table::BLOCKING) && conn.pipeline.reads_wait() => {
            conn.pipeline.stall(args, cost)
        }
        Run::Data => {
            let op = Op::Command(access::command(&conn.state, server, spec, args));
            let seq = send_op(conn, server, context, (op, Shape::Plain), cost, leader, out);
            if spec.has(table::BLOCKING) && state::redis::patience_ms(args).is_some() {
                conn.pipeline.wait_for(seq); // As Redis does: what follows comes after it.
            }
        }
        Run::Call(_) | Run::Local(_) if waits_for_host(conn, server, now, spec, args) => {
            send_and_retry(conn, server, context, sleep(HOST_MS), args, cost, out);
        }
        Run::Call(C::Subscribe | C::Unsubscribe) if conn.is_of_sentinel => {
            reply(conn, server, spec, |conn, server, buffer| {
                sentinel::subscribe(server, conn, spec, args, buffer);
            });
        }
        Run::Call(command) => match handlers::call(command, conn, server, context, args) {
            Ok((call, format)) => {
                let changes = match &format {
                    Format::Channel(shown) => shown.changes_mode(),
                    format => matches!(format, Format::Session),
                };
                let seq = send(conn, server, now, spec, call, format, cost, out);
                if changes {
                    conn.pipeline.wait_for(seq);
                }
            }
            Err(wrong) => conn.error(wrong),
        },
        Run::Local(command) => {
            reply(conn, server, spec, |conn, server, buffer| {
                handlers::local(command, conn, server, now, args, buffer)
            });
        }
        Run::Flow(command) => return flow(command, conn, server, context, args, cost, out),
    }
    None
}

/// Fetches what a command needs from the host. Returns whether that is not there yet.
#[inline(never)]
fn waits_for_host(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    spec: &Spec,
    args: &[Bytes],
) -> bool {
    let since = conn.waits_for_host_since.take().unwrap_or(now.mono);
    let waits = lacks_facts(conn, server, Duration::from_nanos(now.mono.since(since)), spec, args);
    conn.waits_for_host_since = waits.then_some(since);
    waits
}

fn lacks_facts(
    conn: &Conn,
    server: &mut Server,
    waited: Duration,
    spec: &Spec,
    args: &[Bytes],
) -> bool {
    let lacks_nodes = |server: &mut Server| !server.directory.refresh(&server.options);
    let lacks_role = |server: &mut Server| {
        discovery::has_role(&server.options, conn) && lacks_nodes(server) && waited < ROLE_WAIT
    };
    match spec.run {
        Run::Local(L::Cluster) => {
            server.options.discovery.cluster_mode != ClusterMode::Off && lacks_nodes(server)
        }
        Run::Local(L::Sentinel) => {
            let has_rule = access::has_rule(conn, server, spec, args);
            lacks_nodes(server)
                || sentinel::lists_replicas(args)
                    && !discovery::asks_for_replicas(&server.options, conn, has_rule)
        }
        Run::Local(L::Hello | L::Role) => lacks_role(server),
        Run::Local(L::ClientList) => {
            server.options.discovery.lists_all_clients && !server.refresh_other_clients()
        }
        Run::Call(C::ConfigSet) => !config::store(server, conn.id, args),
        Run::Call(C::Info) => {
            let sections = info::sections(conn, &args[1..]);
            let has = |names: &[&str]| names.iter().any(|name| sections.contains(name));
            has(&["Replication", "Sentinel"]) && lacks_role(server)
                || has(&["Keyspace"]) && !server.refresh_key_counts(waited)
                || has(&["Memory", "Stats", "Underpin"]) && !server.refresh_cache_parts()
        }
        _ => false,
    }
}

/// Executes a command that changes how the connection continues.
#[inline(never)] // Keeps the path of commands on keys short.
fn flow(
    command: F,
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) -> Option<Unblock> {
    let Context { now, db, spec } = *context;
    match command {
        F::Multi => match transaction::multi(&mut conn.multi) {
            Ok(()) => reply_ok(conn, server, spec, "OK"),
            Err(wrong) => conn.error(wrong),
        },
        F::Discard => match transaction::discard(&mut conn.multi, &mut conn.watch) {
            Ok(()) => reply_ok(conn, server, spec, "OK"),
            Err(wrong) => conn.error(wrong),
        },
        F::Watch | F::Guard => {
            let bucket = if matches!(command, F::Guard) { db.range() } else { db };
            match transaction::watch(&mut conn.watch, conn.multi.is_some(), spec, bucket, args) {
                Ok((call, format)) => drop(send(conn, server, now, spec, call, format, cost, out)),
                Err(wrong) => conn.error(wrong),
            }
        }
        F::Exec => exec::run(conn, server, context, None, args, cost, out),
        F::Once => {
            if let Err(wrong) = wrappers::once(conn, server, context, args, cost, out) {
                refuse(conn, server, wrong);
            }
        }
        F::Fenced => {
            if let Err(wrong) = wrappers::fenced(conn, server, context, args, cost, out) {
                refuse(conn, server, wrong);
            }
        }
        F::Monitor => {
            server.monitors.insert(conn.id);
            reply_ok(conn, server, spec, "OK");
        }
        F::Quit => {
            reply_ok(conn, server, spec, "OK");
            conn.pipeline.quit();
        }
        F::Reset => reset(conn, server, context, cost, out),
        F::DebugSleep => {
            let seq =
                send(conn, server, now, spec, pause::debug_sleep(args), Format::Done, cost, out);
            conn.pipeline.wait_for(seq);
        }
        F::Unblock => match pause::unblock(args) {
            Ok(unblock) => return Some(unblock),
            Err(wrong) => conn.error(wrong),
        },
    }
    None
}

/// RESET. If the node pushes messages to the connection, it is told to stop.
fn reset(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let gets_messages = conn.subscriber.is_subscribed() || conn.tracking.is_some();
    server.monitors.remove(&conn.id);
    conn.reset();
    login::set_initial_user(conn, server);
    if !gets_messages {
        return reply_ok(conn, server, context.spec, "RESET");
    }
    let call = Call::Channel(Box::new(channel::Call::Leave));
    let format = Format::Channel(ChannelFormat::Reset);
    let seq = send(conn, server, context.now, context.spec, call, format, cost, out);
    conn.pipeline.wait_for(seq);
}

/// Replies to a filtered scan, or fetches its next page.
fn scan_filtered(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    match filtered_scan::step(&mut conn.partial_scan, context, args) {
        Ok(ScanStep::Reply { page, keys }) => {
            reply(conn, server, context.spec, |conn, _, buffer| {
                write_page(page, keys, &mut Out::new(buffer, conn.state.resp3));
            })
        }
        Ok(ScanStep::Fetch(call)) => send_and_retry(conn, server, context, call, args, cost, out),
        Err(wrong) => conn.error(wrong),
    }
}

/// The plan of a command that selects a named bucket, manages a system bucket, or uses keys of a
/// leaderless bucket. Other commands have none.
fn plan_for_bucket(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
) -> Option<Plan> {
    let spec = context.spec;
    if spec.name == "select" && buckets::is_named(&args[1]) {
        return Some(Ok(buckets::find(&args[1])));
    }
    if access::is_system_command(spec, args) {
        return Some(system_buckets::plan(args));
    }
    if !is_leaderless(context.db) {
        return None;
    }
    let locks = spec.keys == (0, 0, 0) && spec.group == Group::Underpin;
    let (op, shape) = match spec.run {
        Run::Op(plan) => match plan(&context.of_keys(), args) {
            Ok(plan) => plan,
            Err(wrong) => return Some(Err(wrong)),
        },
        Run::Data if spec.has(PUBSUB) || locks => return None,
        Run::Data => (Op::Command(access::command(&conn.state, server, spec, args)), Shape::Plain),
        Run::Call(command) if SCANS.contains(&spec.name) => {
            let walk = |(call, format)| match call {
                Call::Walk(request) => (Call::Leaderless(Box::new(Ask::Walk(request))), format),
                call => (call, format),
            };
            return Some(handlers::call(command, conn, server, context, args).map(walk));
        }
        // If MULTI were refused, the commands that follow it in a pipeline would run one by one.
        Run::Flow(F::Multi | F::Discard) => return None,
        Run::Flow(_) if conn.multi.is_some() && wrappers::is_exec(spec, args) => {
            conn.multi = None;
            return Some(Err(exec_abort(&refused(spec))));
        }
        _ if needs_leader(spec) => return Some(Err(refused(spec))),
        _ => return None,
    };
    let ask = Ask::Do { bucket: context.db, op, quorum: conn.state.quorum };
    Some(Ok((Call::Leaderless(Box::new(ask)), Format::Kv(shape))))
}

/// The commands that iterate over keys.
const SCANS: [&str; 5] = ["scan", "keys", "dbsize", "randomkey", "underpin.copy"];

fn needs_leader(spec: &Spec) -> bool {
    spec.has(READ | WRITE) || spec.group == Group::Transactions
}

fn refused(spec: &Spec) -> CommandError {
    format!(
        "ERR '{}' needs a leader, and this bucket is leaderless; use one of the databases 0 \
             to 15",
        spec.name
    )
    .into()
}

/// Sends such a plan. A write waits for the connection's earlier reads, and later requests wait for it.
fn send_for_bucket(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    (call, format): (Call, Format),
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let writes =
        matches!(&call, Call::Leaderless(ask) if ask.writes() || matches!(**ask, Ask::Find(_)));
    if writes && conn.pipeline.reads_wait() {
        return conn.pipeline.stall(args, cost);
    }
    let seq = send(conn, server, context.now, context.spec, call, format, cost, out);
    if writes {
        conn.pipeline.wait_for(seq);
    }
}
