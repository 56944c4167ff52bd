//! The host of an account: `localhost`, an address, a network, or a pattern of addresses.
//!
//! Names are not resolved, as in a MySQL with `skip_name_resolve`. So another name matches nothing.

use sql_types::Collation;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Whether a client with this address is at `host`.
pub(crate) fn matches(host: &str, address: IpAddr) -> bool {
    let address = address.to_canonical();
    if let Some((first, mask)) = network(host) {
        return matches!(address, IpAddr::V4(own) if own.to_bits() & mask == first);
    }
    match host.parse::<IpAddr>() {
        Ok(only) => only.to_canonical() == address,
        Err(_) if host == "localhost" => {
            address == Ipv4Addr::LOCALHOST || address == Ipv6Addr::LOCALHOST
        }
        Err(_) => {
            let text = address.to_string();
            Collation::Binary.like(text.as_bytes(), host.as_bytes(), Some('\\')) == Ok(true)
        }
    }
}

/// Orders the hosts that match one address. The greatest is chosen.
pub(crate) fn narrowness(host: &str) -> (u8, usize) {
    match (network(host), host.find(['%', '_'])) {
        (Some((_, mask)), _) => (1, mask.count_ones() as usize),
        (None, Some(literal)) => (0, 256 * literal + host.len()),
        (None, None) => (2, usize::from(host != "localhost")),
    }
}

/// Whether no address can match, as for the name of a machine.
pub fn matches_nothing(host: &str) -> bool {
    let is_part = |it: char| {
        it.is_ascii_digit() || "%_.:".contains(it) || it.is_ascii_hexdigit() && host.contains(':')
    };
    host != "localhost" && network(host).is_none() && !host.chars().all(is_part)
}

/// The address and the mask of `10.0.0.0/8` or `10.0.0.0/255.0.0.0`.
fn network(host: &str) -> Option<(u32, u32)> {
    let (first, mask) = host.split_once('/')?;
    let mask = match mask.parse::<u32>() {
        Ok(bits) => u32::MAX.checked_shl(32_u32.checked_sub(bits)?).unwrap_or(0),
        Err(_) => mask.parse::<Ipv4Addr>().ok()?.to_bits(),
    };
    Some((first.parse::<Ipv4Addr>().ok()?.to_bits(), mask))
}

#[cfg(test)]
#[test]
fn hosts_match_addresses_and_the_narrowest_wins() {
    let fitting = ["%", "10.%", "10.1._.%", "10.0.0.0/8", "10.1.0.0/255.255.0.0", "10.1.2.3"];
    assert!(fitting.is_sorted_by(|a, b| narrowness(a) < narrowness(b)));
    for address in ["10.1.2.3", "::ffff:10.1.2.3"].map(|it| it.parse().unwrap()) {
        assert!(fitting.iter().all(|host| matches(host, address) && !matches_nothing(host)));
        let others = ["localhost", "10.1.2.30", "10.2.%", "10.1.2.0/33", "10.2.0.0/16", "db.%"];
        assert!(!others.iter().any(|host| matches(host, address)));
    }
    assert!(matches("localhost", "::1".parse().unwrap()) && matches_nothing("%.example.com"));
}
