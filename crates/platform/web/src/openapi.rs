//! `GET /openapi.json`: the OpenAPI document of the HTTP API.
//!
//! `openapi.json` next to this crate's manifest describes the routes of this crate. Each service
//! describes its own routes in a document of its own, and the served document is the union. The
//! end-to-end test `reference` compares it with the routes that a running node has.

use crate::Site;
use axum::Router;
use axum::http::header;
use axum::routing::get;
use base::Bytes;
use serde_json::Value;
use std::sync::Arc;

const OWN: &str = include_str!("../openapi.json");

/// The route that serves this crate's document together with those of the services.
pub(crate) fn routes<'a>(services: impl IntoIterator<Item = &'a str>) -> Router<Arc<Site>> {
    let text = Bytes::from(format!("{:#}\n", document(services)));
    let serve = || async move { ([(header::CONTENT_TYPE, "application/json")], text) };
    Router::new().route("/openapi.json", get(serve))
}

/// Panics if a document is malformed or contradicts another. They are part of the binary, so any
/// test that starts a node finds that.
fn document<'a>(services: impl IntoIterator<Item = &'a str>) -> Value {
    let parse = |text| serde_json::from_str::<Value>(text).expect("an OpenAPI document is JSON");
    let mut document = parse(OWN);
    for service in services.into_iter().filter(|text| !text.is_empty()).map(parse) {
        add_entries(&mut document["paths"], &service["paths"]);
        for (kind, entries) in service["components"].as_object().into_iter().flatten() {
            add_entries(&mut document["components"][kind], entries);
        }
        if let (Some(all), Some(tags)) =
            (document["tags"].as_array_mut(), service["tags"].as_array())
        {
            all.extend(tags.iter().cloned());
        }
    }
    document
}

fn add_entries(all: &mut Value, entries: &Value) {
    for (name, entry) in entries.as_object().into_iter().flatten() {
        let known = &mut all[name];
        assert!(known.is_null() || known == entry, "two OpenAPI documents define {name}");
        *known = entry.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_adds_its_paths_and_components() {
        let service = r#"{"info": {"title": "other"}, "paths": {"/a": {"get": {}}},
            "components": {"schemas": {"A": {}}, "headers": {"B": {}}}}"#;
        let merged = document(["", service]);
        let added = ["/paths/~1a/get", "/components/schemas/A", "/components/headers/B"];
        for pointer in added.into_iter().chain(["/paths/~1livez", "/components/schemas/Bucket"]) {
            assert!(merged.pointer(pointer).is_some(), "{pointer}");
        }
        assert_eq!(merged["info"]["title"], "Underpin HTTP API");
    }

    #[test]
    #[should_panic(expected = "two OpenAPI documents define Bucket")]
    fn a_name_cannot_have_two_meanings() {
        document([r#"{"components": {"schemas": {"Bucket": {"type": "string"}}}}"#]);
    }
}
