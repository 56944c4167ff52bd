//! Protobuf schemas, given as `.proto` text or as a `FileDescriptorProto` in base64.

mod codec;
mod compatibility;
mod fields;
mod printer;
mod values;

pub use compatibility::problems;

use super::{Footprint, Import};
use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, MessageDescriptor, Value};
use protox::file::{File, FileResolver, GoogleFileResolver};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The name of the schema's own file. Confluent's registry uses the same.
const ROOT: &str = "default";
/// The file that defines Confluent's options.
const META: &str = "confluent/meta.proto";
const BUILTIN: &str = include_str!("builtin.txt");
/// The parser of option values recurses without a limit of its own.
const BRACKETS_MAX: usize = 48;
/// The limits of `protoc` on a package's name.
const PACKAGE_BYTES_MAX: usize = 511;
const PACKAGE_PARTS_MAX: usize = 101;
/// A stored or imported schema may exceed them, unless the prefixes of that name take more than this.
const PREFIXES_BYTES_MAX: usize = 16 << 20;
/// What a compiled definition takes, apart from the copies of its full name.
const DEFINITION_BYTES: usize = 1_000;
const NAME_COPIES: usize = 4;

#[derive(Debug)]
pub struct Schema {
    pub text: String,
    file: FileDescriptor,
}

impl Schema {
    /// Kafka Connect uses Confluent's options without importing them. The import is added only to a
    /// schema that needs it, so that the canonical text of all others stays.
    pub fn parse(text: &str, imports: &[Import], size: &mut Footprint) -> Result<Schema, String> {
        let mut texts = imports.iter().map(|import| import.text.as_str()).chain([text]);
        match Schema::compile(text, imports, size, |text| text.into()) {
            Err(_) if size.interrupt.is_none() && texts.any(lacks_meta_import) => {
                Schema::compile(text, imports, size, |text| match lacks_meta_import(text) {
                    true => format!("{text}\nimport \"{META}\";").into(),
                    false => text.into(),
                })
            }
            result => result,
        }
    }

    fn compile(
        text: &str,
        imports: &[Import],
        size: &mut Footprint,
        amend: fn(&str) -> Cow<'_, str>,
    ) -> Result<Schema, String> {
        let texts = imports.iter().map(|import| (import.name.as_str(), import.text.as_str()));
        let mut files = BTreeMap::new();
        for (name, text) in texts.chain([(ROOT, text)]) {
            let file = open(name, &amend(text))?;
            let package = file.file_descriptor_proto().package();
            // The compiler keeps a copy of each prefix of the package's name.
            let prefixes = package.len().saturating_mul(package.matches('.').count());
            if prefixes > PREFIXES_BYTES_MAX {
                check_package(package)?;
            }
            size.grow(prefixes + file_bytes(file.file_descriptor_proto()))?;
            files.insert(name.to_owned(), file);
        }
        let was_text = files[ROOT].source().is_some();
        let mut compiler = protox::Compiler::with_file_resolver(Files(files));
        compiler.open_file(ROOT).map_err(|error| explain(&error))?;
        let pool = compiler.descriptor_pool();
        pool.all_messages().try_for_each(|message| check_map_entry(&message))?;
        let file = pool.get_file_by_name(ROOT).ok_or("the file was not compiled")?;
        let text = if was_text { text.to_owned() } else { printer::print(&file, false) };
        Ok(Schema { text, file })
    }

    /// Fails if `protoc` would refuse its package.
    pub fn check_new(&self) -> Result<(), String> {
        check_package(self.file.package_name())
    }

    /// Comments, spelling and the order of fields do not count. The order of messages does, because
    /// records name their message by its index.
    pub fn canonical(&self) -> String {
        let messages = self.messages().into_iter().map(|message| message.full_name().to_owned());
        printer::print(&self.file, true) + &messages.collect::<Vec<_>>().join(" ")
    }

    pub fn serialized(&self) -> String {
        let descriptor = decode_descriptor(&self.file.encode_to_vec());
        let mut descriptor = descriptor.expect("a compiled file can be decoded");
        descriptor.clear_field_by_name("source_code_info");
        base::base64::encode(&descriptor.encode_to_vec())
    }

    /// All messages of the file, the outer ones first.
    fn messages(&self) -> Vec<MessageDescriptor> {
        let (mut all, mut next): (Vec<_>, _) = (self.file.messages().collect(), 0);
        while let Some(message) = all.get(next).cloned() {
            all.extend(message.child_messages());
            next += 1;
        }
        all
    }
}

fn lacks_meta_import(text: &str) -> bool {
    (text.contains("(confluent.") || text.contains("(.confluent.")) && !text.contains(META)
}

/// Estimates the memory of a compiled file. Every definition repeats the names around it.
fn file_bytes(file: &FileDescriptorProto) -> usize {
    let package = file.package().len();
    let services = file
        .service
        .iter()
        .map(|it| definition_bytes(1 + it.method.len(), package + it.name().len()));
    services.sum::<usize>()
        + definition_bytes(file.extension.len(), package)
        + type_bytes(&file.message_type, &file.enum_type, package)
}

fn type_bytes(messages: &[DescriptorProto], enums: &[EnumDescriptorProto], scope: usize) -> usize {
    let messages = messages.iter().map(|it| {
        let members = it.field.len() + it.extension.len() + it.oneof_decl.len();
        let scope = scope + it.name().len();
        definition_bytes(1 + members, scope) + type_bytes(&it.nested_type, &it.enum_type, scope)
    });
    let enums = enums.iter().map(|it| definition_bytes(1 + it.value.len(), scope));
    messages.chain(enums).sum()
}

