//! What can only be judged when all of a configuration is read. Every message says what to do.

use super::{Answer, Config, Http, PacketMode, Route, Server, Service};
use hyper::http::uri::PathAndQuery;
use std::collections::BTreeSet;

/// Weights beyond this say nothing that smaller ones could not, and make hashes large.
const WEIGHT_MAX: u32 = 1_000;

impl Config {
    pub(super) fn check(&self) -> Result<(), String> {
        self.service.iter().try_for_each(|(name, service)| service.check(name))?;
        self.references()?;
        self.listeners()?;
        self.check_sharing()?;
        let is_legal = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
        if let Some(name) = &self.datacenter
            && (name.is_empty() || !name.chars().all(is_legal))
        {
            return Err(format!("\"{name}\" is not a datacenter; use letters, digits, - and _"));
        }
        if let Some(api) = self.api
            && !api.ip().is_loopback()
            && self.api_token_file.is_none()
        {
            return Err(format!(
                "the API at {api} can be reached from other machines, where everybody could change \
                 services; set api-token-file, or listen at 127.0.0.1"
            ));
        }
        for packets in &self.packets {
            if packets.mode == PacketMode::Direct && packets.interface.is_none() {
                let at = packets.listen;
                return Err(format!("direct routing at {at} needs the interface of its packets"));
            }
        }
        Ok(())
    }

    /// Services that are named exist.
    fn references(&self) -> Result<(), String> {
        let http = self.http.iter().flat_map(|http| {
            let routes = http.route.iter().map(|route| &route.service);
            http.service.iter().chain(routes).map(|service| (http.listen, service))
        });
        let tcp = self.tcp.iter().flat_map(|tcp| tcp.service.iter().map(|s| (tcp.listen, s)));
        let packets = self.packets.iter().map(|packets| (packets.listen, &packets.service));
        for (listen, service) in http.chain(tcp).chain(packets) {
            if !self.service.contains_key(service) {
                return Err(format!(
                    "{listen} names the service \"{service}\", which has no table; add \
                     [service.{service}] (it may be empty: servers can come over the API)"
                ));
            }
        }
        Ok(())
    }

    /// Each listener has something to serve and an address of its own.
    fn listeners(&self) -> Result<(), String> {
        for http in &self.http {
            if http.service.is_none() && http.route.is_empty() {
                return Err(format!("http at {} has no servers, service or route", http.listen));
            }
            http.check_rules().map_err(|problem| format!("http at {}: {problem}", http.listen))?;
            if http.head_max < 8_192 {
                let (at, seen) = (http.listen, http.head_max);
                return Err(format!("http at {at}: head-max is {seen}, but must be at least 8192"));
            }
        }
        if let Some(tcp) = self.tcp.iter().find(|tcp| tcp.service.is_none()) {
            return Err(format!("tcp at {} has neither servers nor a service", tcp.listen));
        }
        let mut seen = BTreeSet::new();
        for listen in self.listen_addresses().filter(|listen| listen.port() != 0) {
            if !seen.insert(listen) {
                return Err(format!("two listeners use {listen}; give one another port"));
            }
        }
        Ok(())
    }
}

impl Http {
    fn check_rules(&self) -> Result<(), String> {
        self.request_headers.check()?;
        self.response_headers.check()?;
        self.route.iter().try_for_each(|route| {
            route.check().map_err(|problem| format!("route \"{}\": {problem}", route.path))
        })
    }
}

impl Route {
    fn check(&self) -> Result<(), String> {
        self.request_headers.check()?;
        self.response_headers.check()?;
        if self.answer != Answer::Proxy && (self.strip_prefix || self.rewrite_prefix.is_some()) {
            return Err("only a route with answer = \"proxy\" can change the path".to_owned());
        }
        let Some(prefix) = &self.rewrite_prefix else { return Ok(()) };
        if self.strip_prefix {
            return Err("it has both strip-prefix and rewrite-prefix; keep one".to_owned());
        }
        let parsed = PathAndQuery::try_from(prefix.as_str());
        if !prefix.starts_with('/') || !parsed.is_ok_and(|parsed| parsed.path() == prefix) {
            return Err(format!(
                "rewrite-prefix is {prefix:?}; write a path without a query, such as \"/v1\""
            ));
        }
        Ok(())
    }
}

impl Service {
    fn check(&self, name: &str) -> Result<(), String> {
        let mut ids = BTreeSet::new();
        for server in &self.servers {
            server.check().map_err(|problem| format!("service \"{name}\": {problem}"))?;
            if !ids.insert(&server.id) {
                return Err(format!("service \"{name}\" has two servers \"{}\"", server.id));
            }
        }
        if let Some(tls) = &self.tls {
            tls.check().map_err(|problem| format!("service \"{name}\": {problem}"))?;
        }
        if self.check.as_ref().is_some_and(|check| {
            check.grpc.is_some() && (check.http.is_some() || !check.command.is_empty())
        }) {
            return Err(format!("service \"{name}\": a check with grpc has no http or command"));
        }
        if !matches!(self.proxy_protocol, None | Some(1 | 2)) {
            return Err(format!("service \"{name}\": proxy-protocol has the versions 1 and 2"));
        }
        if let Some(cookie) = &self.sticky
            && (cookie.is_empty()
                || !cookie.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)))
        {
            return Err(format!("service \"{name}\": \"{cookie}\" can't be a cookie's name"));
        }
        Ok(())
    }
}

