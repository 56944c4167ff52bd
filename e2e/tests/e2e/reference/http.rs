//! The reference of the HTTP API, from the OpenAPI document that a node serves, and the comparison
//! of that document with the node's routes.

use super::{code_list, fetch, http_address, sources, table};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use underpin_e2e::cluster::Dev;
use underpin_e2e::{http, wait};

const METHODS: [&str; 5] = ["get", "post", "put", "patch", "delete"];
const RESPONSE_COLUMNS: [&str; 3] = ["status", "JSON body", "meaning"];

/// A row of a table of responses.
type Response = [String; 3];

#[test]
fn the_openapi_document_has_exactly_the_routes_that_exist() {
    let dev = Dev::start();
    let address = http_address(&dev);
    let document = document(address);
    // A router cannot list its routes, so the candidates come from the source.
    let source =
        ["crates/platform/web/src", "crates/programs/balance", "crates/programs/lab", "services"]
            .map(|folder| sources(Path::new(folder)))
            .concat();
    let candidates = source.split(".route(").skip(1).filter_map(|call| {
        Some(call.trim_start().strip_prefix('"')?.split_once('"')?.0.replace("{*", "{"))
    });
    let mut documented: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, method, _) in operations(&document) {
        documented.entry(example_path(path)).or_default().insert(method.to_uppercase());
    }
    let paths: BTreeSet<String> =
        candidates.map(|path| example_path(&path)).chain(documented.keys().cloned()).collect();

    let mut complaints = Vec::new();
    for path in paths {
        let documented = documented.remove(&path).unwrap_or_default();
        match served_methods(address, &path) {
            Some(served) if served == documented => {}
            // S3's API is documented by Amazon.
            None if !documented.is_empty() || path.starts_with("/v1/files/s3/") => {}
            served => complaints.push(format!("{path}: served {served:?}, listed {documented:?}")),
        }
    }
    assert!(complaints.is_empty(), "/openapi.json is wrong:\n{}", complaints.join("\n"));
}

