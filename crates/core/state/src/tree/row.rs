//! How the tree lies in its shard's rows.
//!
//! ```text
//! 00                    the newest command's zxid, u64
//! 01 | session u64 BE   a session: format 1 | timeout | password | connection
//! 02 | key              a node: format 1 | eight numbers | owner | access list | its data, if short
//! 03 | key              the data of a node that has more than 256 bytes
//! ```
//!
//! In this order a tree is read back bit by bit: a node's session and its parent come before it.
//!
//! A node's row changes with each child that comes or goes; long data lies beside it, so that it is
//! not written again each time.

use super::acl::{Acl, Acls};
use super::pack::{int, read_acls, read_password, write_acls};
use super::path::Key;
use super::{Life, Node, Owner, Session, Tree};
use crate::changes::{Change, Changes, RowKey, Space};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Where a tree's rows lie.
pub const SPACE: Space = Space(1);

const FORMAT: u8 = 1;
const TAG_ZXID: u8 = 0;
const TAG_SESSION: u8 = 1;
const TAG_NODE: u8 = 2;
const TAG_DATA: u8 = 3;

/// Longer data has a row of its own.
const SHORT_BYTES_MAX: usize = 256;

fn place(tag: u8, key: &[u8]) -> RowKey {
    let mut place = Writer::with_capacity(1 + key.len());
    place.u8(tag);
    place.raw(key);
    RowKey { space: SPACE, key: place.finish() }
}

pub(super) fn zxid(zxid: u64) -> Change {
    Change::Put(place(TAG_ZXID, &[]), Bytes::copy_from_slice(&zxid.to_le_bytes()))
}

pub(super) fn session(id: u64, session: Option<&Session>) -> Change {
    let place = place(TAG_SESSION, &id.to_be_bytes());
    let Some(session) = session else { return Change::Delete(place) };
    let mut row = Writer::with_capacity(29);
    row.u8(FORMAT);
    row.u32(session.timeout_ms);
    row.raw(&session.password);
    row.u64(session.at);
    Change::Put(place, row.finish())
}

/// A node was this and is that.
pub(super) fn node(key: &Key, before: Option<&Node>, after: Option<&Node>, changes: &mut Changes) {
    let [then, now] = [before, after].map(|node| node.and_then(Node::long_data));
    match (then, now) {
        (Some(then), Some(now)) if Arc::ptr_eq(then, now) => {}
        (_, Some(now)) => {
            let data = Bytes::copy_from_slice(now);
            changes.push(Change::Put(place(TAG_DATA, key.as_bytes()), data));
        }
        (Some(_), None) => changes.push(Change::Delete(place(TAG_DATA, key.as_bytes()))),
        (None, None) => {}
    }
    let place = place(TAG_NODE, key.as_bytes());
    changes.push(match after {
        Some(node) => Change::Put(place, node.encode()),
        None => Change::Delete(place),
    });
}

impl Node {
    fn long_data(&self) -> Option<&Arc<[u8]>> {
        self.data.as_ref().filter(|data| data.len() > SHORT_BYTES_MAX)
    }

    fn encode(&self) -> Bytes {
        let (mut row, life) = (Writer::with_capacity(96), self.life());
        row.u8(FORMAT);
        for number in [self.czxid, life.mzxid, life.pzxid, self.ctime_ms, life.mtime_ms] {
            row.varint(number);
        }
        for number in [life.version, life.aversion, life.created] {
            row.zigzag(number.into());
        }
        match life.owner {
            Owner::Nobody => row.u8(0),
            Owner::Session(session) => {
                row.u8(1);
                row.u64(session);
            }
            Owner::Children => row.u8(2),
            Owner::Time(ttl_ms) => {
                row.u8(3);
                row.varint(ttl_ms);
            }
        }
        write_acls(&mut row, &self.acls);
        match &self.data {
            None => row.u8(0),
            Some(_) if self.long_data().is_some() => row.u8(1),
            Some(data) => {
                row.u8(2);
                row.raw(data);
            }
        }
        row.finish()
    }

    /// The node, without its data if that is long, and whether it is.
    fn decode(row: Bytes, known: &mut Vec<Acls>) -> Result<(Node, bool), DecodeError> {
        let mut row = Reader::new(row);
        check_format(&mut row)?;
        let [czxid, mzxid, pzxid, ctime_ms, mtime_ms] = {
            let mut next = || row.varint();
            [next()?, next()?, next()?, next()?, next()?]
        };
        let [version, aversion, created] = {
            let mut next = || int(&mut row);
            [next()?, next()?, next()?]
        };
        let owner = match row.u8()? {
            0 => Owner::Nobody,
            1 => Owner::Session(row.u64()?),
            2 => Owner::Children,
            3 => Owner::Time(row.varint()?),
            seen => return Err(DecodeError::unknown("owner of a node", seen)),
        };
        let acls = share(read_acls(&mut row)?, known);
        let (data, is_long) = match row.u8()? {
            0 => (None, false),
            1 => (None, true),
            2 => (Some(Arc::from(&row.rest()[..])), false),
            seen => return Err(DecodeError::unknown("kind of data", seen)),
        };
        row.end()?;
        let life = Life { owner, mzxid, pzxid, mtime_ms, version, aversion, created, children: 0 };
        Ok((Node::new(data, acls, czxid, ctime_ms, life), is_long))
    }
}

