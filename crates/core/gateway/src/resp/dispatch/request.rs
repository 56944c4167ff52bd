//! The life of a request: it is looked up, checked, queued or executed, and completed by the node's
//! answer.
//!
//! A request that cannot run yet is *stalled*: the connection keeps it, reads no more input, and
//! runs it again after the next answer. The gateway has no timers, so a delay is a call that the
//! node answers after that time.
//!
//! Requests and answers are in one module because each leads to the other. An answer resumes a
//! stalled request, and a request can end another connection's blocked command, by CLIENT UNBLOCK
//! or because permissions have changed.

use super::admit::admit;
use super::execute::execute;
use super::send::{may_write_at_once, write_answer};
use super::send::{refuse, reply, reply_ok, send_and_retry, write_answered};
use crate::guard::sleep;
use crate::resp::commands::pause::Unblock;
use crate::resp::commands::transaction;
use crate::resp::conn::{Conn, runs};
use crate::resp::reply::errors;
use crate::resp::reply::format::Format;
use crate::resp::reply::slot::{Body, Slot};
use crate::resp::server::access::{self, Ready};
use crate::resp::server::shared::Server;
use crate::resp::server::{audit, discovery, quota, revocation};
use crate::resp::table::{self, Context, Run, Spec};
use api::leader::{self, Leader};
use api::{Answer, FromConn, Reply};
use base::key::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use base::{Bytes, ConnId, Failure, Mono, NotDone, Time};
use state::keyspace::denials;
use state::keyspace::sharded::{is_system, string_bytes_max};
use state::keyspace::spec::Group;
use state::kv::{self, Outcome};
use state::redis::args::is;
use std::time::Duration;
use wire::resp::Out;

/// New rules apply from the reply to ACL SETUSER on, so requests wait until this node has read
/// them. They wait no longer than this, because the node may be partitioned.
const FOR_USERS: Duration = Duration::from_secs(1);

/// Handles a whole request and begins to time it, for which its words may be taken.
pub fn timed_request(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    args: &mut Vec<Bytes>,
    cost: usize,
    leader: &mut dyn Leader,
    out: &mut Vec<FromConn>,
) {
    let seq = conn.pipeline.seq_next;
    request(conn, server, now, args, cost, leader, out);
    server.stats.count_errors(&mut conn.pipeline.out);
    // One that is kept comes here again.
    let Some(spec) = conn.accepted.take().filter(|_| conn.pipeline.stalled.is_none()) else {
        return;
    };
    if let Some(slot) = conn.pipeline.slots.back().filter(|slot| slot.seq >= seq && !slot.ready()) {
        conn.ongoing.sent(slot.seq, slot.spec, args, conn.state.bucket());
    }
    let words = server.slowlog.keep(args);
    let blocked = conn.pipeline.is_blocked();
    let works = |slot: &Slot| matches!(&slot.body, Body::Waiting(format) if !matches!(format, Format::Changes));
    match conn.pipeline.slots.back_mut() {
        Some(slot) if slot.seq >= seq && works(slot) && !blocked => {
            slot.timed = Some((now.mono, words))
        }
        _ => took(conn, server, now, spec, (now.mono, words)),
    }
}

/// A request that was timed is over.
fn took(
    conn: &Conn,
    server: &mut Server,
    now: Time,
    spec: &Spec,
    (since, words): (Mono, Vec<Bytes>),
) {
    let took_us = now.mono.since(since) / 1000;
    server.latency.note(now, spec, took_us);
    if let Some(observer) = &server.options.observer {
        observer.0(spec.group, took_us);
    }
    server.slowlog.note(conn, now, spec, words, took_us);
}

