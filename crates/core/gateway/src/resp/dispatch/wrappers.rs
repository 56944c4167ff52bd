//! The commands that wrap another command, or a transaction's EXEC.
//!
//! UNDERPIN.ONCE runs it once for a session and a number (see `commands/session.rs`). LOCK.FENCED
//! runs it only while a lock is held under the given fence:
//!
//! ```text
//! LOCK.FENCED reports 1700000000000 SET r 1     -> OK, or FENCED and nothing is written
//! MULTI, ..., LOCK.FENCED reports 1700000000000 EXEC        (a whole transaction; null if fenced)
//! ```

use super::admit::admit;
use super::exec;
use super::send::send;
use crate::resp::commands::session;
use crate::resp::conn::Conn;
use crate::resp::reply::errors::CommandError;
use crate::resp::reply::format::Format;
use crate::resp::server::access;
use crate::resp::server::shared::Server;
use crate::resp::table::{self, Context, FlowCommand, Run, Spec};
use api::{Call, FromConn};
use base::Bytes;
use state::keyspace::lock;
use state::kv::{Batch, Condition, Op};
use state::redis::Shape;
use state::redis::args::natural;

/// The position of the inner command among a wrapper's arguments.
const INNER: usize = 3;

/// Whether a request is EXEC, alone or inside a wrapper.
pub fn is_exec(spec: &Spec, args: &[Bytes]) -> bool {
    let is_bare = |spec: &Spec| matches!(spec.run, Run::Flow(FlowCommand::Exec));
    match spec.run {
        Run::Flow(FlowCommand::Once | FlowCommand::Fenced) => {
            table::find(&args[INNER..]).is_ok_and(is_bare)
        }
        _ => is_bare(spec),
    }
}

/// UNDERPIN.ONCE session number command [argument ...]
pub fn once(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) -> Result<(), CommandError> {
    let (session, number) = (natural(&args[1])?, natural(&args[2])?);
    let inner = &args[INNER..];
    let spec = table::find(inner)?;
    admit(conn, server, context.now, spec, inner)?;
    let session = session::own(&conn.state.user, session)?;
    if spec.name == "exec" {
        exec::run(conn, server, context, Some((session, number)), args, cost, out);
        return Ok(());
    }
    let Some((op, shape)) = plan(conn, server, context, "UNDERPIN.ONCE", spec, args, cost)? else {
        return Ok(());
    };
    let batch = Batch::one(context.db, op);
    let call = Call::Once { session, number, batch };
    send(conn, server, context.now, spec, call, Format::Kv(shape), cost, out);
    Ok(())
}

/// LOCK.FENCED name fence command [argument ...]
pub fn fenced(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) -> Result<(), CommandError> {
    let (key, version) = (args[1].clone(), natural(&args[2])?);
    let condition = Condition { bucket: lock::BUCKET, key, version };
    let inner = &args[INNER..];
    let spec = table::find(inner)?;
    admit(conn, server, context.now, spec, inner)?;
    if spec.name == "exec" {
        conn.watch.also(condition);
        exec::run(conn, server, context, None, args, cost, out);
        return Ok(());
    }
    let Some((op, shape)) = plan(conn, server, context, "LOCK.FENCED", spec, args, cost)? else {
        return Ok(());
    };
    let mut batch = Batch::one(context.db, op);
    batch.conditions.push(condition);
    if batch.blocks() {
        batch.never_wait();
    }
    send(conn, server, context.now, spec, Call::Kv(batch), Format::Fenced(shape), cost, out);
    Ok(())
}

/// Plans the inner command, which `spec` describes. Returns `None` if there is nothing to send now:
/// the client has been told that its arguments are wrong, or the request waits for earlier reads.
fn plan(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    wrapper: &str,
    spec: &'static Spec,
    args: &[Bytes],
    cost: usize,
) -> Result<Option<(Op, Shape)>, CommandError> {
    if conn.multi.is_some() {
        return Err(format!("ERR inside MULTI only EXEC can be {wrapper}").into());
    }
    let inner = &args[INNER..];
    let inner_context = Context { now: context.now, db: context.db, spec };
    let planned = match spec.run {
        Run::Op(plan) => plan(&inner_context.of_keys(), inner),
        Run::Data => {
            let command = access::command(&conn.state, server, spec, inner);
            Ok((Op::Command(command), Shape::Plain))
        }
        _ => {
            let text =
                format!("ERR '{}' can't be {wrapper}: it does not operate on keys", spec.name);
            return Err(text.into());
        }
    };
    match planned {
        Ok(_) if conn.pipeline.reads_wait() => conn.pipeline.stall(args, cost),
        Ok(planned) => return Ok(Some(planned)),
        Err(wrong) => conn.error(wrong),
    }
    Ok(None)
}
