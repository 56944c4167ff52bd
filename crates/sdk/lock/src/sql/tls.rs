//! The TLS parameters in a database's URL, under the names that its own clients use.
//!
//! When TLS is asked for, the server's certificate and name are always verified, also in the modes
//! in which libpq and the `mysql` client only encrypt. Without a CA file, the system's is used.

use crate::Error;
use percent_encoding::percent_decode_str;
use std::path::PathBuf;

/// The files for a TLS connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Tls {
    /// The authorities to trust.
    pub ca: PathBuf,
    /// A client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Removes the parameters with these names (mode, CA file, certificate, key) from a URL or from
/// `key=value` words. Returns the rest, and the files if TLS is asked for.
pub(super) fn split(place: &str, names: [&str; 4]) -> Result<(String, Option<Tls>), Error> {
    let is_url = place.contains("://");
    let (head, parameters, separator) = match place.rsplit_once('?') {
        _ if !is_url => ("", place, " "),
        Some((head, query)) if !query.contains('@') => (head, query, "&"),
        _ => return Ok((place.to_owned(), None)),
    };
    let (mut values, mut others) = ([None, None, None, None], Vec::new());
    for parameter in parameters.split(separator) {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        match names.iter().position(|known| *known == name) {
            Some(at) if is_url => values[at] = Some(percent_decode_str(value).decode_utf8_lossy()),
            Some(at) => values[at] = Some(value.trim_matches('\'').into()),
            None => others.push(parameter),
        }
    }
    let rest = match (is_url, others.is_empty()) {
        (true, false) => format!("{head}?{}", others.join(separator)),
        (true, true) => head.to_owned(),
        (false, _) => others.join(separator),
    };
    let wrong = |what: String| Error::Refused(format!("the database's URL: {what}"));
    let [mode, ca, certificate, key] = values.map(|value| value.map(String::from));
    let is_wanted = match mode.map(|mode| mode.to_lowercase().replace('_', "-")).as_deref() {
        Some("disable" | "disabled") => false,
        None | Some("allow" | "prefer" | "preferred") => ca.is_some() || certificate.is_some(),
        Some("require" | "required" | "verify-ca" | "verify-full" | "verify-identity") => true,
        Some(mode) => return Err(wrong(format!("`{mode}` is no value of `{}`", names[0]))),
    };
    if !is_wanted {
        return Ok((rest, None));
    }
    if certificate.is_some() != key.is_some() {
        return Err(wrong(format!("`{}` and `{}` need each other", names[2], names[3])));
    }
    let ca = ca.filter(|ca| ca != "system").map(PathBuf::from);
    let ca = ca.or_else(|| openssl_probe::probe().cert_file);
    let ca = ca.ok_or_else(|| wrong(format!("this system has no CA file; set `{}`", names[1])))?;
    let identity = certificate.zip(key).map(|(certificate, key)| (certificate.into(), key.into()));
    let tls = Tls { ca, identity };
    // A file that cannot be used is reported now, not as a server that cannot be reached.
    client::tls_config(&tls.ca, tls.identity.as_ref()).map_err(wrong)?;
    Ok((rest, Some(tls)))
}