/// Handles a whole request, or keeps it until it can be handled.
fn request(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    args: &[Bytes],
    cost: usize,
    leader: &mut dyn Leader,
    out: &mut Vec<FromConn>,
) {
    if conn.pipeline.exceeds_bytes_in_flight(cost) {
        return conn.pipeline.stall(args, cost);
    }
    if is_http(args) {
        return conn.pipeline.kill();
    }
    let spec = match table::find(args) {
        Ok(spec) => spec,
        Err(wrong) => return refuse(conn, server, wrong),
    };
    conn.last = spec.name;
    if cost > KEY_BYTES_MAX && spec.name != "restore" {
        let allowed = word_bytes_max(spec, conn.state.db, server.options.value_bytes_max);
        let longest = args.iter().map(Bytes::len).max().unwrap_or(0);
        if longest > allowed {
            return refuse(
                conn,
                server,
                errors::too_large("value", longest as u64, allowed as u64),
            );
        }
    }
    if now.mono < server.users_due && !server.has_users() {
        let context = Context { now, db: conn.state.db, spec };
        return send_and_retry(conn, server, &context, sleep(1), args, cost, out);
    }
    if !server.unreviewed.is_empty() {
        // Before this request can wake a blocked client that has just lost its right.
        review(server, now, None, out);
        if access::is_deleted(conn, server) {
            return conn.pipeline.kill();
        }
    }
    if let Err(wrong) = admit(conn, server, now, spec, args) {
        if spec.name == "exec" {
            conn.multi = None;
            conn.watch.clear();
            return refuse(conn, server, errors::exec_abort(&wrong));
        }
        let watches = matches!(spec.name, "watch" | "underpin.guard") && conn.multi.is_none();
        if watches && args.iter().any(|key| key.len() > KEY_BYTES_MAX) {
            conn.watch.fail();
        }
        return refuse(conn, server, wrong);
    }
    let sealed;
    let args = match access::ready(conn, server, spec, args) {
        Ok(Ready::Now) => args,
        Ok(Ready::As(instead)) => {
            sealed = instead;
            &sealed
        }
        Ok(Ready::Later) => {
            let context = Context { now, db: conn.state.db, spec };
            let pause = server.guard.pause(conn.id);
            return send_and_retry(conn, server, &context, pause, args, cost, out);
        }
        Err(wrong) => return refuse(conn, server, wrong),
    };
    match quota::delay_ms(conn, server, now, spec, args, cost) {
        Ok(None) => {}
        Ok(Some(ms)) => {
            let context = Context { now, db: conn.state.db, spec };
            return send_and_retry(conn, server, &context, sleep(ms), args, cost, out);
        }
        Err(wrong) => return refuse(conn, server, wrong),
    }
    conn.accepted = Some(spec);
    let hides_secrets = access::hides_secrets(conn, server, spec);
    match &conn.multi {
        _ if conn.origin.is_dry_run() && spec.name != "quit" => reply_ok(conn, server, spec, "OK"),
        Some(_) if !matches!(spec.run, Run::Flow(_)) => queue(conn, server, spec, args, cost),
        None if hides_secrets => reply(conn, server, spec, |_, server, buffer| {
            Out::new(buffer, false).bulk(&access::users_without_secrets(server));
        }),
        _ => {
            let context = Context { now, db: conn.state.db, spec };
            if let Some(Unblock { id, error }) =
                execute(conn, server, &context, args, cost, leader, out)
            {
                let unblocked = server.with(id, |_, other| unblock(other, error, out));
                reply(conn, server, spec, |conn, _, buffer| {
                    Out::new(buffer, conn.state.resp3).integer(i64::from(unblocked == Some(true)));
                });
            }
        }
    }
}

/// Adds a command to the connection's transaction.
fn queue(conn: &mut Conn, server: &mut Server, spec: &'static Spec, args: &[Bytes], cost: usize) {
    if server.conns.is_crowded(conn, cost) {
        return refuse(conn, server, errors::NO_ROOM);
    }
    let Some(multi) = &mut conn.multi else { return };
    match transaction::queue(multi, server.options.limits.request_bytes_max, spec, args, cost) {
        Ok(()) => reply_ok(conn, server, spec, "QUEUED"),
        Err(wrong) => refuse(conn, server, wrong),
    }
}