/// Most nodes have one of a few lists.
fn share(acls: Vec<Acl>, known: &mut Vec<Acls>) -> Acls {
    const KNOWN_MAX: usize = 64;
    if let Some(same) = known.iter().find(|known| known[..] == acls[..]) {
        return same.clone();
    }
    let acls = Acls::from(acls);
    if known.len() < KNOWN_MAX {
        known.push(acls.clone());
    }
    acls
}

/// A tree that is read back from its rows.
#[derive(Clone, Debug, Default)]
pub struct Loader {
    tree: Tree,
    /// Access lists that many nodes have.
    known: Vec<Acls>,
    /// Nodes whose data has yet to come.
    long: BTreeSet<Key>,
}

impl Loader {
    /// The next row. They come in the order of their keys; without any the tree is as before the
    /// first command.
    pub fn feed(&mut self, place: &[u8], row: Bytes) -> Result<(), DecodeError> {
        let (tag, key) = place.split_first().ok_or(DecodeError::Invalid("empty key"))?;
        let node = || Key::read(key).ok_or(DecodeError::Invalid("key of a node"));
        match *tag {
            TAG_ZXID => self.tree.zxid = Reader::new(row).u64()?,
            TAG_SESSION => {
                let id = <[u8; 8]>::try_from(key);
                let id = id.map_err(|_| DecodeError::Invalid("session: key"))?;
                self.tree.sessions.insert(u64::from_be_bytes(id), read_session(row)?);
            }
            TAG_NODE => self.node(node()?, row)?,
            TAG_DATA => {
                let key = node()?;
                let node = self.tree.nodes.get_mut(&key).filter(|_| self.long.remove(&key));
                let node = node.ok_or(DecodeError::Invalid("data: no node wants it"))?;
                node.data = Some(Arc::from(&row[..]));
                self.tree.bytes += row.len();
            }
            seen => return Err(DecodeError::unknown("row of a tree", seen)),
        }
        Ok(())
    }

    fn node(&mut self, key: Key, row: Bytes) -> Result<(), DecodeError> {
        let (mut node, is_long) = Node::decode(row, &mut self.known)?;
        let Tree { nodes, sessions, mortal, bytes, .. } = &mut self.tree;
        let before = super::bytes_of(&key, nodes.get(&key).map(Box::as_ref));
        *bytes = *bytes + super::bytes_of(&key, Some(&node)) - before;
        match nodes.get(&key) {
            // One of those that are always there.
            Some(before) if before.life().children > 0 => {
                node.life_mut().children = before.life().children;
            }
            Some(_) => {}
            None => {
                let parent = nodes.get_mut(&key.parent());
                let parent = parent.ok_or(DecodeError::Invalid("node without a parent"))?;
                parent.life_mut().children += 1;
            }
        }
        match node.life().owner {
            Owner::Nobody => {}
            Owner::Session(session) => {
                let session = sessions.get_mut(&session);
                let session = session.ok_or(DecodeError::Invalid("node of no session"))?;
                session.nodes.insert(key.clone());
            }
            Owner::Children | Owner::Time(_) => drop(mortal.insert(key.clone())),
        }
        if is_long {
            self.long.insert(key.clone());
        }
        nodes.insert(key, Box::new(node));
        Ok(())
    }

    /// The tree, once there are no more rows.
    pub fn finish(self) -> Result<Tree, DecodeError> {
        match self.long.is_empty() {
            true => Ok(self.tree),
            false => Err(DecodeError::Invalid("data: missing")),
        }
    }
}

fn read_session(row: Bytes) -> Result<Session, DecodeError> {
    let mut row = Reader::new(row);
    check_format(&mut row)?;
    let (timeout_ms, password, at) = (row.u32()?, read_password(&mut row)?, row.u64()?);
    row.end()?;
    Ok(Session { timeout_ms, password, at, nodes: BTreeSet::new() })
}

fn check_format(row: &mut Reader) -> Result<(), DecodeError> {
    match row.u8()? {
        FORMAT => Ok(()),
        seen => Err(DecodeError::unknown("row format of a tree", seen)),
    }
}
