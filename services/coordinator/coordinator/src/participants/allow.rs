//! Decides which addresses the coordinator may call.
//!
//! Clients choose the addresses, so without a limit they could use the coordinator to reach
//! anything that its node can reach. An address is checked twice: as it is written, when a client
//! names it, and as it resolves, for each connection. The connection goes to the very IP address
//! that was checked.

use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// The setting `allowed_hosts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedHosts(Vec<Rule>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Rule {
    host: Host,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Host {
    Name(String),
    /// Every name with this ending, which begins with a dot.
    Below(String),
    Network(IpNet),
}

impl AllowedHosts {
    /// Reads entries such as `bank`, `bank:8080`, `*.svc.local`, `10.0.0.7` and `10.0.0.0/8`.
    pub fn parse<S: AsRef<str>>(entries: &[S]) -> Result<AllowedHosts, String> {
        let rules = entries.iter().map(|entry| entry.as_ref().parse());
        rules.collect::<Result<_, _>>().map(AllowedHosts)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks a host as a URL names it. A name must match a name, and an IP address a network.
    pub fn check_host(&self, host: &str, port: u16) -> Result<(), String> {
        let name = host.trim_end_matches('.').to_ascii_lowercase();
        let allowed = match host.parse::<IpAddr>() {
            Ok(ip) => self.has_network(SocketAddr::new(ip, port)),
            Err(_) => self.hosts(port).any(|rule| match rule {
                Host::Name(allowed) => *allowed == name,
                Host::Below(ending) => name.ends_with(ending),
                Host::Network(_) => false,
            }),
        };
        let advice = "add it to the setting coordinator.allowed_hosts";
        if allowed { Ok(()) } else { Err(format!("{host} port {port} is not allowed; {advice}")) }
    }

    /// Checks an address that an allowed host resolved to. Whoever controls a name could point it
    /// at the node itself or at a link-local service, so those need an entry of their own.
    pub fn check_resolved(&self, host: &str, address: SocketAddr) -> Result<(), String> {
        let ip = address.ip().to_canonical();
        if ip.is_unspecified() || ip.is_multicast() {
            return Err(format!("{ip} is not the address of a host"));
        }
        let link_local = match ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        let local = link_local || (ip.is_loopback() && !host.eq_ignore_ascii_case("localhost"));
        if local && !self.has_network(address) {
            return Err(format!("{host} resolves to {ip}, which allowed_hosts does not list"));
        }
        Ok(())
    }

    fn has_network(&self, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        self.hosts(address.port()).any(|rule| matches!(rule, Host::Network(n) if n.contains(&ip)))
    }

    fn hosts(&self, port: u16) -> impl Iterator<Item = &Host> {
        self.0.iter().filter(move |rule| rule.port.is_none_or(|p| p == port)).map(|rule| &rule.host)
    }
}

/// Whether a connection to `address` would arrive at `listener`. `is_local` tells whether an IP
/// address belongs to this machine, which matters for a listener on all interfaces.
pub fn reaches(address: SocketAddr, listener: SocketAddr, is_local: fn(IpAddr) -> bool) -> bool {
    let ip = address.ip().to_canonical();
    address.port() == listener.port()
        && (ip == listener.ip().to_canonical() || (listener.ip().is_unspecified() && is_local(ip)))
}

impl FromStr for Rule {
    type Err = String;

    fn from_str(entry: &str) -> Result<Rule, String> {
        let malformed = || {
            format!(
                "{entry:?} is not a host; write a name (bank, bank:8080, *.svc.local), an IP \
                 address or a network (10.0.0.0/8)"
            )
        };
        if let Ok(network) = entry.parse().or_else(|_| entry.parse::<IpAddr>().map(IpNet::from)) {
            return Ok(Rule { host: Host::Network(network), port: None });
        }
        if let Ok(address) = entry.parse::<SocketAddr>() {
            return Ok(Rule {
                host: Host::Network(address.ip().into()),
                port: Some(address.port()),
            });
        }
        let (name, port) = match entry.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().map_err(|_| malformed())?)),
            None => (entry, None),
        };
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let plain = name.strip_prefix("*.").unwrap_or(&name);
        let valid = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if plain.is_empty() || !plain.chars().all(valid) {
            return Err(malformed());
        }
        let host = if plain == name { Host::Name(name) } else { Host::Below(format!(".{plain}")) };
        Ok(Rule { host, port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(entries: &[&str]) -> AllowedHosts {
        AllowedHosts::parse(entries).unwrap()
    }

    #[test]
    fn only_listed_hosts_are_allowed() {
        let allowed = hosts(&["bank:8080", "*.svc.test", "192.0.2.0/24", "[2001:db8::1]:443"]);
        for (host, port, expected) in [
            ("bank", 8080, true),
            ("BANK.", 8080, true),
            ("bank", 8081, false),
            ("bank.other.test", 8080, false),
            ("a.b.svc.test", 1, true),
            ("svc.test", 1, false),
            ("notsvc.test", 1, false),
            ("192.0.2.7", 80, true),
            ("::ffff:192.0.2.7", 80, true),
            ("198.51.100.7", 80, false),
            ("3221225991", 80, false),
            ("2001:db8::1", 443, true),
            ("2001:db8::1", 80, false),
        ] {
            assert_eq!(allowed.check_host(host, port).is_ok(), expected, "{host} {port}");
        }
        assert!(hosts(&[]).check_host("127.0.0.1", 80).is_err());
    }

    #[test]
    fn a_name_may_not_resolve_to_a_local_address_that_is_not_listed() {
        let check = |entries: &[&str], host, address: &str| {
            hosts(entries).check_resolved(host, address.parse().unwrap()).is_ok()
        };
        assert!(check(&["bank"], "bank", "192.0.2.7:80"));
        assert!(check(&["localhost"], "localhost", "127.0.0.1:80"));
        assert!(check(&["bank", "127.0.0.0/8"], "bank", "127.0.0.1:80"));
        for local in ["127.0.0.1:80", "[::ffff:127.0.0.1]:80", "169.254.0.1:80", "[fe80::1]:80"] {
            assert!(!check(&["bank"], "bank", local), "{local}");
        }
        assert!(!check(&["0.0.0.0/0"], "0.0.0.0", "0.0.0.0:80"));
    }

    #[test]
    fn a_listener_on_all_interfaces_is_reached_through_every_local_address() {
        let reached = |address: &str, listener: &str| {
            reaches(address.parse().unwrap(), listener.parse().unwrap(), |ip| ip.is_loopback())
        };
        assert!(reached("127.0.0.2:7000", "0.0.0.0:7000"));
        assert!(reached("[::ffff:192.0.2.7]:7000", "192.0.2.7:7000"));
        assert!(!reached("192.0.2.7:7000", "0.0.0.0:7000"));
        assert!(!reached("127.0.0.1:7001", "127.0.0.1:7000"));
    }

    #[test]
    fn malformed_entries_are_refused() {
        for entry in ["", "*", "http://bank", "bank:port", "10.0.0.0/33", "a*.test"] {
            assert!(AllowedHosts::parse(&[entry]).is_err(), "{entry}");
        }
    }
}
