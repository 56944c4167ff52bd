//! `kafka://[user:password@]host[:port][,host[:port]]`, or `kafkas://…` for TLS.

use crate::sasl::MECHANISMS;
use kit::Scram;
use kit::cli::report::{Exit, Failed};
use percent_encoding::percent_decode_str;

/// How the source is reached.
pub struct Address {
    pub brokers: Vec<(String, u16)>,
    pub tls: bool,
    pub login: Option<Login>,
}

pub struct Login {
    pub user: String,
    pub password: String,
    pub mechanism: (&'static str, Option<Scram>),
}

impl Address {
    /// Its errors do not repeat the URL, which may hold a password.
    pub fn parse(url: &str, mechanism: Option<&str>) -> Result<Address, Failed> {
        let wrong = |why: &str| {
            Failed::new(Exit::Usage, format!("the source's URL {why}"))
                .help("write kafka://[user@]host:port[,host:port], or kafkas://… for TLS")
        };
        let (scheme, rest) = url.split_once("://").ok_or_else(|| wrong("has no scheme"))?;
        let (pair, hosts) =
            rest.rsplit_once('@').map_or((None, rest), |(pair, hosts)| (Some(pair), hosts));
        let brokers: Option<Vec<_>> = hosts.trim_end_matches('/').split(',').map(broker).collect();
        let login = match pair.map(|pair| pair.split_once(':')) {
            None if mechanism.is_some() => return Err(wrong("has no user for --source-mechanism")),
            None => None,
            Some(None) => return Err(wrong("has a user, but --source-password-file is missing")),
            Some(Some((user, password))) => {
                let plain = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
                let name = mechanism.unwrap_or("SCRAM-SHA-512");
                let known = MECHANISMS.into_iter().find(|(known, _)| *known == name);
                let mechanism = known.ok_or_else(|| wrong("has an unknown mechanism"))?;
                Some(Login { user: plain(user), password: plain(password), mechanism })
            }
        };
        let brokers = brokers.ok_or_else(|| wrong("has a malformed host or port"))?;
        Ok(Address { brokers, tls: scheme == "kafkas", login })
    }
}

fn broker(text: &str) -> Option<(String, u16)> {
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (text, crate::LISTENER.default_port),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (!host.is_empty() && !host.contains(['/', '?'])).then(|| (host.into(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_brokers_and_a_login_that_no_error_repeats() {
        let address = Address::parse("kafkas://ann:p%40s:s@a:1,[::1],b/", None).unwrap();
        assert_eq!(address.brokers, [("a".into(), 1), ("::1".into(), 9092), ("b".into(), 9092)]);
        let Login { user, password, mechanism } = address.login.unwrap();
        assert_eq!((&*user, &*password, mechanism.0), ("ann", "p@s:s", "SCRAM-SHA-512"));
        assert!(address.tls);
        for url in ["kafka://ann:secret@a:x", "kafka://secret@a", "kafka://ann:secret@a/topic"] {
            let failed = Address::parse(url, None).err().unwrap();
            assert!(failed.exit == Exit::Usage && !failed.what.contains("secret"), "{url}");
        }
    }
}
