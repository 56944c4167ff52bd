//! Where a redirect sends an HTTP probe.

use hyper::http::uri::{Authority, PathAndQuery};
use serde::{Deserialize, Serialize};

/// Consul gives up after this many requests.
pub(super) const REQUESTS_MAX: usize = 10;

/// What a probe makes of a status from 300 to 399.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Redirects {
    /// The server is healthy, as for nginx and HAProxy.
    #[default]
    Pass,
    /// The answer to the next request decides, as for Consul.
    Follow,
    /// The server is not healthy.
    Fail,
}

/// The meaning of a `Location` header.
#[derive(Debug)]
pub(super) struct Target {
    /// The host and port, and whether they take TLS, unless they stay the same.
    pub origin: Option<(Authority, bool)>,
    /// The path and query.
    pub path: String,
}

impl Target {
    /// Resolves `location` against the scheme and the path of a request (RFC 3986, 5.2).
    pub fn resolve(scheme: &str, base: &str, location: &str) -> Option<Target> {
        let location = location.split('#').next()?;
        let named = location.split_once(':').filter(|(name, _)| !name.contains(['/', '?']));
        let (scheme, rest) = named.unwrap_or((scheme, location));
        let tls = scheme.eq_ignore_ascii_case("https");
        let (origin, rest) = match rest.strip_prefix("//") {
            Some(rest) if tls || scheme.eq_ignore_ascii_case("http") => {
                let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
                let authority = authority.parse().ok().filter(|_| !authority.contains('@'))?;
                (Some((authority, tls)), rest)
            }
            _ if named.is_some() => return None,
            _ => (None, rest),
        };
        let base = if origin.is_some() { "/" } else { base };
        let (base_path, base_query) = split_query(base);
        let path = match split_query(rest) {
            ("", "") => format!("{base_path}{base_query}"),
            ("", query) => format!("{base_path}{query}"),
            (path, query) if path.starts_with('/') => without_dots(path) + query,
            (path, query) => {
                let folder = base_path.rsplit_once('/').map_or("", |(folder, _)| folder);
                without_dots(&format!("{folder}/{path}")) + query
            }
        };
        path.parse::<PathAndQuery>().ok().map(|_| Target { origin, path })
    }
}

/// Whether two names or addresses certainly mean one machine.
pub(crate) fn is_same_host(one: &str, other: &str) -> bool {
    let is_local = |host: &str| host.eq_ignore_ascii_case("localhost") || host == "127.0.0.1";
    one.eq_ignore_ascii_case(other) || (is_local(one) && is_local(other))
}

fn split_query(target: &str) -> (&str, &str) {
    target.split_at(target.find('?').unwrap_or(target.len()))
}

fn without_dots(path: &str) -> String {
    let mut kept = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(kept.pop()),
            _ => kept.push(segment),
        }
    }
    kept.extend((path.ends_with("/.") || path.ends_with("/..")).then_some(""));
    format!("/{}", kept.join("/"))
}

#[cfg(test)]
mod tests {
    use super::Target;

    #[test]
    fn references_are_resolved_as_in_the_examples_of_rfc_3986() {
        for (location, expected) in [
            ("g", Some("/b/c/g")),
            ("/g", Some("/g")),
            ("//g", Some("http://g/")),
            ("?y", Some("/b/c/d;p?y")),
            ("#s", Some("/b/c/d;p?q")),
            ("g?y/../x#s", Some("/b/c/g?y/../x")),
            ("..", Some("/b/")),
            ("../../../g", Some("/g")),
            ("HTTPS://a:1/./g?y", Some("https://a:1/g?y")),
            ("g:h", None),
            ("http://a@b/", None),
            ("/a b", None),
        ] {
            let found = Target::resolve("http", "/b/c/d;p?q", location).map(|it| match it.origin {
                Some((host, true)) => format!("https://{host}{}", it.path),
                Some((host, false)) => format!("http://{host}{}", it.path),
                None => it.path,
            });
            assert_eq!(found.as_deref(), expected, "{location}");
        }
    }
}
