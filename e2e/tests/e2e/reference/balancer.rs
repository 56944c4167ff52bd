//! The reference of the load balancer's configuration, from the doc comments of its types.
//!
//! This reads the source line by line, which is enough for types that rustfmt has formatted. It
//! starts at `Config` and follows the types of the fields.

use super::{sources, table};
use std::collections::BTreeMap;
use std::path::Path;

const INTRODUCTION: &str = "\
`underpin balance --config FILE` reads these settings from a TOML file. An unknown key is an error. \
A duration is a string such as `\"250ms\"`, `\"30s\"` or `\"10m\"`. \
[Load balancing](../guide/balancing.md) has examples.
";

/// A struct, or an enum.
#[derive(Default)]
struct Type {
    doc: String,
    fields: Vec<Field>,
    /// The variants without data, as they are written in the file, with their docs.
    variants: Vec<(String, String)>,
    /// Whether some variant carries data, so that the variants are not a list of words.
    has_data: bool,
}

struct Field {
    key: String,
    rust_type: String,
    doc: String,
    required: bool,
}

pub fn markdown() -> String {
    let directories = ["crates/programs/balance/src/config", "crates/core/algorithms/src/balance"];
    let mut types = BTreeMap::new();
    for directory in directories.iter().rev() {
        types.extend(parse(&sources(Path::new(directory))));
    }
    let mut page = INTRODUCTION.to_owned();
    let mut queue = vec!["Config"];
    let mut done = 0;
    while let Some(name) = queue.get(done).copied() {
        let Type { doc, fields, variants, .. } = &types[name];
        page += &format!("\n## {name}\n\n{doc}\n");
        let rows = fields.iter().map(|field| {
            let kind = describe(&field.rust_type, &types, &mut queue);
            let required = if field.required { ", required" } else { "" };
            [format!("`{}`", field.key), kind + required, field.doc.clone()]
        });
        page += &table(["key", "type", "meaning and default"], rows);
        let rows = variants.iter().map(|(word, doc)| [format!("`{word}`"), doc.clone()]);
        page += &table(["value", "meaning"], rows);
        done += 1;
    }
    page + &api()
}

/// The routes of the balancer's API, from the table in its module's documentation.
fn api() -> String {
    let source = sources(Path::new("crates/programs/balance/src/api"));
    let rows = source.lines().filter_map(|line| line.strip_prefix("//! |"));
    let rows: String = rows.map(|row| format!("|{row}\n")).collect();
    assert!(rows.contains("/v1/services"), "the balancer's API has no table of routes");
    format!(
        "\n## HTTP API\n\nThe balancer serves these routes at its `api` address, along with \
         [Consul's](../guide/balancing.md#service-discovery).\n\n{rows}"
    )
}

/// A Rust type in the words of a TOML file. Types with a section of their own join the queue.
fn describe<'a>(name: &'a str, types: &BTreeMap<String, Type>, queue: &mut Vec<&'a str>) -> String {
    let inner = |wrapper| name.strip_prefix(wrapper)?.strip_suffix('>');
    if let Some(inner) = inner("Option<") {
        return describe(inner, types, queue);
    }
    if let Some(inner) = inner("Vec<") {
        return format!("list of {}", describe(inner, types, queue));
    }
    if let Some(inner) = inner("BTreeMap<String, ") {
        return format!("{} by name", describe(inner, types, queue));
    }
    if types.get(name).is_some_and(|found| !found.has_data) {
        if !queue.contains(&name) {
            queue.push(name);
        }
        return format!("[{name}](#{})", name.to_lowercase());
    }
    let word = match name {
        "bool" => "boolean",
        "u8" | "u16" | "u32" | "u64" | "usize" => "integer",
        "f32" | "f64" => "number",
        "PathBuf" => "path",
        "SocketAddr" => "IP address and port",
        "IpAddr" | "Ipv4Addr" => "IP address",
        "Network" => "network",
        "Span" => "duration",
        _ => "string",
    };
    word.to_owned()
}

/// The public structs with public fields, and the public enums, in Rust source.
fn parse(source: &str) -> BTreeMap<String, Type> {
    let mut types = BTreeMap::new();
    let (mut doc, mut attributes) = (Vec::new(), String::new());
    // The type being read, and whether its fields may be left out.
    let mut open: Option<(String, Type, bool)> = None;
    for line in source.lines() {
        let text = line.trim();
        if let Some(words) = text.strip_prefix("///") {
            doc.push(words.trim());
            continue;
        } else if text.starts_with("#[") {
            attributes += text;
            continue;
        }
        let (doc, attributes) =
            (std::mem::take(&mut doc).join(" "), std::mem::take(&mut attributes));
        let declared = line.strip_prefix("pub struct ").or(line.strip_prefix("pub enum "));
        if let Some(name) = declared.and_then(|rest| rest.strip_suffix(" {")) {
            let optional = attributes.contains("default") || !attributes.contains("Deserialize");
            open = Some((name.to_owned(), Type { doc, ..Type::default() }, optional));
        } else if line == "}" {
            let closed = open.take().map(|(name, found, _)| (name, found));
            types.extend(closed.filter(|(_, it)| !it.fields.is_empty() || !it.variants.is_empty()));
        } else if let Some((_, found, optional)) =
            open.as_mut().filter(|_| !attributes.contains("skip"))
        {
            let member = text.trim_end_matches(',');
            if let Some((key, kind)) =
                member.strip_prefix("pub ").and_then(|it| it.split_once(": "))
            {
                let optional =
                    *optional || attributes.contains("default") || kind.starts_with("Option<");
                let key = key.trim_start_matches("r#").replace('_', "-");
                found.fields.push(Field { key, rust_type: kind.into(), doc, required: !optional });
            } else if member.starts_with(char::is_uppercase) {
                found.has_data |= !member.chars().all(char::is_alphanumeric);
                found.variants.push((kebab_case(member), doc));
            }
        }
    }
    types
}

fn kebab_case(name: &str) -> String {
    let mut word = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !word.is_empty() {
            word.push('-');
        }
        word.push(letter.to_ascii_lowercase());
    }
    word
}
