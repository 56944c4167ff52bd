//! Converts between Thrift structs and Protobuf messages. A field has the same number in both.

use super::value::{Fields, Type, Value};
use crate::error::{Error, Result};
use bytes::Bytes;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value as Proto};

/// Encodes a request as Protobuf.
pub fn to_protobuf(descriptor: MessageDescriptor, fields: Fields) -> Result<Bytes> {
    Ok(message(descriptor, fields)?.encode_to_vec().into())
}

/// Converts an encoded response.
pub fn to_thrift(descriptor: MessageDescriptor, response: Bytes) -> Result<Value> {
    let response = DynamicMessage::decode(descriptor, response).map_err(|error| {
        Error::unknown(tonic::Code::Internal, format!("the result cannot be sent: {error}"))
    })?;
    Ok(structure(&response))
}

/// The Thrift type of a field, or of its items if it is repeated.
fn item_type(field: &FieldDescriptor) -> Type {
    match field.kind() {
        Kind::Bool => Type::Bool,
        Kind::Int32 => Type::I32,
        Kind::Int64 => Type::I64,
        Kind::String | Kind::Bytes => Type::Binary,
        Kind::Message(_) => Type::Struct,
        other => unreachable!("the test of the Thrift IDL refuses {other:?}"),
    }
}

fn message(descriptor: MessageDescriptor, fields: Fields) -> Result<DynamicMessage> {
    let mut message = DynamicMessage::new(descriptor.clone());
    for (id, value) in fields {
        // A newer client may send fields that this server does not know.
        let Some(field) = u32::try_from(id).ok().and_then(|id| descriptor.get_field(id)) else {
            continue;
        };
        let value = match value {
            Value::List(_, items) if field.is_list() => {
                let items = items.into_iter().map(|value| item(&field, value));
                Proto::List(items.collect::<Result<_>>()?)
            }
            other if field.is_list() => return Err(wrong_type(&field, other.kind(), Type::List)),
            other => item(&field, other)?,
        };
        if let Some(oneof) = field.containing_oneof()
            && oneof.fields().any(|other| other != field && message.has_field(&other))
        {
            return Err(Error::invalid(format!("{} may have only one value", oneof.full_name())));
        }
        message.set_field(&field, value);
    }
    Ok(message)
}

/// Thrift libraries skip a field of the wrong type. That could drop the condition of a write, so
/// it is an error here.
fn item(field: &FieldDescriptor, value: Value) -> Result<Proto> {
    match (field.kind(), value) {
        (Kind::Bool, Value::Bool(truth)) => Ok(Proto::Bool(truth)),
        (Kind::Int32, Value::I32(number)) => Ok(Proto::I32(number)),
        (Kind::Int64, Value::I64(number)) => Ok(Proto::I64(number)),
        (Kind::Bytes, Value::Binary(bytes)) => Ok(Proto::Bytes(bytes)),
        (Kind::String, Value::Binary(bytes)) => String::from_utf8(bytes.into())
            .map(Proto::String)
            .map_err(|_| Error::invalid(format!("{} is not UTF-8", field.full_name()))),
        (Kind::Message(inner), Value::Struct(fields)) => message(inner, fields).map(Proto::Message),
        (_, other) => Err(wrong_type(field, other.kind(), item_type(field))),
    }
}

fn wrong_type(field: &FieldDescriptor, seen: Type, expected: Type) -> Error {
    let name = field.full_name();
    Error::invalid(format!("{name} has the type {seen:?}, but the IDL file says {expected:?}"))
}

/// Fields that are not optional are always written, so that clients see 0 and not a missing value.
fn structure(message: &DynamicMessage) -> Value {
    let descriptor = prost_reflect::ReflectMessage::descriptor(message);
    let fields = descriptor
        .fields()
        .filter(|field| !field.supports_presence() || message.has_field(field))
        .map(|field| (field.number() as i16, value(&field, &message.get_field(&field))));
    Value::Struct(fields.collect())
}

fn value(field: &FieldDescriptor, proto: &Proto) -> Value {
    match proto {
        Proto::Bool(truth) => Value::Bool(*truth),
        Proto::I32(number) => Value::I32(*number),
        Proto::I64(number) => Value::I64(*number),
        Proto::String(text) => Value::text(text),
        Proto::Bytes(bytes) => Value::Binary(bytes.clone()),
        Proto::Message(message) => structure(message),
        Proto::List(items) => {
            Value::List(item_type(field), items.iter().map(|item| value(field, item)).collect())
        }
        other => unreachable!("the test of the Thrift IDL refuses {other:?}"),
    }
}
