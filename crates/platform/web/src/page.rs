//! The web page: a few files that are part of the binary.
//!
//! They are written as browsers read them, so there is no build step and nothing is loaded from
//! elsewhere, which the policy that goes with them also forbids: no script, style or request but of this
//! server, and no text of a script or a style within the page. What the page shows and does, it asks of
//! the routes that everybody may use ([`status`](crate::status), [`redis`](crate::redis),
//! [`tree`](crate::tree)); `page/main.js` says how it is made.

use crate::Site;
use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base::Bytes;
use kit::Tab;
use std::collections::BTreeMap;
use std::sync::Arc;

const INDEX: &str = include_str!("../page/index.html");

/// The files that the page loads, by name.
const FILES: &[(&str, &str)] = &[
    ("style.css", include_str!("../page/style.css")),
    ("main.js", include_str!("../page/main.js")),
    ("api.js", include_str!("../page/api.js")),
    ("dom.js", include_str!("../page/dom.js")),
    ("action.js", include_str!("../page/action.js")),
    ("overview.js", include_str!("../page/overview.js")),
    ("charts.js", include_str!("../page/charts.js")),
    ("load.js", include_str!("../page/load.js")),
    ("keys.js", include_str!("../page/keys.js")),
    ("value.js", include_str!("../page/value.js")),
    ("tree.js", include_str!("../page/tree.js")),
    ("locks.js", include_str!("../page/locks.js")),
    ("ids.js", include_str!("../page/ids.js")),
    ("console.js", include_str!("../page/console.js")),
    ("usage.js", include_str!("../page/usage.js")),
    ("view.js", include_str!("../page/view.js")),
    ("login.js", include_str!("../page/login.js")),
    ("buckets.js", include_str!("../page/buckets.js")),
    ("slow.js", include_str!("../page/slow.js")),
    ("slow-requests.js", include_str!("../page/slow-requests.js")),
    ("users.js", include_str!("../page/users.js")),
    ("format.js", include_str!("../page/format.js")),
    ("widgets.js", include_str!("../page/widgets.js")),
    ("sidebar.js", include_str!("../page/sidebar.js")),
    ("search.js", include_str!("../page/search.js")),
    ("metrics.js", include_str!("../page/metrics.js")),
    ("requests.js", include_str!("../page/requests.js")),
    ("settings.js", include_str!("../page/settings.js")),
    ("shards.js", include_str!("../page/shards.js")),
    ("archive.js", include_str!("../page/archive.js")),
    ("access.js", include_str!("../page/access.js")),
    ("caches.js", include_str!("../page/caches.js")),
    ("grants.js", include_str!("../page/grants.js")),
    ("health.js", include_str!("../page/health.js")),
    ("permissions.js", include_str!("../page/permissions.js")),
    ("footer.js", include_str!("../page/footer.js")),
    ("place.js", include_str!("../page/place.js")),
];

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The page's own files, and those of the services' tabs.
pub(crate) struct Files {
    index: Bytes,
    by_name: BTreeMap<&'static str, Bytes>,
    /// Changes with the files, so that a browser asks for them again after an upgrade, and only then.
    tag: String,
}

impl Files {
    pub(crate) fn new(services: &[kit::Service]) -> Files {
        let tabs: Vec<&Tab> = services.iter().filter_map(|service| service.tab.as_ref()).collect();
        let mut by_name = BTreeMap::from([("tabs.js", Bytes::from(tabs_module(&tabs)))]);
        for (name, text) in FILES.iter().chain(tabs.iter().flat_map(|tab| tab.files)) {
            let earlier = by_name.insert(*name, Bytes::from_static(text.as_bytes()));
            assert!(earlier.is_none(), "two files of the page are called {name}");
        }
        let (mut links, mut styles) = (String::new(), String::new());
        for Tab { id, title, .. } in tabs {
            links += &format!("  <a href=\"#/{id}\">{title}</a>\n  ");
            if by_name.contains_key(format!("{id}.css").as_str()) {
                styles += &format!("<link rel=\"stylesheet\" href=\"./page/{id}.css\">\n");
            }
        }
        let index = INDEX.replacen("</nav>", &(links + "</nav>"), 1);
        let index = Bytes::from(index.replacen("<script", &(styles + "<script"), 1));
        let texts = by_name.values().chain([&index]);
        let hash = texts.fold(0, |hash, text| base::checksum::hash64(text, hash));
        Files { index, by_name, tag: format!("\"{hash:016x}\"") }
    }
}

/// A module that exports each tab's function under its id.
fn tabs_module(tabs: &[&Tab]) -> String {
    let export =
        |Tab { id, .. }: &&Tab| format!("export {{ default as \"{id}\" }} from \"./{id}.js\";\n");
    tabs.iter().map(export).collect()
}

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new()
        .route("/", get(index))
        .route("/page/{name}", get(file))
        .route("/favicon.ico", get(no_icon))
}

async fn index(State(site): State<Arc<Site>>, headers: HeaderMap) -> Response {
    serve(&site.files, &headers, "text/html; charset=utf-8", &site.files.index)
}

async fn file(
    State(site): State<Arc<Site>>,
    headers: HeaderMap,
    Path(name): Path<String>,
    uri: Uri,
) -> Response {
    let Some(text) = site.files.by_name.get(name.as_str()) else {
        return nothing(uri).await;
    };
    let kind = match name.ends_with(".css") {
        true => "text/css; charset=utf-8",
        false => "text/javascript; charset=utf-8",
    };
    serve(&site.files, &headers, kind, text)
}

fn serve(files: &Files, headers: &HeaderMap, kind: &'static str, text: &Bytes) -> Response {
    let how = [
        (header::CONTENT_TYPE, kind),
        (header::ETAG, files.tag.as_str()),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    let known = headers.get(header::IF_NONE_MATCH).is_some_and(|tag| tag == files.tag.as_str());
    match known {
        true => (StatusCode::NOT_MODIFIED, how).into_response(),
        false => (how, text.clone()).into_response(),
    }
}

/// Browsers ask for an icon without being told that there is one.
async fn no_icon() -> StatusCode {
    StatusCode::NO_CONTENT
}

/// There is nothing here.
pub(crate) async fn nothing(uri: Uri) -> Response {
    let text = format!("there is nothing at {}; / lists the routes\n", uri.path());
    let kind = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    (StatusCode::NOT_FOUND, kind, text).into_response()
}
