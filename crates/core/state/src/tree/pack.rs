//! A tree's commands and answers as bytes, for the log and for other nodes.

use super::acl::{Acl, Id};
use super::{Answer, By, Command, Done, Error, Form, Op, Stat};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

pub(super) fn read_password(from: &mut Reader) -> Result<[u8; 16], DecodeError> {
    Ok(from.raw(16)?[..].try_into().expect("as many were asked for"))
}

pub(super) fn int(from: &mut Reader) -> Result<i32, DecodeError> {
    i32::try_from(from.zigzag()?).map_err(|_| DecodeError::Invalid("number out of range"))
}

fn text(from: &mut Reader) -> Result<String, DecodeError> {
    let bytes = from.blob()?;
    String::from_utf8(bytes.into()).map_err(|_| DecodeError::Invalid("text"))
}

fn list<T>(
    from: &mut Reader,
    mut read: impl FnMut(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = from.varint()?;
    if count > from.left() as u64 {
        return Err(DecodeError::Invalid("list: longer than its bytes"));
    }
    (0..count).map(|_| read(from)).collect()
}

fn write_id(out: &mut Writer, id: &Id) {
    out.blob(id.scheme.as_bytes());
    out.blob(id.id.as_bytes());
}

fn read_id(from: &mut Reader) -> Result<Id, DecodeError> {
    Ok(Id { scheme: text(from)?, id: text(from)? })
}

pub(super) fn write_acls(out: &mut Writer, acls: &[Acl]) {
    out.varint(acls.len() as u64);
    for acl in acls {
        out.varint(acl.perms.into());
        write_id(out, &acl.id);
    }
}

pub(super) fn read_acls(from: &mut Reader) -> Result<Vec<Acl>, DecodeError> {
    list(from, |from| {
        let perms = u32::try_from(from.varint()?);
        let perms = perms.map_err(|_| DecodeError::Invalid("permissions"))?;
        Ok(Acl { perms, id: read_id(from)? })
    })
}

impl By {
    fn encode(&self, out: &mut Writer) {
        out.u64(self.session);
        out.u64(self.at);
        out.varint(self.ids.len() as u64);
        self.ids.iter().for_each(|id| write_id(out, id));
    }

    fn decode(from: &mut Reader) -> Result<By, DecodeError> {
        let (session, at, ids) = (from.u64()?, from.u64()?, list(from, read_id)?.into());
        Ok(By { session, at, ids, exceeds: false })
    }

    /// The same, from a command whose tag says that quotas don't bind it.
    fn decode_exceeding(from: &mut Reader) -> Result<By, DecodeError> {
        Ok(By { exceeds: true, ..By::decode(from)? })
    }
}

impl Op {
    fn encode(&self, out: &mut Writer) {
        let data = |out: &mut Writer, data: &Option<Bytes>| {
            out.option(data.as_ref(), |out, data| out.blob(data));
        };
        let (tag, path) = match self {
            Op::Create { path, .. } => (0, path),
            Op::Delete { path, .. } => (1, path),
            Op::SetData { path, .. } => (2, path),
            Op::SetAcl { path, .. } => (3, path),
            Op::Check { path, .. } => (4, path),
            Op::Number { path, .. } => (5, path),
        };
        out.u8(tag);
        out.blob(path.as_bytes());
        match self {
            Op::Create { form, data: bytes, acls, mode, ttl_ms, .. } => {
                out.u8(*form as u8);
                data(out, bytes);
                write_acls(out, acls);
                out.zigzag((*mode).into());
                out.zigzag(*ttl_ms);
            }
            Op::Delete { version, .. } | Op::Check { version, .. } => out.zigzag((*version).into()),
            Op::SetData { data: bytes, version, .. } => {
                data(out, bytes);
                out.zigzag((*version).into());
            }
            Op::SetAcl { acls, version, .. } => {
                write_acls(out, acls);
                out.zigzag((*version).into());
            }
            Op::Number { next, .. } => out.zigzag((*next).into()),
        }
    }

    fn decode(from: &mut Reader) -> Result<Op, DecodeError> {
        let (tag, path) = (from.u8()?, text(from)?);
        Ok(match tag {
            0 => Op::Create {
                form: match from.u8()? {
                    0 => Form::Plain,
                    1 => Form::WithStat,
                    2 => Form::Container,
                    3 => Form::Ttl,
                    seen => return Err(DecodeError::unknown("form of create", seen)),
                },
                path,
                data: from.option(Reader::blob)?,
                acls: read_acls(from)?,
                mode: int(from)?,
                ttl_ms: from.zigzag()?,
            },
            1 => Op::Delete { path, version: int(from)? },
            2 => Op::SetData { path, data: from.option(Reader::blob)?, version: int(from)? },
            3 => Op::SetAcl { path, acls: read_acls(from)?, version: int(from)? },
            4 => Op::Check { path, version: int(from)? },
            5 => Op::Number { path, next: int(from)? },
            seen => return Err(DecodeError::unknown("operation of a tree", seen)),
        })
    }
}

impl Command {
    /// Appends the command to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Command::One(by, op) => {
                out.u8(if by.exceeds { 7 } else { 0 });
                by.encode(out);
                op.encode(out);
            }
            Command::Multi(by, ops) => {
                out.u8(if by.exceeds { 8 } else { 1 });
                by.encode(out);
                out.varint(ops.len() as u64);
                ops.iter().for_each(|op| op.encode(out));
            }
            Command::Open { timeout_ms, password } => {
                out.u8(2);
                out.u32(*timeout_ms);
                out.raw(password);
            }
            Command::Close { session, at } => {
                out.u8(3);
                out.u64(*session);
                out.u64(*at);
            }
            Command::Reap { paths } => {
                out.u8(4);
                out.varint(paths.len() as u64);
                paths.iter().for_each(|path| out.blob(path.as_bytes()));
            }
            Command::Skip => out.u8(5),
            Command::RaiseZxid(least) => {
                out.u8(9);
                out.u64(*least);
            }
            Command::Join { session, password, timeout_ms } => {
                out.u8(6);
                out.u64(*session);
                out.raw(password);
                out.u32(*timeout_ms);
            }
        }
    }

    /// The inverse of [`Command::encode`].
    pub fn decode(from: &mut Reader) -> Result<Command, DecodeError> {
        Ok(match from.u8()? {
            0 => Command::One(By::decode(from)?, Op::decode(from)?),
            1 => Command::Multi(By::decode(from)?, list(from, Op::decode)?),
            2 => Command::Open { timeout_ms: from.u32()?, password: read_password(from)? },
            3 => Command::Close { session: from.u64()?, at: from.u64()? },
            4 => Command::Reap { paths: list(from, text)? },
            5 => Command::Skip,
            6 => Command::Join {
                session: from.u64()?,
                password: read_password(from)?,
                timeout_ms: from.u32()?,
            },
            7 => Command::One(By::decode_exceeding(from)?, Op::decode(from)?),
            8 => Command::Multi(By::decode_exceeding(from)?, list(from, Op::decode)?),
            9 => Command::RaiseZxid(from.u64()?),
            seen => return Err(DecodeError::unknown("command of a tree", seen)),
        })
    }
}

