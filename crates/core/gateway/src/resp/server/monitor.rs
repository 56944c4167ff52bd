//! Sends a line for every request of this node's clients to the connections that have run MONITOR.

use super::shared::Server;
use crate::resp::conn::Conn;
use crate::resp::table;
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, ConnId, Time};
use bytes::BytesMut;
use state::keyspace::spec::ADMIN;

/// Sends a line about a request to every monitoring connection.
pub fn broadcast(conn: &mut Conn, server: &mut Server, now: Time, args: &[Bytes]) {
    let Ok(spec) = table::find(args) else { return };
    if !conn.state.admitted || spec.has(ADMIN) || matches!(spec.name, "auth" | "hello") {
        return; // Nobody should read a password here.
    }
    let line = line(conn, now, args);
    let monitors: Vec<ConnId> = server.monitors.iter().copied().collect();
    for id in monitors {
        if id == conn.id {
            conn.push_monitor_line(now, line.clone());
        } else {
            server.with(id, |_, other| other.push_monitor_line(now, line.clone()));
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
