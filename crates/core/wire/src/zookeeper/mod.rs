//! ZooKeeper's protocol, as far as one needs no tree to read it: frames, their encoding, and how a
//! connection begins.
//!
//! After [`Connect`] each frame is a request: a number, an operation ([`op`]) and what belongs to it;
//! answers come in order. Pings have the number −2, events −1.

pub mod jute;

use jute::{Malformed, Reader, Writer};

/// How ZooKeeper's answer to a four-letter word ends if that word is not enabled.
const WORD_DISABLED: &str = "is not executed because it is not in the whitelist.";

/// The answer to a four-letter word that is not enabled.
pub fn word_disabled(word: &str) -> String {
    format!("{word} {WORD_DISABLED}\n")
}

/// Whether the answer to a four-letter word says that the word is not enabled.
pub fn is_word_disabled(answer: &str) -> bool {
    answer.contains(WORD_DISABLED)
}

/// Codes of operations (`ZooDefs.OpCode`).
#[allow(missing_docs)]
pub mod op {
    pub const CREATE: i32 = 1;
    pub const DELETE: i32 = 2;
    pub const EXISTS: i32 = 3;
    pub const GET_DATA: i32 = 4;
    pub const SET_DATA: i32 = 5;
    pub const GET_ACL: i32 = 6;
    pub const SET_ACL: i32 = 7;
    pub const GET_CHILDREN: i32 = 8;
    pub const SYNC: i32 = 9;
    pub const PING: i32 = 11;
    pub const GET_CHILDREN2: i32 = 12;
    pub const CHECK: i32 = 13;
    pub const MULTI: i32 = 14;
    pub const CREATE2: i32 = 15;
    pub const RECONFIG: i32 = 16;
    pub const CHECK_WATCHES: i32 = 17;
    pub const REMOVE_WATCHES: i32 = 18;
    pub const CREATE_CONTAINER: i32 = 19;
    pub const CREATE_TTL: i32 = 21;
    pub const MULTI_READ: i32 = 22;
    pub const AUTH: i32 = 100;
    pub const SET_WATCHES: i32 = 101;
    pub const SASL: i32 = 102;
    pub const GET_EPHEMERALS: i32 = 103;
    pub const GET_ALL_CHILDREN_NUMBER: i32 = 104;
    pub const SET_WATCHES2: i32 = 105;
    pub const ADD_WATCH: i32 = 106;
    pub const WHO_AM_I: i32 = 107;
    pub const CLOSE: i32 = -11;
    pub const ERROR: i32 = -1;
    /// Underpin's own: the next child of a node that wants a number gets at least this one. After the path
    /// comes the number. Servers that don't know it end the connection.
    pub const NUMBER: i32 = 0x7570_0001;
    /// Underpin's own: what ends a node, which no stat shows. The request has the path. The answer
    /// has the mode that creates such a node (0, 1, 4 or 5), and its TTL in milliseconds or -1.
    pub const LIFETIME: i32 = 0x7570_0002;
    /// Underpin's own, for the promotion of a standby: all later zxids are above the one in the request.
    pub const RAISE_ZXID: i32 = 0x7570_0003;

    /// What ZooKeeper's documentation calls it.
    pub fn name(code: i32) -> &'static str {
        match code {
            CREATE | CREATE2 | CREATE_CONTAINER | CREATE_TTL => "create",
            DELETE => "delete",
            EXISTS => "exists",
            GET_DATA => "getData",
            SET_DATA => "setData",
            GET_ACL => "getACL",
            SET_ACL => "setACL",
            GET_CHILDREN | GET_CHILDREN2 => "getChildren",
            SYNC => "sync",
            PING => "ping",
            CHECK => "check",
            MULTI | MULTI_READ => "multi",
            RECONFIG => "reconfig",
            CHECK_WATCHES | REMOVE_WATCHES => "removeWatches",
            AUTH | SASL => "addAuth",
            SET_WATCHES | SET_WATCHES2 => "setWatches",
            GET_EPHEMERALS => "getEphemerals",
            GET_ALL_CHILDREN_NUMBER => "getAllChildrenNumber",
            ADD_WATCH => "addWatch",
            WHO_AM_I => "whoAmI",
            CLOSE => "close",
            NUMBER => "number",
            LIFETIME => "lifetime",
            _ => "unknown",
        }
    }
}

/// How a connection begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    /// The newest zxid that the client knows of.
    pub last_zxid: i64,
    /// So many milliseconds it wants to be allowed to be silent.
    pub timeout_ms: i32,
    /// The session that it comes back to, or 0.
    pub session: u64,
    /// That session's password.
    pub password: Vec<u8>,
    /// Whether it would read from a server without a quorum; `None` from clients before 3.4, which
    /// must not be answered with such a flag.
    pub read_only: Option<bool>,
}

impl Connect {
    /// Asks for a new session.
    pub fn new(timeout_ms: i32) -> Connect {
        let (password, read_only) = (vec![0; 16], Some(false));
        Connect { last_zxid: 0, timeout_ms, session: 0, password, read_only }
    }

    /// Reads the first frame.
    pub fn read(frame: &mut Reader) -> Result<Connect, Malformed> {
        let _version = frame.int()?;
        Ok(Connect {
            last_zxid: frame.long()?,
            timeout_ms: frame.int()?,
            session: frame.long()? as u64,
            password: frame.buffer()?.unwrap_or_default().to_vec(),
            read_only: if frame.left() > 0 { Some(frame.bool()?) } else { None },
        })
    }

    /// Appends it as a frame.
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut frame = Writer::frame(out);
        frame.int(0);
        frame.long(self.last_zxid);
        frame.int(self.timeout_ms);
        frame.long(self.session as i64);
        frame.buffer(Some(&self.password));
        if let Some(read_only) = self.read_only {
            frame.bool(read_only);
        }
    }

    /// Answers it: with the session as it is now, or `None` if there is no such session any more.
    pub fn answer(&self, session: Option<(u64, u32, [u8; 16])>, out: &mut Vec<u8>) {
        let (id, timeout_ms, password) = session.unwrap_or_default();
        let mut frame = Writer::frame(out);
        frame.int(0);
        frame.int(timeout_ms as i32);
        frame.long(id as i64);
        frame.buffer(Some(&password));
        if self.read_only.is_some() {
            frame.bool(false);
        }
    }
}
