//! Maps each handler in the command table to its function, and passes it the parts of the
//! connection and the server that it uses.

use crate::resp::commands::connection::{self, Login};
use crate::resp::commands::{
    acl, admin, buckets, client, cluster, command, config, consistency, ids, latency, members,
    pause, pubsub, recover, scan, sentinel, session, shards, slowlog, snapshot, status, trace,
    tracking, transaction, watch,
};
use crate::resp::conn::Conn;
use crate::resp::reply::format::Plan;
use crate::resp::server::shared::Server;
use crate::resp::server::{discovery, login, sentinel_events};
use crate::resp::table::{CallCommand as C, Context, LocalCommand as L};
use base::{Bytes, Time};
use bytes::BytesMut;
use wire::resp::Out;

/// Runs a command that the gateway answers by itself, and writes its reply to `buffer`.
#[inline(never)] // Keeps the path of commands on keys short.
pub fn local(
    command: L,
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let out = &mut Out::new(buffer, conn.state.resp3);
    match command {
        L::AclCat => acl::cat(args, out),
        L::AclDryrun => acl::dryrun(&conn.state, &server.guard, args, out),
        L::AclGenpass => acl::genpass(&server.options, args, out),
        L::AclGetuser => acl::getuser(&server.options, &server.guard, args, out),
        L::AclList => acl::list(&server.options, &server.guard, out),
        L::AclLog => acl::log(&mut server.acl_log, now, args, out),
        L::AclTree => acl::tree(args, out),
        L::AclUsers => acl::users(&server.guard, out),
        L::AclWhoami => acl::whoami(&conn.state, out),
        L::Accept => admin::accept(out),
        L::AcceptSwitch => admin::accept_switch(args, out),
        L::Bgsave => admin::bgsave(args, out),
        L::DebugError => admin::debug_error(args, out),
        L::Doctor => admin::doctor(out),
        L::EmptyList => admin::empty_list(out),
        L::Failover => admin::failover(out),
        L::Lastsave => admin::lastsave(now, out),
        L::Lolwut => admin::lolwut(&server.options, out),
        L::Cluster => cluster::cluster(server, conn, args, out),
        L::ClusterAccept => cluster::accept(&server.options, out),
        L::Sentinel => sentinel::sentinel(server, conn, args, out),
        L::NoModules => admin::no_modules(out),
        L::Replicaof => admin::replicaof(args, out),
        L::Rewrite => admin::rewrite(out),
        L::Role => {
            discovery::role(server, conn).write(&server.options.discovery.sentinel_masters, out)
        }
        L::Shutdown => admin::shutdown(out),
        L::Quorum => buckets::quorum(&mut conn.state, args, out),
        L::ClientGetname => client::getname(&conn.state, out),
        L::ClientId => client::id(conn.id, out),
        L::ClientInfo => client::info(conn, now, out),
        L::ClientKill => {
            if client::kill(conn, &server.guard, &mut server.conns, now, args, out) {
                conn.pipeline.quit();
            }
        }
        L::ClientList => {
            let others = std::mem::take(&mut server.other_clients);
            client::list((&server.conns, &others), conn, now, args, out);
        }
        L::ClientNoEvict => client::no_evict(&mut conn.state, args, out),
        L::ClientReply => client::reply(&mut conn.pipeline.reply_mode, args, out),
        L::ClientSetinfo => client::setinfo(&mut conn.state, args, out),
        L::ClientSetname => client::setname(&mut conn.state, args, out),
        L::CommandAll => command::all(out),
        L::CommandCount => command::count(out),
        L::CommandDocs => command::docs(args, out),
        L::CommandGetkeys => command::getkeys(args, out),
        L::CommandInfo => command::info(args, out),
        L::CommandList => command::list(args, out),
        L::Help => command::help(args, out),
        L::ConfigGet => config::get(server, args, out),
        L::ConfigResetstat => config::resetstat(server, out),
        L::ConfigRewrite => config::rewrite(out),
        L::Auth => {
            let (state, anonymous) = (&mut conn.state, conn.origin.anonymous);
            let login = connection::auth(state, anonymous, &server.guard, args, out);
            record_login(conn, server, now, login);
        }
        L::Echo => connection::echo(args, out),
        L::Hello => {
            let role = discovery::role(server, conn);
            let (state, anonymous) = (&mut conn.state, conn.origin.anonymous);
            let login =
                connection::hello(state, (conn.id, &role), anonymous, &server.guard, args, buffer);
            record_login(conn, server, now, login);
        }
        L::Ping => connection::ping(conn.is_only_subscriber(), args, out),
        L::Select => connection::select(&mut conn.state, args, out),
        L::Time => connection::time(now, out),
        L::Consistency => consistency::consistency(&mut conn.state, args, out),
        L::LatencyDoctor => latency::doctor(&server.latency, out),
        L::LatencyGraph => latency::graph(&server.latency, now, args, out),
        L::LatencyHistogram => latency::histogram(&server.latency, args, out),
        L::LatencyHistory => latency::history(&server.latency, args, out),
        L::LatencyLatest => latency::latest(&server.latency, out),
        L::LatencyReset => latency::reset(&mut server.latency, args, out),
        L::Pause => pause::pause(&mut server.pause, now, args, out),
        L::Unpause => pause::unpause(&mut server.pause, out),
        L::SlowlogGet => slowlog::get(&server.slowlog, args, out),
        L::SlowlogLen => slowlog::len(&server.slowlog, out),
        L::SlowlogReset => slowlog::reset(&server.slowlog, out),
        L::TraceOff => trace::off(&mut conn.traced, out),
        L::TraceStart => trace::start(&mut conn.traced, &mut server.sampler, args, out),
        L::TrackingGetredir => tracking::getredir(&conn.tracking, out),
        L::TrackingInfo => tracking::info(&conn.tracking, out),
        L::Unwatch => transaction::unwatch(&mut conn.watch, out),
    }
}

