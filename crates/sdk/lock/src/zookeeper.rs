//! A lock in ZooKeeper, or in any server of its protocol. Every owner creates a sequential node
//! below the lock's node, and the lowest number has the lock.
//!
//! ```text
//! /locks/reports/5f0c…-write-0000000007     has the lock
//! /locks/reports/91ab…-write-0000000008     watches 7, and nothing else
//! /locks/reports/07de…-write-0000000009     watches 8
//! ```
//!
//! So a release wakes only one waiter. Readers share the lock, and each watches the last writer
//! before it.
//!
//! The nodes are ephemeral, so the session is the lease, and the server limits its length. After a
//! lost connection, the backend resumes the session, on another server if necessary. The lock is
//! lost only if the session has expired.

use crate::{Backend, Error, Grant, end, owner};
use client::tree::{Acl, Mode, TreeClient, TreeError, code};
use std::time::{Duration, Instant};

/// The parent node of all locks.
const ROOT: &str = "/locks";

/// One owner's place in a lock's queue.
#[derive(Debug)]
pub struct ZooKeeper {
    endpoints: Vec<String>,
    /// The lock's own node.
    parent: String,
    /// The prefix of this owner's node: the owner's name, and `read` or `write`.
    prefix: String,
    shared: bool,
    session: Option<TreeClient>,
    /// This owner's node, while it has one.
    node: Option<String>,
}

impl ZooKeeper {
    /// The lock `name` for a new owner. It sends no request yet.
    pub fn new(endpoints: &[String], name: &str) -> ZooKeeper {
        ZooKeeper::of(endpoints, name, false)
    }

    /// Like [`ZooKeeper::new`], in shared mode: it excludes writers, but not other readers.
    pub fn shared(endpoints: &[String], name: &str) -> ZooKeeper {
        ZooKeeper::of(endpoints, name, true)
    }

    fn of(endpoints: &[String], name: &str, shared: bool) -> ZooKeeper {
        ZooKeeper {
            endpoints: endpoints.to_vec(),
            parent: format!("{ROOT}/{}", escaped(name)),
            prefix: format!("{}-{}-", owner(), if shared { "read" } else { "write" }),
            shared,
            session: None,
            node: None,
        }
    }

