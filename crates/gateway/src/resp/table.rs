//! The commands: those on keys, which `state::redis` has, and those about connections, the server
//! and the cluster. COMMAND and its subcommands show the same table.

use super::conn::Conn;
use super::errors::{Wrong, quotable};
use super::rows::MORE;
use super::slot::Want;
use super::{
    Resp, buckets, channels, client, command, config, copy, fenced, ids, levels, local, members,
    multi, once, recover, shards, status, walk, watching,
};
use api::{Call, FromConn};
use base::time::MILLISECOND;
use base::{Bytes, Time};
use bytes::BytesMut;
use state::kv::Bucket;
use state::redis::table::{
    ADMIN, ALLOW_BUSY, COMMANDS as KEYED, CONNECTION, DENY_OOM, FAST, Group, LOADING, NO_SCRIPT,
    SKIP_SLOWLOG, STALE, place,
};
pub(super) use state::redis::table::{BLOCKING, NO_AUTH, PUBSUB, READ, WRITE};
use state::redis::{self, Plan};

/// A command.
pub(super) type Spec = state::redis::table::Spec<Run>;

/// What a command's meaning may depend on.
pub(super) struct Context {
    pub(super) now: Time,
    pub(super) db: Bucket,
    pub(super) spec: &'static Spec,
}

impl Context {
    /// The same for commands on keys.
    pub(super) fn of_keys(&self) -> redis::Context {
        let now_ms = (self.now.wall.0 / MILLISECOND) as i64;
        redis::Context { now_ms, db: self.db, name: self.spec.name }
    }
}

pub(super) type LocalFn = fn(&mut Conn, &mut Resp, Time, &[Bytes], &mut BytesMut);
type CallFn = fn(&mut Conn, &mut Resp, &Context, &[Bytes]) -> Result<(Call, Want), Wrong>;
type FlowFn = fn(&mut Conn, &mut Resp, &Context, &[Bytes], usize, &mut Vec<FromConn>);

/// What a command is made of.
#[derive(Clone, Copy, Debug)]
pub(super) enum Run {
    /// An operation of the key-value service; may be part of a transaction.
    Op(fn(&redis::Context, &[Bytes]) -> Plan),
    /// A command that the shard's leader runs; may be part of a transaction.
    Data,
    /// Another call of the node; can't be part of a transaction.
    Call(CallFn),
    /// Answered by the connection; in a transaction, when that is executed.
    Local(LocalFn),
    /// Changes how the connection goes on; never queued in a transaction.
    Flow(FlowFn),
}

/// The command of that name, in letters of any case.
pub(super) fn command(name: &[u8]) -> Option<&'static Spec> {
    let mut at = place(name);
    while let Some(number) = PLACES[at].checked_sub(1) {
        let spec = &COMMANDS[number as usize];
        if name.eq_ignore_ascii_case(spec.name.as_bytes()) && !spec.has(CHILD) {
            return Some(spec);
        }
        at = (at + 1) % PLACES.len();
    }
    None
}

/// Where a command stands in [`COMMANDS`]; beyond their end if it is none of them.
pub(super) fn number(spec: &Spec) -> usize {
    std::ptr::from_ref(spec).addr().wrapping_sub(COMMANDS.as_ptr().addr()) / size_of::<Spec>()
}

/// The commands by the hashes of their names: each one's number and one, at its [`place`] or the next
/// free one.
static PLACES: [u16; 1024] = {
    let mut places = [0; 1024];
    let mut number = 0;
    while number < ALL.len() {
        let mut at = place(ALL[number].name.as_bytes());
        while places[at] != 0 {
            at = (at + 1) % places.len();
        }
        number += 1;
        places[at] = number as u16;
    }
    places
};

/// It has subcommands, which stand behind it.
const FAMILY: u32 = 1 << 31;
/// It is a subcommand.
const CHILD: u32 = 1 << 30;

/// All commands, in order of their names.
pub(super) static COMMANDS: &[Spec] = &ALL;

