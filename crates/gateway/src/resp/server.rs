//! What programs ask of a server: SAVE, ROLE, DEBUG and so on.
//!
//! Where Redis has something that does not exist here, the answer is what a Redis says where it has
//! nothing to tell: no modules, a save that is done. What would be a lie is refused, with the
//! reason.

use super::Resp;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::local::{REDIS_VERSION, answer};
use super::slot::Want;
use super::table::Context;
use api::Call;
use base::time::SECOND;
use base::{Bytes, Time};
use bytes::BytesMut;
use state::redis::args::is;
use wire::resp::Out;

/// Whatever was asked for is so already.
pub(super) fn done(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    answer(conn, buffer, Ok("OK"));
}

/// ON or OFF, and nothing changes.
pub(super) fn switch(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let known = is(&args[2], "on") || is(&args[2], "off");
    answer(conn, buffer, if known { Ok("OK") } else { Err(SYNTAX) });
}

/// There is none.
pub(super) fn none(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    Out::new(buffer, conn.state.three).array(0);
}

/// DEBUG ERROR text: answers this error, to see what a client makes of it.
pub(super) fn debug_error(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    Out::new(buffer, conn.state.three).error(&args[2]);
}

/// MEMORY DOCTOR, MEMORY MALLOC-STATS
pub(super) fn doctor(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let text = "These statistics are not kept. The node's metrics show its use of time and \
                memory.\n";
    Out::new(buffer, conn.state.three).verbatim(text.as_bytes());
}

/// LASTSAVE: what was answered is on the disks, so that is now.
pub(super) fn lastsave(
    conn: &mut Conn,
    _: &mut Resp,
    now: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    Out::new(buffer, conn.state.three).integer((now.wall.0 / SECOND) as i64);
}

/// BGSAVE [SCHEDULE]
pub(super) fn bgsave(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let result = match &args[1..] {
        [] => Ok("Background saving started"),
        [word] if is(word, "schedule") => Ok("Background saving started"),
        _ => Err(SYNTAX),
    };
    answer(conn, buffer, result);
}

/// BGREWRITEAOF
pub(super) fn rewrite(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    answer(conn, buffer, Ok("Background append only file rewriting started"));
}

/// ROLE: every node takes writes.
pub(super) fn role(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let mut out = Out::new(buffer, conn.state.three);
    out.array(3);
    out.bulk(b"master");
    out.integer(0);
    out.array(0);
}

/// LOLWUT
pub(super) fn lolwut(
    conn: &mut Conn,
    resp: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    let text = format!("Underpin {}, Redis ver. {REDIS_VERSION}\n", resp.options.version);
    Out::new(buffer, conn.state.three).verbatim(text.as_bytes());
}

/// REPLICAOF host port, REPLICAOF NO ONE
pub(super) fn replicaof(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    args: &[Bytes],
    buffer: &mut BytesMut,
) {
    let result = match is(&args[1], "no") && is(&args[2], "one") {
        true => Ok("OK"),
        false => Err("ERR a node cannot replicate from Redis: the nodes of its cluster are its \
                 replicas, and all of them accept writes"
            .into()),
    };
    answer(conn, buffer, result);
}

/// What belongs to Redis' own cluster, in its words: clients know by them that there is none.
pub(super) fn no_cluster(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    answer(conn, buffer, Err("ERR This instance has cluster support disabled".into()));
}

/// FAILOVER
pub(super) fn failover(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let why = "ERR there is no single master to be replaced; UNDERPIN.TRANSFER transfers a \
               shard's leadership";
    answer(conn, buffer, Err(why.into()));
}

/// SWAPDB. As a call it spoils a transaction, which would else go on with the wrong database.
pub(super) fn swapdb(
    _: &mut Conn,
    _: &mut Resp,
    _: &Context,
    _: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    Err("ERR SWAPDB is not supported: keys and their TTLs are stored under their database's \
         number; MOVE or RENAME them in a transaction, or let clients SELECT the other database"
        .into())
}

/// SHUTDOWN
pub(super) fn shutdown(conn: &mut Conn, _: &mut Resp, _: Time, _: &[Bytes], buffer: &mut BytesMut) {
    let why = "ERR clients cannot stop a node; send SIGTERM to its process";
    answer(conn, buffer, Err(why.into()));
}

/// What loads code into a Redis.
pub(super) fn no_modules(
    conn: &mut Conn,
    _: &mut Resp,
    _: Time,
    _: &[Bytes],
    buffer: &mut BytesMut,
) {
    answer(conn, buffer, Err("ERR Redis modules are not supported".into()));
}