    /// Sends a request in the session. If the connection is lost, it resumes the session and
    /// retries once.
    fn ask<T>(
        &mut self,
        mut ask: impl FnMut(&mut TreeClient) -> Result<T, TreeError>,
    ) -> Result<T, Failed> {
        let Some(session) = &mut self.session else { return Err(Failed::Expired) };
        match ask(session) {
            Err(TreeError::Lost(_)) => {}
            answer => return Ok(answer?),
        }
        match session.resume() {
            Ok(true) => Ok(ask(session)?),
            Ok(false) => {
                self.session = None;
                Err(Failed::Expired)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Creates this owner's node. After a lost reply, it finds the node instead of creating a
    /// second one.
    fn join_queue(&mut self) -> Result<String, Failed> {
        let path = format!("{}/{}", self.parent, self.prefix);
        let (parent, prefix) = (self.parent.clone(), self.prefix.clone());
        let mut first = true;
        self.ask(|session| {
            if !std::mem::take(&mut first) {
                let names = match session.children(&parent) {
                    // The connection was lost before the lock's own node was created.
                    Err(TreeError::Refused(code::NO_NODE)) => Vec::new(),
                    names => names?,
                };
                if let Some(name) = names.iter().find(|name| name.starts_with(&prefix)) {
                    return Ok(format!("{parent}/{name}"));
                }
            }
            let create = |session: &mut TreeClient| {
                session.create(&path, b"", &[Acl::open()], Mode::EphemeralSequential)
            };
            match create(session) {
                Err(TreeError::Refused(code::NO_NODE)) => {
                    for path in [ROOT, &parent] {
                        match session.create(path, b"", &[Acl::open()], Mode::Persistent) {
                            Err(TreeError::Refused(code::NODE_EXISTS)) => {}
                            made => drop(made?),
                        }
                    }
                    create(session)
                }
                made => made,
            }
        })
    }

    /// The node that this owner waits for: its predecessor, or for a reader the last writer before
    /// it.
    fn before(&mut self, node: &str) -> Result<Option<String>, Failed> {
        let parent = self.parent.clone();
        let mut names = self.ask(|session| session.children(&parent))?;
        names.sort_by_key(|name| number(name));
        let me = names.iter().position(|name| node.ends_with(name.as_str()));
        // Somebody deleted it by hand.
        let me = me.ok_or(Failed::Expired)?;
        let mut others = names[..me].iter().rev();
        let other = others.find(|name| !self.shared || !name.contains("-read-"));
        Ok(other.map(|name| format!("{parent}/{name}")))
    }

    /// Waits for this owner's turn, and returns whether it came before the deadline.
    fn wait(&mut self, node: &str, deadline: Instant) -> Result<bool, Failed> {
        loop {
            let Some(other) = self.before(node)? else { return Ok(true) };
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(false);
            }
            // If that node is already gone, its watch would never fire.
            self.ask(|session| {
                if session.exists_watched(&other)?.is_some() {
                    session.event_within(deadline.saturating_duration_since(Instant::now()))?;
                    session.take_events();
                }
                Ok(())
            })?;
        }
    }

    /// One attempt in one session.
    fn attempt(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Failed> {
        if self.session.is_none() {
            self.node = None;
            self.session = Some(TreeClient::open_session(&self.endpoints, lease)?);
        }
        // An owner that was disconnected for a while keeps its place.
        let node = match self.node.clone() {
            Some(node) => node,
            None => self.join_queue()?,
        };
        self.node = Some(node.clone());
        if !self.wait(&node, deadline)? {
            self.leave_queue()?;
            return Ok(None);
        }
        let (asked, stat) = (Instant::now(), self.ask(|session| session.exists(&node))?);
        let stat = stat.ok_or(Failed::Expired)?;
        Ok(Some(Grant { until: self.end(asked), fence: Some(stat.czxid as u64) }))
    }

    /// Deletes this owner's node, if there is one. Returns whether it existed.
    fn leave_queue(&mut self) -> Result<bool, Failed> {
        let Some(node) = self.node.clone() else { return Ok(false) };
        let mut sent = false;
        let left = self.ask(|session| match session.delete(&node, -1) {
            // The first request did it, and only its answer was lost.
            Err(TreeError::Refused(code::NO_NODE)) => Ok(sent),
            done => {
                sent = true;
                done.map(|()| true)
            }
        })?;
        self.node = None;
        Ok(left)
    }

    /// When the session expires, if the last request that the server received was sent at `asked`.
    fn end(&self, asked: Instant) -> Instant {
        end(asked, self.session.as_ref().map_or(Duration::ZERO, TreeClient::session_timeout))
    }
}

/// Why a step within a session failed.
#[derive(Debug)]
enum Failed {
    /// The session is gone, and the node with it.
    Expired,
    Other(Error),
}

impl From<TreeError> for Failed {
    fn from(error: TreeError) -> Failed {
        match error {
            TreeError::Refused(code::SESSION_EXPIRED) => Failed::Expired,
            TreeError::Refused(_) => Failed::Other(Error::Refused(error.to_string())),
            _ => Failed::Other(Error::Unreachable(error.to_string())),
        }
    }
}

impl Backend for ZooKeeper {
    fn take(&mut self, lease: Duration, deadline: Instant) -> Result<Option<Grant>, Error> {
        loop {
            match self.attempt(lease, deadline) {
                Ok(grant) => return Ok(grant),
                // A new session starts at the end of the queue.
                Err(Failed::Expired) => self.session = None,
                Err(Failed::Other(error)) => return Err(error),
            }
        }
    }

    fn keep(&mut self, _: Duration, _: u32) -> Result<Option<Instant>, Error> {
        let Some(node) = self.node.clone() else { return Ok(None) };
        let asked = Instant::now();
        let there = self.ask(|session| {
            // This server may be partitioned without knowing it yet, so the leader must answer.
            session.sync()?;
            session.exists(&node)
        });
        match there {
            Ok(there) => Ok(there.map(|_| self.end(asked))),
            Err(Failed::Expired) => Ok(None),
            Err(Failed::Other(error)) => Err(error),
        }
    }

    fn leave(&mut self) -> Result<bool, Error> {
        match self.leave_queue() {
            Ok(left) => Ok(left),
            Err(Failed::Expired) => Ok(false),
            Err(Failed::Other(error)) => Err(error),
        }
    }
}

impl Drop for ZooKeeper {
    fn drop(&mut self) {
        // Otherwise the server keeps the session until its timeout.
        if let Some(session) = self.session.take() {
            let _ = session.close();
        }
    }
}

/// The sequence number at the end of a node's name.
fn number(name: &str) -> u32 {
    name.rsplit('-').next().and_then(|digits| digits.parse().ok()).unwrap_or(u32::MAX)
}

/// Escapes a name as one component of a path. Special and forbidden characters are percent-encoded,
/// such as `%2f`.
fn escaped(name: &str) -> String {
    let plain = |c: char| !matches!(c, '/' | '%') && !c.is_control() && c < '\u{e000}';
    let dots = name.chars().all(|c| c == '.');
    let mut out = String::new();
    for c in name.chars() {
        if plain(c) && !dots {
            out.push(c);
        } else {
            let mut bytes = [0; 4];
            c.encode_utf8(&mut bytes)
                .bytes()
                .for_each(|byte| out.push_str(&format!("%{byte:02x}")));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_is_one_part_of_a_path() {
        for (name, part) in [
            ("reports", "reports"),
            ("a/b", "a%2fb"),
            ("100%", "100%25"),
            ("..", "%2e%2e"),
            ("é.", "é."),
        ] {
            assert_eq!(escaped(name), part);
        }
    }

    #[test]
    fn the_number_decides_and_not_the_name() {
        let mut names = ["f-write-0000000003", "a-read-0000000011", "z-write-0000000001"];
        names.sort_by_key(|name| number(name));
        assert_eq!(names.map(number), [1, 3, 11]);
    }
}