fn definition_bytes(count: usize, scope_bytes: usize) -> usize {
    count * (DEFINITION_BYTES + NAME_COPIES * scope_bytes)
}

/// Serves imports from memory only.
struct Files(BTreeMap<String, File>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if let Some(file) = self.0.get(name) {
            return Ok(file.clone());
        }
        let mut builtin = BUILTIN.split("\n// file ").skip(1).filter_map(|it| it.split_once('\n'));
        match builtin.find(|(known, _)| *known == name) {
            Some((_, source)) => File::from_source(name, source),
            None => GoogleFileResolver::new().open_file(name),
        }
    }
}

fn open(name: &str, text: &str) -> Result<File, String> {
    let bytes = base::base64::decode(text.trim()).filter(|bytes| !bytes.is_empty());
    let Some(mut descriptor) = bytes.and_then(|bytes| decode_descriptor(&bytes)) else {
        check_brackets(text)?;
        return File::from_source(name, text).map_err(|error| explain(&error));
    };
    check_descriptor(&descriptor, 0)?;
    descriptor.set_field_by_name("name", Value::String(name.to_owned()));
    descriptor.clear_field_by_name("source_code_info");
    File::decode_file_descriptor_proto(&descriptor.encode_to_vec()[..])
        .map_err(|error| error.to_string())
}

/// Unlike the generated type, a dynamic message keeps custom options.
fn decode_descriptor(bytes: &[u8]) -> Option<DynamicMessage> {
    let pool = DescriptorPool::global();
    DynamicMessage::decode(pool.get_message_by_name("google.protobuf.FileDescriptorProto")?, bytes)
        .ok()
}

/// Refuses what no compiler produces, and what the libraries therefore do not expect.
fn check_descriptor(message: &DynamicMessage, depth: usize) -> Result<(), String> {
    if depth > BRACKETS_MAX {
        return Err(format!("the descriptor is nested more than {BRACKETS_MAX} levels deep"));
    }
    for (field, value) in message.fields() {
        if field.name() == "uninterpreted_option" {
            return Err("the descriptor has uninterpreted options; compile it first".into());
        }
        let items = value.as_list().unwrap_or(std::slice::from_ref(value));
        let mut inner = items.iter().filter_map(Value::as_message);
        inner.try_for_each(|inner| check_descriptor(inner, depth + 1))?;
    }
    Ok(())
}

fn check_package(name: &str) -> Result<(), String> {
    let (bytes, parts) = (name.len(), name.split('.').count());
    if bytes > PACKAGE_BYTES_MAX || parts > PACKAGE_PARTS_MAX {
        return Err(format!(
            "the package's name has {bytes} bytes in {parts} parts, expected at most \
             {PACKAGE_BYTES_MAX} bytes and {PACKAGE_PARTS_MAX} parts; choose a shorter one"
        ));
    }
    Ok(())
}

fn check_map_entry(message: &MessageDescriptor) -> Result<(), String> {
    let is_single = |number| {
        message
            .get_field(number)
            .is_some_and(|field| field.cardinality() != prost_reflect::Cardinality::Repeated)
    };
    let has_key = || {
        use prost_reflect::Kind::{Bytes, Double, Enum, Float, Message};
        let key = message.map_entry_key_field().kind();
        !matches!(key, Bytes | Double | Float | Enum(_) | Message(_))
    };
    if message.is_map_entry() && !(is_single(1) && is_single(2) && has_key()) {
        return Err(format!("{} is not a valid map entry", message.full_name()));
    }
    Ok(())
}

fn check_brackets(text: &str) -> Result<(), String> {
    let (mut rest, mut depth) = (text.as_bytes(), 0_usize);
    while let [next, tail @ ..] = rest {
        let past = |end: &[u8]| {
            let found = tail[1..].windows(end.len()).position(|window| window == end);
            found.map_or(tail.len(), |at| 1 + at + end.len())
        };
        let skip = match (next, tail.first()) {
            (b'/', Some(b'/')) => past(b"\n"),
            (b'/', Some(b'*')) => past(b"*/"),
            (b'"' | b'\'', _) => {
                let mut at = 0;
                while tail.get(at).is_some_and(|byte| byte != next) {
                    at += 1 + usize::from(tail[at] == b'\\');
                }
                at + 1
            }
            (b'{' | b'<' | b'[', _) => {
                depth += 1;
                0
            }
            (b'}' | b'>' | b']', _) => {
                depth = depth.saturating_sub(1);
                0
            }
            _ => 0,
        };
        if depth > BRACKETS_MAX {
            let line = text.as_bytes()[..text.len() - tail.len()].split(|it| *it == b'\n').count();
            return Err(format!("line {line}: brackets are nested more than {BRACKETS_MAX} deep"));
        }
        rest = tail.get(skip..).unwrap_or_default();
    }
    Ok(())
}

/// The compiler's debug form is `file:line:column: message`.
fn explain(error: &protox::Error) -> String {
    let text = format!("{error:?}");
    let own = text.strip_prefix(ROOT).and_then(|rest| rest.strip_prefix(':')).unwrap_or(&text);
    let message = match own.splitn(3, ':').collect::<Vec<_>>()[..] {
        [line, column, what] if line.parse::<u32>().is_ok() => {
            format!("line {line}, column {column}:{what}")
        }
        _ => own.trim_start().to_owned(),
    };
    message + if error.is_file_not_found() { "; add a reference with this name" } else { "" }
}
