//! Reads the address of a branch.

use crate::transaction::Protocol;
use crate::transaction::plan::URL_BYTES_MAX;
use http::Uri;

/// Where a call goes, and in which protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// It has the scheme `http` or `https`, and a host.
    pub uri: Uri,
    pub kind: Kind,
}

/// The protocol of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Http,
    /// With the name of the method.
    JsonRpc(String),
    Grpc,
}

impl Address {
    /// Reads an address of a transaction that arrived through `protocol`.
    pub fn parse(url: &str, protocol: Protocol) -> Result<Address, String> {
        if url.len() > URL_BYTES_MAX {
            return Err(format!("has {} bytes, and the limit is {URL_BYTES_MAX}", url.len()));
        }
        let (text, grpc) = match url.split_once("://") {
            Some(("http" | "https", _)) => (url.to_owned(), false),
            Some(("grpc", rest)) => (format!("http://{rest}"), true),
            Some(("grpcs", rest)) => (format!("https://{rest}"), true),
            None if protocol == Protocol::Grpc => (format!("http://{url}"), true),
            _ => {
                return Err(format!(
                    "{url:?} must begin with http://, https://, grpc:// or grpcs://"
                ));
            }
        };
        let uri: Uri = text.parse().map_err(|error| format!("{url:?} is not a URL: {error}"))?;
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        if authority.contains('@') {
            return Err("a URL may not hold a user or password; use branch_headers".into());
        }
        let host = uri.host().unwrap_or_default();
        if host.is_empty() || (authority != host && uri.port_u16().is_none()) {
            return Err(format!("{url:?} has no valid host and port"));
        }
        if grpc && uri.path().matches('/').count() != 2 {
            return Err(format!("{url:?} is not of the form host:port/package.Service/Method"));
        }
        let mut query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let kind = match query.find(|(name, _)| name == "method") {
            _ if grpc => Kind::Grpc,
            Some((_, method)) if protocol == Protocol::JsonRpc => Kind::JsonRpc(method.into()),
            _ => Kind::Http,
        };
        Ok(Address { uri, kind })
    }
}

/// The host of a URL, without the brackets of an IPv6 address, and its port.
pub fn host_and_port(uri: &Uri) -> (&str, u16) {
    let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
    let default = if uri.scheme_str() == Some("https") { 443 } else { 80 };
    (host, uri.port_u16().unwrap_or(default))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_protocol_decides_how_an_address_is_read() {
        let kind = |url, protocol| Address::parse(url, protocol).map(|address| address.kind);
        assert_eq!(kind("http://bank/debit?method=a", Protocol::Http), Ok(Kind::Http));
        assert_eq!(kind("http://bank/?method=a", Protocol::JsonRpc), Ok(Kind::JsonRpc("a".into())));
        assert_eq!(kind("bank:50051/bank.Bank/Debit", Protocol::Grpc), Ok(Kind::Grpc));
        assert_eq!(kind("grpc://bank:50051/bank.Bank/Debit", Protocol::Http), Ok(Kind::Grpc));
        assert_eq!(kind("https://[::1]/debit", Protocol::Grpc), Ok(Kind::Http));
    }

    #[test]
    fn malformed_addresses_are_refused() {
        let urls =
            ["bank/debit", "file:///a", "http://", "http://a@b/", "http://a:99999/", "grpc://a/b"];
        for url in urls {
            assert!(Address::parse(url, Protocol::Http).is_err(), "{url}");
        }
    }
}
