//! What a request's bytes ask for.

use base::Bytes;
use state::tree::acl::{Acl, Id};
use state::tree::query::{Query, Rewatch, WatchKind};
use state::tree::{Form, Op};
use wire::zookeeper::jute::{Malformed, Reader};
use wire::zookeeper::op;

/// A request of an open connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Changes a node.
    One(Op),
    /// Changes all of these or none.
    Multi(Vec<Op>),
    /// Reads.
    Ask(Query),
    /// Waits until this node has all that is committed now.
    Sync(String),
    /// The client is there.
    Ping,
    /// Proves who the client is.
    Auth {
        /// How.
        scheme: String,
        /// The proof.
        proof: Bytes,
    },
    /// A step of SASL, with what the client says in it.
    Sasl(Bytes),
    /// Who the connection is taken for.
    WhoAmI,
    /// Changes the cluster's members.
    Reconfig,
    /// Raises the zxid to this one.
    RaiseZxid(u64),
    /// Ends the session.
    Close,
}

/// Why a request can't be carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unread {
    /// There is no such operation.
    Unknown,
    /// It can't be read.
    Malformed,
    /// The same, for one that takes a zxid all the same.
    MalformedWrite,
    /// The same, for one that is not answered: the connection ends.
    MalformedProof,
}

impl From<Malformed> for Unread {
    fn from(_: Malformed) -> Unread {
        Unread::Malformed
    }
}

/// Reads a request for the operation `code`.
pub fn read(code: i32, body: Bytes) -> Result<Request, Unread> {
    let mut body = Reader::new(body);
    let from = &mut body;
    Ok(match code {
        op::CREATE
        | op::CREATE2
        | op::CREATE_CONTAINER
        | op::CREATE_TTL
        | op::DELETE
        | op::SET_DATA
        | op::SET_ACL
        | op::NUMBER => Request::One(change(code, from).map_err(|_| Unread::MalformedWrite)?),
        op::MULTI => Request::Multi(multi(from, part).map_err(|_| Unread::MalformedWrite)?),
        op::MULTI_READ => Request::Ask(Query::Multi(multi(from, question)?)),
        op::LIFETIME => Request::Ask(Query::Owner { path: path(from)? }),
        op::SYNC => Request::Sync(path(from)?),
        op::PING => Request::Ping,
        op::AUTH | op::SASL => proof(code, from).map_err(|_| Unread::MalformedProof)?,
        op::WHO_AM_I => Request::WhoAmI,
        op::RECONFIG => {
            for _joining_leaving_new in 0..3 {
                from.string()?;
            }
            from.long()?;
            Request::Reconfig
        }
        op::RAISE_ZXID => Request::RaiseZxid(u64::try_from(from.long()?).unwrap_or(0)),
        op::CLOSE => Request::Close,
        // By itself it would change nothing and tell nothing (ZOOKEEPER-2623).
        op::CHECK => return Err(Unread::Unknown),
        _ => Request::Ask(query(code, from)?),
    })
}

fn proof(code: i32, from: &mut Reader) -> Result<Request, Malformed> {
    if code == op::SASL {
        return Ok(Request::Sasl(from.buffer()?.unwrap_or_default()));
    }
    from.int()?;
    let scheme = from.string()?.unwrap_or_default();
    Ok(Request::Auth { scheme, proof: from.buffer()?.unwrap_or_default() })
}

/// An operation that changes a node.
fn change(code: i32, from: &mut Reader) -> Result<Op, Malformed> {
    let path = path(from)?;
    Ok(match code {
        op::CREATE | op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL => {
            let (data, acls, mode) = (from.buffer()?, acls(from)?, from.int()?);
            let (form, ttl_ms) = match code {
                op::CREATE => (Form::Plain, -1),
                op::CREATE2 => (Form::WithStat, -1),
                op::CREATE_CONTAINER => (Form::Container, -1),
                _ => (Form::Ttl, from.long()?),
            };
            Op::Create { form, path, data, acls, mode, ttl_ms }
        }
        op::DELETE => Op::Delete { path, version: from.int()? },
        op::SET_DATA => Op::SetData { path, data: from.buffer()?, version: from.int()? },
        op::SET_ACL => Op::SetAcl { path, acls: acls(from)?, version: from.int()? },
        op::CHECK => Op::Check { path, version: from.int()? },
        op::NUMBER => Op::Number { path, next: from.int()? },
        _ => return Err(Malformed),
    })
}