/// Handles the node's answer, which may be for a run of several commands.
pub fn answer(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    mut answer: Answer,
    out: &mut Vec<FromConn>,
) {
    conn.watch.missing.answered(&mut answer);
    if let Some((_, error)) =
        conn.pipeline.unblocked.take_if(|(seq, _)| *seq == answer.seq && !answer.more)
        && let Ok(reply) = &mut answer.result
    {
        reply_to_unblocked(reply, error);
    }
    let Some(at) = conn.pipeline.slot_of(answer.seq) else { return };
    conn.pipeline.has_unknown_outcome |= matches!(answer.result, Err(Failure::Unknown));
    let Answer { conn: id, seq, more, .. } = answer;
    let commands = std::mem::take(&mut conn.pipeline.slots[at].run);
    if commands == 0 {
        return answer_command(conn, server, now, answer, out);
    }
    let is_next = at == 0 && may_write_at_once(conn, server, api::weight(&answer.result));
    match answer.result {
        Ok(Reply::Kv(Outcome::Answers(answers))) if is_next && answers.len() == commands => {
            answers.into_iter().for_each(|answer| complete_first(conn, server, now, answer));
            resume(conn, server, now, out);
        }
        result => {
            for (seq, result) in (seq..).zip(runs::split(result, commands)) {
                answer_command(conn, server, now, Answer { conn: id, seq, more, result }, out);
            }
        }
    }
}

/// Completes the command of a run that is next to be written, without keeping its answer.
fn complete_first(conn: &mut Conn, server: &mut Server, now: Time, answer: kv::Answer) {
    let slot = conn.pipeline.slots.pop_front().expect("each command of a run has a slot");
    let Slot { seq, spec, resp3, silent, cost, order, body, timed, .. } = slot;
    let Body::Waiting(Format::Kv(shape)) = body else { unreachable!("a run is answered once") };
    server.stats.count_lookup(spec, &answer);
    if !silent {
        write_answer(conn, server, now, (spec, resp3), (answer, shape));
    }
    if let Some(timed) = timed {
        took(conn, server, now, spec, timed);
    }
    conn.pipeline.settle(seq, cost, order);
}

fn answer_command(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    answer: Answer,
    out: &mut Vec<FromConn>,
) {
    let Some(at) = conn.pipeline.slot_of(answer.seq) else { return };
    if let Ok(Reply::Kv(Outcome::Answers(answers))) = &answer.result
        && let Some(first) = answers.first()
    {
        server.stats.count_lookup(conn.pipeline.slots[at].spec, first);
    }
    let slot = &conn.pipeline.slots[at];
    if (slot.spec.group == Group::Scripting || matches!(slot.body, Body::Waiting(Format::Exec(_))))
        && let Ok(Reply::Kv(Outcome::Answers(answers))) = &answer.result
    {
        denials::reported(answers).for_each(|it| audit::denied_in_script(conn, server, now, &it));
    }
    if matches!(answer.result, Err(Failure::NotDone(NotDone::Stopping)))
        && discovery::must_close_at_stop(&server.options, conn)
    {
        conn.pipeline.quit_before(at);
    }
    let bytes = api::weight(&answer.result);
    if !conn.pipeline.slots[at].silent {
        quota::count_output(conn, now, bytes);
    }
    let full = server.conns.is_full(conn, bytes);
    let (seq, keys_bytes_max) = (answer.seq, server.options.keys_bytes_max);
    let Some(done) = conn.store_answer(at, answer, full, keys_bytes_max, out) else { return };
    if let Some(timed) = done.timed {
        took(conn, server, now, done.spec, timed);
    }
    if done.changed_users {
        server.users_changed();
        server.users_due = now.mono + FOR_USERS;
    }
    conn.ongoing.answered(seq);
    conn.pipeline.settle(seq, done.cost, done.order);
    if let Some(wrong) = done.stalled_error {
        (conn.pipeline.stalled, conn.partial_scan) = (None, None);
        refuse(conn, server, wrong);
    }
    resume(conn, server, now, out);
}

