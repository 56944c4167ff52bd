//! Redis URLs: `redis://[user:password@]host[:port][/database]`, or `rediss://…` for TLS.

use kit::cli::report::{Exit, Failed};

/// A Redis, and what to say to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// `host:port`.
    pub endpoint: String,
    /// Whether the connection uses TLS.
    pub tls: bool,
    /// Whom to be.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
    /// The only database that is wanted.
    pub database: Option<u64>,
}

impl Address {
    /// Reads it.
    pub fn parse(text: &str) -> Result<Address, Failed> {
        let wrong = |why: &str| {
            Failed::new(Exit::Usage, why)
                .help("write redis://host:port, or redis://user:password@host:port/database")
        };
        let (tls, rest) = match text.split_once("://") {
            Some(("redis" | "valkey", rest)) => (false, rest),
            Some(("rediss" | "valkeys", rest)) => (true, rest),
            _ => return Err(wrong("the URL must begin with redis:// or rediss://")),
        };
        if rest.contains(['?', '#']) {
            return Err(wrong("options after the address are not supported"));
        }
        let (who, place) = rest.rsplit_once('@').map_or((None, rest), |(who, at)| (Some(who), at));
        let (endpoint, database) = place.split_once('/').unwrap_or((place, ""));
        let database = match database.trim_end_matches('/') {
            "" => None,
            text => Some(text.parse().map_err(|_| wrong("the database is not a number"))?),
        };
        let port = endpoint.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
        let has_port = port.is_some();
        if port.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_err()) {
            return Err(wrong("the port is not a number from 0 to 65535"));
        }
        let endpoint = match endpoint {
            _ if endpoint.is_empty() || endpoint.starts_with(':') => {
                return Err(wrong("the address has no host"));
            }
            _ if has_port => endpoint.to_owned(),
            _ => format!("{endpoint}:6379"),
        };
        let (user, password) = match who.map(|who| who.split_once(':').unwrap_or((who, ""))) {
            None => (None, None),
            // Some write redis://password@host; a user without a password is nobody.
            Some((only, "")) => (None, Some(only)),
            Some((user, password)) => (Some(user).filter(|user| !user.is_empty()), Some(password)),
        };
        let plain = |text: Option<&str>| match text.map(decoded) {
            Some(None) => Err(wrong("a % must be followed by two hexadecimal digits")),
            text => Ok(text.flatten()),
        };
        Ok(Address { endpoint, tls, user: plain(user)?, password: plain(password)?, database })
    }

    /// The address as [`client::Options::endpoints`] takes it.
    pub fn client_endpoint(&self) -> String {
        format!("{}{}", if self.tls { "rediss://" } else { "" }, self.endpoint)
    }
}

/// `%40` is `@`.
fn decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut out = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let digits =
            part.get(..2).filter(|digits| digits.bytes().all(|d| d.is_ascii_hexdigit()))?;
        out.push(u8::from_str_radix(digits, 16).ok()?);
        out.extend(&part.as_bytes()[2..]);
    }
    String::from_utf8(out).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str) -> String {
        match Address::parse(text) {
            Ok(address) => {
                let endpoint = address.client_endpoint();
                let Address { user, password, database, .. } = address;
                let or = |part: Option<String>| part.unwrap_or_else(|| "-".into());
                format!("{endpoint} {} {} {database:?}", or(user), or(password))
            }
            Err(failed) => failed.what,
        }
    }

    #[test]
    fn addresses_are_read_as_redis_clients_do() {
        for (text, meant) in [
            ("redis://db1", "db1:6379 - - None"),
            ("redis://db1:7000/3", "db1:7000 - - Some(3)"),
            ("redis://:a%40b@db1", "db1:6379 - a@b None"),
            ("redis://ann:s:e@[::1]:1/", "[::1]:1 ann s:e None"),
            ("redis://secret@[::1]", "[::1]:6379 - secret None"),
            ("redis://:%4@db1", "a % must be followed by two hexadecimal digits"),
            ("redis://db1/x", "the database is not a number"),
            ("redis://", "the address has no host"),
            ("rediss://db1", "rediss://db1:6379 - - None"),
            ("redis://ann:secret", "the port is not a number from 0 to 65535"),
        ] {
            assert_eq!(told(text), meant, "{text}");
        }
    }
}
