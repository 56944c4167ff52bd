//! Commands that programs send to administer a Redis server: SAVE, ROLE, DEBUG and others.
//!
//! If a feature does not exist here, the reply is the one that Redis gives when it has nothing to
//! report, such as no modules or a finished save. A command whose success would be untrue is
//! refused, with the reason.

use super::connection::REDIS_VERSION;
use crate::resp::options::Options;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::Plan;
use base::time::SECOND;
use base::{Bytes, Time};
use state::redis::args::is;
use wire::resp::Out;

/// Whatever was asked for is so already.
pub fn accept(out: &mut Out) {
    write_status(out, Ok("OK"));
}

/// ON or OFF, and nothing changes.
pub fn accept_switch(args: &[Bytes], out: &mut Out) {
    let known = is(&args[2], "on") || is(&args[2], "off");
    write_status(out, if known { Ok("OK") } else { Err(SYNTAX) });
}

/// There is none.
pub fn empty_list(out: &mut Out) {
    out.array(0);
}

/// DEBUG ERROR text: answers this error, to see what a client makes of it.
pub fn debug_error(args: &[Bytes], out: &mut Out) {
    out.error(&args[2]);
}

/// MEMORY DOCTOR, MEMORY MALLOC-STATS
pub fn doctor(out: &mut Out) {
    let text = "These statistics are not kept. The node's metrics show its use of time and \
                memory.\n";
    out.verbatim(text.as_bytes());
}

/// LASTSAVE: what was answered is on the disks, so that is now.
pub fn lastsave(now: Time, out: &mut Out) {
    out.integer((now.wall.0 / SECOND) as i64);
}

/// BGSAVE [SCHEDULE]
pub fn bgsave(args: &[Bytes], out: &mut Out) {
    let result = match &args[1..] {
        [] => Ok("Background saving started"),
        [word] if is(word, "schedule") => Ok("Background saving started"),
        _ => Err(SYNTAX),
    };
    write_status(out, result);
}

/// BGREWRITEAOF
pub fn rewrite(out: &mut Out) {
    write_status(out, Ok("Background append only file rewriting started"));
}

/// LOLWUT
pub fn lolwut(options: &Options, out: &mut Out) {
    let text = format!("Underpin {}, Redis ver. {REDIS_VERSION}\n", options.version);
    out.verbatim(text.as_bytes());
}

/// REPLICAOF host port, REPLICAOF NO ONE
pub fn replicaof(args: &[Bytes], out: &mut Out) {
    let result = match is(&args[1], "no") && is(&args[2], "one") {
        true => Ok("OK"),
        false => Err("ERR a node cannot replicate from Redis: the nodes of its cluster are its \
                 replicas, and all of them accept writes"
            .into()),
    };
    write_status(out, result);
}

/// FAILOVER
pub fn failover(out: &mut Out) {
    let why = "ERR there is no single master to be replaced; UNDERPIN.TRANSFER transfers a \
               shard's leadership";
    write_status(out, Err(why.into()));
}

/// SWAPDB. As a call it spoils a transaction, which would else go on with the wrong database.
pub fn swapdb() -> Plan {
    Err("ERR SWAPDB is not supported: keys and their TTLs are stored under their database's \
         number; MOVE or RENAME them in a transaction, or let clients SELECT the other database"
        .into())
}

/// SHUTDOWN
pub fn shutdown(out: &mut Out) {
    let why = "ERR clients cannot stop a node; send SIGTERM to its process";
    write_status(out, Err(why.into()));
}

/// What loads code into a Redis.
pub fn no_modules(out: &mut Out) {
    write_status(out, Err("ERR Redis modules are not supported".into()));
}
