//! Parses a connection's input into requests, as far as its limits allow.
//!
//! A connection stops consuming input while it has too many requests or request bytes waiting for
//! the node. It then keeps at most one complete request. It never waits for its client to read:
//! many clients write a whole pipeline first, and both sides would wait forever.

use super::request::timed_request;
use super::send::{refuse, write_answered};
use crate::resp::conn::{Conn, seconds_since};
use crate::resp::reply::errors;
use crate::resp::server::shared::Server;
use crate::resp::server::{audit, monitor};
use api::FromConn;
use api::leader::Leader;
use api::parsed::{ParseAhead, ParsedRead};
use base::Time;
use wire::resp::{Limits, Parser, Step};

/// Seconds without a byte after which a request that is not whole is the first to be given up.
const SILENCE_S: u64 = 10;

/// How much of a read is parsed ahead. The arguments take memory that no limit counts.
const AHEAD_BYTES_MAX: usize = 8 << 10;
const AHEAD_ARGS_MAX: usize = 64;

/// The parser of an I/O thread. It accepts nothing that `limits` refuse.
pub fn parse_ahead(limits: Limits) -> ParseAhead {
    let limits = Limits { args_max: limits.args_max.min(AHEAD_ARGS_MAX), ..limits };
    let mut parser = Parser::default();
    Box::new(move |bytes, parsed| {
        let mut rest = &bytes[..bytes.len().min(AHEAD_BYTES_MAX)];
        while let Some(length) = parser.next_if_whole(rest, &limits) {
            parsed.push(length, parser.args());
            rest = &rest[length..];
        }
    })
}

/// Consumes what it may of `bytes`, whose first requests may have been parsed ahead.
pub fn receive(
    conn: &mut Conn,
    server: &mut Server,
    now: Time,
    (bytes, mut ahead): (&[u8], Option<ParsedRead<'_>>),
    leader: &mut dyn Leader,
    out: &mut Vec<FromConn>,
) -> usize {
    if conn.pipeline.closing {
        return bytes.len();
    }
    (conn.used, conn.pipeline.run) = (now.mono, None);
    write_answered(conn, server);
    let mut rest = bytes;
    while may_consume(conn, server) && !rest.is_empty() {
        let before = conn.parser.held();
        let step = next_step(conn, &mut rest, &mut ahead, &server.options.limits);
        server.conns.partial_bytes = server.conns.partial_bytes + conn.parser.held() - before;
        if !matches!(step, Step::More) {
            conn.origin.asked();
        }
        match step {
            Step::More => limit_partial_requests(conn, server, now),
            Step::Request(cost) => {
                server.stats.commands += 1;
                conn.usage.is_charged = false;
                let mut args = std::mem::take(conn.parser.args());
                if !server.monitors.is_empty() {
                    monitor::broadcast(conn, server, now, &args);
                }
                if server.options.policy.audit {
                    audit::record(conn, server, now, &args);
                }
                timed_request(conn, server, now, &mut args, cost, leader, out);
                args.clear();
                *conn.parser.args() = args;
            }
            Step::TooLarge { what, seen, allowed } => {
                refuse(conn, server, errors::too_large(what, seen, allowed));
            }
            Step::GivenUp => refuse(conn, server, errors::NO_ROOM),
            Step::Broken(broken) => {
                conn.error(broken.text());
                server.stats.count_errors(&mut conn.pipeline.out);
                conn.pipeline.closing = true;
            }
        }
    }
    if conn.pipeline.closing { bytes.len() } else { bytes.len() - rest.len() }
}

/// Parses on. Once the connection's own parser has taken any bytes, `ahead` no longer matches them.
fn next_step(
    conn: &mut Conn,
    rest: &mut &[u8],
    ahead: &mut Option<ParsedRead<'_>>,
    limits: &Limits,
) -> Step {
    if let Some(parsed) = ahead
        && conn.state.admitted
        && let Some(args) = conn.parser.begin_request()
        && let Some(length) = parsed.take(args)
    {
        *rest = &rest[length..];
        return Step::Request(length);
    }
    *ahead = None;
    conn.parser.next(rest, conn.state.admitted, limits)
}

/// Whether it may take more input. It may wait for answers of the node, which come in any case and
/// let it go on; never for the client to read, which may do so only once all is written.
fn may_consume(conn: &Conn, server: &Server) -> bool {
    !conn.pipeline.closing
        && !conn.origin.awaited
        && conn.pipeline.has_room()
        && (conn.pipeline.is_all_answered() || !server.conns.is_crowded(conn, 0))
}

/// If incomplete requests use too much memory, drops one: that of the connection that has been
/// silent longest, if that is long enough, or else this one.
fn limit_partial_requests(conn: &mut Conn, server: &mut Server, now: Time) {
    if server.conns.partial_bytes <= server.options.partial_bytes_max {
        return;
    }
    let silent = server
        .conns
        .others()
        .filter(|other| other.parser.held() > 0 && seconds_since(now, other.used) >= SILENCE_S)
        .min_by_key(|other| other.used);
    match silent {
        Some(other) => {
            let freed = other.drop_partial_request();
            other.counted -= freed;
            server.conns.partial_bytes -= freed;
            server.conns.memory_bytes -= freed;
        }
        None => server.conns.partial_bytes -= conn.drop_partial_request(),
    }
}
