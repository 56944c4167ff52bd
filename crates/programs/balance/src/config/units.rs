//! Durations, sizes and listening addresses, as people write them.

use super::Span;
use kit::cli::units::parse_size;
use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

/// Reads a duration in Go's notation, which Consul's clients send: `250ms`, `1.5s`, `1m0s`, `0`.
pub(super) fn duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total_ns) = (text, 0_u128);
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit_ns: u128 = match unit {
            "ns" => 1,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
        total_ns = total_ns.checked_add(digits.checked_mul(unit_ns)? / scale)?;
        if tail.is_empty() {
            return Some(Duration::from_nanos(total_ns.try_into().ok()?));
        }
        rest = tail;
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Span, D::Error> {
        struct Time;

        impl Visitor<'_> for Time {
            type Value = Span;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a time in quotes and with its unit, such as \"30s\"")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Span, E> {
                Span::read(text).ok_or_else(|| {
                    E::custom(format!("\"{text}\" is not a duration; write 250ms, 5s, 2m or 1h"))
                })
            }
        }

        from.deserialize_str(Time)
    }
}

/// Reads `4096`, `"64 KiB"` or `"10MB"`.
pub(super) fn size<'de, D: Deserializer<'de>>(from: D) -> Result<usize, D::Error> {
    Ok(usize::try_from(from.deserialize_any(Size)?).unwrap_or(usize::MAX))
}

pub(super) fn optional_size<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    from.deserialize_any(Size).map(Some)
}

struct Size;

impl Visitor<'_> for Size {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of bytes, such as 4096 or \"10 MB\"")
    }

    fn visit_i64<E: Error>(self, bytes: i64) -> Result<u64, E> {
        u64::try_from(bytes).map_err(|_| E::invalid_value(Unexpected::Signed(bytes), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<u64, E> {
        parse_size(text.trim()).ok_or_else(|| {
            E::custom(format!(
                "\"{text}\" is not a size; write a number of bytes, or a whole number of KB, MB, \
                 GB, KiB, MiB or GiB"
            ))
        })
    }
}

/// Reads `host:port`. A host name is resolved now, to its lowest address, so that a reload finds
/// the same one.
pub(super) fn address<'de, D: Deserializer<'de>>(from: D) -> Result<SocketAddr, D::Error> {
    struct Listen;

    impl Visitor<'_> for Listen {
        type Value = SocketAddr;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("\"host:port\" in quotes, such as \"0.0.0.0:80\"")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<SocketAddr, E> {
            let parts = text.rsplit_once(':').filter(|(host, _)| !host.is_empty());
            let parts = parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
            let Some((host, port)) = parts else {
                return Err(E::invalid_value(Unexpected::Str(text), &self));
            };
            if host.eq_ignore_ascii_case("localhost") {
                return Ok((Ipv4Addr::LOCALHOST, port).into());
            }
            let found = text.to_socket_addrs().ok().and_then(Iterator::min);
            found.ok_or_else(|| {
                E::custom(format!("cannot resolve \"{host}\"; write an IP address of this machine"))
            })
        }
    }

    from.deserialize_str(Listen)
}

pub(super) fn optional_address<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<SocketAddr>, D::Error> {
    address(from).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_writes_them() {
        for (text, ms) in [("1m0s", 60_000), ("1h30m", 5_400_000), ("1.5s", 1_500), ("0", 0)] {
            assert_eq!(duration(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["1m0", "1..5s", ".s", "1d"] {
            assert_eq!(duration(text), None, "{text}");
        }
    }
}
