//! Cuts Thrift messages out of a stream of bytes.
//!
//! The buffered transport has no lengths, so the end of a message is known only by parsing it. The
//! parser therefore keeps the open structs and lists on a stack and continues where it stopped
//! when more bytes arrive. Its time is linear in the input, and it never allocates memory because
//! of a size that the input claims.

use super::value::{Dialect, Fields, Header, Message, Protocol, Type, Value};
use crate::limits::{ITEMS_MAX, MESSAGE_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};
use thrift::{BINARY_ID, COMPACT_ID, Cursor, Read, Stop, malformed};

const DEPTH_MAX: usize = 32;

/// The parser of one connection. After an error it is of no further use.
#[derive(Default)]
pub struct Parser {
    dialect: Option<Dialect>,
    message: Partial,
}

/// What has been read of the current message.
#[derive(Default)]
struct Partial {
    frame_bytes: Option<usize>,
    header: Option<Header>,
    /// The open containers, the outermost first.
    open: Vec<Container>,
    bytes: usize,
    values: usize,
}

enum Container {
    /// `id` belongs to the field that was started last.
    Struct {
        fields: Fields,
        id: i16,
    },
    List {
        kind: Type,
        missing: usize,
        items: Vec<Value>,
    },
    /// A map or a set. The types of its items alternate.
    Skipped {
        kind: Type,
        items: [Type; 2],
        missing: usize,
    },
}

enum Token {
    Scalar(Value),
    Open(Container),
    Close,
}

impl Parser {
    /// How the client writes, once its first bytes have arrived.
    pub fn dialect(&self) -> Option<Dialect> {
        self.dialect
    }

    /// The header of the message that is being read, for the reply to a malformed one.
    pub fn header(&self) -> Option<&Header> {
        self.message.header.as_ref()
    }

    /// How many values of the message that is being read are in memory.
    pub fn values(&self) -> usize {
        self.message.values
    }

    /// Takes bytes from `input`, and returns a message once all of it has arrived.
    pub fn parse(&mut self, input: &mut BytesMut) -> Result<Option<Message>, String> {
        self.dialect = self.dialect.or_else(|| detect(input));
        let Some(dialect) = self.dialect else { return Ok(None) };
        match self.message.read(dialect, input) {
            Ok(fields) => {
                let header = std::mem::take(&mut self.message).header;
                Ok(header.map(|header| Message { header, fields }))
            }
            Err(Stop::Incomplete) => Ok(None),
            Err(Stop::Malformed(why)) => Err(why),
        }
    }
}

/// Tells the protocol and the transport from a connection's first five bytes.
fn detect(input: &[u8]) -> Option<Dialect> {
    let (protocol, framed) = match input {
        [BINARY_ID, ..] => (Protocol::Binary, false),
        [COMPACT_ID, ..] => (Protocol::Compact, false),
        [_, _, _, _, COMPACT_ID, ..] => (Protocol::Compact, true),
        // Without a version, a message starts with the length of its name and then the name.
        [0, 0, _, _, letter, ..] if letter.is_ascii_alphabetic() => (Protocol::Binary, false),
        [_, _, _, _, _, ..] => (Protocol::Binary, true),
        _ => return None,
    };
    Some(Dialect { protocol, framed })
}

impl Partial {
    fn read(&mut self, dialect: Dialect, input: &mut BytesMut) -> Read<Fields> {
        if dialect.framed && self.frame_bytes.is_none() {
            self.frame_bytes = Some(input.try_get_u32().map_err(|_| Stop::Incomplete)? as usize);
        }
        loop {
            if self.header.is_some() && self.frame_bytes > Some(MESSAGE_BYTES_MAX) {
                return too_large();
            }
            // Each step reads one whole token, or nothing.
            let allowed = self.frame_bytes.unwrap_or(MESSAGE_BYTES_MAX) - self.bytes;
            let available = input.len().min(allowed);
            let (protocol, rest) = (dialect.protocol, &input[..available]);
            let mut cursor = Cursor { protocol, rest, size_max: MESSAGE_BYTES_MAX };
            let done = match self.step(&mut cursor) {
                Err(Stop::Incomplete) if available < allowed => return Err(Stop::Incomplete),
                Err(Stop::Incomplete) if dialect.framed => {
                    return malformed("the message is longer than its frame");
                }
                Err(Stop::Incomplete) => return too_large(),
                other => other?,
            };
            let taken = available - cursor.rest.len();
            input.advance(taken);
            self.bytes += taken;
            match done {
                Some(_) if self.frame_bytes.is_some_and(|frame| frame != self.bytes) => {
                    return malformed("the message is shorter than its frame");
                }
                Some(fields) => return Ok(fields),
                None => {}
            }
        }
    }

