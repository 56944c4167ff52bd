//! The HTTP API: Confluent's routes at the root, and two of our own for the page and the CLI.

mod overview;
mod schemas;
mod settings;
mod subjects;

use crate::error::{Code, Error, Result};
use crate::formats::{Format, SCHEMA_BYTES_MAX};
use crate::registry::{Draft, Reference, Registry};
use axum::Router;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use kit::metrics::Counter;
use kit::{Action, AuditKind, Caller, Context};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const READ: Action = Action {
    name: "read",
    about: "Read and look up schemas, and test compatibility. The resource is the subject.",
    audited: false,
};
const WRITE: Action = Action {
    name: "write",
    about: "Register schemas. The resource is the subject.",
    audited: true,
};
const DELETE: Action = Action {
    name: "delete",
    about: "Delete versions and subjects. The resource is the subject.",
    audited: true,
};
const CONFIGURE: Action = Action {
    name: "configure",
    about: "Set compatibility levels and modes. The resource is the subject, or empty for all.",
    audited: true,
};
pub const ACTIONS: &[Action] = &[READ, WRITE, DELETE, CONFIGURE];

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// Escaping makes a schema longer inside a request.
const BODY_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;
const SUBJECT_BYTES_MAX: usize = 1_000;

pub fn routes(context: &Context) -> Router {
    let counter = |outcome| {
        let help = "Registrations on this node that added a version or were incompatible.";
        let name = "underpin_schemas_registrations_total";
        context.metrics().counter(name, help, &[("outcome", outcome)])
    };
    let node = Node {
        context: context.clone(),
        registry: Registry::new(context.database().clone()),
        added: counter("added"),
        incompatible: counter("incompatible"),
    };
    let version = "/subjects/{subject}/versions/{version}";
    let config = get(settings::level).put(settings::level).delete(settings::level);
    let mode = get(settings::mode).put(settings::mode).delete(settings::mode);
    let constant = |json: Value| get(async move |_: Call| Reply(json));
    Router::new()
        .route("/subjects", get(subjects::list))
        .route("/subjects/{subject}", post(subjects::lookup).delete(subjects::delete))
        .route("/subjects/{subject}/versions", get(subjects::versions).post(subjects::register))
        .route(version, get(subjects::version).delete(subjects::delete))
        .route(&format!("{version}/schema"), get(subjects::text))
        .route(&format!("{version}/referencedby"), get(subjects::referrers))
        .route("/compatibility/subjects/{subject}/versions", post(subjects::check))
        .route(&format!("/compatibility{version}"), post(subjects::check))
        .route("/schemas", get(schemas::list))
        .route("/schemas/types", constant(json!(["JSON", "PROTOBUF", "AVRO"])))
        .route("/schemas/guids/{guid}", get(schemas::get))
        .route("/schemas/ids/{id}", get(schemas::get))
        .route("/schemas/ids/{id}/schema", get(schemas::text))
        .route("/schemas/ids/{id}/subjects", get(schemas::subjects))
        .route("/schemas/ids/{id}/versions", get(schemas::versions))
        .route("/config", config.clone())
        .route("/config/{subject}", config)
        .route("/mode", mode.clone())
        .route("/mode/{subject}", mode)
        .route("/contexts", constant(json!(["."])))
        // Serializers ask this first, and name the subject after the topic if the list is empty.
        .route("/associations/resources/{namespace}/{resource}", constant(json!([])))
        .route("/v1/schemas", get(overview::subjects))
        .route("/v1/schemas/{subject}/diff", get(overview::diff))
        .with_state(node)
}

#[derive(Clone)]
struct Node {
    context: Context,
    registry: Registry,
    added: Counter,
    incompatible: Counter,
}

/// A request whose client has logged in.
struct Call {
    node: Node,
    caller: Caller,
    method: Method,
    path: BTreeMap<String, String>,
    query: BTreeMap<String, String>,
    body: Value,
}

struct Reply(Value);

impl FromRequest<Node> for Call {
    type Rejection = Error;

    async fn from_request(request: Request, node: &Node) -> Result<Call> {
        let (mut parts, body) = request.into_parts();
        let caller = node.context.login_request(&parts.headers, &parts.extensions).await?;
        let path = Path::from_request_parts(&mut parts, node).await;
        let Path(path) = path.map_err(|error| Code::BadRequest.because(error.body_text()))?;
        let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        let query = query.into_owned().collect();
        let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
            let why = format!("The request is incomplete or has over {BODY_BYTES_MAX} bytes.");
            Code::InvalidSchema.because(why)
        })?;
        if !body.is_empty() {
            // Even a short schema can be costly to compile and to compare.
            kit::resources::compute::expect(usize::MAX).await;
        }
        let body = if body.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(&body) };
        let body =
            body.map_err(|why| Code::BadRequest.because(format!("This is not JSON: {why}")))?;
        Ok(Call { node: node.clone(), caller, method: parts.method, path, query, body })
    }
}

