//! The Redis protocol: it turns clients' bytes into requests to a node, and the node's answers into
//! bytes.
//!
//! [`Resp`] serves all of a node's connections. Each folder may use only those above it:
//!
//! | folder | responsibility |
//! | --- | --- |
//! | `table` | every command's name, arity, flags and handler, and how to add a command (`table/rows.rs`) |
//! | `reply` | the encoding of replies and errors |
//! | `conn` | the parts of one connection, such as its pipeline, transaction and subscriptions |
//! | `server` | what all connections share: memory limits, users, statistics, logs, the node that a Sentinel or Cluster client is sent to, and this node's role for that client |
//! | `commands` | one module for each family; a command receives only the parts that it uses |
//! | `dispatch` | parses, checks and runs requests, and handles their answers |
//!
//! This is the path of one `GET k`:
//!
//! 1. [`Gateway::receive`] passes the bytes to the connection's parser, which finds `[GET, k]`
//!    (`dispatch/input.rs`).
//! 2. The command is looked up in the table and checked (`dispatch/request.rs`).
//! 3. `state::redis` turns the arguments into `Op::Get(k)` (`dispatch/execute.rs`). If this node
//!    leads and has the row in memory, the reply is written at once (`dispatch/send.rs`).
//! 4. Otherwise the request takes a *slot* at the end of the connection's queue, and goes to the node
//!    with the slot's number.
//! 5. [`Gateway::answer`] puts the answer into that slot. Slots are written from the front, so replies
//!    keep the order of requests (`conn/pipeline.rs`).
//!
//! Behaviour and error texts are those of Redis 7.4. `docs/compat/redis.md` lists the differences,
//! and a randomized comparison with Redis checks that list. `commands.md` describes the commands
//! that Redis does not have.

mod commands;
mod conn;
mod dispatch;
mod options;
mod reply;
mod server;
mod slow_commands;
mod surroundings;
mod table;

use api::leader::{self, Leader};
use api::parsed::{ParseAhead, ParsedRead};
use api::trace::Context;
use api::{Answer, FromConn, Gateway, Push, Told, Unanswered};
use base::{ConnId, Time};
use bytes::BytesMut;
use conn::Conn;
use conn::trace::TraceRequest;
use dispatch::send::write_answered;
use dispatch::{input, request};
use reply::errors;
use server::shared::Server;
use server::{discovery, login, revocation, sentinel_events};
use wire::visitor::{Introduce, Visitor};

pub use options::{ClusterMode, CommandObserver, Discovery, Options, RuleCheck};
pub use server::access::check as check_commands_exist;
pub use slow_commands::{SlowCommand, SlowCommands};
pub use surroundings::{Addresses, CachePart, KeyCount, Member, ProcessUsage, Surroundings};

/// Whether a user may run a command in a database or bucket. `None` if there is no such command.
pub fn judge(
    user: &state::users::User,
    args: &[base::Bytes],
    bucket: &str,
) -> Option<Result<(), state::users::Denied>> {
    let spec = table::find(args).ok().filter(|spec| spec.takes(args.len()))?;
    Some(user.may(spec, args, bucket.as_bytes()))
}

/// All RESP connections of a node.
#[derive(Debug)]
pub struct Resp {
    server: Server,
}

impl Resp {
    /// A gateway without connections.
    pub fn new(options: Options) -> Resp {
        Resp { server: Server::new(options) }
    }
}

impl Introduce for Resp {
    fn introduce(&mut self, now: Time, conn: ConnId, visitor: Visitor) {
        self.server.with(conn, |server, conn| login::introduce(conn, server, now, visitor));
    }
}

impl Gateway for Resp {
    fn open(&mut self, now: Time, conn: ConnId, address: String) {
        self.server.started.get_or_insert(now.mono);
        self.server.stats.connections += 1;
        self.server.look_up();
        let mut new = Box::new(Conn::new(now, conn, address));
        login::set_initial_user(&mut new, &self.server);
        self.server.conns.by_id.insert(conn, Some(new));
    }

    fn trace(&mut self, conn: ConnId, context: Context) {
        if let Some(Some(conn)) = self.server.conns.by_id.get_mut(&conn) {
            conn.traced = Some(TraceRequest::all(context));
        }
    }

    fn connected_to(&mut self, conn: ConnId, local: String) {
        if let Some(Some(conn)) = self.server.conns.by_id.get_mut(&conn) {
            conn.local = local;
            conn.is_of_sentinel = discovery::is_of_sentinel(&self.server.options, conn);
        }
    }

    fn tend(&mut self, now: Time) {
        sentinel_events::announce(&mut self.server, now);
        let usage = self.server.usage();
        self.server.stats.measure_rates(now.mono, usage);
        if let Some(surroundings) = &self.server.options.surroundings {
            surroundings.count_errors(std::mem::take(&mut self.server.stats.unreported_errors));
        }
        let timeout = self.server.options.timeout.as_nanos() as u64;
        if timeout == 0 {
            return;
        }
        let conns = self.server.conns.by_id.values().filter_map(|conn| conn.as_deref());
        let silent = conns.filter(|conn| conn.idle_ns(now) > timeout);
        let silent: Vec<ConnId> = silent.map(|conn| conn.id).collect();
        silent.into_iter().for_each(|conn| self.server.conns.kill(conn));
    }