impl Answer {
    /// Appends the answer to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.varint(self.zxid);
        match &self.result {
            Ok(done) => encode_done(done, out),
            Err(error) => encode_error(Some(*error), out),
        }
    }

    /// The inverse of [`Answer::encode`].
    pub fn decode(from: &mut Reader) -> Result<Answer, DecodeError> {
        let zxid = from.varint()?;
        match decode_result(from, DEPTH_MAX)? {
            Ok(done) => Ok(Answer { zxid, result: Ok(done) }),
            Err(Some(error)) => Ok(Answer { zxid, result: Err(error) }),
            Err(None) => Err(DecodeError::Invalid("answer of a tree: an error without a number")),
        }
    }
}

/// Results lie in the result of a transaction, and no deeper.
const DEPTH_MAX: u8 = 1;
/// Where errors begin among the tags of results.
const TAG_ERROR: u8 = 5;

fn encode_error(error: Option<Error>, out: &mut Writer) {
    out.u8(TAG_ERROR);
    out.zigzag(error.map_or(0, |error| error as i64));
}

fn encode_done(done: &Done, out: &mut Writer) {
    match done {
        Done::Created(path, stat) => {
            out.u8(0);
            out.blob(path.as_bytes());
            out.option(stat.as_ref(), |out, stat| encode_stat(stat, out));
        }
        Done::Set(stat) => {
            out.u8(1);
            encode_stat(stat, out);
        }
        Done::Nothing => out.u8(2),
        Done::Multi(results) => {
            out.u8(3);
            out.varint(results.len() as u64);
            for result in results {
                match result {
                    Ok(done) => encode_done(done, out),
                    Err(error) => encode_error(*error, out),
                }
            }
        }
        Done::Joined { session, at } => {
            out.u8(4);
            out.u64(*session);
            out.u64(*at);
        }
    }
}

fn decode_result(from: &mut Reader, depth: u8) -> Result<Result<Done, Option<Error>>, DecodeError> {
    Ok(Ok(match from.u8()? {
        0 => Done::Created(text(from)?, from.option(decode_stat)?),
        1 => Done::Set(decode_stat(from)?),
        2 => Done::Nothing,
        3 if depth > 0 => Done::Multi(list(from, |from| decode_result(from, depth - 1))?),
        4 => Done::Joined { session: from.u64()?, at: from.u64()? },
        TAG_ERROR => {
            return match int(from)? {
                0 => Ok(Err(None)),
                code => match Error::ALL.into_iter().find(|error| *error as i32 == code) {
                    Some(error) => Ok(Err(Some(error))),
                    None => Err(DecodeError::Invalid("error of a tree")),
                },
            };
        }
        seen => return Err(DecodeError::unknown("result of a tree", seen)),
    }))
}

fn encode_stat(stat: &Stat, out: &mut Writer) {
    for number in [stat.czxid, stat.mzxid, stat.pzxid, stat.ctime_ms, stat.mtime_ms] {
        out.varint(number);
    }
    for number in [stat.version, stat.cversion, stat.aversion] {
        out.zigzag(number.into());
    }
    out.u64(stat.ephemeral_owner);
    out.varint(stat.data_length.into());
    out.varint(stat.num_children.into());
}

fn decode_stat(from: &mut Reader) -> Result<Stat, DecodeError> {
    let count = |from: &mut Reader| {
        u32::try_from(from.varint()?).map_err(|_| DecodeError::Invalid("number out of range"))
    };
    Ok(Stat {
        czxid: from.varint()?,
        mzxid: from.varint()?,
        pzxid: from.varint()?,
        ctime_ms: from.varint()?,
        mtime_ms: from.varint()?,
        version: int(from)?,
        cversion: int(from)?,
        aversion: int(from)?,
        ephemeral_owner: from.u64()?,
        data_length: count(from)?,
        num_children: count(from)?,
    })
}
