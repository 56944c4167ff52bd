//! The commands of a shard's log, and their encoding.
//!
//! The first byte is the format and the second is the command's tag. A batch follows in the form that
//! [`crate::kv::pack`] describes. If this version cannot read a command, the apply level was raised
//! without this node, so it must stop instead of skipping the command.

use crate::keyspace::Batch;
use crate::keyspace::computed::{self, RowChange};
use crate::{id, leaderless, meta, tree, two_phase};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use topic_log::Codec;

const FORMAT: u8 = 1;

/// A command of a shard's log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Operations that take effect together.
    Kv(Batch),
    /// The same, once per session and number.
    Once {
        /// The session.
        session: u64,
        /// The client's number for this request.
        number: u64,
        /// What to do.
        batch: Batch,
    },
    /// Opens a session; its id is the entry's stamp.
    SessionOpen {
        /// Milliseconds without use after which it ends.
        ttl_ms: u64,
    },
    /// Ends a session.
    SessionClose {
        /// The session.
        session: u64,
    },
    /// Removes what these rows of the expiry and session indexes show to be past due. Logged by the
    /// leader.
    Sweep {
        /// Keys of index rows in [`crate::changes::Space::SHARD`].
        index: Vec<Bytes>,
    },
    /// Commits a stamp and changes nothing: after it, a key that is past due is gone for everybody.
    Stamp,
    /// Every replica hashes its rows here. Changes nothing.
    HashMark,
    /// A command of the `meta` shard.
    Meta(Box<meta::Command>),
    /// A command about ids.
    Id(id::Command),
    /// A command of a tree.
    Tree(Box<tree::Command>),
    /// What came of a command that the leader carried out.
    Rows(Vec<RowChange>),
    /// A change of one copy of a key; in a node's own shard.
    Leaderless(Box<leaderless::Step>),
    /// This shard's part in a transaction over several. No log has it: the leader carries it out.
    TwoPhase(Box<two_phase::Step>),
    /// A command of a `log` shard, and the place that its leader has named for it.
    Log(Option<topic_log::Place>, Box<topic_log::Write>),
}

impl Command {
    /// Whether the shard's leader carries it out before it enters the log, which gets the rows that
    /// changed in its place.
    pub fn is_computed(&self) -> bool {
        match self {
            Command::Kv(batch) | Command::Once { batch, .. } => batch.computed(),
            Command::TwoPhase(_) => true,
            _ => false,
        }
    }

    /// About how much work applying it is, next to a `SET` of few bytes.
    pub fn cost(&self) -> usize {
        match self {
            Command::Kv(batch) | Command::Once { batch, .. } => batch.cost().div_ceil(2) as usize,
            Command::Sweep { index } => 1 + index.len(),
            Command::Tree(command) => command.cost(),
            Command::Rows(rows) => rows.len().div_ceil(2),
            _ => 1,
        }
    }

    /// The command's bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(self.bytes_about());
        self.encode_to(&mut out);
        out.finish()
    }

    /// Appends the command's bytes to `out`.
    pub fn encode_to(&self, out: &mut Writer) {
        out.u8(FORMAT);
        match self {
            Command::Kv(batch) => {
                out.u8(0);
                batch.encode(out);
            }
            Command::Once { session, number, batch } => {
                out.u8(1);
                out.u64(*session);
                out.varint(*number);
                batch.encode(out);
            }
            Command::SessionOpen { ttl_ms } => {
                out.u8(2);
                out.varint(*ttl_ms);
            }
            Command::SessionClose { session } => {
                out.u8(3);
                out.u64(*session);
            }
            Command::Sweep { index } => {
                out.u8(4);
                out.varint(index.len() as u64);
                index.iter().for_each(|key| out.blob(key));
            }
            Command::Stamp => out.u8(5),
            Command::HashMark => out.u8(6),
            Command::Meta(command) => {
                out.u8(7);
                command.encode(out);
            }
            Command::Id(command) => {
                out.u8(8);
                command.encode(out);
            }
            Command::Tree(command) => {
                out.u8(9);
                command.encode(out);
            }
            Command::Rows(rows) => {
                out.u8(10);
                computed::encode(rows, out);
            }
            Command::Leaderless(step) => {
                out.u8(11);
                step.encode(out);
            }
            Command::TwoPhase(step) => {
                out.u8(12);
                step.encode(out);
            }
            Command::Log(None, write) => {
                out.u8(13);
                write.encode(out);
            }
            Command::Log(Some(place), write) => {
                out.u8(14);
                place.encode(out);
                write.encode(out);
            }
        }
    }

    /// The inverse of [`Command::encode`]; keys and values share the memory of `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Command, DecodeError> {
        let mut reader = Reader::new(bytes);
        let format = reader.u8()?;
        if format != FORMAT {
            return Err(DecodeError::unknown("command format", format));
        }
        let command = match reader.u8()? {
            0 => Command::Kv(Batch::decode(&mut reader)?),
            1 => Command::Once {
                session: reader.u64()?,
                number: reader.varint()?,
                batch: Batch::decode(&mut reader)?,
            },
            2 => Command::SessionOpen { ttl_ms: reader.varint()? },
            3 => Command::SessionClose { session: reader.u64()? },
            4 => {
                let count = reader.varint()?;
                if count > reader.left() as u64 {
                    return Err(DecodeError::Invalid("sweep: longer than its bytes"));
                }
                let index = (0..count).map(|_| reader.blob()).collect::<Result<_, _>>()?;
                Command::Sweep { index }
            }
            5 => Command::Stamp,
            6 => Command::HashMark,
            7 => Command::Meta(Box::new(meta::Command::decode(&mut reader)?)),
            8 => Command::Id(id::Command::decode(&mut reader)?),
            9 => Command::Tree(Box::new(tree::Command::decode(&mut reader)?)),
            10 => Command::Rows(computed::decode(&mut reader)?),
            11 => Command::Leaderless(Box::new(leaderless::Step::decode(&mut reader)?)),
            12 => Command::TwoPhase(Box::new(two_phase::Step::decode(&mut reader)?)),
            13 => Command::Log(None, Box::new(Codec::decode(&mut reader)?)),
            14 => {
                let place = Codec::decode(&mut reader)?;
                Command::Log(Some(place), Box::new(Codec::decode(&mut reader)?))
            }
            seen => return Err(DecodeError::unknown("command", seen)),
        };
        reader.end()?;
        Ok(command)
    }

    /// Bytes that the encoding takes, about; a little too much rather than too little.
    pub fn bytes_about(&self) -> usize {
        match self {
            Command::Kv(batch) | Command::Once { batch, .. } => 32 + batch.bytes(),
            Command::Sweep { index } => 16 + index.iter().map(|key| 3 + key.len()).sum::<usize>(),
            Command::Tree(command) => 32 + command.bytes(),
            Command::Rows(rows) => 16 + computed::bytes(rows),
            Command::Leaderless(step) => step.bytes(),
            Command::TwoPhase(step) => step.bytes(),
            Command::Log(_, write) => write.bytes(),
            _ => 32,
        }
    }
}