impl Call {
    /// The subject in the path, or `""`, if the caller may take this action on it.
    fn subject(&self, action: &Action) -> Result<&str> {
        let name = self.path.get("subject").map_or("", String::as_str);
        check_subject(name)?;
        // A producer registers its schema each time that it starts.
        let kind = if *action == WRITE { AuditKind::Routine } else { AuditKind::Change };
        self.node.context.authorize_as(kind, &self.caller, action, name)?;
        Ok(name)
    }

    fn may_read(&self, subject: &str) -> bool {
        self.node.context.may(&self.caller, &READ, subject)
    }

    /// The version in the path, with -1 for the latest.
    fn version(&self) -> Result<Option<i32>> {
        self.path.get("version").map(|text| parse_version(text)).transpose()
    }

    fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    /// The Python client writes `True`.
    fn flag(&self, name: &str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    /// The part of a list that `offset` and `limit` select.
    fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let number = |name, default| self.parameter(name).parse().unwrap_or(default);
        items.into_iter().skip(number("offset", 0)).take(number("limit", usize::MAX)).collect()
    }

    fn draft(&self) -> Result<Draft> {
        #[derive(serde::Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Body {
            schema: String,
            schema_type: Option<Format>,
            references: Option<Vec<Reference>>,
            id: Option<i32>,
            version: Option<i32>,
        }
        let invalid = |why: String| Code::InvalidSchema.because(format!("Invalid request: {why}"));
        let body: Body =
            serde::Deserialize::deserialize(&self.body).map_err(|why| invalid(why.to_string()))?;
        // Dropping these silently could turn off a client's encryption of fields.
        for key in ["metadata", "ruleSet"] {
            let mut parts = self.body[key].as_object().into_iter().flatten().map(|it| it.1);
            if parts.any(|part| ![json!(null), json!([]), json!({})].contains(part)) {
                return Err(invalid(format!("{key} is not supported")));
            }
        }
        let references = body.references.unwrap_or_default();
        for reference in &references {
            check_subject(&reference.subject)?;
            self.node.context.authorize(&self.caller, &READ, &reference.subject)?;
        }
        Ok(Draft {
            format: body.schema_type.unwrap_or_default(),
            text: body.schema,
            references,
            id: body.id.and_then(|id| id.try_into().ok()).filter(|id| *id > 0),
            version: body.version.filter(|version| *version > 0),
        })
    }

    /// A schema as answers show it.
    async fn describe(&self, id: u32) -> Result<Value> {
        let registry = &self.node.registry;
        let (stored, schema) = (registry.stored(id).await?, registry.schema(id).await?);
        let serialized = self.parameter("format") == "serialized";
        let text = if serialized { schema.serialized() } else { schema.text().to_owned() };
        let mut json =
            json!({"id": id, "guid": stored.guid, "schemaType": stored.format, "schema": text});
        if !stored.references.is_empty() {
            json["references"] = stored.references.iter().map(|it| json!(it.0)).collect();
        }
        Ok(json)
    }

    async fn describe_version(
        &self,
        subject: &str,
        version: &crate::registry::Version,
    ) -> Result<Value> {
        let mut json = self.describe(version.id).await?;
        json["subject"] = subject.into();
        json["version"] = version.version.into();
        json["deleted"] = version.deleted.into();
        Ok(json)
    }

    /// A schema's text alone.
    async fn bare(&self, id: u32) -> Result<Response> {
        let text = self.describe(id).await?["schema"].as_str().unwrap_or_default().to_owned();
        Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response())
    }
}

fn check_subject(name: &str) -> Result<()> {
    if name.len() > SUBJECT_BYTES_MAX || name.contains(char::is_control) {
        let why =
            format!("A subject has at most {SUBJECT_BYTES_MAX} bytes and no control characters.");
        return Err(Code::InvalidSubject.because(why));
    }
    Ok(())
}

fn parse_version(text: &str) -> Result<i32> {
    let number = if text == "latest" { Some(-1) } else { text.parse().ok() };
    number.filter(|number| *number > 0 || *number == -1).ok_or_else(|| {
        Code::InvalidVersion
            .because(format!("Version {text:?} is not a positive number or latest."))
    })
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        ([(header::CONTENT_TYPE, CONTENT_TYPE)], self.0.to_string()).into_response()
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.code.status()).unwrap_or(StatusCode::BAD_REQUEST);
        (status, Reply(json!({"error_code": self.code as u16, "message": self.message})))
            .into_response()
    }
}
