//! Keeps a Redis connection within its user's quota.
//!
//! A connection beyond the limit gets an error. A request beyond a rate is delayed, since Redis'
//! clients do not retry. Commands that need no login are free, and a connection counts as `default`
//! only once it runs another one, because it may be about to log in.

use super::access;
use super::shared::Server;
use crate::quota::Limit;
use crate::resp::conn::Conn;
use crate::resp::reply::errors::CommandError;
use crate::resp::table::{NO_AUTH, Spec};
use base::time::MILLISECOND;
use base::{Bytes, Mono, Time};

/// A delayed request looks this often whether its quota has changed.
const LOOK_MS: u64 = 500;

/// Counts a request of `bytes`. Returns the milliseconds after which to ask again, if it must wait.
#[inline]
pub fn delay_ms(
    conn: &mut Conn,
    server: &Server,
    now: Time,
    spec: &Spec,
    args: &[Bytes],
    bytes: usize,
) -> Result<Option<u64>, CommandError> {
    if spec.has(NO_AUTH) {
        return count_login(conn, server, spec, args).map(|()| None);
    }
    take_seat(conn, server, conn.state.incarnation)?;
    let usage = &mut conn.usage;
    let Some(seat) = usage.seat.as_ref().filter(|seat| seat.is_limited()) else { return Ok(None) };
    if !std::mem::replace(&mut usage.is_charged, true) {
        let wait = seat.charge_request(now.wall, bytes);
        usage.due = Mono(now.mono.0.saturating_add(wait.as_nanos() as u64));
    }
    let wait_ms = usage.due.0.saturating_sub(now.mono.0).div_ceil(MILLISECOND);
    Ok((wait_ms > 0).then_some(wait_ms.min(LOOK_MS)))
}

/// Counts the bytes of a reply. The next request waits for them.
#[inline]
pub fn count_output(conn: &Conn, now: Time, bytes: usize) {
    if let Some(seat) = conn.usage.seat.as_ref().filter(|seat| seat.is_limited()) {
        seat.charge(now.wall, Limit::Bytes, bytes as u64);
    }
}

/// Refuses a right login if its user has no room for another connection.
fn count_login(
    conn: &mut Conn,
    server: &Server,
    spec: &Spec,
    args: &[Bytes],
) -> Result<(), CommandError> {
    let login = matches!(spec.name, "auth" | "hello").then(|| access::credentials(args)).flatten();
    match login {
        Some((user, password))
            if server.guard.is_right(&user, &password, conn.origin.anonymous) =>
        {
            // HTTP has counted only the login of its preface.
            conn.usage.is_counted_elsewhere &= conn.origin.awaited;
            take_seat(conn, server, server.guard.incarnation(&user))
        }
        _ => Ok(()),
    }
}

#[inline]
fn take_seat(conn: &mut Conn, server: &Server, incarnation: u64) -> Result<(), CommandError> {
    let usage = &mut conn.usage;
    if usage.seat.as_ref().is_some_and(|seat| seat.incarnation == incarnation)
        || usage.is_counted_elsewhere
    {
        return Ok(());
    }
    let Some(book) = &server.options.policy.book else { return Ok(()) };
    usage.seat = Some(book.connect(incarnation).map_err(|exceeded| {
        let most = exceeded.value;
        format!("ERR max number of clients reached: the user's quota is {most} connections")
    })?);
    Ok(())
}