/// After an answer: writes what can be written, and handles the request that waited.
fn resume(conn: &mut Conn, server: &mut Server, now: Time, out: &mut Vec<FromConn>) {
    write_answered(conn, server);
    if conn.pipeline.barrier.is_none()
        && let Some((mut args, cost)) = conn.pipeline.stalled.take()
    {
        timed_request(conn, server, now, &mut args, cost, &mut leader::Absent, out);
        if conn.pipeline.stalled.is_none() {
            conn.partial_scan = None;
        }
    }
}

/// Asks the node to time out a blocked command. Returns whether there was one. Only the node can
/// answer it, since it may have taken an element just now.
fn unblock(conn: &mut Conn, error: bool, out: &mut Vec<FromConn>) -> bool {
    let pipeline = &mut conn.pipeline;
    let is_blocked = pipeline.is_blocked() && pipeline.unblocked.is_none();
    let Some(seq) = pipeline.barrier.filter(|_| is_blocked) else { return false };
    pipeline.unblocked = Some((seq, error));
    out.push(FromConn::Unblock(conn.id, seq));
    true
}

/// An unblocked command that has taken nothing gets null, or an error if that was asked for.
fn reply_to_unblocked(reply: &mut Reply, error: bool) {
    if *reply == Reply::Done {
        *reply = Reply::Kv(Outcome::Answers(vec![kv::Answer::NilList]));
    }
    if error
        && let Reply::Kv(Outcome::Answers(answers)) = reply
        && let Some(timeout @ (kv::Answer::NilList | kv::Answer::Nil)) = answers.first_mut()
    {
        let text = Bytes::from_static(b"UNBLOCKED client unblocked via CLIENT UNBLOCK");
        *timeout = kv::Answer::Error(text);
    }
}

/// Reviews the connections whose users have changed. `answered` names a request whose answer has
/// just arrived: if that took an element, it is delivered, because it would be lost otherwise.
pub fn review(
    server: &mut Server,
    now: Time,
    answered: Option<(ConnId, u64)>,
    out: &mut Vec<FromConn>,
) {
    server.look_up();
    if server.unreviewed.is_empty() {
        return;
    }
    for (id, before) in std::mem::take(&mut server.unreviewed) {
        let answered = answered.filter(|(of, _)| *of == id).map(|(_, seq)| seq);
        let reviewed = server.with(id, |server, conn| {
            if revocation::must_close(conn, server, &before) {
                return conn.pipeline.kill();
            }
            if !conn.watch.is_empty() && revocation::has_lost_keys(conn, server, &before) {
                conn.watch.fail();
            }
            cancel_denied(conn, server, now, answered, out);
        });
        // A connection that is being worked on right now is reviewed after that.
        if reviewed.is_none() && server.conns.by_id.contains_key(&id) {
            server.unreviewed.insert(id, before);
        }
    }
}

fn cancel_denied(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    answered: Option<u64>,
    out: &mut Vec<FromConn>,
) {
    for (seq, denied) in revocation::denied_requests(conn, server, answered) {
        server.denied(conn, now, &denied);
        out.push(FromConn::Cancel(conn.id, seq));
        let error = kv::Answer::Error(errors::refusal(&denied).into_bytes());
        let result = Ok(Reply::Kv(Outcome::Answers(vec![error])));
        answer(conn, server, now, Answer { conn: conn.id, seq, more: false, result }, out);
    }
}

/// The longest word of a command. Only strings may have more than an element of a collection, and the
/// node checks whether the cluster version allows that.
fn word_bytes_max(spec: &Spec, db: kv::Bucket, configured: usize) -> usize {
    let takes_string = spec.group == Group::Strings && spec.name != "msetex"
        || matches!(spec.name, "underpin.cas" | "eval" | "evalsha" | "fcall");
    let most = if takes_string { string_bytes_max(db) } else { VALUE_BYTES_MAX };
    if is_system(db) { most } else { most.min(configured).max(KEY_BYTES_MAX) }
}

/// Whether this is no request but a line that every request of a web page begins with. A browser may be
/// led to send such requests here, with commands in them; it must not be obeyed.
fn is_http(args: &[Bytes]) -> bool {
    args.first().is_some_and(|word| is(word, "post") || is(word, "host:"))
}
