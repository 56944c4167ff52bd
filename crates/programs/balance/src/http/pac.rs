//! A script by which browsers choose their proxy (Proxy Auto-Configuration). Each site has a proxy of
//! its own, so that its connections and caches stay in one place, and the others behind it in an order
//! of their own, should it be gone: rendezvous hashing (Thaler and Ravishankar, 1998) by weight.

use super::{Body, Source, text};
use crate::registry::Service;
use algorithms::balance::hash;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response, StatusCode};
use std::fmt::Write;

/// How long browsers keep the script; a drained proxy is used for no longer than that.
const FRESH: &str = "max-age=60";

/// Old engines run this too: no more than the language of 1999, and nothing that asks the DNS.
const SCRIPT: &str = r#"
function mix(h) {
  h ^= h >>> 16; h = times(h, 0x85ebca6b);
  h ^= h >>> 13; h = times(h, 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}
function times(a, b) {
  return ((a & 0xffff) * b + ((((a >>> 16) * b) & 0xffff) << 16)) | 0;
}
function FindProxyForURL(url, host) {
  var name = host.toLowerCase(), scores = [], result = [], i, j;
  for (i = 0; i < proxies.length; i++) {
    var h = proxies[i][0];
    for (j = 0; j < name.length; j++) h = times(h ^ name.charCodeAt(j), 0x01000193);
    scores[i] = [-Math.log((mix(h) + 0.5) / 4294967296) / proxies[i][1], proxies[i][2]];
  }
  scores.sort(function (a, b) { return a[0] - b[0]; });
  for (i = 0; i < scores.length; i++) result[i] = scores[i][1];
  return result.join("; ") || "DIRECT";
}
"#;

/// The script for a service of proxies.
pub fn answer(service: &Service, _request: &Request<Source>) -> Response<Body> {
    let mut response = text(StatusCode::OK, script(service));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ns-proxy-autoconfig"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(FRESH));
    response
}

fn script(service: &Service) -> String {
    let mut script = "var proxies = [".to_owned();
    let open = service.view().into_iter().filter(|view| view.open > 0);
    for (at, view) in open.enumerate() {
        let about = &view.server.about;
        let seed = hash::of(about.id.as_bytes()) as u32;
        let kind = if about.public.as_ref().is_some_and(|url| url.starts_with("https://")) {
            "HTTPS"
        } else {
            "PROXY"
        };
        let address = about.public.as_deref().and_then(|url| url.split_once("://"));
        let address = address.map_or(&*about.address, |(_, rest)| rest.trim_end_matches('/'));
        let comma = if at > 0 { ", " } else { "" };
        // An address was checked to be a host and a port, but a quote in it would end the text.
        let address: String = address.chars().filter(|c| !"\"\\;\r\n".contains(*c)).collect();
        let _ = write!(script, "{comma}[{seed}, {}, \"{kind} {address}\"]", about.weight);
    }
    script.push_str("];");
    script.push_str(SCRIPT);
    script
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::registry::Registry;

    #[test]
    fn drained_proxies_are_left_out() {
        let text = "[service.proxies]\nservers = [\"a:3128\", { address = \"b:3128\", weight = 2 }, \
                    { address = \"c:1\", public = \"https://c.example:443/\" }]";
        let registry = Registry::default();
        registry.define(&Config::parse(text).expect("a configuration").service);
        let proxies = registry.service("proxies").expect("just defined");
        proxies.drain("a:3128", true);
        let script = script(&proxies);
        assert!(!script.contains("PROXY a:3128"), "{script}");
        assert!(script.contains(", 2, \"PROXY b:3128\"]"), "{script}");
        assert!(script.contains("\"HTTPS c.example:443\"]"), "{script}");
    }
}
