//! Logins: the user that a new connection starts as, and the record of each attempt.

use super::acl_log::{self, Refused};
use super::audit;
use super::shared::Server;
use crate::guard::is_locked;
use crate::resp::conn::Conn;
use crate::resp::conn::origin::Origin;
use base::Time;
use state::users::DEFAULT;
use wire::visitor::Visitor;

/// Notes who the client is, and logs it in if its certificate names a user.
pub fn introduce(conn: &mut Conn, server: &Server, now: Time, visitor: Visitor) {
    if visitor.user.is_some() && !server.guard.knows() {
        // A client that is here before the users are known comes again, which it would not after NOAUTH.
        return conn.pipeline.kill();
    }
    conn.address = visitor.address.to_string();
    conn.usage.is_counted_elsewhere = visitor.http || visitor.incarnation.is_some();
    conn.origin = Origin {
        anonymous: visitor.anonymous,
        http: visitor.http,
        certified: visitor.user,
        incarnation: visitor.incarnation,
        preface: visitor.preface,
        awaited: false,
        rehearsal: visitor.rehearsal,
        background: visitor.background,
    };
    set_initial_user(conn, server);
    if let Some(name) = &conn.origin.certified {
        audit::login(conn, server, now, name, conn.state.authenticated);
    }
}

/// Sets the user that a connection has before it logs in.
pub fn set_initial_user(conn: &mut Conn, server: &Server) {
    let user = conn.origin.certified.as_ref().and_then(|name| server.guard.user(name));
    // A service has judged its own login, and SQL runs the programs of a locked definer.
    let is_of_service = conn.origin.incarnation.is_some() && !conn.origin.http;
    match user.filter(|user| {
        conn.origin.incarnation.is_none_or(|incarnation| incarnation == user.incarnation)
    }) {
        Some(user) if user.on && (is_of_service || !is_locked(user)) => {
            conn.state.log_in(&user.name, user.incarnation);
        }
        _ => conn.state.admitted = server.guard.is_open(DEFAULT, conn.origin.anonymous),
    }
}

/// Records an attempt in the audit log, and a failed one in ACL LOG too.
pub fn record(conn: &Conn, server: &mut Server, now: Time, name: &[u8], right: bool) {
    if !right {
        let context = acl_log::context(conn);
        server.note_refusal(
            conn,
            now,
            Refused { reason: "auth", context, user: name, object: b"AUTH" },
        );
    }
    audit::login(conn, server, now, name, right);
}