static ALL: [Spec; OWN.len() + MORE.len() + KEYED.len()] = {
    let mut all = [NONE; OWN.len() + MORE.len() + KEYED.len()];
    let mut count = 0;
    while count < all.len() {
        let spec = if count < OWN.len() {
            OWN[count]
        } else if count < OWN.len() + MORE.len() {
            MORE[count - OWN.len()]
        } else {
            of_keys(&KEYED[count - OWN.len() - MORE.len()])
        };
        let mut at = count;
        while at > 0 && is_before(spec.name.as_bytes(), all[at - 1].name.as_bytes()) {
            all[at] = all[at - 1];
            at -= 1;
        }
        all[at] = spec;
        count += 1;
    }
    let (mut family, mut at) = (0, 1);
    while at < all.len() {
        if is_child(all[at].name.as_bytes(), all[family].name.as_bytes()) {
            all[family].flags |= FAMILY;
            all[at].flags |= CHILD;
        } else {
            family = at;
        }
        at += 1;
    }
    all
};

const fn of_keys(spec: &redis::table::Spec<redis::table::Run>) -> Spec {
    let run = match spec.run {
        redis::table::Run::Plain(plan) => Run::Op(plan),
        redis::table::Run::Data(_) => Run::Data,
    };
    Spec {
        name: spec.name,
        arity: spec.arity,
        flags: spec.flags,
        keys: spec.keys,
        group: spec.group,
        since: spec.since,
        summary: spec.summary,
        run,
    }
}

const fn is_before(a: &[u8], b: &[u8]) -> bool {
    let mut at = 0;
    while at < a.len() && at < b.len() && a[at] == b[at] {
        at += 1;
    }
    at < b.len() && (at == a.len() || a[at] < b[at])
}

/// Whether `child` is `family`, a bar, and something.
const fn is_child(child: &[u8], family: &[u8]) -> bool {
    let mut at = 0;
    while at < family.len() {
        if at >= child.len() || child[at] != family[at] {
            return false;
        }
        at += 1;
    }
    at < child.len() && child[at] == b'|'
}

/// The command's subcommands.
pub(super) fn children(family: &Spec) -> &'static [Spec] {
    if !family.has(FAMILY) {
        return &[];
    }
    let start = COMMANDS.partition_point(|spec| spec.name <= family.name);
    let behind = &COMMANDS[start..];
    let is_child = |spec: &&Spec| is_child(spec.name.as_bytes(), family.name.as_bytes());
    &behind[..behind.iter().take_while(is_child).count()]
}

/// The subcommand of that name.
pub(super) fn child(family: &Spec, name: &[u8]) -> Option<&'static Spec> {
    let of_family = family.name.len() + 1;
    children(family)
        .iter()
        .find(|child| name.eq_ignore_ascii_case(&child.name.as_bytes()[of_family..]))
}

/// The commands without subcommands.
pub(super) fn families() -> impl Iterator<Item = &'static Spec> {
    COMMANDS.iter().filter(|spec| !spec.has(CHILD))
}

/// The command or subcommand that a request asks for.
pub(super) fn find(args: &[Bytes]) -> Result<&'static Spec, Wrong> {
    let name = args.first().map(|name| &name[..]).unwrap_or_default();
    let Some(spec) = command(name) else { return Err(unknown(args)) };
    match args.get(1) {
        Some(name) if spec.has(FAMILY) => child(spec, name).ok_or_else(|| {
            let after = format!("'. Try {} HELP.", spec.name.to_ascii_uppercase());
            Wrong::quoting("ERR unknown subcommand '", name, &after)
        }),
        _ => Ok(spec),
    }
}

/// `ERR unknown command 'x', with args beginning with: 'a' 'b' `, and not more than 128 bytes of
/// either.
fn unknown(args: &[Bytes]) -> Wrong {
    let name = args.first().map(|name| quotable(name, 128)).unwrap_or_default();
    let mut shown: Vec<u8> = Vec::new();
    for arg in args.iter().skip(1) {
        if shown.len() >= 128 {
            break;
        }
        let part = quotable(arg, 128 - shown.len());
        shown.extend([b"'", part, b"' "].concat());
    }
    let head = [b"ERR unknown command '", name, b"', with args beginning with: "].concat();
    [head, shown].concat().into()
}

