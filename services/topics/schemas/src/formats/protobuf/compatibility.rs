//! Whether one Protobuf file can read the data of another, by the rules of Confluent's registry.

use super::Schema;
use crate::formats::PROBLEMS_MAX;
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};
use std::collections::BTreeSet;

pub fn problems(reader: &Schema, writer: &Schema) -> Vec<String> {
    let (read, written) = (reader.file.package_name(), writer.file.package_name());
    if read != written {
        return vec![format!("the reader's package is {read:?}, the writer's is {written:?}")];
    }
    let mut problems = Vec::new();
    let mut pending = writer.messages();
    pending.retain(|message| !message.is_map_entry());
    let mut seen: BTreeSet<String> = pending.iter().map(|it| it.full_name().to_owned()).collect();
    while problems.len() < PROBLEMS_MAX
        && let Some(written) = pending.pop()
    {
        let name = written.full_name();
        let Some(read) = reader.file.parent_pool().get_message_by_name(name) else {
            problems.push(format!("{name}: the reader lacks this message"));
            continue;
        };
        compare_fields(&read, &written, &mut problems);
        compare_oneofs(&read, &written, &mut problems);
        // An imported message may have changed too, if both files still use it.
        let kept = written.fields().filter(|field| read.get_field(field.number()).is_some());
        let used = kept.filter_map(|field| value_kind(&field).as_message().cloned());
        pending.extend(used.filter(|message| seen.insert(message.full_name().to_owned())));
    }
    problems
}

fn compare_fields(read: &MessageDescriptor, written: &MessageDescriptor, out: &mut Vec<String>) {
    for (one, other, side) in [(read, written, "writer"), (written, read, "reader")] {
        for field in one.fields().filter(FieldDescriptor::is_required) {
            if other.get_field(field.number()).is_none() {
                out.push(format!("{}: it is required, but the {side} lacks it", field.full_name()));
            }
        }
    }
    for old in written.fields() {
        let Some(new) = read.get_field(old.number()) else { continue };
        let (name, new_type, old_type) = (new.full_name(), wire_class(&new), wire_class(&old));
        let is_repeated = |field: &FieldDescriptor| field.cardinality() == Cardinality::Repeated;
        let is_delimited = matches!(new.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
        if new_type != old_type {
            out.push(format!("{name}: the reader's {new_type} cannot read {old_type}"));
        } else if is_repeated(&new) != is_repeated(&old) && !is_delimited {
            out.push(format!("{name}: a number cannot change between single and repeated"));
        } else if new.is_required() && !old.is_required() {
            out.push(format!("{name}: the reader requires it, but the writer does not"));
        }
    }
}

fn compare_oneofs(read: &MessageDescriptor, written: &MessageDescriptor, out: &mut Vec<String>) {
    for oneof in read.oneofs() {
        // Two fields that the writer can set together must not exclude each other for the reader.
        let known = oneof.fields().filter_map(|field| written.get_field(field.number()));
        let origin = |old: FieldDescriptor| {
            let oneof = old.containing_oneof();
            oneof.as_ref().map_or(old.name(), OneofDescriptor::name).to_owned()
        };
        if known.map(origin).collect::<BTreeSet<_>>().len() > 1 {
            let name = oneof.full_name();
            out.push(format!("{name}: this oneof joins fields that the writer can set together"));
        }
    }
    let kept: BTreeSet<String> = read.oneofs().map(|oneof| oneof.name().to_owned()).collect();
    for oneof in written.oneofs().filter(|oneof| !is_synthetic(oneof)) {
        if kept.contains(oneof.name()) {
            for lost in oneof.fields().filter(|field| read.get_field(field.number()).is_none()) {
                out.push(format!("{}: the reader's oneof lacks this field", lost.full_name()));
            }
        }
    }
}

/// Whether the compiler made this oneof for a field that is `optional` in proto3.
pub fn is_synthetic(oneof: &OneofDescriptor) -> bool {
    oneof.fields().any(|field| field.field_descriptor_proto().proto3_optional())
}

fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        other => other,
    }
}

/// A description that is equal for types that can read each other.
fn wire_class(field: &FieldDescriptor) -> String {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let (key, value) = (entry.map_entry_key_field(), entry.map_entry_value_field());
            format!("map of {} to {}", wire_class(&key), wire_class(&value))
        }
        Kind::Message(message) => format!("message {}", message.full_name()),
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "varint".into()
        }
        Kind::Sint32 | Kind::Sint64 => "zigzag varint".into(),
        Kind::String | Kind::Bytes => "string or bytes".into(),
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32".into(),
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64".into(),
        Kind::Float => "float".into(),
        Kind::Double => "double".into(),
    }
}
