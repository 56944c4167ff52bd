//! CLIENT: the settings of this connection, and the list of this node's connections. INFO, LIST and
//! KILL describe or match whole connections, which they only read.

use super::connection::valid_name;
use crate::guard::Guard;
use crate::resp::conn::pipeline::ReplyMode;
use crate::resp::conn::settings::State;
use crate::resp::conn::{Conn, describe, seconds_since};
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::server::connections::Connections;
use base::{Bytes, ConnId, Time};
use state::redis::args::{integer, is};
use wire::resp::Out;

pub fn id(id: ConnId, out: &mut Out) {
    out.integer(id.0 as i64);
}

pub fn getname(state: &State, out: &mut Out) {
    if state.name.is_empty() { out.null() } else { out.bulk(&state.name) }
}

pub fn setname(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = valid_name(&args[2]).map(|name| {
        state.name = name;
        "OK"
    });
    write_status(out, result);
}

/// CLIENT SETINFO LIB-NAME|LIB-VER text (Redis 7.2)
pub fn setinfo(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = set_info(state, &args[2], &args[3]).map(|()| "OK");
    write_status(out, result);
}

fn set_info(state: &mut State, what: &Bytes, text: &Bytes) -> Result<(), CommandError> {
    let place = if is(what, "lib-name") {
        &mut state.lib_name
    } else if is(what, "lib-ver") {
        &mut state.lib_version
    } else {
        return Err(CommandError::quoting("ERR Unrecognized option '", what, "'"));
    };
    *place = valid_name(text).map_err(|_| {
        let after = " cannot contain spaces, newlines or special characters.";
        CommandError::quoting("ERR ", what, after)
    })?;
    Ok(())
}

/// CLIENT NO-EVICT ON|OFF: connections are never closed for memory here, so both are true.
pub fn no_evict(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = match () {
        () if is(&args[2], "on") => Ok(true),
        () if is(&args[2], "off") => Ok(false),
        () => Err(SYNTAX),
    };
    let result = result.map(|on| {
        state.no_evict = on;
        "OK"
    });
    write_status(out, result);
}

/// CLIENT REPLY ON|OFF|SKIP
pub fn reply(reply_mode: &mut ReplyMode, args: &[Bytes], out: &mut Out) {
    if is(&args[2], "on") {
        *reply_mode = ReplyMode::All;
        write_status(out, Ok("OK"));
    } else if is(&args[2], "off") {
        *reply_mode = ReplyMode::None;
    } else if is(&args[2], "skip") {
        if *reply_mode == ReplyMode::All {
            *reply_mode = ReplyMode::AllButNext; // Said twice, it still means one.
        }
    } else {
        write_status(out, Err(SYNTAX));
    }
}

pub fn info(conn: &Conn, now: Time, out: &mut Out) {
    let mut text = String::new();
    describe(conn, now, &mut text);
    out.verbatim(text.as_bytes());
}

/// CLIENT LIST [TYPE type | ID id [id ...]]. `others` has the lines of other nodes, whose ids mean
/// nothing here.
pub fn list(
    (conns, others): (&Connections, &str),
    conn: &Conn,
    now: Time,
    args: &[Bytes],
    out: &mut Out,
) {
    match wanted(&args[2..]) {
        Ok(wanted) => {
            let mut text = String::new();
            let mut all: Vec<&Conn> = conns.by_id.values().filter_map(|c| c.as_deref()).collect();
            all.retain(|other| !other.pipeline.closing());
            all.push(conn);
            all.sort_by_key(|other| other.id);
            all.iter().filter(|conn| wanted(conn)).for_each(|conn| describe(conn, now, &mut text));
            let is_wanted = |line: &&str| match &args[2..] {
                [] => true,
                [word, kind] if is(word, "type") => {
                    Kind::of(kind).is_ok_and(|it| it.fits_line(line))
                }
                _ => false,
            };
            text.extend(others.split_inclusive('\n').filter(is_wanted));
            out.verbatim(text.as_bytes());
        }
        Err(wrong) => write_status(out, Err(wrong)),
    }
}

type Filter = Box<dyn Fn(&Conn) -> bool>;

fn wanted(args: &[Bytes]) -> Result<Filter, CommandError> {
    match args {
        [] => Ok(Box::new(|_| true)),
        [word, kind] if is(word, "type") => {
            let kind = Kind::of(kind)?;
            Ok(Box::new(move |conn| kind.fits(conn)))
        }
        [word, ids @ ..] if is(word, "id") && !ids.is_empty() => {
            let ids = ids
                .iter()
                .map(|id| match wire::resp::integer(id) {
                    Some(id) => Ok(u64::try_from(id).map(ConnId).ok()),
                    None => Err("ERR Invalid client ID".into()),
                })
                .collect::<Result<Vec<_>, CommandError>>()?;
            Ok(Box::new(move |conn| ids.contains(&Some(conn.id))))
        }
        _ => Err(SYNTAX),
    }
}

