//! The pieces of Thrift's binary and compact protocols: headers, scalars and type codes.
//!
//! A [`Cursor`] reads them and a [`Writer`] writes them. Their callers know the shape of the whole:
//! the RPC service parses calls as they arrive, and the schema tools follow an IDL file.

mod cursor;
mod writer;

pub use cursor::{Cursor, FieldHeader, Read, Stop, malformed};
pub use writer::Writer;

/// The first byte of a message in the binary protocol.
pub const BINARY_ID: u8 = 0x80;
/// The first byte of a message in the compact protocol.
pub const COMPACT_ID: u8 = 0x82;
const VERSION: u8 = 1;

/// The encoding of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Numbers have a fixed size.
    Binary,
    /// Numbers are varints, and a field's header is usually one byte.
    Compact,
}

/// What a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// A request.
    Call = 1,
    /// A result or a declared exception.
    Reply = 2,
    /// An error that the IDL does not declare.
    Exception = 3,
    /// A request that gets no reply.
    Oneway = 4,
}

/// The start of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The method.
    pub name: String,
    /// What the message is for.
    pub kind: MessageKind,
    /// A reply repeats this number of its call.
    pub sequence: i32,
}

/// A type as the wire knows it. A string is a binary, and an enum is an `I32`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the names of Thrift's types")]
pub enum Type {
    Bool,
    I8,
    I16,
    I32,
    I64,
    Double,
    Binary,
    List,
    Set,
    Map,
    Struct,
    Uuid,
}

/// In the compact protocol, the type of a boolean field is also its value.
const COMPACT_TRUE: u8 = 1;
const COMPACT_FALSE: u8 = 2;

/// Each type with its code in the binary and in the compact protocol.
const CODES: [(Type, u8, u8); 13] = [
    (Type::Bool, 2, COMPACT_TRUE),
    (Type::Bool, 2, COMPACT_FALSE),
    (Type::I8, 3, 3),
    (Type::I16, 6, 4),
    (Type::I32, 8, 5),
    (Type::I64, 10, 6),
    (Type::Double, 4, 7),
    (Type::Binary, 11, 8),
    (Type::List, 15, 9),
    (Type::Set, 14, 10),
    (Type::Map, 13, 11),
    (Type::Struct, 12, 12),
    (Type::Uuid, 16, 13),
];

impl Protocol {
    fn type_of(self, code: u8) -> Option<Type> {
        self.codes().find(|(_, known)| *known == code).map(|(kind, _)| kind)
    }

    fn code_of(self, kind: Type) -> u8 {
        self.codes().find(|(known, _)| *known == kind).expect("every type has a code").1
    }

    fn codes(self) -> impl Iterator<Item = (Type, u8)> {
        CODES.into_iter().map(move |(kind, binary, compact)| match self {
            Protocol::Binary => (kind, binary),
            Protocol::Compact => (kind, compact),
        })
    }
}
