//! Matches the pattern of a `%S~` rule against a permission, `SERVICE:ACTION:RESOURCE`.
//!
//! Clients choose the names in a resource, and these may contain separators. A wildcard therefore
//! stays within its part, and only a final `*` covers the parts that the pattern leaves out:
//!
//! ```text
//! files:*:photos/2026/*    allows files:write:photos/2026/x, not files:write:secret/a:photos/2026/x
//! files:read:*/public/*    allows files:read:a/public/x,     not files:read:a/secret/public/x
//! sql:*                    allows sql:select:shop.orders
//! ```

use crate::keyspace::glob;
use std::borrow::Cow;

/// Whether `pattern` allows `permission`.
pub(super) fn allows(pattern: &[u8], permission: &str) -> bool {
    let mut parts = permission.splitn(3, ':').map(str::as_bytes);
    let mut part = || parts.next().unwrap_or_default();
    let (service, action, resource) = (part(), part(), part());
    let mut rest = pattern;
    for name in [service, action] {
        match split(rest, b':') {
            Some((own, after)) if matches(own, name) => rest = after,
            Some(_) => return false,
            None => return is_open_ended(rest) && matches(rest, name),
        }
    }
    match service {
        b"files" | b"jobs" => allows_pair(rest, resource, b'/', matches),
        b"sql" => allows_pair(rest, resource, b'.', matches_sql_name),
        _ if resource == b"*" => covers_all(rest),
        _ => matches(rest, resource),
    }
}

/// Matches a resource of two names: a bucket and a key, or a database and a table.
fn allows_pair(
    pattern: &[u8],
    resource: &[u8],
    separator: u8,
    fits: fn(&[u8], &[u8]) -> bool,
) -> bool {
    let Some(at) = resource.iter().position(|byte| *byte == separator) else {
        // It is `server` or `cluster`, which a pattern for buckets or databases must not match.
        return pattern == resource || is_any(pattern);
    };
    let (first, second) = (&resource[..at], &resource[at + 1..]);
    match split(pattern, separator) {
        Some((outer, inner)) => fits(outer, first) && fits(inner, second),
        None if is_open_ended(pattern) => fits(pattern, first),
        // A pattern such as `*.jpg` can only be about the end of the second name.
        None => pattern.starts_with(b"*") && fits(pattern, second),
    }
}

/// SQL writes special bytes as `%XX`, and all tables of a database as `*`.
fn matches_sql_name(pattern: &[u8], name: &[u8]) -> bool {
    match name {
        b"*" => covers_all(pattern),
        _ => matches(&decode(pattern, br"\"), &decode(name, b"")),
    }
}

/// Whether a pattern allows the name `*`, which stands for all names. `?` matches only its text.
fn covers_all(pattern: &[u8]) -> bool {
    is_any(pattern) || pattern == br"\*"
}

/// Replaces each `%XX` by `prefix` and its byte.
fn decode<'a>(text: &'a [u8], prefix: &[u8]) -> Cow<'a, [u8]> {
    if !text.contains(&b'%') {
        return text.into();
    }
    let mut pieces = text.split(|byte| *byte == b'%');
    let mut plain = pieces.next().unwrap_or_default().to_vec();
    for piece in pieces {
        let digits = piece.get(..2).and_then(|digits| str::from_utf8(digits).ok());
        plain.extend(match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => [prefix, &[byte], &piece[2..]].concat(),
            None => [b"%", piece].concat(),
        });
    }
    plain.into()
}

/// Splits a pattern at its first separator that is not inside a set. It may be escaped.
fn split(pattern: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let (mut at, mut in_set) = (0, false);
    while at < pattern.len() {
        let is_escaped = pattern[at] == b'\\' && at + 1 < pattern.len();
        let next = at + 1 + usize::from(is_escaped);
        match pattern[next - 1] {
            byte if byte == separator && !in_set => {
                return Some((&pattern[..at], &pattern[next..]));
            }
            b'[' if !is_escaped => in_set = true,
            b']' if !is_escaped => in_set = false,
            _ => {}
        }
        at = next;
    }
    None
}

