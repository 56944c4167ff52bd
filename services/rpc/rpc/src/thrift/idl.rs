//! Generates `api/underpin.thrift` from the descriptors of the `.proto` file, so that the two
//! cannot drift apart.

use crate::proto::{METHODS, Method, SERVICE, comment};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

const THROWS: &str = "throws (1: UnderpinError error)";

const CONNECTION_METHODS: &str = "  \
  /** Logs this connection in as a user of the cluster, and closes its streams. */
  void Login(1: string user, 2: string password) throws (1: UnderpinError error)

  /** Sets the options of this connection's later calls. */
  void Configure(1: ConnectionOptions options) throws (1: UnderpinError error)

  /** Returns what this connection has seen since Configure named a level. */
  string GetToken() throws (1: UnderpinError error)
";

fn generate() -> String {
    let mut text = include_str!("head.thrift").to_owned();
    let mut declared = Vec::new();
    for message in SERVICE.parent_file().messages() {
        declare(&message, &mut declared, &mut text);
    }
    text += &format!("\nservice {} {{\n{CONNECTION_METHODS}", SERVICE.name());
    METHODS.iter().for_each(|it| text += &method(it));
    text + "}\n"
}

/// Declares a struct after the structs that it uses, as some Thrift generators require.
fn declare(message: &MessageDescriptor, declared: &mut Vec<String>, text: &mut String) {
    if declared.iter().any(|name| name == message.name()) {
        return;
    }
    declared.push(message.name().to_owned());
    for field in message.fields() {
        if let Kind::Message(used) = field.kind() {
            declare(&used, declared, text);
        }
    }
    *text += &format!("\n{}struct {} {{\n", doc("", comment(message.path())), message.name());
    for field in message.fields() {
        let mut lines = comment(field.path());
        let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
        if let Some(oneof) = oneof.filter(|oneof| oneof.fields().next() == Some(field.clone())) {
            lines.splice(..0, comment(oneof.path()));
        }
        let (id, kind, name) = (field.number(), field_type(&field), field.name());
        *text += &format!("{}  {id}: optional {kind} {name}\n", doc("  ", lines));
    }
    *text += "}\n";
}

fn field_type(field: &FieldDescriptor) -> String {
    let item = match field.kind() {
        Kind::Bool => "bool".into(),
        Kind::Int32 => "i32".into(),
        Kind::Int64 => "i64".into(),
        Kind::String => "string".into(),
        Kind::Bytes => "binary".into(),
        Kind::Message(message) if !field.is_map() => message.name().to_owned(),
        other => panic!("{} is a {other:?}; teach transcode.rs first", field.full_name()),
    };
    if field.is_list() { format!("list<{item}>") } else { item }
}

fn method(method: &Method) -> String {
    let (name, mut lines) = (method.name(), comment(method.descriptor.path()));
    let (input, output) = (method.descriptor.input(), method.descriptor.output());
    let (input, output) = (input.name(), output.name());
    let mut next = String::new();
    if method.is_streaming() {
        lines.push(format!("This call returns the first response, and {name}Next the others."));
        lines.push(format!("It replaces an earlier {name} on this connection."));
        next = format!(
            "\n  /** Returns a list with the next response of {name}, or an empty one after \
             wait_ms. */\n  list<{output}> {name}Next(1: i64 wait_ms)\n      {THROWS}\n"
        );
    }
    format!("\n{}  {output} {name}(1: {input} request)\n      {THROWS}\n{next}", doc("  ", lines))
}

fn doc(indent: &str, lines: Vec<String>) -> String {
    match &lines[..] {
        [] => String::new(),
        [line] if indent.len() + line.len() + 7 <= 100 => format!("{indent}/** {line} */\n"),
        _ => {
            let body: String = lines.iter().map(|line| format!("{indent} * {line}\n")).collect();
            format!("{indent}/**\n{body}{indent} */\n")
        }
    }
}

#[test]
fn the_thrift_file_says_what_the_proto_file_says() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../api/underpin.thrift");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, generate()).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap();
    assert!(
        stored == generate(),
        "api/underpin.thrift is out of date; run this test with UPDATE=1"
    );
}
