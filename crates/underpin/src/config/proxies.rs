//! The section `[proxies]`.

use host::proxies::ByListener;
use kit::proxy::{HeaderName, Networks, Proxies};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Its values, each of which has been checked.
pub struct Section<'a> {
    pub trusted: &'a [String],
    pub proxy_protocol: &'a [String],
    pub forwarded_headers: &'a [String],
    pub user_header: Option<&'a str>,
    pub user_header_from: &'a [String],
}

/// The setting at fault, what is wrong with it, and what to do.
type Fault = (&'static str, &'static str, &'static str);

impl Section<'_> {
    /// The proxies of each listener, if the values fit together.
    pub fn by_listener(&self) -> Result<ByListener, Fault> {
        self.check()?;
        let networks = |texts: &[String]| {
            Networks::parse(texts.iter().map(String::as_str)).expect("they were checked")
        };
        let mut all = BTreeMap::<String, Proxies>::new();
        for name in self.proxy_protocol {
            all.entry(name.clone()).or_default().protocol_from = networks(self.trusted);
        }
        for name in self.forwarded_headers {
            let proxies = all.entry(name.clone()).or_default();
            proxies.headers_from = networks(&[self.trusted, self.user_header_from].concat());
            proxies.user_header = self.user_header.filter(|_| name.ends_with(".http")).map(|it| {
                (header_name(it).expect("it was checked"), networks(self.user_header_from))
            });
        }
        Ok(ByListener(all.into_iter().map(|(name, it)| (name, Arc::new(it))).collect()))
    }

    fn check(&self) -> Result<(), Fault> {
        let has_listeners = self.proxy_protocol.len() + self.forwarded_headers.len() > 0;
        let has_http = self.forwarded_headers.iter().any(|name| name.ends_with(".http"));
        Err(match (self.trusted.is_empty(), self.user_header) {
            (true, _) if has_listeners => (
                "proxies.trusted",
                "is empty, but listeners are said to be behind proxies",
                "list the addresses of the proxies",
            ),
            (false, _) if !has_listeners => (
                "proxies.trusted",
                "has no effect, because no listener is said to be behind these proxies",
                "name the listeners in `proxies.proxy_protocol` or `proxies.forwarded_headers`",
            ),
            (_, Some(_)) if !has_http || self.user_header_from.is_empty() => (
                "proxies.user_header",
                "needs a proxy in front of the HTTP port",
                "set `proxies.user_header_from`, and add listen.http or tls.http to \
                 `proxies.forwarded_headers`",
            ),
            (_, None) if !self.user_header_from.is_empty() => (
                "proxies.user_header_from",
                "has no effect without a header",
                "set `proxies.user_header`",
            ),
            _ => return Ok(()),
        })
    }
}

pub fn header_name(text: &str) -> Result<HeaderName, String> {
    text.parse().map_err(|_| format!("`{text}` is not a header's name, such as X-Forwarded-User"))
}

pub fn check_network(text: &str) -> Result<(), String> {
    Networks::parse([text]).map(drop)
}

pub fn check_listener(text: &str) -> Result<(), String> {
    let names = ["resp", "zookeeper", "http"].into_iter().chain(super::optional_listeners());
    check_among(text, &Vec::from_iter(names))
}

pub fn check_http_listener(text: &str) -> Result<(), String> {
    check_among(text, &["http", "s3", "grpc"])
}

fn check_among(text: &str, names: &[&str]) -> Result<(), String> {
    match text.split_once('.') {
        Some(("listen" | "tls", name)) if names.contains(&name) => Ok(()),
        _ => {
            Err(format!("`{text}` is not listen.NAME or tls.NAME with one of {}", names.join(", ")))
        }
    }
}
