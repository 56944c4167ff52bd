//! Writes a compiled file as `.proto` text.

use super::compatibility::is_synthetic;
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
};
use std::collections::{BTreeSet, VecDeque};

/// With `sorted`, imports are ordered by name and fields by number.
pub fn print(file: &FileDescriptor, sorted: bool) -> String {
    let proto3 = file.syntax() == Syntax::Proto3;
    let mut printer = Printer { out: String::new(), depth: 0, sorted, proto3 };
    printer.file(file);
    printer.out
}

struct Printer {
    out: String,
    depth: usize,
    sorted: bool,
    proto3: bool,
}

impl Printer {
    fn file(&mut self, file: &FileDescriptor) {
        self.line(&format!("syntax = \"proto{}\";", if self.proto3 { 3 } else { 2 }));
        if !file.package_name().is_empty() {
            self.line(&format!("package {};", file.package_name()));
        }
        let proto = file.file_descriptor_proto();
        let import = |(index, name): (i32, &String)| {
            let public = if proto.public_dependency.contains(&index) { "public " } else { "" };
            format!("import {public}{};", quote(name.as_bytes()))
        };
        let mut imports: Vec<String> = (0..).zip(&proto.dependency).map(import).collect();
        if self.sorted {
            imports.sort();
        }
        imports.iter().for_each(|import| self.line(import));
        self.options(&file.options());
        file.messages().for_each(|message| self.message(&message));
        file.enums().for_each(|kind| self.enumeration(&kind));
        file.extensions().for_each(|extension| self.extension(&extension));
        file.services().for_each(|service| self.service(&service));
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.open(&format!("message {}", message.name()));
        self.members(message);
        self.close();
    }

    fn members(&mut self, message: &MessageDescriptor) {
        self.options(&message.options());
        let proto = message.descriptor_proto();
        for range in &proto.reserved_range {
            self.line(&format!("reserved {} to {};", range.start(), range.end().saturating_sub(1)));
        }
        self.reserved_names(&proto.reserved_name);
        for range in &proto.extension_range {
            let last = range.end().saturating_sub(1);
            self.line(&format!("extensions {} to {last};", range.start()));
        }
        let mut nested: VecDeque<_> = message.child_messages().collect();
        let declared: Vec<_> = message.fields().filter_map(|it| declared_message(&it)).collect();
        let declared: BTreeSet<&str> = declared.iter().map(MessageDescriptor::name).collect();
        let is_plain =
            |inner: &MessageDescriptor| !inner.is_map_entry() && !declared.contains(inner.name());
        let mut done = BTreeSet::new();
        for field in self.ordered(message.fields()) {
            // A map or a group declares a nested message, whose index must stay the same.
            if let Some(own) = declared_message(&field) {
                while let Some(earlier) = nested.pop_front().filter(|next| *next != own) {
                    if is_plain(&earlier) {
                        self.message(&earlier);
                    }
                }
            }
            match field.containing_oneof().filter(|oneof| !is_synthetic(oneof)) {
                None => self.field(&field, true),
                Some(oneof) if !done.insert(oneof.name().to_owned()) => {}
                Some(oneof) => {
                    self.open(&format!("oneof {}", oneof.name()));
                    self.options(&oneof.options());
                    self.ordered(oneof.fields()).iter().for_each(|it| self.field(it, false));
                    self.close();
                }
            }
        }
        nested.into_iter().filter(is_plain).for_each(|inner| self.message(&inner));
        message.child_enums().for_each(|kind| self.enumeration(&kind));
        message.child_extensions().for_each(|extension| self.extension(&extension));
    }

    fn ordered(&self, fields: impl Iterator<Item = FieldDescriptor>) -> Vec<FieldDescriptor> {
        let mut fields: Vec<_> = fields.collect();
        fields.sort_by_key(|field| match self.sorted {
            true => i64::from(field.number()),
            false => field.path().last().copied().unwrap_or(0).into(),
        });
        fields
    }

    fn field(&mut self, field: &FieldDescriptor, labelled: bool) {
        let proto = field.field_descriptor_proto();
        let label = if labelled && !field.is_map() { self.label(proto) } else { "" };
        let mut options = option_list(&field.options());
        if field.json_name() != camel_case(field.name()) {
            options.push(format!("json_name = {}", quote(field.json_name().as_bytes())));
        }
        if proto.default_value.is_some() {
            options.push(format!("default = {}", literal(&field.default_value(), &field.kind())));
        }
        let (name, number, options) = (field.name(), field.number(), bracketed(&options));
        match declared_message(field) {
            Some(group) if field.is_group() => {
                self.open(&format!("{label}group {} = {number}{options}", group.name()));
                self.members(&group);
                self.close();
            }
            Some(entry) => {
                let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
                    .map(|part| type_name(&part.kind()));
                self.line(&format!("map<{key}, {value}> {name} = {number}{options};"));
            }
            None => {
                let kind = type_name(&field.kind());
                self.line(&format!("{label}{kind} {name} = {number}{options};"));
            }
        }
    }

