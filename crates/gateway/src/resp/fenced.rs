//! LOCK.FENCED: a write that takes place only while a lock is held under its fence.
//!
//! ```text
//! LOCK.FENCED reports 1700000000000 SET r 1     -> OK, or FENCED and nothing is written
//! MULTI, ..., LOCK.FENCED reports 1700000000000 EXEC        (a whole transaction; null if fenced)
//! ```

use super::Resp;
use super::access;
use super::conn::Conn;
use super::errors::Wrong;
use super::multi;
use super::slot::Want;
use super::table::{self, Context, Run};
use api::{Call, FromConn};
use base::Bytes;
use state::kv::{Batch, Condition, Op};
use state::lock;
use state::redis::Shape;
use state::redis::args::natural;

/// LOCK.FENCED name fence command [argument ...]
pub(super) fn fenced(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    if let Err(wrong) = try_fenced(conn, resp, context, args, cost, out) {
        conn.refuse(resp, wrong);
    }
}

fn try_fenced(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) -> Result<(), Wrong> {
    let (key, version) = (args[1].clone(), natural(&args[2])?);
    let condition = Condition { bucket: lock::BUCKET, key, version };
    let inner = &args[3..];
    let spec = table::find(inner)?;
    conn.admit(resp, context.now, spec, inner)?;
    if spec.name == "exec" {
        conn.watch.also(condition);
        multi::run(conn, resp, context, None, args, cost, out);
        return Ok(());
    }
    if conn.multi.is_some() {
        return Err("ERR inside MULTI only EXEC can be LOCK.FENCED".into());
    }
    let inner_context = Context { now: context.now, db: context.db, spec };
    let planned = match spec.run {
        Run::Op(plan) => plan(&inner_context.of_keys(), inner),
        Run::Data => {
            let command = access::command(&conn.state, resp, spec, inner);
            Ok((Op::Command(command), Shape::Plain))
        }
        _ => {
            let text =
                format!("ERR '{}' can't be LOCK.FENCED: it does not operate on keys", spec.name);
            return Err(text.into());
        }
    };
    match planned {
        Ok(_) if conn.reads_wait() => conn.stall(args, cost),
        Ok((op, shape)) => {
            let mut batch = Batch::one(context.db, op);
            batch.conditions.push(condition);
            if batch.blocks() {
                batch.never_wait();
            }
            conn.send(resp, context.now, spec, Call::Kv(batch), Want::Fenced(shape), cost, out);
        }
        Err(wrong) => conn.error(wrong),
    }
    Ok(())
}
