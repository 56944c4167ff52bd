//! The checks that every command must pass before it is queued or executed: arity, login,
//! permissions, whether the cluster is closed, and key sizes.

use crate::resp::commands::pubsub;
use crate::resp::conn::Conn;
use crate::resp::reply::errors::{self, CommandError, NO_AUTH};
use crate::resp::server::shared::Server;
use crate::resp::server::{access, sentinel_access};
use crate::resp::table::{self, Spec};
use base::key::KEY_BYTES_MAX;
use base::{Bytes, Time};
use state::keyspace::spec::{ADMIN, Group};
use wire::visitor::{FOLLOWER, MAINTENANCE};

/// Whether a command can be queued or executed at all.
pub fn admit(
    conn: &Conn,
    server: &mut Server,
    now: Time,
    spec: &'static Spec,
    args: &[Bytes],
) -> Result<(), CommandError> {
    if conn.is_of_sentinel && !sentinel_access::is_on_port(spec) {
        let hint = b"(this port is only a Sentinel; send other commands to the Redis port)";
        return Err([table::unknown(args).as_bytes(), hint].concat().into());
    }
    if !spec.takes(args.len()) {
        return Err(errors::arity(spec.name));
    }
    if !conn.state.admitted && !spec.has(table::NO_AUTH) {
        return Err(NO_AUTH);
    }
    if conn.is_only_subscriber() && !pubsub::is_for_subscribers(spec) {
        return Err(errors::not_for_subscribers(spec));
    }
    if let Err(denied) = access::may(conn, server, spec, args) {
        server.denied(conn, now, &denied);
        return Err(errors::refusal(&denied));
    }
    if server.options.policy.is_closed() || conn.state.name == FOLLOWER {
        check_closed(conn, server, spec)?;
    }
    if spec.name == "publish" {
        state::redis::check_channel(&args[1])?;
    }
    // Inside another command, the shard would answer with the whole row.
    if access::hides_secrets(conn, server, spec) && (conn.multi.is_some() || conn.last != spec.name)
    {
        return Err(errors::refusal(&state::users::Denied::Command(spec.name)));
    }
    if conn.tracking.is_some() && spec.has(table::READ) && !conn.state.db.is_database() {
        return Err(errors::ONLY_DATABASES.into());
    }
    match spec.keys_of(args).find(|key| key.len() > KEY_BYTES_MAX) {
        Some(key) => Err(errors::too_large("key", key.len() as u64, KEY_BYTES_MAX as u64)),
        None => Ok(()),
    }
}

/// A closed cluster gives its data only to the commands that maintain it.
#[cold]
fn check_closed(conn: &Conn, server: &Server, spec: &Spec) -> Result<(), CommandError> {
    let uses_data = spec.has(table::READ | table::WRITE | table::PUBSUB)
        || spec.group == Group::Scripting
        || spec.name == "exec";
    let is_tool = conn.state.name == FOLLOWER || conn.state.name == MAINTENANCE;
    if !uses_data || spec.has(ADMIN) {
        Ok(())
    } else if !server.options.policy.is_closed() {
        Err("STANDBY this cluster is no standby any more".into())
    } else if is_tool && access::manages_users(conn, server) {
        Ok(())
    } else {
        Err("STANDBY this cluster is a standby or has been replaced by one; use the primary".into())
    }
}
