//! An address as a configuration names it.

use std::fmt;

/// A host and a port. Names are resolved when they are used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// A name or an IP address (version 6 without brackets).
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Address {
    /// Reads `host:port`, `1.2.3.4:5` or `[::1]:5`.
    pub fn parse(text: &str) -> Result<Address, String> {
        let wrong = || format!("`{text}` is not an address of the form host:port");
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = bare.unwrap_or(host);
        if host.is_empty() || (bare.is_none() && host.contains(':')) {
            return Err(wrong());
        }
        let port = port.parse().map_err(|_| format!("`{port}` is not a port (0 to 65535)"))?;
        Ok(Address { host: host.to_owned(), port })
    }

    /// Whether only this machine can connect to it.
    pub fn is_loopback(&self) -> bool {
        match self.host.parse::<std::net::IpAddr>() {
            Ok(address) => address.is_loopback(),
            Err(_) => self.host == "localhost",
        }
    }

    /// Whether both are on one machine, as far as their hosts show it.
    pub fn shares_host(&self, other: &Address) -> bool {
        self.host.eq_ignore_ascii_case(&other.host) || self.is_loopback() && other.is_loopback()
    }

    /// Whether nobody can listen on both.
    pub fn overlaps(&self, other: &Address) -> bool {
        let host = |address: &Address| match address.host.as_str() {
            "localhost" => "127.0.0.1".to_owned(),
            host => host.to_owned(),
        };
        let everywhere = self.is_unspecified() || other.is_unspecified();
        self.port != 0 && self.port == other.port && (everywhere || host(self) == host(other))
    }

    /// Whether it stands for every interface, so that nobody can connect to it under this name.
    pub fn is_unspecified(&self) -> bool {
        self.host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}
