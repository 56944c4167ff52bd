//! The messages of Plumtree, and their encoding.

use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, NodeId};

/// No origin counts this far, and the sum of two such numbers cannot overflow.
const SEQUENCE_MAX: u64 = 1 << 60;

/// One run of a publishing node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// Higher with each start of the node, because sequence numbers then start again.
    pub epoch: u64,
}

/// Identifies a message. Two messages with equal payloads have different ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    /// Who published it.
    pub origin: Origin,
    /// Its position among the origin's messages, from 1.
    pub sequence: u64,
}

/// What neighbors send to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A published message.
    Payload {
        /// Its id.
        id: MessageId,
        /// Its content.
        payload: Bytes,
    },
    /// The sender has these messages and all earlier ones of their origins (the paper's IHAVE).
    Announce(Vec<MessageId>),
    /// Stop sending me this origin's payloads.
    Prune(Origin),
    /// Send me this origin's payloads, starting with this one.
    Graft(MessageId),
    /// An answer to a graft: the sender no longer has these messages.
    Expired {
        /// The first of them.
        first: MessageId,
        /// How many.
        count: u64,
    },
}

impl Origin {
    fn encode(self, out: &mut Writer) {
        out.varint(self.node.0);
        out.varint(self.epoch);
    }

    fn decode(reader: &mut Reader) -> Result<Origin, DecodeError> {
        Ok(Origin { node: NodeId(reader.varint()?), epoch: reader.varint()? })
    }
}

impl MessageId {
    /// The id of the origin's next message.
    pub fn next(self) -> MessageId {
        MessageId { sequence: self.sequence + 1, ..self }
    }

    fn encode(self, out: &mut Writer) {
        self.origin.encode(out);
        out.varint(self.sequence);
    }

    fn decode(reader: &mut Reader) -> Result<MessageId, DecodeError> {
        Ok(MessageId { origin: Origin::decode(reader)?, sequence: number(reader)? })
    }
}

impl Message {
    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Message::Payload { id, payload } => {
                out.u8(0);
                id.encode(out);
                out.blob(payload);
            }
            Message::Announce(ids) => {
                out.u8(1);
                out.varint(ids.len() as u64);
                ids.iter().for_each(|id| id.encode(out));
            }
            Message::Prune(origin) => {
                out.u8(2);
                origin.encode(out);
            }
            Message::Graft(first) => {
                out.u8(3);
                first.encode(out);
            }
            Message::Expired { first, count } => {
                out.u8(4);
                first.encode(out);
                out.varint(*count);
            }
        }
    }

    /// The inverse of [`Message::encode`]. A payload shares the reader's memory.
    pub fn decode(reader: &mut Reader) -> Result<Message, DecodeError> {
        Ok(match reader.u8()? {
            0 => Message::Payload { id: MessageId::decode(reader)?, payload: reader.blob()? },
            1 => {
                let ids = (0..reader.varint()?).map(|_| MessageId::decode(reader));
                Message::Announce(ids.collect::<Result<_, _>>()?)
            }
            2 => Message::Prune(Origin::decode(reader)?),
            3 => Message::Graft(MessageId::decode(reader)?),
            4 => Message::Expired { first: MessageId::decode(reader)?, count: number(reader)? },
            seen => return Err(DecodeError::unknown("multicast message", seen)),
        })
    }
}

fn number(reader: &mut Reader) -> Result<u64, DecodeError> {
    match reader.varint()? {
        number @ 1..=SEQUENCE_MAX => Ok(number),
        _ => Err(DecodeError::Invalid("multicast message: a sequence number is out of range")),
    }
}
