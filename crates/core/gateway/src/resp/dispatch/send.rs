//! Sends requests to the node and replies to the client, each in its place in the connection's
//! order.

use crate::resp::commands::info;
use crate::resp::conn::pipeline::ReplyMode;
use crate::resp::conn::{Conn, runs};
use crate::resp::reply::answer;
use crate::resp::reply::errors::{self, CommandError};
use crate::resp::reply::format::Format;
use crate::resp::reply::slot::{Order, SMALL};
use crate::resp::server::quota;
use crate::resp::server::shared::Server;
use crate::resp::table::{self, Context, Spec};
use api::leader::Leader;
use api::trace::{Begin, Protocol};
use api::{Call, Consistency, FromConn, Request};
use base::time::MILLISECOND;
use base::{Bytes, Mono, Time};
use bytes::BytesMut;
use state::keyspace::denials;
use state::kv::{Answer, Batch, Op};
use state::redis::{Shape, has_rules};
use std::time::Duration;
use wire::resp::Out;

/// So many bytes of replies may wait for the socket when answers are written without being kept.
const AT_ONCE_BYTES_MAX: usize = 64 << 10;

/// Has one operation executed: at once if the leader is here and can, or as part of the connection's
/// last request if it can [join](runs) that, or as a request of its own.
pub fn send_op(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    (op, shape): (Op, Shape),
    cost: usize,
    leader: &mut dyn Leader,
    out: &mut Vec<FromConn>,
) -> u64 {
    let Context { now, db, spec } = *context;
    let seq = conn.pipeline.seq_next;
    let is_plain =
        conn.watch.missing.is_empty() && conn.tracking.is_none() && !may_trace(conn, server);
    let kind = if is_plain { runs::kind(context, &op, cost, leader) } else { None };
    if kind == Some(runs::Kind::Read)
        && conn.pipeline.may_read_at_once()
        && may_write_at_once(conn, server, 0)
        && let Some(answer) = leader.read(conn.id, db, &op)
    {
        server.joined += 1;
        server.stats.count_lookup(spec, &answer);
        write_answer(conn, server, now, (spec, conn.state.resp3), (answer, shape));
        return seq;
    }
    let kind = kind.filter(|kind| match kind {
        runs::Kind::Read => conn.pipeline.allows_runs_of_reads(),
        runs::Kind::Take => conn.pipeline.has_small_answers(),
        // The node would refuse the whole run for one value that is too large.
        _ => cost <= server.options.value_bytes_max.min(base::key::VALUE_BYTES_MAX),
    });
    let written_key = runs::written_key(&op);
    if let Some((first, kind)) = conn.pipeline.run.filter(|(_, of_run)| Some(*of_run) == kind)
        && let Some(open) = runs::open_batch(out, (conn.id, first), seq)
        && runs::has_new_key(open, written_key, &mut server.run_keys)
        && let Some(at) = conn.pipeline.slot_of(first)
    {
        open.ops.push((db, op));
        conn.pipeline.slots[at].run += 1;
        server.joined += 1;
        let order = if kind == runs::Kind::Read { Order::Reads } else { Order::Logged };
        conn.pipeline.await_answer(spec, conn.state.resp3, cost, order, Format::Kv(shape));
        return seq;
    }
    let mut batch = Batch::one(db, op);
    conn.watch.missing.probe(seq, &mut batch);
    conn.pipeline.run = kind.map(|kind| (seq, kind));
    send(conn, server, now, spec, Call::Kv(batch), Format::Kv(shape), cost, out);
    if let Some(slot) = conn.pipeline.slots.back_mut() {
        slot.run = kind.is_some().into();
    }
    seq
}

/// Whether answers of so many bytes, which are the connection's next, can go straight to its output.
pub fn may_write_at_once(conn: &Conn, server: &Server, bytes: usize) -> bool {
    conn.pipeline.is_between_replies()
        && conn.subscriber.bytes() == 0
        && conn.pipeline.out.len() + bytes <= AT_ONCE_BYTES_MAX.min(server.options.output_bytes_max)
        && !server.conns.is_over_limit()
}

/// Writes the answer to an operation, which is the connection's next reply.
pub fn write_answer(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    (spec, resp3): (&Spec, bool),
    (answer, shape): (Answer, Shape),
) {
    quota::count_output(conn, now, api::weight_of_one(&answer));
    let (answer, output) = (shape.say(answer, spec.name), &mut conn.pipeline.out);
    let before = output.len();
    output.write_reply(spec, |buffer| answer::write(&answer, &mut Out::new(buffer, resp3)));
    let bytes = output.len() - before;
    server.stats.count_errors(output);
    conn.pipeline.note_reply(bytes);
}