/// Stands for a request that is no command.
pub(super) const NONE: Spec =
    spec("", 1, 0, (0, 0, 0), Group::Connection, "", "", Run::Local(local::ping));

#[allow(clippy::too_many_arguments)]
const fn spec(
    name: &'static str,
    arity: i8,
    flags: u32,
    keys: (i8, i8, i8),
    group: Group,
    since: &'static str,
    summary: &'static str,
    run: Run,
) -> Spec {
    Spec { name, arity, flags, keys, group, since, summary, run }
}

use Group::{Connection, Generic, Scripting, Server, Transactions, Underpin};
use Run::{Flow, Local};

const NO_KEYS: (i8, i8, i8) = (0, 0, 0);
const ALL_KEYS: (i8, i8, i8) = (1, -1, 1);

const ANYTIME: u32 = LOADING | STALE;
const QUIET: u32 = NO_SCRIPT | ANYTIME;

/// The commands about connections, the server and the cluster, in order of their names; a family's
/// subcommands stand behind it.
const OWN: &[Spec] = &[
    spec(
        "auth",
        -2,
        QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION,
        NO_KEYS,
        Connection,
        "1.0.0",
        "Authenticates the connection.",
        Local(local::auth),
    ),
    spec(
        "client",
        -2,
        0,
        NO_KEYS,
        Connection,
        "2.4.0",
        "Manages this node's connections.",
        Local(local::help),
    ),
    spec(
        "client|getname",
        2,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "2.6.9",
        "This connection's name.",
        Local(client::getname),
    ),
    spec(
        "client|help",
        2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Connection,
        "5.0.0",
        "Shows this.",
        Local(local::help),
    ),
    spec(
        "client|id",
        2,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "5.0.0",
        "This connection's number on this node.",
        Local(client::id),
    ),
    spec(
        "client|info",
        2,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "6.2.0",
        "Describes this connection.",
        Local(client::info),
    ),
    spec(
        "client|kill",
        -3,
        ADMIN | QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "2.4.0",
        "Closes connections of this node.",
        Local(client::kill),
    ),
    spec(
        "client|list",
        -2,
        ADMIN | QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "2.4.0",
        "Lists the connections of this node.",
        Local(client::list),
    ),
    spec(
        "client|no-evict",
        3,
        ADMIN | QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "7.0.0",
        "Accepted; no connection is closed to save memory.",
        Local(client::no_evict),
    ),
    spec(
        "client|reply",
        3,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "3.2.0",
        "Which requests get a reply.",
        Local(client::reply),
    ),
    spec(
        "client|setinfo",
        4,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "7.2.0",
        "Names the client's library.",
        Local(client::setinfo),
    ),
    spec(
        "client|setname",
        3,
        QUIET | CONNECTION,
        NO_KEYS,
        Connection,
        "2.6.9",
        "Names this connection.",
        Local(client::setname),
    ),
    spec(
        "command",
        -1,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "2.8.13",
        "Describes the commands.",
        Local(command::all),
    ),
    spec(
        "command|count",
        2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "2.8.13",
        "How many commands there are.",
        Local(command::count),
    ),
    spec(
        "command|docs",
        -2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "7.0.0",
        "Returns the documentation of commands.",
        Local(command::docs),
    ),
    spec(
        "command|getkeys",
        -4,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "2.8.13",
        "The keys in a request.",
        Local(command::getkeys),
    ),
    spec(
        "command|help",
        2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "5.0.0",
        "Shows this.",
        Local(local::help),
    ),
    spec(
        "command|info",
        -2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "2.8.13",
        "Arity, flags and keys of commands.",
        Local(command::info),
    ),
    spec(
        "command|list",
        -2,
        ANYTIME | CONNECTION,
        NO_KEYS,
        Server,
        "7.0.0",
        "The commands' names.",
        Local(command::list),
    ),
    spec(
        "config",
        -2,
        0,
        NO_KEYS,
        Server,
        "2.0.0",
        "Reads and changes settings.",
        Local(local::help),
    ),
    spec(
        "config|get",
        -3,
        ADMIN | QUIET,
        NO_KEYS,
        Server,
        "2.0.0",
        "Settings that match patterns.",
        Local(config::get),
    ),
    spec("config|help", 2, ANYTIME, NO_KEYS, Server, "5.0.0", "Shows this.", Local(local::help)),
    spec(
        "dbsize",
        1,
        READ | FAST,
        NO_KEYS,
        Server,
        "1.0.0",
        "Counts the keys.",
        Run::Call(walk::dbsize),
    ),
    spec(
        "discard",
        1,
        QUIET | FAST | ALLOW_BUSY,
        NO_KEYS,
        Transactions,
        "2.0.0",
        "Discards a transaction.",
        Flow(multi::discard),
    ),
    spec(
        "echo",
        2,
        ANYTIME | FAST | CONNECTION,
        NO_KEYS,
        Connection,
        "1.0.0",
        "Returns its argument.",
        Local(local::echo),
    ),
    spec(
        "exec",
        1,
        QUIET | SKIP_SLOWLOG,
        NO_KEYS,
        Transactions,
        "1.2.0",
        "Executes a transaction.",
        Flow(multi::exec),
    ),
    spec(
        "hello",
        -1,
        QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION,
        NO_KEYS,
        Connection,
        "6.0.0",
        "Negotiates the protocol version.",
        Local(local::hello),
    ),
    spec(
        "id.create",
        -3,
        WRITE | DENY_OOM | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Creates a namespace of ids.",
        Run::Call(ids::create),
    ),
    spec(
        "id.epoch",
        2,
        WRITE | ADMIN,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Raises the epoch in all Snowflake ids, after a restore.",
        Run::Call(ids::epoch),
    ),
    spec(
        "id.explain",
        3,
        READ | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "An id's time, worker and sequence number.",
        Run::Call(ids::explain),
    ),
    spec(
        "id.info",
        2,
        READ | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Describes a namespace of ids.",
        Run::Call(ids::info),
    ),
    spec(
        "id.names",
        1,
        READ | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "The namespaces of ids.",
        Run::Call(ids::names),
    ),
    spec("id.next", -1, WRITE | FAST, NO_KEYS, Underpin, "0.1.0", "New ids.", Run::Call(ids::next)),
    spec(
        "id.range",
        3,
        WRITE | DENY_OOM | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Reserves a range of numbers.",
        Run::Call(ids::range),
    ),
    spec(
        "id.skip",
        3,
        WRITE | ADMIN,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Makes later ranges begin at a higher number.",
        Run::Call(ids::skip),
    ),
    spec(
        "id.supply",
        -3,
        WRITE | DENY_OOM | FAST,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Leases a worker number, so that a program can generate ids itself.",
        Run::Call(ids::supply),
    ),
    spec(
        "info",
        -1,
        ANYTIME,
        NO_KEYS,
        Server,
        "1.0.0",
        "Returns this node's state and statistics.",
        Run::Call(status::info),
    ),
    spec(
        "keys",
        2,
        READ,
        NO_KEYS,
        Generic,
        "1.0.0",
        "All keys that match a pattern.",
        Run::Call(walk::keys),
    ),
    spec(
        "multi",
        1,
        QUIET | FAST | ALLOW_BUSY,
        NO_KEYS,
        Transactions,
        "1.2.0",
        "Begins a transaction.",
        Flow(multi::multi),
    ),
    spec(
        "function",
        -2,
        0,
        NO_KEYS,
        Scripting,
        "7.0.0",
        "Manages libraries of functions.",
        Local(local::help),
    ),
    spec(
        "function|help",
        2,
        ANYTIME,
        NO_KEYS,
        Scripting,
        "7.0.0",
        "Shows this.",
        Local(local::help),
    ),
    spec("script", -2, 0, NO_KEYS, Scripting, "2.6.0", "About scripts.", Local(local::help)),
    spec("script|help", 2, ANYTIME, NO_KEYS, Scripting, "5.0.0", "Shows this.", Local(local::help)),
    spec(
        "object",
        -2,
        0,
        NO_KEYS,
        Generic,
        "2.2.3",
        "Inspects how a value is stored.",
        Local(local::help),
    ),
    spec("object|help", 2, ANYTIME, NO_KEYS, Generic, "6.2.0", "Shows this.", Local(local::help)),
    spec(
        "ping",
        -1,
        FAST | CONNECTION,
        NO_KEYS,
        Connection,
        "1.0.0",
        "Returns PONG, or its argument.",
        Local(channels::ping),
    ),
    spec(
        "quit",
        -1,
        QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION,
        NO_KEYS,
        Connection,
        "1.0.0",
        "Closes the connection.",
        Flow(local::quit),
    ),
    spec("randomkey", 1, READ, NO_KEYS, Generic, "1.0.0", "Some key.", Run::Call(walk::randomkey)),
    spec(
        "reset",
        1,
        QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION,
        NO_KEYS,
        Connection,
        "6.2.0",
        "Resets the connection.",
        Flow(channels::reset),
    ),
    spec(
        "scan",
        -2,
        READ,
        NO_KEYS,
        Generic,
        "2.8.0",
        "Iterates over the keys.",
        Run::Call(walk::scan),
    ),
    spec(
        "select",
        2,
        ANYTIME | FAST | CONNECTION,
        NO_KEYS,
        Connection,
        "1.0.0",
        "Selects a database or bucket.",
        Local(local::select),
    ),
    spec(
        "time",
        1,
        ANYTIME | FAST,
        NO_KEYS,
        Server,
        "2.6.0",
        "This node's clock.",
        Local(local::time),
    ),
    spec(
        "underpin.consistency",
        -2,
        ANYTIME | FAST | CONNECTION,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Sets the consistency level of this connection's reads.",
        Local(levels::consistency),
    ),
    spec(
        "lock.fenced",
        -4,
        WRITE,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Executes a command while a lock is held under this fence.",
        Flow(fenced::fenced),
    ),
    spec(
        "underpin.token",
        -1,
        READ | FAST,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Exports or imports a session token.",
        Run::Call(levels::token),
    ),
    spec(
        "underpin.watch",
        -3,
        READ,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Waits for changes of keys and returns them.",
        Run::Call(watching::watch),
    ),
    spec(
        "underpin.copy",
        3,
        READ,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Returns a page of a snapshot of one database.",
        Run::Call(copy::copy),
    ),
    spec(
        "underpin.moment",
        -2,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Reads a consistent snapshot of all databases and sharded buckets.",
        Run::Call(copy::moment),
    ),
    spec(
        "underpin.bucket",
        -2,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Creates, drops and lists buckets.",
        Run::Call(buckets::bucket),
    ),
    spec(
        "underpin.range",
        -3,
        READ,
        NO_KEYS,
        Underpin,
        "0.3.0",
        "Returns a range of keys of an ordered bucket.",
        Run::Call(shards::range),
    ),
    spec(
        "underpin.shard",
        -2,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.3.0",
        "Lists, locates, splits, merges and moves the shards of sharded buckets.",
        Run::Call(shards::shard),
    ),
    spec(
        "underpin.quorum",
        3,
        ANYTIME | FAST | CONNECTION,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Sets this connection's read and write quorums in leaderless buckets.",
        Local(buckets::quorum),
    ),
    spec(
        "underpin.node",
        -3,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.2.0",
        "Adds, drains or removes a node.",
        Run::Call(members::node),
    ),
    spec(
        "underpin.once",
        -4,
        WRITE,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Executes a command once per session and number.",
        Flow(once::once),
    ),
    spec(
        "underpin.recover",
        -2,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.3.0",
        "Recovers shards that have lost most of their replicas permanently.",
        Run::Call(recover::recover),
    ),
    spec(
        "underpin.replace",
        3,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Accepts a node's new data directory in place of its old one.",
        Run::Call(members::replace),
    ),
    spec(
        "underpin.session",
        3,
        WRITE | CONNECTION,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Opens or closes a session.",
        Run::Call(once::session),
    ),
    spec(
        "underpin.status",
        -1,
        ANYTIME | ADMIN,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Returns the state of this node and its shards.",
        Run::Call(status::status),
    ),
    spec(
        "underpin.transfer",
        -2,
        ADMIN,
        NO_KEYS,
        Underpin,
        "0.1.0",
        "Transfers a shard's leadership.",
        Run::Call(status::transfer),
    ),
    spec(
        "unwatch",
        1,
        QUIET | FAST | ALLOW_BUSY,
        NO_KEYS,
        Transactions,
        "2.2.0",
        "Forgets the watched keys.",
        Local(multi::unwatch),
    ),
    spec(
        "wait",
        3,
        NO_SCRIPT | CONNECTION,
        NO_KEYS,
        Generic,
        "3.0.0",
        "How many other replicas have every acknowledged write.",
        Run::Call(status::wait),
    ),
    spec(
        "watch",
        -2,
        QUIET | FAST | ALLOW_BUSY,
        ALL_KEYS,
        Transactions,
        "2.2.0",
        "Makes a transaction conditional on keys.",
        Flow(multi::watch),
    ),
    spec(
        "xgroup",
        -2,
        0,
        NO_KEYS,
        Group::Streams,
        "5.0.0",
        "Manages consumer groups.",
        Local(local::help),
    ),
    spec(
        "xgroup|help",
        2,
        ANYTIME,
        NO_KEYS,
        Group::Streams,
        "5.0.0",
        "Shows this.",
        Local(local::help),
    ),
    spec("xinfo", -2, 0, NO_KEYS, Group::Streams, "5.0.0", "About streams.", Local(local::help)),
    spec(
        "xinfo|help",
        2,
        ANYTIME,
        NO_KEYS,
        Group::Streams,
        "5.0.0",
        "Shows this.",
        Local(local::help),
    ),
    spec("memory", -2, 0, NO_KEYS, Server, "4.0.0", "Inspects memory use.", Local(local::help)),
    spec("memory|help", 2, ANYTIME, NO_KEYS, Server, "4.0.0", "Shows this.", Local(local::help)),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_found_by_its_name_in_any_case() {
        for spec in families() {
            let name = spec.name.to_ascii_uppercase();
            assert_eq!(command(name.as_bytes()).map(|found| found.name), Some(spec.name));
            for of_family in children(spec) {
                let name = of_family.name.split('|').nth(1).unwrap_or_default();
                let found = child(spec, name.as_bytes());
                assert_eq!(found.map(|found| found.name), Some(of_family.name));
            }
        }
        assert!(command(b"").is_none() && command(&[b'x'; 1000]).is_none());
    }

    #[test]
    fn every_command_declares_its_acl_categories() {
        let is_missing = |name: &&str| state::users::Category::declared_for(name).is_none();
        let missing: Vec<&str> = COMMANDS.iter().map(|spec| spec.name).filter(is_missing).collect();
        assert!(missing.is_empty(), "add {missing:?} to state/src/users/category.rs");
    }

    #[test]
    fn keys_are_where_the_table_says() {
        let keys = |line: &str| -> Vec<String> {
            let args: Vec<Bytes> =
                line.split(' ').map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect();
            let spec = find(&args).expect("a command");
            spec.keys_of(&args).map(|key| String::from_utf8_lossy(key).into_owned()).collect()
        };
        assert_eq!(keys("GET a"), ["a"]);
        assert_eq!(keys("GET"), Vec::<String>::new());
        assert_eq!(keys("DEL a b c"), ["a", "b", "c"]);
        assert_eq!(keys("MSET a 1 b 2"), ["a", "b"]);
        assert_eq!(keys("OBJECT ENCODING a"), ["a"]);
        assert_eq!(keys("PING a"), Vec::<String>::new());
    }
}
