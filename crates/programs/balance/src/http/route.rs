//! A route: which requests it matches, and how it rewrites their paths and headers.

use super::forwarded::Origin;
use crate::config::{self, Answer, HeaderRules};
use crate::net::tls;
use crate::registry::Service;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use hyper::http::uri::PathAndQuery;
use std::sync::Arc;

pub struct Route {
    host: Option<String>,
    path: String,
    /// What replaces `path` at the start of a request's path.
    new_prefix: Option<String>,
    pub answer: Answer,
    pub service: Arc<Service>,
    pub request_headers: HeaderEdits,
    pub response_headers: HeaderEdits,
}

impl Route {
    /// The route `about` of a listener, or with `None` the route to its default service.
    pub fn new(http: &config::Http, about: Option<&config::Route>, service: Arc<Service>) -> Route {
        let edits = |of_listener, of_route: Option<_>| {
            HeaderEdits::new(std::iter::once(of_listener).chain(of_route))
        };
        Route {
            host: about.and_then(|it| it.host.clone()),
            path: about.map_or("/", |it| &it.path).to_owned(),
            new_prefix: about.and_then(|it| {
                it.rewrite_prefix.clone().or_else(|| it.strip_prefix.then(|| "/".to_owned()))
            }),
            answer: about.map_or(Answer::Proxy, |it| it.answer),
            service,
            request_headers: edits(&http.request_headers, about.map(|it| &it.request_headers)),
            response_headers: edits(&http.response_headers, about.map(|it| &it.response_headers)),
        }
    }

    /// Greater for routes that say more: a host before none, an exact one before a wildcard, and
    /// then longer paths.
    pub fn specificity(&self) -> impl Ord + use<> {
        (self.host.as_ref().map(|host| (!host.starts_with("*."), host.len())), self.path.len())
    }

    /// Whether it takes requests for this host, without its port, and this path.
    pub fn matches(&self, host: &str, path: &str) -> bool {
        self.host.as_ref().is_none_or(|pattern| tls::covers(pattern, host))
            && below(path, &self.path).is_some()
    }

    /// Whether it passes requests to a server without any rule.
    pub fn is_transparent(&self) -> bool {
        self.answer == Answer::Proxy
            && self.new_prefix.is_none()
            && self.request_headers.0.is_empty()
            && self.response_headers.0.is_empty()
    }

    /// The target as the server gets it. Returns `None` if the prefix is replaced and the path has
    /// a `..` segment, by which it could leave the new prefix.
    pub fn rewrite(&self, target: &PathAndQuery) -> Option<PathAndQuery> {
        let (Some(prefix), Some(rest)) = (&self.new_prefix, below(target.path(), &self.path))
        else {
            return Some(target.clone());
        };
        if has_parent_segment(rest) {
            return None;
        }
        let prefix = if rest.is_empty() { prefix } else { prefix.trim_end_matches('/') };
        let query = target.query().map(|query| format!("?{query}")).unwrap_or_default();
        PathAndQuery::try_from(format!("{prefix}{rest}{query}")).ok()
    }
}

/// The rest of `path` if it is `parent` or lies below it, by whole segments.
fn below<'a>(path: &'a str, parent: &str) -> Option<&'a str> {
    let parent = parent.strip_suffix('/').unwrap_or(parent);
    path.strip_prefix(parent).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether any common server would find a `..` segment in `path`.
fn has_parent_segment(path: &str) -> bool {
    let path = path.to_ascii_lowercase().replace("%2e", ".").replace("%2f", "/");
    let path = path.replace("%5c", "/");
    path.split(['/', '\\']).any(|segment| segment.split(';').next() == Some(".."))
}

/// Header rules, in the order in which they apply.
pub struct HeaderEdits(Vec<(HeaderName, Edit)>);

enum Edit {
    Remove,
    Set(String),
    Add(String),
}

impl HeaderEdits {
    pub fn new<'a>(all: impl IntoIterator<Item = &'a HeaderRules>) -> HeaderEdits {
        let edits = all.into_iter().flat_map(|rules| {
            (rules.remove.iter().map(|name| (name, Edit::Remove)))
                .chain(rules.set.iter().map(|(name, value)| (name, Edit::Set(value.clone()))))
                .chain(rules.add.iter().map(|(name, value)| (name, Edit::Add(value.clone()))))
        });
        // The names were checked with the configuration.
        HeaderEdits(edits.filter_map(|(name, edit)| Some((name.parse().ok()?, edit))).collect())
    }

    pub fn apply(&self, headers: &mut HeaderMap, origin: &Origin) {
        for (name, edit) in &self.0 {
            if !matches!(edit, Edit::Add(_)) {
                headers.remove(name);
            }
            if let Edit::Set(template) | Edit::Add(template) = edit
                && let Ok(value) = HeaderValue::try_from(expand(template, origin).into_bytes())
            {
                headers.append(name, value);
            }
        }
    }
}

fn expand(template: &str, origin: &Origin) -> String {
    if !template.contains('{') {
        return template.to_owned();
    }
    let host = origin.host.as_ref().and_then(|host| host.to_str().ok()).unwrap_or_default();
    // The host comes last: the client chooses it, and it must not be read as a template.
    let text = template.replace("{client}", &origin.client.to_string());
    text.replace("{scheme}", origin.scheme()).replace("{host}", host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_match_by_whole_segments() {
        for (path, parent, rest) in [
            ("/", "/", Some("/")),
            ("/a", "/", Some("/a")),
            ("/api", "/api", Some("")),
            ("/api/x", "/api/", Some("/x")),
            ("/apis", "/api", None),
            ("/", "/api", None),
        ] {
            assert_eq!(below(path, parent), rest, "{path} below {parent}");
        }
    }
}