fn matches(pattern: &[u8], name: &[u8]) -> bool {
    is_any(pattern) || glob::matches(pattern, name)
}

fn is_any(pattern: &[u8]) -> bool {
    !pattern.is_empty() && pattern.iter().all(|byte| *byte == b'*')
}

/// Whether a pattern ends with a `*` that is not escaped.
fn is_open_ended(pattern: &[u8]) -> bool {
    let escapes = |before: &[u8]| before.iter().rev().take_while(|byte| **byte == b'\\').count();
    pattern.strip_suffix(b"*").is_some_and(|before| escapes(before) % 2 == 0)
}

#[cfg(test)]
#[test]
fn a_wildcard_stays_within_its_part() {
    for (pattern, allowed, refused) in [
        ("*", "files:backup:cluster sql:select:a.b seats:book:", ""),
        ("sql:*", "sql:admin:server sql:drop:a.* sql:select:a.b", "files:read:sql:a"),
        ("sql:sel*", "sql:select:a.b", "sql:insert:select.b"),
        ("sql:select", "", "sql:select:a.b"),
        (r"sql\:select\:a\.b", "sql:select:a.b", "sql:select:a.c"),
        ("*:read:*", "files:read:a/b topics:read:t", "files:write:a/b:read:c"),
        ("*:orders", "", "files:write:a/b:orders"),
        ("topics:*:shop-*", "topics:group:shop-a:b", "topics:group:bank:shop-a"),
        ("topics:manage:?", "topics:manage:t", "topics:manage:*"),
        ("topics:*:[^a]*", "topics:manage:bank", "topics:manage:* topics:quota:*"),
        ("topics:*:*", "topics:manage:* topics:quota:*", ""),
        ("files:quota:?", "", "files:quota:*"),
        ("schemas:read:*/v1", "schemas:read:a/b/v1", "schemas:write:a:read:b/v1"),
        ("files:*:photos/*", "files:manage:photos/ files:read:photos/a/b", "files:read:a/photos/b"),
        (
            "files:*:photos/2026/*",
            "files:write:photos/2026/a:b files:list:photos/2026/",
            "files:write:secret/inbox/a:photos/2026/x files:list:photos/",
        ),
        ("files:read:*/public/*", "files:read:a/public/x", "files:read:a/secret/public/x"),
        ("jobs:submit:t-*/out/*", "jobs:submit:t-1/out/a", "jobs:submit:t-1/in/out/a"),
        ("files:read:*-pub*", "files:read:a-pub/x", "files:read:secret/a-pub"),
        ("files:read:*.jpg", "files:read:a/b/c.jpg", "files:read:a.jpg/b"),
        ("files:read:a[/b]c/*", "files:read:abc/x", "files:read:a/c/x"),
        ("files:*:c*", "files:read:cats/a", "files:backup:cluster"),
        ("sql:*:s*", "sql:drop:shop.* sql:select:shop.t", "sql:admin:server"),
        ("sql:*:server", "sql:admin:server", "sql:select:server.t sql:select:a.server"),
        ("sql:select:*shop*", "sql:select:myshop.t", "sql:select:bank.shop"),
        ("sql:drop:shop.?", "sql:drop:shop.t", "sql:drop:shop.*"),
        ("sql:select:*9.*", "sql:select:t9.a", "sql:select:caf%C3%A9.a"),
        ("sql:select:a%2A.*", "sql:select:a%2A.t", "sql:select:ab.t sql:select:A%2A.t"),
    ] {
        for (permissions, expected) in [(allowed, true), (refused, false)] {
            for permission in permissions.split_whitespace() {
                assert_eq!(
                    allows(pattern.as_bytes(), permission),
                    expected,
                    "{pattern} {permission}"
                );
            }
        }
    }
}