    /// Reads one token. Returns the message's fields after the last one.
    fn step(&mut self, cursor: &mut Cursor) -> Read<Option<Fields>> {
        let Some(innermost) = self.open.last_mut() else {
            self.header = Some(cursor.header()?);
            self.open.push(Container::Struct { fields: Vec::new(), id: 0 });
            return Ok(None);
        };
        let value = match innermost.next(cursor)? {
            Token::Scalar(value) => value,
            Token::Close => self.open.pop().expect("it was just used").close(),
            Token::Open(_) if self.open.len() == DEPTH_MAX => {
                return malformed(format!("the message is nested more than {DEPTH_MAX} deep"));
            }
            Token::Open(container) => {
                self.open.push(container);
                return Ok(None);
            }
        };
        self.values += 1;
        match (self.open.last_mut(), value) {
            _ if self.values > ITEMS_MAX => too_many_values(),
            (None, Value::Struct(fields)) => Ok(Some(fields)),
            (None, _) => unreachable!("the outermost container is a struct"),
            (Some(container), value) => {
                container.push(value);
                Ok(None)
            }
        }
    }
}

impl Container {
    fn next(&mut self, cursor: &mut Cursor) -> Read<Token> {
        match self {
            Container::Struct { id, .. } => {
                let Some(field) = cursor.field(*id)? else { return Ok(Token::Close) };
                let token = match field.value {
                    Some(truth) => Token::Scalar(Value::Bool(truth)),
                    None => token(cursor, field.kind)?,
                };
                *id = field.id;
                Ok(token)
            }
            Container::List { missing: 0, .. } | Container::Skipped { missing: 0, .. } => {
                Ok(Token::Close)
            }
            Container::List { kind, .. } => token(cursor, *kind),
            Container::Skipped { items, missing, .. } => token(cursor, items[*missing % 2]),
        }
    }

    fn push(&mut self, value: Value) {
        match self {
            Container::Struct { fields, id } => fields.push((*id, value)),
            Container::List { missing, items, .. } => {
                *missing -= 1;
                items.push(value);
            }
            Container::Skipped { missing, .. } => *missing -= 1,
        }
    }

    fn close(self) -> Value {
        match self {
            Container::Struct { fields, .. } => Value::Struct(fields),
            Container::List { kind, items, .. } => Value::List(kind, items),
            Container::Skipped { kind, .. } => Value::Skipped(kind),
        }
    }
}

fn token(cursor: &mut Cursor, kind: Type) -> Read<Token> {
    let skipped = Value::Skipped(kind);
    let scalar = match kind {
        Type::Bool => Value::Bool(cursor.bool()?),
        Type::I32 => Value::I32(cursor.i32()?),
        Type::I64 => Value::I64(cursor.i64()?),
        Type::Binary => Value::Binary(Bytes::copy_from_slice(cursor.binary()?)),
        Type::I8 => cursor.take(1).map(|_| skipped)?,
        Type::I16 => cursor.i16().map(|_| skipped)?,
        Type::Double => cursor.take(8).map(|_| skipped)?,
        Type::Uuid => cursor.take(16).map(|_| skipped)?,
        Type::Struct => return Ok(Token::Open(Container::Struct { fields: Vec::new(), id: 0 })),
        Type::List => {
            let (kind, missing) = cursor.list()?;
            return open(missing, Container::List { kind, missing, items: Vec::new() });
        }
        Type::Set => {
            let (item, missing) = cursor.list()?;
            return open(missing, Container::Skipped { kind, items: [item; 2], missing });
        }
        Type::Map => {
            let (items, pairs) = cursor.map()?;
            return open(2 * pairs, Container::Skipped { kind, items, missing: 2 * pairs });
        }
    };
    Ok(Token::Scalar(scalar))
}

fn open(size: usize, container: Container) -> Read<Token> {
    if size > ITEMS_MAX { too_many_values() } else { Ok(Token::Open(container)) }
}

fn too_large<T>() -> Read<T> {
    malformed(format!("the message has more than {MESSAGE_BYTES_MAX} bytes; send it in parts"))
}

fn too_many_values<T>() -> Read<T> {
    malformed(format!("the message has more than {ITEMS_MAX} values; send it in parts"))
}
