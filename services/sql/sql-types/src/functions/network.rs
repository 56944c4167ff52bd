//! Conversions of IP addresses.

use super::call::{Call, boolean};
use super::{Definition, define};
use crate::{Result, Type, Value};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(super) const FUNCTIONS: &[Definition] = &[
    define(
        "inet_aton",
        (1, 1),
        |_| Ok(Type::unsigned_bigint()),
        |c| {
            parse_short(&c.text(0))
                .map_or_else(|| c.invalid("string", 0), |number| Ok(number.into()))
        },
    ),
    define(
        "inet_ntoa",
        (1, 1),
        |b| b.text(31),
        |c| match u32::try_from(c.integer(0)?) {
            Ok(number) => Ok(Ipv4Addr::from(number).to_string().into()),
            Err(_) => c.invalid("integer", 0),
        },
    ),
    define(
        "inet6_aton",
        (1, 1),
        |b| b.binary(16),
        |c| match c.text(0).parse() {
            Ok(IpAddr::V4(address)) => c.string(address.octets().to_vec()),
            Ok(IpAddr::V6(address)) => c.string(address.octets().to_vec()),
            Err(_) => c.invalid("string", 0),
        },
    ),
    define("inet6_ntoa", (1, 1), |b| b.text(39), address_text),
    define("is_ipv4", (1, 1), boolean, |c| Ok(c.text(0).parse::<Ipv4Addr>().is_ok().into())),
    define("is_ipv6", (1, 1), boolean, |c| Ok(c.text(0).parse::<Ipv6Addr>().is_ok().into())),
    define("is_ipv4_compat", (1, 1), boolean, |c| {
        Ok(version_6(c).is_some_and(|bits| bits >> 32 == 0 && bits > 1).into())
    }),
    define("is_ipv4_mapped", (1, 1), boolean, |c| {
        Ok(version_6(c).is_some_and(|bits| bits >> 32 == 0xFFFF).into())
    }),
];

/// Also accepts short forms: `127.1` is `127.0.0.1`.
fn parse_short(text: &str) -> Option<u64> {
    let parts: Vec<u8> =
        text.split('.').take(5).map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let (last, others) = parts.split_last().filter(|_| parts.len() <= 4)?;
    let mut octets = [0, 0, 0, *last];
    octets[..others.len()].copy_from_slice(others);
    Some(u32::from_be_bytes(octets).into())
}

fn version_6(c: &Call) -> Option<u128> {
    c.encoded(0)[..].try_into().ok().map(u128::from_be_bytes)
}

fn address_text(c: &Call) -> Result<Value> {
    Ok(Value::from(match (&c.encoded(0)[..], version_6(c)) {
        _ if !matches!(c[0], Value::Binary(_) | Value::Bits(_)) => return c.invalid("string", 0),
        (&[a, b, c, d], _) => Ipv4Addr::new(a, b, c, d).to_string(),
        (_, Some(bits @ 0x1_0000..=0xFFFF_FFFF)) => format!("::{}", Ipv4Addr::from(bits as u32)),
        (_, Some(bits)) => Ipv6Addr::from(bits).to_string(),
        _ => return c.invalid("string", 0),
    }))
}