    fn label(&self, field: &FieldDescriptorProto) -> &'static str {
        match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if self.proto3 && !field.proto3_optional() => "",
            Label::Optional => "optional ",
        }
    }

    fn extension(&mut self, field: &ExtensionDescriptor) {
        let (label, kind) = (self.label(field.field_descriptor_proto()), type_name(&field.kind()));
        let options = bracketed(&option_list(&field.options()));
        self.open(&format!("extend .{}", field.containing_message().full_name()));
        self.line(&format!("{label}{kind} {} = {}{options};", field.name(), field.number()));
        self.close();
    }

    fn enumeration(&mut self, kind: &EnumDescriptor) {
        self.open(&format!("enum {}", kind.name()));
        self.options(&kind.options());
        let proto = kind.enum_descriptor_proto();
        for range in &proto.reserved_range {
            self.line(&format!("reserved {} to {};", range.start(), range.end()));
        }
        self.reserved_names(&proto.reserved_name);
        // The first value is the default, so the order matters.
        for value in proto.value.iter().filter_map(|value| kind.get_value_by_name(value.name())) {
            let options = bracketed(&option_list(&value.options()));
            self.line(&format!("{} = {}{options};", value.name(), value.number()));
        }
        self.close();
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.open(&format!("service {}", service.name()));
        self.options(&service.options());
        for method in service.methods() {
            let side = |streams, message: MessageDescriptor| {
                format!("({}.{})", if streams { "stream " } else { "" }, message.full_name())
            };
            let input = side(method.is_client_streaming(), method.input());
            let output = side(method.is_server_streaming(), method.output());
            self.open(&format!("rpc {}{input} returns {output}", method.name()));
            self.options(&method.options());
            self.close();
        }
        self.close();
    }

    fn reserved_names(&mut self, names: &[String]) {
        names.iter().for_each(|name| self.line(&format!("reserved {};", quote(name.as_bytes()))));
    }

    fn options(&mut self, options: &DynamicMessage) {
        option_list(options).iter().for_each(|option| self.line(&format!("option {option};")));
    }

    fn open(&mut self, head: &str) {
        if self.depth == 0 {
            self.out.push('\n');
        }
        self.line(&format!("{head} {{"));
        self.depth += 1;
    }

    fn close(&mut self) {
        self.depth -= 1;
        self.line("}");
    }

    fn line(&mut self, text: &str) {
        self.out += &format!("{}{text}\n", "  ".repeat(self.depth));
    }
}

/// The nested message that a map or a group declares.
fn declared_message(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let message = field.kind().as_message()?.clone();
    let is_group = field.field_descriptor_proto().r#type() == Type::Group
        && message.parent_message().as_ref() == Some(field.parent_message());
    (field.is_map() || is_group).then_some(message)
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(kind) => format!(".{}", kind.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

fn option_list(options: &DynamicMessage) -> Vec<String> {
    entries(options, ["(", ")"], " = ")
}

/// The set fields of a message, with one entry for each item of a list or a map.
fn entries(message: &DynamicMessage, [open, close]: [&str; 2], sign: &str) -> Vec<String> {
    let fields = message.fields().map(|(it, value)| (it.name().to_owned(), it.kind(), value));
    let extensions = message.extensions();
    let extensions = extensions
        .map(|(it, value)| (format!("{open}{}{close}", it.full_name()), it.kind(), value));
    let mut list = Vec::new();
    for (name, kind, value) in fields.chain(extensions) {
        let mut texts: Vec<String> = match (value, &kind) {
            (Value::List(items), _) => items.iter().map(|item| literal(item, &kind)).collect(),
            (Value::Map(map), Kind::Message(entry)) => {
                let kind = entry.map_entry_value_field().kind();
                let pair = |(key, value): (&prost_reflect::MapKey, _)| {
                    let key = literal(&key.clone().into(), &Kind::String);
                    format!("{{ key: {key} value: {} }}", literal(value, &kind))
                };
                map.iter().map(pair).collect()
            }
            _ => vec![literal(value, &kind)],
        };
        if value.as_map().is_some() {
            texts.sort();
        }
        list.extend(texts.iter().map(|text| format!("{name}{sign}{text}")));
    }
    list
}

fn literal(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(truth) => truth.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => format!("{number:?}").to_lowercase(),
        Value::F64(number) => format!("{number:?}").to_lowercase(),
        Value::String(text) => quote(text.as_bytes()),
        Value::Bytes(bytes) => quote(bytes),
        Value::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|kind| kind.get_value(*number));
            known.map_or(number.to_string(), |value| value.name().to_owned())
        }
        Value::Message(inner) => format!("{{ {} }}", entries(inner, ["[", "]"], ": ").join(" ")),
        Value::List(_) | Value::Map(_) => "[]".into(),
    }
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

fn quote(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |mut out, word| {
        let mut letters = word.chars();
        out.extend(letters.next().map(|initial| initial.to_ascii_uppercase()));
        out + letters.as_str()
    })
}
