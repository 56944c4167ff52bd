//! Who can reach a dev cluster, under which name, and with which password.
//!
//! Off loopback there is always a password: one is generated if none is given.

use super::Args;
use crate::format::draw_secret;
use crate::report::Failed;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// What `--listen`, `--advertise` and `--password` come to.
#[derive(Clone, Debug)]
pub struct Listen {
    /// The address of the clients' listeners.
    pub ip: IpAddr,
    /// The host that clients are told, if it is not the listeners' address.
    pub advertised: Option<String>,
    /// What clients must log in with.
    pub password: Option<String>,
    /// Whether nobody knows that password yet.
    pub is_generated: bool,
}

impl Listen {
    /// Settles what the flags leave open.
    pub fn of(args: &Args) -> Result<Listen, Failed> {
        let (ip, mut password) = (args.listen, args.password.clone());
        let mut is_generated = false;
        if !ip.is_loopback() {
            // On loopback the variable is ignored, since it is usually meant for another cluster.
            let given = password.or_else(|| std::env::var("UNDERPIN_PASSWORD").ok());
            password = given.filter(|it| !it.is_empty());
            if password.is_none() {
                (password, is_generated) = (Some(draw_secret()?[..24].to_owned()), true);
            }
        }
        let own = || ip.is_unspecified().then(|| own_address().to_string());
        Ok(Listen { ip, advertised: args.advertise.clone().or_else(own), password, is_generated })
    }

    /// Whether other hosts can connect.
    pub fn is_exposed(&self) -> bool {
        !self.ip.is_loopback()
    }

    /// The address under which clients reach a listener.
    pub fn public(&self, listener: SocketAddr) -> host::Address {
        let host = self.advertised.clone().unwrap_or_else(|| listener.ip().to_string());
        host::Address { host, port: listener.port() }
    }
}

/// The address under which this machine reaches its own listener.
pub fn local(listener: SocketAddr) -> SocketAddr {
    match listener.ip().is_unspecified() {
        true => (Ipv4Addr::LOCALHOST, listener.port()).into(),
        false => listener,
    }
}

/// Reads the value of `--listen`.
pub fn ip(text: &str) -> Result<IpAddr, String> {
    if text == "localhost" {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    unbracketed(text).parse().map_err(|_| {
        "expected an IP address without a port, such as 0.0.0.0; flags such as --mysql-port \
         choose the ports"
            .to_owned()
    })
}

/// Reads the value of `--advertise`.
pub fn host_name(text: &str) -> Result<String, String> {
    let text = unbracketed(text);
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match text.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err("clients cannot connect to this address".into()),
        Err(_) if text.is_empty() || !text.chars().all(is_name) => {
            Err("expected a host name or an IP address, without a port".into())
        }
        _ => Ok(text.to_owned()),
    }
}

fn unbracketed(text: &str) -> &str {
    text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text)
}

/// The address of this machine that others most likely reach. Without a network, it is loopback.
fn own_address() -> Ipv4Addr {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    choose(&read("/proc/net/route"), &read("/proc/net/fib_trie")).unwrap_or(Ipv4Addr::LOCALHOST)
}

/// Prefers the address in the network of the default gateway.
fn choose(routes: &str, trie: &str) -> Option<Ipv4Addr> {
    let lines = Vec::from_iter(trie.lines().map(str::trim));
    let leaves = lines.windows(2).filter(|pair| pair[1] == "/32 host LOCAL");
    let own = leaves.filter_map(|pair| pair[0].strip_prefix("|-- ")?.parse::<Ipv4Addr>().ok());
    let gateway =
        routes.lines().find_map(|line| match Vec::from_iter(line.split_whitespace().take(3))[..] {
            [_, "00000000", gateway] => u32::from_str_radix(gateway, 16).ok().map(u32::from_be),
            _ => None,
        });
    // The longer their common prefix, the smaller the difference.
    own.filter(|ip| !ip.is_loopback()).min_by_key(|ip| ip.to_bits() ^ gateway.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_beside_the_default_gateway_is_advertised() {
        let leaf = |ip| format!("   |-- {ip}\n      /32 host LOCAL\n");
        let trie = ["127.0.0.1", "172.17.0.1", "192.168.1.20"].map(leaf).concat()
            + "   |-- 192.168.1.0\n      /24 link UNICAST\n";
        let gateway = u32::from_ne_bytes([192, 168, 1, 1]);
        let routes = format!("Iface\tDestination\tGateway\neth0\t00000000\t{gateway:08X}\t0003\n");
        assert_eq!(choose(&routes, &trie), Some([192, 168, 1, 20].into()));
        assert_eq!(choose("", &trie), Some([172, 17, 0, 1].into()));
        assert_eq!(choose("", &leaf("127.0.0.1")), None);
    }
}