    fn review_rights(&mut self, now: Time, out: &mut Vec<FromConn>) {
        self.server.take_settings();
        request::review(&mut self.server, now, None, out);
    }

    fn receive(&mut self, now: Time, conn: ConnId, bytes: &[u8], out: &mut Vec<FromConn>) -> usize {
        self.receive_with(now, conn, (bytes, None), &mut leader::Absent, out)
    }

    fn parse_ahead(&self) -> Option<ParseAhead> {
        let options = &self.server.options;
        options.has_io_threads.then(|| input::parse_ahead(options.limits))
    }

    fn receive_with(
        &mut self,
        now: Time,
        conn: ConnId,
        input: (&[u8], Option<ParsedRead<'_>>),
        leader: &mut dyn Leader,
        out: &mut Vec<FromConn>,
    ) -> usize {
        request::review(&mut self.server, now, None, out);
        let all = input.0.len();
        self.server
            .with(conn, |server, conn| input::receive(conn, server, now, input, leader, out))
            .unwrap_or(all)
    }

    fn answer(&mut self, now: Time, answer: Answer, out: &mut Vec<FromConn>) {
        request::review(&mut self.server, now, Some((answer.conn, answer.seq)), out);
        self.server
            .with(answer.conn, |server, conn| request::answer(conn, server, now, answer, out));
    }

    fn push(&mut self, now: Time, push: Push) {
        self.server.look_up();
        if let Some(before) = self.server.unreviewed.get(&push.conn)
            && let Some(Some(conn)) = self.server.conns.by_id.get(&push.conn)
            && revocation::must_close(conn, &self.server, before)
        {
            return self.server.conns.kill(push.conn);
        }
        match &push.told {
            // The server's own events do not pass through the node, so a client has published it.
            Told::Channel(told)
                if !told.message.sharded
                    && state::keyspace::channel::is_event_channel(&told.message.channel) => {}
            Told::Channel(told) => {
                self.server.with(push.conn, |_, conn| conn.push_message(now, push.position, told));
            }
            Told::Changed(key) => {
                let after = push.position;
                self.server
                    .with(push.conn, |_, conn| conn.push_invalidation(now, after, key.as_ref()));
            }
            Told::Tree(told) => panic!("{told:?} is for a client of the coordination tree"),
        }
    }

    fn output(&mut self, conn: ConnId) -> Option<&mut BytesMut> {
        let mut taken = self.server.conns.by_id.get_mut(&conn)?.take()?;
        write_answered(&mut taken, &mut self.server);
        self.server.conns.count(&mut taken);
        Some(self.server.conns.by_id.get_mut(&conn)?.insert(taken).output())
    }

    fn touched(&mut self) -> Vec<ConnId> {
        let touched = std::mem::take(&mut self.server.conns.touched);
        for id in &touched {
            if let Some(Some(conn)) = self.server.conns.by_id.get_mut(id) {
                conn.touched = false;
            }
        }
        touched
    }

    fn closing(&self, conn: ConnId) -> bool {
        matches!(self.server.conns.by_id.get(&conn), Some(Some(conn)) if conn.pipeline.closing())
    }

    fn is_killed(&self, conn: ConnId) -> bool {
        matches!(self.server.conns.by_id.get(&conn), Some(Some(conn)) if conn.pipeline.is_killed())
    }

    fn is_blocked(&self, conn: ConnId) -> bool {
        matches!(self.server.conns.by_id.get(&conn), Some(Some(conn)) if conn.pipeline.is_blocked())
    }

    fn close(&mut self, conn: ConnId, out: &mut Vec<FromConn>) {
        if let Some(Some(gone)) = self.server.conns.by_id.swap_remove(&conn) {
            self.server.conns.partial_bytes -= gone.partial_bytes();
            self.server.conns.memory_bytes -= gone.counted;
            self.server.monitors.remove(&conn);
            self.server.unreviewed.remove(&conn);
            if let Some(book) = &self.server.options.policy.book {
                book.forget(conn);
            }
            self.server.options.policy.throttle.iter().for_each(|it| it.forget(conn));
            self.server.options.settings.iter().for_each(|it| it.forget(conn));
            out.push(FromConn::Close(conn));
        }
    }

    fn take_joined(&mut self) -> u64 {
        std::mem::take(&mut self.server.joined)
    }

    fn unanswered(&self, now: Time) -> Vec<Unanswered> {
        let conns = self.server.conns.by_id.values().filter_map(|conn| conn.as_deref());
        conns.filter_map(|conn| conn::unanswered::oldest(conn, now)).collect()
    }

    fn list_clients(&self, now: Time) -> String {
        let conns = self.server.conns.by_id.values().filter_map(|conn| conn.as_deref());
        let mut text = String::new();
        conns.filter(|it| !it.pipeline.closing()).for_each(|it| conn::describe(it, now, &mut text));
        text
    }

    fn kill(&mut self, conn: ConnId) {
        self.server.conns.kill(conn);
    }

    fn connections(&self) -> usize {
        self.server.conns.by_id.len()
    }

    fn full(&self) -> &'static [u8] {
        errors::FULL
    }
}
