//! The requests that copy a tree exactly, including null data and the lifetimes of nodes.

use super::{Acl, Stat, TreeClient, TreeError, read_stat, write_acls};
use wire::zookeeper::jute::Malformed;
use wire::zookeeper::op;

/// When a node is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Only when a client deletes it.
    Persistent,
    /// When its session ends.
    Ephemeral,
    /// When its last child has been deleted.
    Container,
    /// After this many milliseconds without a change, if it has no children.
    Ttl(i64),
}

impl TreeClient {
    /// Waits until the connected server has everything that was acknowledged to anybody before.
    pub fn sync(&mut self) -> Result<(), TreeError> {
        self.ask(op::SYNC, |frame| frame.string("/"), |_| Ok(()))
    }

    /// A node's data, which may be none at all, and its stat.
    pub fn read(&mut self, path: &str) -> Result<(Option<Vec<u8>>, Stat), TreeError> {
        self.ask(op::GET_DATA, super::at(path), |from| {
            Ok((from.buffer()?.map(|data| data.to_vec()), read_stat(from)?))
        })
    }

    /// Returns a node's lifetime. Only Underpin supports this. Other servers refuse it with
    /// [`UNIMPLEMENTED`](super::code::UNIMPLEMENTED) and close the connection.
    pub fn lifetime(&mut self, path: &str) -> Result<Lifetime, TreeError> {
        let read = |from: &mut super::Reader| match (from.int()?, from.long()?) {
            (0, _) => Ok(Lifetime::Persistent),
            (1, _) => Ok(Lifetime::Ephemeral),
            (4, _) => Ok(Lifetime::Container),
            (5, ttl_ms) => Ok(Lifetime::Ttl(ttl_ms)),
            _ => Err(Malformed),
        };
        self.ask(op::LIFETIME, |frame| frame.string(path), read)
    }

    /// Creates a node of any kind.
    pub fn create_as(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acls: &[Acl],
        lifetime: Lifetime,
    ) -> Result<(), TreeError> {
        let (code, mode, ttl_ms) = match lifetime {
            Lifetime::Persistent => (op::CREATE, 0, None),
            Lifetime::Ephemeral => (op::CREATE, 1, None),
            Lifetime::Container => (op::CREATE_CONTAINER, 4, None),
            Lifetime::Ttl(ttl_ms) => (op::CREATE_TTL, 5, Some(ttl_ms)),
        };
        self.ask(
            code,
            |frame| {
                frame.string(path);
                frame.buffer(data);
                write_acls(frame, acls);
                frame.int(mode);
                ttl_ms.into_iter().for_each(|ttl_ms| frame.long(ttl_ms));
            },
            |_| Ok(()),
        )
    }

    /// Creates a persistent node, or sets the data of an existing one. Returns whether it was
    /// created.
    pub fn write(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acls: &[Acl],
    ) -> Result<bool, TreeError> {
        self.write_as(path, data, acls, Lifetime::Persistent)
    }

    /// Like [`TreeClient::write`], with any lifetime. An existing node keeps its lifetime.
    pub fn write_as(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acls: &[Acl],
        lifetime: Lifetime,
    ) -> Result<bool, TreeError> {
        match self.create_as(path, data, acls, lifetime) {
            Ok(()) => Ok(true),
            Err(TreeError::Refused(super::code::NODE_EXISTS)) => {
                let set = |frame: &mut super::Writer| {
                    frame.string(path);
                    frame.buffer(data);
                    frame.int(-1);
                };
                self.ask(op::SET_DATA, set, |_| Ok(false))
            }
            Err(error) => Err(error),
        }
    }
}