/// A path with the same word in place of every parameter.
fn example_path(path: &str) -> String {
    let parts = path.split('/').map(|part| if part.starts_with('{') { "x" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

/// The methods that a path has, or `None` if it takes any. No route has `OPTIONS`, so the router
/// answers that with the methods that it allows.
fn served_methods(address: SocketAddr, path: &str) -> Option<BTreeSet<String>> {
    let response = wait::until(path, wait::READY, || http::send(address, "OPTIONS", path, "").ok());
    if response.contains(&format!("there is nothing at {path}")) {
        return Some(BTreeSet::new());
    }
    let allowed = response.lines().find_map(|line| line.strip_prefix("allow: "))?;
    Some(allowed.split(',').filter(|method| *method != "HEAD").map(String::from).collect())
}

pub fn document(address: SocketAddr) -> Value {
    let text = wait::until("/openapi.json", wait::READY, || fetch(address, "/openapi.json"));
    serde_json::from_str(&text).expect("/openapi.json is JSON")
}

pub fn markdown(document: &Value) -> String {
    let mut page = format!(
        "{}\n\nA node serves this reference as an OpenAPI document at `/openapi.json`.\n",
        text(&document["info"]["description"])
    );
    let all = operations(document);
    let tag_of = |operation: &Value| operation["tags"][0].as_str().unwrap_or("Other").to_owned();
    let mut tags: Vec<String> = items(&document["tags"]).map(|tag| text(&tag["name"])).collect();
    tags.extend(all.iter().map(|(_, _, operation)| tag_of(operation)));
    let mut seen = BTreeSet::new();
    for tag in tags.iter().filter(|tag| seen.insert(*tag)) {
        page += &format!("\n## {tag}\n");
        let routes = Vec::from_iter(all.iter().filter(|(_, _, it)| tag_of(it) == *tag));
        let shared = shared_responses(routes.iter().flat_map(|it| responses(document, it.2)));
        if !shared.is_empty() {
            page += "\nWhere a route of this section only names a status, it means:\n";
            page += &table(RESPONSE_COLUMNS, shared.clone());
        }
        let mut previous: Option<(&str, String)> = None;
        for (path, method, operation) in routes {
            let body = describe(document, path, operation, &shared);
            page += &format!("\n### `{} {path}`\n\n", method.to_uppercase());
            let current = Some((*path, body.clone()));
            page += if previous == current { "The same as above.\n" } else { &body };
            previous = current;
        }
    }
    page += "\n## Schemas\n";
    for (name, schema) in entries(&document["components"]["schemas"]) {
        let about = format!("Type: {}. {}", type_of(schema), text(&schema["description"]));
        page += &format!("\n### {name}\n\n{}\n{}", about.trim(), properties(schema));
    }
    page
}

/// Every operation with its path and method.
fn operations(document: &Value) -> Vec<(&str, &str, &Value)> {
    let of_path = |(path, item)| {
        METHODS
            .into_iter()
            .filter_map(move |method| Some((path, method, Value::get(item, method)?)))
    };
    entries(&document["paths"]).into_iter().flat_map(of_path).collect()
}

fn describe(document: &Value, path: &str, operation: &Value, common: &[Response]) -> String {
    let resolve = |value| resolve(document, value);
    let summary = text(&operation["summary"]);
    let public = operation["security"].as_array().is_some_and(Vec::is_empty);
    let about = [
        format!("{}.", summary.trim_end_matches('.')),
        text(&operation["description"]),
        String::from(if public { "No login is needed." } else { "" }),
    ];
    let about: Vec<String> = about.into_iter().filter(|part| part.len() > 1).collect();
    let mut section = about.join(" ") + "\n";

    let shared = &document["paths"][path]["parameters"];
    let parameters = items(shared).chain(items(&operation["parameters"])).map(resolve);
    let rows = parameters.map(|parameter| {
        let required = if parameter["required"] == true { ", required" } else { "" };
        let kind = type_of(&parameter["schema"]) + required;
        let name = format!("`{}`", text(&parameter["name"]));
        [name, text(&parameter["in"]), kind, text(&parameter["description"])]
    });
    section += &table(["parameter", "in", "type", "meaning"], rows);

    for (media, content) in entries(&resolve(&operation["requestBody"])["content"]) {
        let example = content.get("example").map(|example| format!(" Example: `{example}`"));
        let kind = content.get("schema").map_or("bytes".to_owned(), type_of);
        section += &format!("\nBody (`{media}`): {kind}.{}\n", example.unwrap_or_default());
        section += &properties(&content["schema"]);
    }

    let (named, own): (Vec<_>, Vec<_>) =
        responses(document, operation).into_iter().partition(|it| common.contains(it));
    let label = if own.is_empty() { "Statuses" } else { "Other statuses" };
    section += &table(RESPONSE_COLUMNS, own);
    if !named.is_empty() {
        let statuses = Vec::from_iter(named.into_iter().map(|[status, ..]| status));
        section += &format!("\n{label}: {}.\n", statuses.join(", "));
    }
    section
}

fn responses(document: &Value, operation: &Value) -> Vec<Response> {
    let rows = entries(&operation["responses"]).into_iter().map(|(status, response)| {
        let response = resolve(document, response);
        let body = response["content"]["application/json"].get("schema").map(type_of);
        [status.to_owned(), body.unwrap_or_default(), text(&response["description"])]
    });
    rows.collect()
}

/// For each status, its most frequent response, if several routes have it.
fn shared_responses(all: impl Iterator<Item = Response>) -> Vec<Response> {
    let mut counts: BTreeMap<Response, usize> = BTreeMap::new();
    all.for_each(|response| *counts.entry(response).or_default() += 1);
    let mut repeated = Vec::from_iter(counts.into_iter().filter(|(_, count)| *count > 1));
    repeated.sort_by_key(|([status, ..], count)| (status.clone(), Reverse(*count)));
    repeated.dedup_by_key(|([status, ..], _)| status.clone());
    repeated.into_iter().map(|(response, _)| response).collect()
}

/// What a `$ref` points to, or the value itself if it is not one.
fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let Some(target) = value["$ref"].as_str() else { return value };
    let found = document.pointer(target.trim_start_matches('#'));
    found.unwrap_or_else(|| panic!("/openapi.json has no {target}"))
}

fn properties(schema: &Value) -> String {
    let rows = entries(&schema["properties"]).into_iter().map(|(name, property)| {
        let required = items(&schema["required"]).any(|required| required == name);
        let kind = type_of(property) + if required { ", required" } else { "" };
        [format!("`{name}`"), kind, text(&property["description"])]
    });
    table(["field", "type", "meaning"], rows)
}

/// A schema in a few words.
fn type_of(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str().and_then(|target| target.rsplit('/').next()) {
        return format!("[{name}](#{})", name.to_lowercase());
    }
    let alternatives = items(&schema["oneOf"]).chain(items(&schema["anyOf"])).map(type_of);
    let alternatives: Vec<String> = alternatives.chain(items(&schema["type"]).map(text)).collect();
    let mut words = match schema["type"].as_str() {
        _ if !alternatives.is_empty() => alternatives.join(" or "),
        _ if schema["enum"].is_array() => format!("one of {}", code_list(items(&schema["enum"]))),
        Some("array") => format!("list of {}", type_of(&schema["items"])),
        Some("object") if schema["required"].is_array() => {
            format!("object with {}", code_list(items(&schema["required"]).map(text)))
        }
        Some(kind) => kind.to_owned(),
        None => "any".to_owned(),
    };
    if let (Some(least), Some(most)) = (schema.get("minimum"), schema.get("maximum")) {
        words += &format!(", {least} to {most}");
    }
    if let Some(default) = schema.get("default") {
        words += &format!(", default `{default}`");
    }
    words
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// An object's entries by name, whichever order serde_json was built to keep.
fn entries(value: &Value) -> BTreeMap<&str, &Value> {
    value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value)).collect()
}
