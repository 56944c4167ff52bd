//! EXEC: turns a connection's queued commands into one batch.
//!
//! The batch takes effect completely or not at all, at the same place in the log on every replica.
//! Its conditions are the versions that WATCH has read. If one has changed, the batch changes
//! nothing and EXEC returns null.
//!
//! ```text
//! WATCH a          -> Versions([a])         answer: 17
//! MULTI, SET b 1, PING, INCR c, EXEC
//!                  -> Batch { conditions: [a is 17], ops: [Set b, Add c 1] }
//!                     answers: [Done, 5]    reply: [OK, PONG, 5]
//! ```
//!
//! Commands that need no rows (PING, SELECT, CLIENT …) run here, in their order, so a SELECT
//! applies to the commands after it. If they change the connection's state, no more input is read
//! until the batch is answered, and the state is restored if it aborts.

use super::handlers;
use super::send::{reply, send};
use crate::resp::conn::Conn;
use crate::resp::conn::transaction::Multi;
use crate::resp::reply::errors::{self, CommandError, EXEC_ABORT, NO_MORE};
use crate::resp::reply::exec::{Exec, Part};
use crate::resp::reply::format::Format;
use crate::resp::server::shared::Server;
use crate::resp::server::{access, audit};
use crate::resp::table::{Context, Run, WRITE};
use api::{Call, FromConn};
use base::Bytes;
use state::kv::{Batch, Bucket, Op, Outcome};
use state::redis::Shape;
use wire::resp::Out;

/// EXEC, as a request of a session if `once` names one.
pub fn run(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    once: Option<(u64, u64)>,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let Some(multi) = &conn.multi else { return conn.error("ERR EXEC without MULTI") };
    if multi.aborted {
        conn.multi = None;
        conn.watch.clear();
        return conn.error(EXEC_ABORT);
    }
    let writes = once.is_some() || multi.queue.iter().any(|(spec, _)| spec.has(WRITE));
    let is_watching = conn.watch.waiting > 0 || conn.watch.missing.is_waiting();
    if is_watching || conn.pipeline.must_wait(writes, || multi.queue.len()) {
        return conn.pipeline.stall(args, cost);
    }
    let multi = conn.multi.take().unwrap_or_default();
    let conditions = conn.watch.take_conditions();
    let failed =
        conn.watch.failed || conditions.iter().any(|it| conn.watch.missing.contradicts(it));
    conn.watch.clear();
    if failed {
        return reply(conn, server, context.spec, |conn, _, buffer| {
            Out::new(buffer, conn.state.resp3).null_array();
        });
    }
    let before = conn.state.clone();
    let (mut exec, ops) = prepare(conn, server, context, &multi);
    exec.resp3 = before.resp3;
    if ops.is_empty() && conditions.is_empty() && once.is_none() {
        return reply(conn, server, context.spec, |_, _, buffer| {
            let mut out = Out::new(buffer, exec.resp3);
            exec.write(Outcome::Answers(Vec::new()), &mut out);
        });
    }

    let mut batch = Batch { conditions, ops };
    if batch.patient() {
        batch.never_wait();
    }
    let call = match once {
        Some((session, number)) => Call::Once { session, number, batch },
        None => Call::Kv(batch),
    };
    let format = Format::Exec(Box::new(exec));
    let seq = send(conn, server, context.now, context.spec, call, format, cost + multi.bytes, out);
    if conn.state != before {
        conn.rollback = Some((seq, Box::new(before)));
        conn.pipeline.wait_for(seq);
    }
}

/// Runs what needs no rows, and makes operations of the rest.
fn prepare(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    multi: &Multi,
) -> (Exec, Vec<(Bucket, Op)>) {
    let (mut exec, mut ops) = (Exec::default(), Vec::new());
    for (spec, args) in &multi.queue {
        let start = exec.written.len();
        let resp3 = conn.state.resp3;
        let allowed = access::may(conn, server, spec, args);
        if let Err(denied) = &allowed {
            server.denied(conn, context.now, denied);
            audit::command(conn, server, context.now, spec, args);
        }
        let mut wrong =
            |text: CommandError| Out::new(&mut exec.written, resp3).error(text.as_bytes());
        match spec.run {
            // It was allowed when it was queued.
            _ if allowed.is_err() => wrong(NO_MORE),
            Run::Op(plan) => {
                let context = Context { now: context.now, db: conn.state.db, spec };
                match plan(&context.of_keys(), args) {
                    Ok((op, shape)) => {
                        ops.push((context.db, op));
                        exec.parts.push((resp3, Part::Answer(spec, shape)));
                        continue;
                    }
                    Err(text) => wrong(text),
                }
            }
            Run::Data => {
                let command = access::command(&conn.state, server, spec, args);
                ops.push((conn.state.db, Op::Command(command)));
                exec.parts.push((resp3, Part::Answer(spec, Shape::Plain)));
                continue;
            }
            Run::Local(command) => {
                handlers::local(command, conn, server, context.now, args, &mut exec.written)
            }
            Run::Call(_) | Run::Flow(_) => wrong(errors::arity(spec.name)),
        }
        exec.parts.push((resp3, Part::Written(start..exec.written.len())));
    }
    (exec, ops)
}
