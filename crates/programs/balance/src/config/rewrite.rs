//! Rules that change the headers of requests and responses.

use hyper::header::{HeaderName, HeaderValue};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Headers that frame a message or belong to one connection. A rule that changed them would let
/// the client and the server disagree about where a message ends.
const RESERVED: [&str; 8] = [
    "connection",
    "content-length",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Changes to headers, applied in the order `remove`, `set`, `add`. In a value, `{client}` stands
/// for the client's IP address, `{host}` for the host that it asked for, and `{scheme}` for `http`
/// or `https`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct HeaderRules {
    /// The names of headers to remove. Default: none.
    pub remove: Vec<String>,
    /// Headers to set, by name. They replace any header of the same name. Default: none.
    pub set: BTreeMap<String, String>,
    /// Headers to add, by name. Existing headers of the same name are kept. Default: none.
    pub add: BTreeMap<String, String>,
}

impl HeaderRules {
    pub(super) fn check(&self) -> Result<(), String> {
        for name in self.remove.iter().chain(self.set.keys()).chain(self.add.keys()) {
            let Ok(parsed) = HeaderName::try_from(name) else {
                return Err(format!(
                    "{name:?} is not a header name; use letters, digits and hyphens"
                ));
            };
            if RESERVED.contains(&parsed.as_str()) {
                return Err(format!(
                    "the proxy manages the header {name} itself; remove the rule for it"
                ));
            }
        }
        for (name, value) in self.set.iter().chain(&self.add) {
            if HeaderValue::from_bytes(value.as_bytes()).is_err() {
                return Err(format!("the value of {name} has a control character; remove it"));
            }
        }
        let mut not_set = self.remove.iter().chain(self.add.keys());
        if not_set.any(|name| name.eq_ignore_ascii_case("host")) {
            return Err("a request needs exactly one Host header; change it with `set`".to_owned());
        }
        Ok(())
    }
}