/// Sends a request to the node and takes a slot for its reply.
#[allow(clippy::too_many_arguments)]
pub fn send(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    spec: &'static Spec,
    mut call: Call,
    format: Format,
    cost: usize,
    out: &mut Vec<FromConn>,
) -> u64 {
    // What is read under WATCH is to be no older than what WATCH saw: EXEC would let pass what was
    // decided on an old value. Nor is EXEC's own look.
    let conditional = matches!(&call, Call::Kv(batch) if !batch.conditions.is_empty());
    let consistency = match conn.watch.is_empty() && !conditional {
        true => conn.state.consistency,
        false => Consistency::Strong,
    };
    if conn.pipeline.logged_waiting > 0
        && !conn.pipeline.reads_wait()
        && consistency == Consistency::Strong
        && let Call::Kv(batch) = &mut call
        && !batch.writes()
    {
        // Behind a write: its place among the writes is a place in the log. Deleting nothing is
        // what takes it there. It would overtake a scan, though, which cannot go that way.
        batch.ops.push((conn.state.db, Op::Delete(Vec::new())));
    }
    if server.guard.is_ruled()
        && let Call::Kv(batch) | Call::Once { batch, .. } = &mut call
        && batch.ops.iter().any(|(_, op)| matches!(op, Op::Command(args) if has_rules(args)))
    {
        denials::ask(batch);
    }
    if let Call::Kv(batch) = &mut call
        && batch.draws()
    {
        batch.add_salt(server.random.u64());
    }
    let order = Order::of(&call);
    let seq = conn.pipeline.seq_next;
    if let Call::Walk(walk) = &call {
        conn.watch.missing.scan(seq, walk.bucket);
    }
    let deadline = deadline(server, now, spec, &call);
    if may_trace(conn, server) {
        trace(conn, server, now, spec, seq, out);
    }
    out.push(FromConn::Request(Request { conn: conn.id, seq, deadline, consistency, call }));
    conn.pipeline.await_answer(spec, conn.state.resp3, cost, order, format);
    seq
}

/// Sends a call whose answer the client does not see, and runs the request again after it.
pub fn send_and_retry(
    conn: &mut Conn,
    server: &mut Server,
    context: &Context,
    call: Call,
    args: &[Bytes],
    cost: usize,
    out: &mut Vec<FromConn>,
) {
    let reply_mode = std::mem::replace(&mut conn.pipeline.reply_mode, ReplyMode::None);
    let seq = send(conn, server, context.now, context.spec, call, Format::Done, 0, out);
    conn.pipeline.reply_mode = reply_mode;
    conn.pipeline.wait_for(seq);
    conn.pipeline.stall(args, cost);
}

/// A reply that `write` writes, in its place among the others.
pub fn reply(
    conn: &mut Conn,
    server: &mut Server,
    spec: &'static Spec,
    write: impl FnOnce(&mut Conn, &mut Server, &mut BytesMut),
) {
    if conn.pipeline.all_written() && conn.pipeline.reply_mode == ReplyMode::All {
        let mut buffer = conn.pipeline.out.open();
        let before = buffer.len();
        write(conn, server, &mut buffer);
        let bytes = buffer.len() - before;
        if bytes > SMALL && !conn.pipeline.out.is_empty() && server.conns.is_full(conn, bytes) {
            buffer.truncate(before);
            Out::new(&mut buffer, false).error(errors::NO_ROOM_FOR_ANSWERS.as_bytes());
        }
        conn.pipeline.out.note_errors(spec, &buffer[before..]);
        conn.pipeline.out.close(buffer);
        return;
    }
    let mut buffer = BytesMut::new();
    write(conn, server, &mut buffer);
    // CLIENT REPLY OFF and SKIP have no reply, so none is left out for them.
    if !(buffer.is_empty() && spec.name == "client|reply") {
        conn.pipeline.written(spec, conn.state.resp3, buffer);
    }
}

/// An error of a request that was not even queued: a transaction will not take place.
pub fn refuse(conn: &mut Conn, server: &mut Server, wrong: CommandError) {
    if let Some(multi) = &mut conn.multi {
        multi.abort();
    }
    conn.error(wrong);
    server.stats.count_errors(&mut conn.pipeline.out);
}

/// Replies with a simple string.
pub fn reply_ok(conn: &mut Conn, server: &mut Server, spec: &'static Spec, text: &'static str) {
    reply(conn, server, spec, |_, _, buffer| Out::new(buffer, false).simple(text));
}

/// Writes the replies at the front of the queue whose answers have arrived.
pub fn write_answered(conn: &mut Conn, server: &mut Server) {
    if conn.pipeline.all_written() && conn.subscriber.bytes() == 0 {
        return;
    }
    conn.write_answered(server.options.output_bytes_max, |slot, output| {
        let rest = slot.write(|asked, status| info::text(asked, status, server), output);
        server.stats.count_errors(output);
        rest
    });
}

/// When a request must be answered. Those that wait for others have their own time besides.
fn deadline(server: &Server, now: Time, spec: &Spec, call: &Call) -> Mono {
    let usual = now.mono + server.options.deadline;
    let batch = match call {
        Call::Kv(batch) => batch,
        Call::Watch(watch) => return usual + Duration::from_millis(watch.wait_ms),
        _ => return usual,
    };
    match &batch.ops[..] {
        [(_, Op::Command(args)), ..] if spec.has(table::BLOCKING) => {
            match state::redis::patience_ms(args) {
                Some(0) => Mono(u64::MAX),
                Some(ms) => Mono(usual.0.saturating_add(ms.saturating_mul(MILLISECOND))),
                None => usual,
            }
        }
        _ => usual,
    }
}

/// Whether the next request may be traced.
fn may_trace(conn: &Conn, server: &Server) -> bool {
    conn.traced.is_some() || server.sampler.is_on()
}

/// Has the node trace request `seq`, which comes next, if it is to be.
fn trace(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    spec: &Spec,
    seq: u64,
    out: &mut Vec<FromConn>,
) {
    if spec.name == "underpin.trace|get" {
        return;
    }
    let context = match conn.traced {
        Some(requested) => {
            conn.traced = Some(requested).filter(|requested| requested.all);
            Some(requested.context)
        }
        None => server.sampler.draw(),
    };
    if let Some(context) = context {
        let command = Bytes::from(spec.name.replace('|', " ").to_ascii_uppercase());
        let (conn, protocol, came) = (conn.id, Protocol::Resp, now.mono);
        let begin = Begin { conn, seq, context, protocol, command, came };
        out.push(FromConn::Trace(Box::new(begin)));
    }
}