/// A part of a transaction. There it is the mode that says how a node is created, whatever operation
/// it is wrapped in.
fn part(code: i32, from: &mut Reader) -> Result<Op, Malformed> {
    if code == op::NUMBER {
        return Err(Malformed);
    }
    let mut op = change(code, from)?;
    if let Op::Create { form, mode, .. } = &mut op
        && *form != Form::Ttl
    {
        *form = if *mode == 4 { Form::Container } else { Form::Plain };
    }
    Ok(op)
}

/// What may be asked for in a read of several nodes, which leaves no watches whatever it says.
fn question(code: i32, from: &mut Reader) -> Result<Query, Malformed> {
    let (path, _watch) = (path(from)?, from.bool()?);
    match code {
        op::GET_DATA => Ok(Query::Data { path, watch: false }),
        op::GET_CHILDREN => Ok(Query::Children { path, watch: false, with_stat: false }),
        _ => Err(Malformed),
    }
}

/// Several operations: each after a header that says which, and an end.
fn multi<T>(
    from: &mut Reader,
    mut read: impl FnMut(i32, &mut Reader) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let mut all = Vec::new();
    loop {
        let (code, done, _error) = (from.int()?, from.bool()?, from.int()?);
        if done {
            return Ok(all);
        }
        all.push(read(code, from)?);
    }
}

fn query(code: i32, from: &mut Reader) -> Result<Query, Unread> {
    if !(op::EXISTS..=op::WHO_AM_I).contains(&code) {
        return Err(Unread::Unknown);
    }
    if let op::SET_WATCHES | op::SET_WATCHES2 = code {
        return Ok(Query::Rewatch(Box::new(rewatch(code, from)?)));
    }
    let path = path(from)?;
    Ok(match code {
        op::EXISTS => Query::Exists { path, watch: from.bool()? },
        op::GET_DATA => Query::Data { path, watch: from.bool()? },
        op::GET_ACL => Query::Acls { path },
        op::GET_CHILDREN => Query::Children { path, watch: from.bool()?, with_stat: false },
        op::GET_CHILDREN2 => Query::Children { path, watch: from.bool()?, with_stat: true },
        op::GET_ALL_CHILDREN_NUMBER => Query::Below { path },
        op::GET_EPHEMERALS => Query::Ephemerals { prefix: path },
        op::CHECK_WATCHES => Query::HasWatch { path, kind: watch_kind(from)? },
        op::REMOVE_WATCHES => Query::Unwatch { path, kind: watch_kind(from)? },
        op::ADD_WATCH => match from.int()? {
            mode @ (0 | 1) => Query::Watch { path, recursive: mode == 1 },
            _ => return Err(Unread::Malformed),
        },
        _ => return Err(Unread::Unknown),
    })
}

fn rewatch(code: i32, from: &mut Reader) -> Result<Rewatch, Malformed> {
    let since = from.long()? as u64;
    let mut paths = || from.list(path)?.ok_or(Malformed);
    let (data, missing, children) = (paths()?, paths()?, paths()?);
    let (lasting, recursive) = match code {
        op::SET_WATCHES2 => (paths()?, paths()?),
        _ => Default::default(),
    };
    Ok(Rewatch { since, data, missing, children, lasting, recursive })
}

fn watch_kind(from: &mut Reader) -> Result<WatchKind, Malformed> {
    match from.int()? {
        1 => Ok(WatchKind::Children),
        2 => Ok(WatchKind::Data),
        3 => Ok(WatchKind::Any),
        _ => Err(Malformed),
    }
}

fn path(from: &mut Reader) -> Result<String, Malformed> {
    from.string()?.ok_or(Malformed)
}

fn acls(from: &mut Reader) -> Result<Vec<Acl>, Malformed> {
    let acl = |from: &mut Reader| {
        let perms = from.int()? as u32;
        let [scheme, id] = [from.string()?, from.string()?].map(Option::unwrap_or_default);
        Ok(Acl { perms, id: Id { scheme, id } })
    };
    Ok(from.list(acl)?.unwrap_or_default())
}