impl Server {
    /// What is wrong with it, if anything is.
    pub fn check(&self) -> Result<(), String> {
        let Server { id, address, weight, .. } = self;
        let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
        if port.and_then(|(_, port)| port.parse::<u16>().ok()).is_none() {
            return Err(format!("\"{address}\" is not a server's address; write host:port"));
        }
        if !(1..=WEIGHT_MAX).contains(weight) {
            return Err(format!(
                "server \"{id}\" has the weight {weight}; weights are 1 to {WEIGHT_MAX}, and a \
                 server that is to get nothing new is drained"
            ));
        }
        if let Some(mac) = &self.mac {
            let parts: Vec<&str> = mac.split(':').collect();
            let is_byte = |p: &&str| p.len() == 2 && p.bytes().all(|b| b.is_ascii_hexdigit());
            if parts.len() != 6 || !parts.iter().all(is_byte) {
                return Err(format!("\"{mac}\" is not a MAC address; write 02:00:5e:00:00:01"));
            }
        }
        if let Some(public) = &self.public
            && !(public.starts_with("http://") || public.starts_with("https://"))
        {
            return Err(format!("\"{public}\" is not a public URL; write https://host"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_lines_are_enough() {
        let config = Config::parse(
            "[[http]]\nlisten = \"127.0.0.1:8080\"\nservers = [\"127.0.0.1:9001\", \"127.0.0.1:9002\"]",
        )
        .expect("a whole configuration");
        assert_eq!(config.http[0].service.as_deref(), Some("http-8080"));
        assert_eq!(config.service["http-8080"].servers.len(), 2);
    }

    #[test]
    fn what_is_wrong_is_said_with_what_to_do() {
        for (text, expected) in [
            ("[service.web]\nservres = []", "unknown field `servres`"),
            ("[service.web]\nalgorithm = \"fair\"", "choose one of round-robin"),
            ("[service.web]\nslow-start = \"5 minutes\"", "write 250ms"),
            ("[service.web]\nservers = [\"nine\"]", "write host:port"),
            ("[service.web]\nservers = [{ address = \"a:1\", weight = 0 }]", "is drained"),
            ("[service.web]\nservers = [\"a:1\", \"a:1\"]", "two servers"),
            ("[service.web]\nsticky = \"a=b\"", "can't be a cookie's name"),
            ("[service.web]\ntls = { key = \"a.pem\" }", "add certificate"),
            (
                "[[address]]\naddress = \"10.0.0.1\"\ninterface = \"a\"\nlease = \"1s\"",
                "write 5s or more",
            ),
            ("[[address]]\naddress = \"10.0.0.1\"\ninterface = \"a;b\"", "such as eth0"),
            ("[[http]]\nlisten = \"127.0.0.1:1\"\nservice = \"web\"", "add [service.web]"),
            ("[[http]]\nlisten = \"127.0.0.1:1\"", "no servers"),
            (
                "[[http]]\nlisten = \"127.0.0.1:1\"\nservers = [\"a:1\"]\n\
                 request-headers = { set = { Content-Length = \"1\" } }",
                "manages the header Content-Length itself",
            ),
            ("api = \"0.0.0.0:8500\"", "api-token-file"),
            (
                "[[tcp]]\nlisten = \"127.0.0.1:1\"\nservers = [\"a:1\"]\n\
                 [[http]]\nlisten = \"127.0.0.1:1\"\nservers = [\"a:1\"]",
                "two listeners use 127.0.0.1:1",
            ),
        ] {
            let problem = Config::parse(text).expect_err(text);
            assert!(problem.contains(expected), "{text}:\n{problem}\nlacks \"{expected}\"");
        }
    }

    /// Those that stand in its commands are run, end to end.
    #[test]
    fn every_configuration_in_the_guide_is_right() {
        let page = include_str!("../../../../../docs/guide/balancing.md");
        let blocks: Vec<&str> = page.split("```toml\n").skip(1).collect();
        assert!(blocks.len() >= 2, "only {} blocks", blocks.len());
        let blocks = blocks.iter().filter_map(|block| block.split("```").next());
        for text in blocks.chain([include_str!("../../examples/settings.toml")]) {
            Config::parse(text).unwrap_or_else(|problem| panic!("{problem}\nin\n{text}"));
        }
    }

    #[test]
    fn networks_hold_their_addresses() {
        let holds = |network: &str, address: &str| {
            let network = super::super::Network::read(network).expect("a network");
            network.contains(address.parse().expect("an address"))
        };
        assert!(holds("10.0.0.0/8", "10.9.8.7"));
        assert!(!holds("10.0.0.0/8", "11.0.0.0"));
        assert!(holds("0.0.0.0/0", "192.0.2.1"));
        assert!(!holds("0.0.0.0/0", "2001:db8::1"));
        assert!(holds("2001:db8::/32", "2001:db8:1::1"));
        assert!(holds("192.0.2.1", "::ffff:192.0.2.1"));
    }
}
