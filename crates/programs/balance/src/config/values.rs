//! Values that are written as text, and defaults that need a function.

use super::{HashBy, Server};
use algorithms::balance::Algorithm;
use serde::de::{Error, MapAccess, Visitor, value::MapAccessDeserializer};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// A time such as `250ms`, `5s`, `2m` or `1h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

impl Span {
    /// No time.
    pub const ZERO: Span = Span(Duration::ZERO);

    /// So many seconds.
    pub const fn seconds(seconds: u64) -> Span {
        Span(Duration::from_secs(seconds))
    }

    /// What `text` says, if it is a time.
    pub fn read(text: &str) -> Option<Span> {
        super::units::duration(text).map(Span)
    }
}

/// Addresses with the same beginning, `10.0.0.0/8`; a single address without the slash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    address: IpAddr,
    bits: u8,
}

impl Network {
    /// What `text` says, if it is a network.
    pub fn read(text: &str) -> Option<Network> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(a, b)| (a, Some(b)));
        let address: IpAddr = address.parse().ok()?;
        let all = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(all), |bits| bits.parse().ok())?;
        (bits <= all).then_some(Network { address, bits })
    }

    /// Whether `address` lies in it.
    pub fn contains(&self, address: IpAddr) -> bool {
        let beginning = |bits: u128, width: u32| {
            bits.checked_shr(width - u32::from(self.bits)).unwrap_or_default()
        };
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                let bits = |address: Ipv4Addr| beginning(u128::from(address.to_bits()), 32);
                bits(own) == bits(other)
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                let bits = |address: Ipv6Addr| beginning(address.to_bits(), 128);
                bits(own) == bits(other)
            }
            _ => false,
        }
    }
}

impl<'de> Deserialize<'de> for Network {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Network, D::Error> {
        let text = String::deserialize(from)?;
        Network::read(&text).ok_or_else(|| {
            D::Error::custom(format!("\"{text}\" is not a network; write 10.0.0.0/8 or an address"))
        })
    }
}

impl<'de> Deserialize<'de> for HashBy {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<HashBy, D::Error> {
        let text = String::deserialize(from)?;
        match text.split_once(':') {
            None if text == "address" => Ok(HashBy::Address),
            None if text == "path" => Ok(HashBy::Path),
            None if text == "host" => Ok(HashBy::Host),
            Some(("header", name)) => Ok(HashBy::Header(name.to_owned())),
            Some(("cookie", name)) => Ok(HashBy::Cookie(name.to_owned())),
            _ => Err(D::Error::custom(format!(
                "\"{text}\" can't be hashed; write address, path, host, header:NAME or cookie:NAME"
            ))),
        }
    }
}

pub(super) fn algorithm<'de, D: Deserializer<'de>>(from: D) -> Result<Algorithm, D::Error> {
    let name = String::deserialize(from)?;
    Algorithm::named(&name).ok_or_else(|| {
        let known = Algorithm::ALL.map(Algorithm::name).join(", ");
        D::Error::custom(format!("there is no algorithm \"{name}\"; choose one of {known}"))
    })
}

/// A server's table; only the address is asked for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ServerTable {
    id: Option<String>,
    address: String,
    weight: Option<u32>,
    zone: Option<String>,
    #[serde(default)]
    tags: Vec<String>,
    public: Option<String>,
    mac: Option<String>,
    check_port: Option<u16>,
    #[serde(default)]
    drain: bool,
}

impl<'de> Deserialize<'de> for Server {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Server, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Server;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a server: \"host:port\" or { address = \"host:port\", … }")
            }

            fn visit_str<E: Error>(self, address: &str) -> Result<Server, E> {
                Ok(Server::at(address))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Server, A::Error> {
                let table = ServerTable::deserialize(MapAccessDeserializer::new(map))?;
                let id = table.id.unwrap_or_else(|| table.address.clone());
                Ok(Server {
                    id,
                    address: table.address,
                    weight: table.weight.unwrap_or(1),
                    zone: table.zone,
                    tags: table.tags,
                    public: table.public,
                    mac: table.mac,
                    check_port: table.check_port,
                    drain: table.drain,
                })
            }
        }

        from.deserialize_any(Either)
    }
}

pub(super) fn ten_thousand() -> usize {
    10_000
}

pub(super) fn half_a_minute() -> Span {
    Span::seconds(30)
}

pub(super) fn a_minute() -> Span {
    Span::seconds(60)
}

pub(super) fn five_seconds() -> Span {
    Span::seconds(5)
}

pub(super) fn eight() -> usize {
    8
}

pub(super) fn head_max() -> usize {
    16_384
}

pub(super) fn root() -> String {
    "/".to_owned()
}

pub(super) fn domains() -> Vec<String> {
    vec!["underpin".to_owned(), "consul".to_owned()]
}

pub(super) fn web_ports() -> Vec<u16> {
    vec![80, 443]
}

pub(super) fn loopback() -> Vec<Network> {
    vec![
        Network { address: Ipv4Addr::LOCALHOST.into(), bits: 8 },
        Network { address: Ipv6Addr::LOCALHOST.into(), bits: 128 },
    ]
}
