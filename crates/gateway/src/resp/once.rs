//! Sessions, and requests that take effect once: UNDERPIN.SESSION, UNDERPIN.ONCE.
//!
//! A client that must send a request again because the first answer got lost can't know whether the
//! first one took effect. In a session it can: requests carry numbers, and a number that was seen
//! before gets the first one's answer.
//!
//! ```text
//! UNDERPIN.SESSION OPEN 60000            -> 7
//! UNDERPIN.ONCE 7 1 INCRBY balance -5    -> 95        (the answer is lost)
//! UNDERPIN.ONCE 7 1 INCRBY balance -5    -> 95        (nothing is taken twice)
//! MULTI, ..., UNDERPIN.ONCE 7 2 EXEC                  (a whole transaction)
//! ```
//!
//! Once the cluster has users, a session belongs to the user who opened it.

use super::Resp;
use super::access;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::multi;
use super::slot::Want;
use super::table::Context;
use super::table::{self, Run};
use api::{Call, FromConn, Reply};
use base::{Bytes, Failure, Refusal};
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::redis::Shape;
use state::redis::args::{is, natural};
use state::redis::session as owner;

/// UNDERPIN.SESSION OPEN ttl-ms | CLOSE session
pub(super) fn session(
    conn: &mut Conn,
    resp: &mut Resp,
    _: &Context,
    args: &[Bytes],
) -> Result<(Call, Want), Wrong> {
    let number = natural(&args[2])?;
    let shared = std::mem::take(&mut conn.opens_shared_session) || !resp.guard.is_ruled();
    if is(&args[1], "open") && shared {
        return Ok((Call::SessionOpen { ttl_ms: number }, Want::Plain));
    }
    if is(&args[1], "open") {
        let open = Op::Command(owner::open_command(number, &conn.state.user));
        return Ok((Call::Kv(Batch::one(Bucket(0), open)), Want::Session { ttl_ms: number }));
    }
    if is(&args[1], "close") {
        return Ok((Call::SessionClose { session: own(conn, number)? }, Want::Done));
    }
    Err(SYNTAX)
}

/// The session, unless it is another user's: that one is treated as if it did not exist.
fn own(conn: &Conn, session: u64) -> Result<u64, Wrong> {
    match owner::may_use(&conn.state.user, session) {
        true => Ok(session),
        false => Err(Refusal::NoSuchSession.into()),
    }
}

/// Whether the leader is of a version whose sessions have no owners, as during a rolling upgrade.
pub(super) fn is_unknown_to_leader(result: &Result<Reply, Failure>) -> bool {
    matches!(result, Ok(Reply::Kv(Outcome::Answers(answers)))
        if matches!(answers.first(), Some(Answer::Error(text)) if text == "ERR unknown command"))
}

/// The request that opens a session.
pub(super) fn open_request(ttl_ms: u64) -> Vec<Bytes> {
    vec!["UNDERPIN.SESSION".into(), "OPEN".into(), ttl_ms.to_string().into()]
}

/// UNDERPIN.ONCE session number command [argument ...]
pub(super) fn once(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    if let Err(wrong) = try_once(conn, resp, context, args, cost, out) {
        conn.refuse(resp, wrong);
    }
}

fn try_once(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) -> Result<(), Wrong> {
    let (session, number) = (natural(&args[1])?, natural(&args[2])?);
    let inner = &args[3..];
    let spec = table::find(inner)?;
    conn.admit(resp, context.now, spec, inner)?;
    let session = own(conn, session)?;
    if spec.name == "exec" {
        multi::run(conn, resp, context, Some((session, number)), args, cost, out);
        return Ok(());
    }
    if conn.multi.is_some() {
        return Err("ERR inside MULTI only EXEC can be UNDERPIN.ONCE".into());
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
                format!("ERR '{}' can't be UNDERPIN.ONCE: it does not operate on keys", spec.name);
            return Err(text.into());
        }
    };
    match planned {
        Ok(_) if conn.reads_wait() => conn.stall(args, cost),
        Ok((op, shape)) => {
            let batch = Batch::one(context.db, op);
            let call = Call::Once { session, number, batch };
            conn.send(resp, context.now, spec, call, Want::Kv(shape), cost, out);
        }
        Err(wrong) => conn.error(wrong),
    }
    Ok(())
}
