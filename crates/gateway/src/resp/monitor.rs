//! MONITOR: a line for every request of this node's clients.

use super::Resp;
use super::conn::Conn;
use super::local::answer;
use super::table::{self, Context};
use api::FromConn;
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, ConnId, Time};
use bytes::BytesMut;
use state::redis::table::ADMIN;

/// MONITOR
pub(super) fn monitor(
    conn: &mut Conn,
    resp: &mut Resp,
    context: &Context,
    _: &[Bytes],
    _: usize,
    _: &mut Vec<FromConn>,
) {
    resp.monitors.insert(conn.id);
    conn.reply(resp, context.spec, |conn, _, buffer| answer(conn, buffer, Ok("OK")));
}

/// Tells those who monitor of a request.
pub(super) fn tell(conn: &mut Conn, resp: &mut Resp, now: Time, args: &[Bytes]) {
    let Ok(spec) = table::find(args) else { return };
    if !conn.state.known || spec.has(ADMIN) || matches!(spec.name, "auth" | "hello") {
        return; // Nobody should read a password here.
    }
    let line = line(conn, now, args);
    let monitors: Vec<ConnId> = resp.monitors.iter().copied().collect();
    for id in monitors {
        if id == conn.id {
            conn.hear_line(now, line.clone());
        } else {
            resp.with(id, |_, other| other.hear_line(now, line.clone()));
        }
    }
}

fn line(conn: &Conn, now: Time, args: &[Bytes]) -> BytesMut {
    let (seconds, micros) = (now.wall.0 / SECOND, now.wall.0 % SECOND / (MILLISECOND / 1000));
    let mut line = format!("+{seconds}.{micros:06} [{} {}]", conn.state.db.0, conn.address);
    for arg in args {
        line.push_str(" \"");
        quote(arg, &mut line);
        line.push('"');
    }
    line.push_str("\r\n");
    BytesMut::from(line.as_bytes())
}

/// Bytes as Redis shows them between quotation marks.
fn quote(bytes: &[u8], text: &mut String) {
    for byte in bytes {
        match byte {
            b'\\' | b'"' => text.extend(['\\', char::from(*byte)]),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            7 => text.push_str("\\a"),
            8 => text.push_str("\\b"),
            b' '..=b'~' => text.push(char::from(*byte)),
            _ => text.push_str(&format!("\\x{byte:02x}")),
        }
    }
}
