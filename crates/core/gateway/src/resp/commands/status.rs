//! Commands that read the node's status or transfer a leadership: INFO, WAIT, WAITAOF, MEMORY
//! STATS, UNDERPIN.STATUS and UNDERPIN.TRANSFER.

use super::info;
use crate::resp::conn::Conn;
use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::status::{InfoRequest, StatusFormat};
use crate::resp::server::shared::Server;
use crate::resp::server::{access, discovery};
use crate::resp::table::Spec;
use api::Call;
use base::{Bytes, NodeId, ShardId};
use state::redis::args::{integer, is, natural};

/// INFO [section ...]
pub fn info(server: &Server, conn: &Conn, spec: &Spec, args: &[Bytes]) -> Plan {
    let (sections, role) = (info::sections(conn, &args[1..]), discovery::role(server, conn));
    let has_rule = access::has_rule(conn, server, spec, args);
    let asked = Box::new(InfoRequest { sections, selected: conn.state.db, role, has_rule });
    Ok((Call::Status, Format::Status(StatusFormat::Info(asked))))
}

/// MEMORY STATS
pub fn memory() -> Plan {
    Ok((Call::Status, Format::Status(StatusFormat::Memory)))
}

/// WAIT replicas milliseconds
///
/// A write is acknowledged once a quorum has it on disk, so there is nothing to wait for: the answer
/// is how many replicas beside the leader's are in every quorum.
pub fn wait(args: &[Bytes]) -> Plan {
    integer(&args[1])?;
    match integer(&args[2]) {
        Ok(0..) => Ok((Call::Status, Format::Status(StatusFormat::Replicas))),
        Ok(_) => Err("ERR timeout is negative".into()),
        Err(_) => Err("ERR timeout is not an integer or out of range".into()),
    }
}

/// WAITAOF numlocal numreplicas timeout: as for WAIT, there is nothing to wait for.
pub fn waitaof(args: &[Bytes]) -> Plan {
    if !(0..=1).contains(&integer(&args[1])?) {
        return Err("ERR value is out of range, value must between 0 and 1".into());
    }
    let (call, _) = wait(&args[1..])?;
    Ok((call, Format::Status(StatusFormat::Synced)))
}

/// UNDERPIN.STATUS [JSON | HASH]
pub fn status(args: &[Bytes]) -> Plan {
    match &args[1..] {
        [] => Ok((Call::Status, Format::Status(StatusFormat::Map))),
        [word] if is(word, "json") => Ok((Call::Status, Format::Status(StatusFormat::Json))),
        [word] if is(word, "hash") => Ok((Call::HashMark, Format::Plain)),
        _ => Err(SYNTAX),
    }
}

/// UNDERPIN.TRANSFER shard [node]
pub fn transfer(args: &[Bytes]) -> Plan {
    let to = match &args[2..] {
        [] => None,
        [node] => Some(NodeId(natural(node)?)),
        _ => return Err(SYNTAX),
    };
    Ok((Call::Transfer { shard: ShardId(natural(&args[1])?), to }, Format::Done))
}
