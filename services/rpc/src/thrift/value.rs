//! Thrift's messages and values, apart from their encoding.

use bytes::Bytes;

/// The encoding of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Binary,
    Compact,
}

/// How a client writes its messages. Nothing is negotiated: the server answers in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dialect {
    pub protocol: Protocol,
    /// Each message has its length in front. Thrift calls the other transport "buffered".
    pub framed: bool,
}

/// The first byte of a message in the binary protocol, and the second.
pub const BINARY_ID: u8 = 0x80;
pub const VERSION: u8 = 1;
/// The first byte of a message in the compact protocol.
pub const COMPACT_ID: u8 = 0x82;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    Call = 1,
    Reply = 2,
    Exception = 3,
    Oneway = 4,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub name: String,
    pub kind: MessageKind,
    pub sequence: i32,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    pub header: Header,
    /// The arguments of a call. In a reply, field 0 is the result and the others are exceptions.
    pub fields: Fields,
}

/// The fields of a struct, with their ids.
pub type Fields = Vec<(i16, Value)>;

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Bool(bool),
    I32(i32),
    I64(i64),
    /// A string or a binary.
    Binary(Bytes),
    Struct(Fields),
    List(Type, Vec<Value>),
    /// A value of a type that the API does not use. It was read and dropped.
    Skipped(Type),
}

impl Value {
    pub fn text(text: impl Into<String>) -> Value {
        Value::Binary(text.into().into())
    }

    pub fn kind(&self) -> Type {
        match self {
            Value::Bool(_) => Type::Bool,
            Value::I32(_) => Type::I32,
            Value::I64(_) => Type::I64,
            Value::Binary(_) => Type::Binary,
            Value::Struct(_) => Type::Struct,
            Value::List(..) => Type::List,
            Value::Skipped(kind) => *kind,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
pub const COMPACT_TRUE: u8 = 1;
pub const COMPACT_FALSE: u8 = 2;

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
    pub fn type_of(self, code: u8) -> Option<Type> {
        self.codes().find(|(_, known)| *known == code).map(|(kind, _)| kind)
    }

    pub fn code_of(self, kind: Type) -> u8 {
        self.codes().find(|(known, _)| *known == kind).expect("every type has a code").1
    }

    fn codes(self) -> impl Iterator<Item = (Type, u8)> {
        CODES.into_iter().map(move |(kind, binary, compact)| match self {
            Protocol::Binary => (kind, binary),
            Protocol::Compact => (kind, compact),
        })
    }
}
