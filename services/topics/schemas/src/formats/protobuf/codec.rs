//! Converts between Protobuf's binary encoding and its JSON mapping.

use super::{Schema, values};
use crate::formats::{DEPTH_MAX, put_zigzag, take_zigzag};
use kit::resources::compute;
use prost::Message;
use prost_reflect::{
    DynamicMessage, Kind, MessageDescriptor, ReflectMessage, SerializeOptions, Value as Proto,
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const ANY: &str = "google.protobuf.Any";
/// The work of looking at a field, in the units of [`compute::spend`].
const FIELD_WORK: usize = 100;
/// Below this, a floating-point number holds every integer.
const EXACT_END: f64 = (1_u64 << 53) as f64;

/// How many `required` fields the messages have that a record has used so far, by their names.
type RequiredCounts = BTreeMap<String, usize>;

impl Schema {
    /// With `indexed`, the message's path in the file comes first, as in Confluent's framing.
    pub fn encode(
        &self,
        record: &Value,
        name: Option<&str>,
        indexed: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let descriptor = self.message(name)?;
        check_fields(&descriptor, record, 0, &mut RequiredCounts::new())?;
        if indexed {
            // A descriptor's path alternates between field numbers and indexes.
            let path: Vec<i32> = descriptor.path().iter().copied().skip(1).step_by(2).collect();
            let path = if path == [0] { &[] } else { &path[..] };
            put_zigzag(path.len() as i64, out);
            path.iter().for_each(|index| put_zigzag((*index).into(), out));
        }
        let message = DynamicMessage::deserialize(descriptor, record);
        out.extend(message.map_err(|error| error.to_string())?.encode_to_vec());
        Ok(())
    }

    pub fn decode(&self, bytes: &[u8], name: Option<&str>) -> Result<Value, String> {
        to_json(self.message(name)?, bytes)
    }

    /// Decodes a record that begins with its message's path.
    pub fn decode_indexed(&self, mut bytes: &[u8]) -> Result<Value, String> {
        let message = self.take_message(&mut bytes)?;
        to_json(message, bytes)
    }

    /// Decodes such a record as the first message of a version, if it is of that type. It has the
    /// [values](values) that a program reads.
    pub fn decode_as(&self, reader: &Schema, mut bytes: &[u8]) -> Result<Value, String> {
        let (written, read) = (self.take_message(&mut bytes)?, reader.message(None)?);
        let lacks =
            |schema: &Schema, name: &str| schema.file.messages().all(|it| it.name() != name);
        let is_same = written.name() == read.name() && written.parent_message().is_none();
        let is_renamed = || {
            self.message(None).is_ok_and(|first| first == written)
                && lacks(reader, written.name())
                && lacks(self, read.name())
        };
        if !is_same && !is_renamed() {
            return Err(format!("got the message {}, expected {}", written.name(), read.name()));
        }
        values::show(&parse(read, bytes)?)
    }

    /// Reads the path of a message.
    fn take_message(&self, bytes: &mut &[u8]) -> Result<MessageDescriptor, String> {
        let mut message: Option<MessageDescriptor> = None;
        for _ in 0..take_zigzag(bytes)? {
            let index = usize::try_from(take_zigzag(bytes)?).unwrap_or(usize::MAX);
            let inner = match &message {
                Some(outer) => outer.child_messages().nth(index),
                None => self.file.messages().nth(index),
            };
            message = Some(inner.ok_or("its message indexes name no message of the schema")?);
        }
        message.map_or_else(|| self.message(None), Ok)
    }

    fn message(&self, name: Option<&str>) -> Result<MessageDescriptor, String> {
        let Some(name) = name else {
            return Ok(self.file.messages().next().ok_or("the schema has no message")?);
        };
        let all = self.messages();
        let found = all.iter().find(|message| message.full_name() == name);
        let found = found.or_else(|| all.iter().find(|message| message.name() == name));
        found.cloned().ok_or_else(|| format!("the schema has no message named {name}"))
    }
}

/// Refuses what the JSON mapping lets pass: a missing `required` field, without which consumers
/// cannot parse the record, a key that names two fields, two keys for one field, and an integer
/// that may have been rounded.
fn check_fields(
    message: &MessageDescriptor,
    record: &Value,
    depth: usize,
    counts: &mut RequiredCounts,
) -> Result<(), String> {
    spend(message.full_name().len())?;
    let is_well_known = message.package_name() == "google.protobuf";
    let Some(object) = record.as_object().filter(|_| !is_well_known) else { return Ok(()) };
    if depth > DEPTH_MAX {
        return Err(format!("the record is nested more than {DEPTH_MAX} levels deep"));
    }
    let (mut required, mut given) = (BTreeSet::new(), BTreeSet::new());
    for (key, value) in object.iter().filter(|(_, value)| !value.is_null()) {
        spend(key.len())?;
        let field = match (message.get_field_by_json_name(key), message.get_field_by_name(key)) {
            (Some(other), Some(named)) if other.number() != named.number() => {
                let other = other.name();
                return Err(format!(
                    "{key} is a field and also the json_name of {other}; rename one"
                ));
            }
            (Some(field), _) | (None, Some(field)) => field,
            (None, None) => continue,
        };
        required.extend(field.is_required().then(|| field.number()));
        if !given.insert(field.number()) {
            return Err(format!("the field {} is given under both of its names", field.name()));
        }
        let (kind, items): (Kind, Vec<&Value>) = match (field.kind(), value) {
            (Kind::Message(entry), Value::Object(entries)) if field.is_map() => {
                (entry.map_entry_value_field().kind(), entries.values().collect())
            }
            (kind, Value::Array(items)) => (kind, items.iter().collect()),
            (kind, single) => (kind, vec![single]),
        };
        items.iter().try_for_each(|item| check_integer(&kind, item))?;
        if let Kind::Message(inner) = kind {
            items.into_iter().try_for_each(|item| check_fields(&inner, item, depth + 1, counts))?;
        }
    }
    check_required(message, &required, counts)
}

/// JSON has made a double of an integer that has a fraction or an exponent, or is out of range.
fn check_integer(kind: &Kind, value: &Value) -> Result<(), String> {
    let is_integer = match kind {
        Kind::Message(wrapper) => ["google.protobuf.Int64Value", "google.protobuf.UInt64Value"]
            .contains(&wrapper.full_name()),
        _ => matches!(
            kind,
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64
        ),
    };
    if is_integer && value.is_f64() && value.as_f64().is_some_and(|it| it.abs() >= EXACT_END) {
        return Err(format!(
            "got {value}, expected an integer of 64 bits without a fraction or an exponent"
        ));
    }
    Ok(())
}

/// Walks all fields of a message only when a record first uses it, or lacks one.
fn check_required(
    message: &MessageDescriptor,
    given: &BTreeSet<u32>,
    counts: &mut RequiredCounts,
) -> Result<(), String> {
    if counts.get(message.full_name()) == Some(&given.len()) {
        return Ok(());
    }
    spend(FIELD_WORK * message.fields().len())?;
    if let Some(field) =
        message.fields().find(|it| it.is_required() && !given.contains(&it.number()))
    {
        return Err(format!("the required field {} is missing", field.full_name()));
    }
    counts.insert(message.full_name().to_owned(), given.len());
    Ok(())
}

pub(super) fn spend(work: usize) -> Result<(), String> {
    compute::spend(FIELD_WORK + work).map_err(|why| why.to_string())
}

/// In the JSON mapping, unless that has no form for one of its values.
fn to_json(descriptor: MessageDescriptor, bytes: &[u8]) -> Result<Value, String> {
    let (message, options) = (parse(descriptor, bytes)?, SerializeOptions::new());
    let options = options.use_proto_field_name(true);
    let json = message.serialize_with_options(serde_json::value::Serializer, &options);
    json.or_else(|_| values::show(&message))
}

fn parse(descriptor: MessageDescriptor, bytes: &[u8]) -> Result<DynamicMessage, String> {
    let message = DynamicMessage::decode(descriptor, bytes).map_err(|error| error.to_string())?;
    check_depth(&message, 0).map(|()| message)
}

/// The decoder limits nesting, but the JSON mapping opens each `Any` with a new allowance.
fn check_depth(message: &DynamicMessage, depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX / 2 {
        return Err(format!("the record is nested more than {} levels deep", DEPTH_MAX / 2));
    }
    // This pays in advance for showing it, which walks all fields of its type.
    spend(FIELD_WORK * message.descriptor().fields().len())?;
    if let Some(packed) = unpack_any(message) {
        return check_depth(&packed, depth + 1);
    }
    let values = message.fields().map(|it| it.1).chain(message.extensions().map(|it| it.1));
    for value in values {
        let items = match value {
            Proto::List(items) => items.iter().collect(),
            Proto::Map(entries) => entries.values().collect(),
            single => vec![single],
        };
        let mut inner = items.into_iter().filter_map(Proto::as_message);
        inner.try_for_each(|inner| check_depth(inner, depth + 1))?;
    }
    Ok(())
}

pub(super) fn unpack_any(message: &DynamicMessage) -> Option<DynamicMessage> {
    let any = Some(message.descriptor()).filter(|it| it.full_name() == ANY)?;
    let (url, value) = (message.get_field_by_number(1)?, message.get_field_by_number(2)?);
    let inner = any.parent_pool().get_message_by_name(url.as_str()?.rsplit('/').next()?)?;
    DynamicMessage::decode(inner, value.as_bytes()?.clone()).ok()
}
