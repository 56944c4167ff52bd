//! The web page: a few files that are part of the binary.
//!
//! They are written as browsers read them, so there is no build step and nothing is loaded from
//! elsewhere, which the policy that goes with them also forbids: no script, style or request but of this
//! server, and no text of a script or a style within the page. What the page shows and does, it asks of
//! the routes that everybody may use ([`status`](crate::status), [`redis`](crate::redis),
//! [`tree`](crate::tree)); `page/main.js` says how it is made.

use crate::Site;
use axum::Router;
use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use std::sync::{Arc, LazyLock};

const INDEX: &str = include_str!("../page/index.html");

/// The files that the page loads, by name.
const FILES: [(&str, &str); 19] = [
    ("style.css", include_str!("../page/style.css")),
    ("main.js", include_str!("../page/main.js")),
    ("api.js", include_str!("../page/api.js")),
    ("dom.js", include_str!("../page/dom.js")),
    ("action.js", include_str!("../page/action.js")),
    ("overview.js", include_str!("../page/overview.js")),
    ("charts.js", include_str!("../page/charts.js")),
    ("keys.js", include_str!("../page/keys.js")),
    ("value.js", include_str!("../page/value.js")),
    ("tree.js", include_str!("../page/tree.js")),
    ("locks.js", include_str!("../page/locks.js")),
    ("ids.js", include_str!("../page/ids.js")),
    ("console.js", include_str!("../page/console.js")),
    ("view.js", include_str!("../page/view.js")),
    ("login.js", include_str!("../page/login.js")),
    ("buckets.js", include_str!("../page/buckets.js")),
    ("services.js", include_str!("../page/services.js")),
    ("slow.js", include_str!("../page/slow.js")),
    ("users.js", include_str!("../page/users.js")),
];

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Changes with the files, so that a browser asks for them again after an upgrade, and only then.
static TAG: LazyLock<String> = LazyLock::new(|| {
    let texts = FILES.iter().map(|(_, text)| *text).chain([INDEX]);
    let hash = texts.fold(0, |hash, text| base::checksum::hash64(text.as_bytes(), hash));
    format!("\"{hash:016x}\"")
});

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new()
        .route("/", get(index))
        .route("/page/{name}", get(file))
        .route("/favicon.ico", get(no_icon))
}

async fn index(headers: HeaderMap) -> Response {
    serve(&headers, "text/html; charset=utf-8", INDEX)
}

async fn file(headers: HeaderMap, Path(name): Path<String>, uri: Uri) -> Response {
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        return nothing(uri).await;
    };
    let kind = match name.ends_with(".css") {
        true => "text/css; charset=utf-8",
        false => "text/javascript; charset=utf-8",
    };
    serve(&headers, kind, text)
}

fn serve(headers: &HeaderMap, kind: &'static str, text: &'static str) -> Response {
    let how = [
        (header::CONTENT_TYPE, kind),
        (header::ETAG, TAG.as_str()),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    let known = headers.get(header::IF_NONE_MATCH).is_some_and(|tag| tag == TAG.as_str());
    match known {
        true => (StatusCode::NOT_MODIFIED, how).into_response(),
        false => (how, text).into_response(),
    }
}

/// Browsers ask for an icon without being told that there is one.
async fn no_icon() -> StatusCode {
    StatusCode::NO_CONTENT
}

/// There is nothing here.
pub(crate) async fn nothing(uri: Uri) -> Response {
    let text = format!("there is nothing at {}; / says what there is\n", uri.path());
    let kind = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
    (StatusCode::NOT_FOUND, kind, text).into_response()
}