/// What kind of client one is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Normal,
    Subscriber,
    /// A type that no client has here.
    Other,
}

impl Kind {
    fn of(word: &Bytes) -> Result<Kind, CommandError> {
        match () {
            () if is(word, "normal") => Ok(Kind::Normal),
            () if is(word, "pubsub") => Ok(Kind::Subscriber),
            () if ["master", "replica", "slave"].iter().any(|other| is(word, other)) => {
                Ok(Kind::Other)
            }
            () => Err(CommandError::quoting("ERR Unknown client type '", word, "'")),
        }
    }

    fn fits_line(self, line: &str) -> bool {
        self == if line.contains(" sub=0 psub=0 ssub=0 ") { Kind::Normal } else { Kind::Subscriber }
    }

    fn fits(self, conn: &Conn) -> bool {
        self == if conn.subscriber.is_subscribed() { Kind::Subscriber } else { Kind::Normal }
    }
}

/// Whom CLIENT KILL means. All that is given must fit.
#[derive(Default)]
struct Target {
    id: Option<u64>,
    address: Option<Bytes>,
    /// Where it connected to.
    local: Option<Bytes>,
    kind: Option<Kind>,
    user: Option<Bytes>,
    /// Connections that are at least so many seconds old.
    age_s_min: Option<u64>,
    with_me: bool,
}

impl Target {
    fn of(args: &[Bytes], knows: impl Fn(&[u8]) -> bool) -> Result<Target, CommandError> {
        let mut target = Target::default();
        for pair in args.chunks(2) {
            let [word, value] = pair else { return Err(SYNTAX) };
            if is(word, "id") {
                target.id = Some(positive(value, "ERR client-id should be greater than 0")?);
            } else if is(word, "addr") {
                target.address = Some(value.clone());
            } else if is(word, "laddr") {
                target.local = Some(value.clone());
            } else if is(word, "type") {
                target.kind = Some(Kind::of(value)?);
            } else if is(word, "user") {
                if !knows(value) {
                    return Err(CommandError::quoting("ERR No such user '", value, "'"));
                }
                target.user = Some(value.clone());
            } else if is(word, "maxage") {
                state::redis::args::integer(value)
                    .or(Err("ERR maxage is not an integer or out of range"))?;
                target.age_s_min = Some(positive(value, "ERR maxage should be greater than 0")?);
            } else if is(word, "skipme") {
                target.with_me = match () {
                    () if is(value, "yes") => false,
                    () if is(value, "no") => true,
                    () => return Err(SYNTAX),
                };
            } else {
                return Err(SYNTAX);
            }
        }
        Ok(target)
    }

    fn fits(&self, conn: &Conn, now: Time) -> bool {
        self.age_s_min.is_none_or(|least| seconds_since(now, conn.opened) >= least)
            && self.kind.is_none_or(|kind| kind.fits(conn))
            && self.id.is_none_or(|id| id == conn.id.0)
            && self.user.as_ref().is_none_or(|user| *user == conn.state.user)
            && self.address.as_ref().is_none_or(|address| address == conn.address.as_bytes())
            && self.local.as_ref().is_none_or(|local| local == conn.local.as_bytes())
    }
}

/// CLIENT KILL address | ID id | ADDR address | LADDR address | TYPE type | USER user | MAXAGE
/// seconds
/// | SKIPME yes|no ...
///
/// Returns whether the connection that asks is to be closed too.
pub fn kill(
    conn: &Conn,
    guard: &Guard,
    conns: &mut Connections,
    now: Time,
    args: &[Bytes],
    out: &mut Out,
) -> bool {
    let old_style = args.len() == 3;
    let target = match old_style {
        true => Ok(Target { address: Some(args[2].clone()), with_me: true, ..Target::default() }),
        false => Target::of(&args[2..], |user| guard.user(user).is_some()),
    };
    let target = match target {
        Ok(target) => target,
        Err(wrong) => {
            out.error(wrong.as_bytes());
            return false;
        }
    };
    let killed: Vec<ConnId> =
        conns.others().filter(|other| target.fits(other, now)).map(|other| other.id).collect();
    killed.iter().for_each(|id| conns.kill(*id));
    let me = target.with_me && target.fits(conn, now);

    let count = killed.len() + usize::from(me);
    match (old_style, count) {
        (true, 0) => out.error(b"ERR No such client"),
        (true, _) => out.simple("OK"),
        (false, count) => out.integer(count as i64),
    }
    me
}

/// A strict integer for filters.
fn positive(arg: &[u8], otherwise: &'static str) -> Result<u64, CommandError> {
    match integer(arg) {
        Ok(number @ 1..) => Ok(number as u64),
        _ => Err(otherwise.into()),
    }
}
