//! Answers and events as bytes.

use state::tree::acl::{Acl, Id};
use state::tree::query::{Found, Notice};
use state::tree::{Done, Error, Form, Op, Owner, Stat};
use wire::zookeeper::jute::Writer;
use wire::zookeeper::op;

/// Begins the answer to request `xid`. After an error there is nothing more to say.
pub fn header(out: &mut Vec<u8>, xid: i32, zxid: i64, error: i32) -> Writer<'_> {
    let mut frame = Writer::frame(out);
    frame.int(xid);
    frame.long(zxid);
    frame.int(error);
    frame
}

/// Whether an answer that begins with such a header has an error.
pub fn is_error(answer: &[u8]) -> bool {
    // The frame's length, the xid and the zxid come first.
    answer.get(16..20).is_some_and(|code| code != [0; 4])
}

/// An event of a watch.
pub fn event(out: &mut Vec<u8>, notice: &Notice) {
    const CONNECTED: i32 = 3;
    let mut frame = header(out, -1, -1, 0);
    frame.int(notice.what as i32);
    frame.int(CONNECTED);
    frame.string(&notice.path);
}

/// What an operation by itself did.
pub fn done(frame: &mut Writer, done: &Done) {
    match done {
        Done::Created(path, at) => {
            frame.string(path);
            at.iter().for_each(|at| stat(frame, at));
        }
        Done::Set(at) => stat(frame, at),
        Done::Nothing | Done::Joined { .. } | Done::Multi(_) => {}
    }
}

/// What a transaction of operations with these codes did.
pub fn multi(frame: &mut Writer, codes: &[i32], results: &[Result<Done, Option<Error>>]) {
    for (code, result) in codes.iter().zip(results) {
        match result {
            Ok(did) => {
                item(frame, *code, 0);
                done(frame, did);
            }
            Err(error) => failed(frame, error.map_or(0, |error| error as i32)),
        }
    }
    end(frame);
}

/// How an operation is called in a transaction's answer.
pub fn code(of: &Op) -> i32 {
    match of {
        Op::Create { form: Form::Plain, .. } => op::CREATE,
        Op::Create { .. } => op::CREATE2,
        Op::Delete { .. } => op::DELETE,
        Op::SetData { .. } => op::SET_DATA,
        Op::SetAcl { .. } => op::SET_ACL,
        Op::Check { .. } => op::CHECK,
        Op::Number { .. } => op::NUMBER,
    }
}

/// What a read found.
pub fn found(frame: &mut Writer, found: &Found) {
    match found {
        Found::Stat(at) => stat(frame, at),
        Found::Data(data, at) => {
            frame.buffer(data.as_deref());
            stat(frame, at);
        }
        Found::Acls(acls, at) => {
            frame.list(acls, acl);
            stat(frame, at);
        }
        Found::Owner(owner) => {
            let (mode, ttl_ms) = match *owner {
                Owner::Nobody => (0, -1),
                Owner::Session(_) => (1, -1),
                Owner::Children => (4, -1),
                Owner::Time(ttl_ms) => (5, ttl_ms as i64),
            };
            frame.int(mode);
            frame.long(ttl_ms);
        }
        Found::Names(names, at) => {
            frame.list(names, |frame, name| frame.string(name));
            at.iter().for_each(|at| stat(frame, at));
        }
        Found::Count(count) => frame.int(*count as i32),
        Found::Paths(paths) => frame.list(paths, |frame, path| frame.string(path)),
        Found::Multi(all) => {
            for one in all {
                match one {
                    Ok(one) => {
                        let is_data = matches!(one, Found::Data(..));
                        item(frame, if is_data { op::GET_DATA } else { op::GET_CHILDREN }, 0);
                        self::found(frame, one);
                    }
                    Err(error) => failed(frame, *error as i32),
                }
            }
            end(frame);
        }
        Found::Nothing => {}
    }
}

/// Who a connection is taken for.
pub fn ids(frame: &mut Writer, ids: &[Id]) {
    frame.list(ids, |frame, id| {
        frame.string(&id.scheme);
        // Of a password's hash only the user is told.
        let user = id.id.split_once(':').filter(|_| id.scheme == "digest");
        frame.string(user.map_or(&id.id, |(user, _)| user));
    });
}

fn item(frame: &mut Writer, code: i32, error: i32) {
    frame.int(code);
    frame.bool(false);
    frame.int(error);
}

fn failed(frame: &mut Writer, error: i32) {
    item(frame, op::ERROR, error);
    frame.int(error);
}

fn end(frame: &mut Writer) {
    frame.int(-1);
    frame.bool(true);
    frame.int(-1);
}

fn acl(frame: &mut Writer, acl: &Acl) {
    frame.int(acl.perms as i32);
    frame.string(&acl.id.scheme);
    frame.string(&acl.id.id);
}

fn stat(frame: &mut Writer, stat: &Stat) {
    for long in [stat.czxid, stat.mzxid, stat.ctime_ms, stat.mtime_ms] {
        frame.long(long as i64);
    }
    [stat.version, stat.cversion, stat.aversion].into_iter().for_each(|int| frame.int(int));
    frame.long(stat.ephemeral_owner as i64);
    frame.int(stat.data_length as i32);
    frame.int(stat.num_children as i32);
    frame.long(stat.pzxid as i64);
}