/// Plans a command's call to the node.
#[inline(never)]
pub fn call(
    command: C,
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
) -> Plan {
    match command {
        C::Swapdb => admin::swapdb(),
        C::Bucket => buckets::bucket(context, args),
        C::ConfigSet => config::set(server, args),
        C::Token => consistency::token(args),
        C::IdsCreate => ids::create(context, args),
        C::IdsEpoch => ids::epoch(args),
        C::IdsExplain => ids::explain(args),
        C::IdsInfo => ids::info(args),
        C::IdsNames => ids::names(),
        C::IdsNext => ids::next(args),
        C::IdsRange => ids::range(args),
        C::IdsSkip => ids::skip(args),
        C::IdsSupply => ids::supply(args),
        C::MembersNode => members::node(args),
        C::MembersReplace => members::replace(args),
        C::PubsubCounts => pubsub::counts(context, args),
        C::PubsubNames => pubsub::names(context, args),
        C::PubsubPatterns => pubsub::patterns(),
        C::Subscribe => {
            let kind = pubsub::kind(context.spec.name);
            sentinel_events::note_subscription(server, conn, kind, &args[1..]);
            pubsub::subscribe(&mut conn.ongoing, context, args)
        }
        C::Unsubscribe => pubsub::unsubscribe(&mut conn.ongoing, context, args),
        C::Recover => recover::recover(args),
        C::Dbsize => scan::dbsize(context),
        C::Keys => scan::keys(context, args),
        C::LockScan => scan::locks(context, args),
        C::Randomkey => scan::randomkey(&mut server.random, context),
        C::Scan => scan::scan(context, args),
        C::Session => session::session(&conn.state, &server.guard, args),
        C::Range => shards::range(context, args),
        C::Shard => shards::shard(context, args),
        C::SnapshotAllBuckets => snapshot::all_buckets(context, args),
        C::SnapshotOneBucket => snapshot::one_bucket(context, args),
        C::Info => status::info(server, conn, context.spec, args),
        C::Status => status::status(args),
        C::StatusMemory => status::memory(),
        C::Transfer => status::transfer(args),
        C::Wait => status::wait(args),
        C::Waitaof => status::waitaof(args),
        C::TraceGet => trace::get(args),
        C::Tracking => tracking::tracking(conn.id, &mut conn.tracking, &server.conns, args),
        C::TrackingCaching => tracking::caching(&conn.tracking, args),
        C::WatchKeys => watch::watch(context, args),
    }
}

fn record_login(conn: &Conn, server: &mut Server, now: Time, login: Option<Login>) {
    if let Some(Login { user, accepted }) = login {
        login::record(conn, server, now, &user, accepted);
    }
}
