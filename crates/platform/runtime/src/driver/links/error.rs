//! The reasons why a link is down, with messages for the operator.

use rustls::{AlertDescription, CertificateError, Error};
use std::io;

/// Why a link is not up.
#[derive(Debug)]
pub(super) struct LinkError {
    /// Somebody said no, so an operator should look; otherwise the peer is just not there.
    pub refused: bool,
    /// It is because of TLS.
    pub tls: Option<Tls>,
    pub text: String,
}

/// What TLS failed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tls {
    /// The other side does not speak it.
    Absent,
    /// One of them did not take the other's certificate.
    Certificate,
}

impl LinkError {
    pub fn away(text: impl Into<String>) -> LinkError {
        LinkError { refused: false, tls: None, text: text.into() }
    }

    pub fn refused(text: impl Into<String>) -> LinkError {
        LinkError { refused: true, tls: None, text: text.into() }
    }

    /// A connection broke while hands were shaken.
    pub fn broken(error: &io::Error) -> LinkError {
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        let Some(tls) = tls else { return LinkError::away(format!("shaking hands: {error}")) };
        match certificate(tls) {
            Some(text) => LinkError { tls: Some(Tls::Certificate), ..LinkError::refused(text) },
            None => LinkError::refused(format!("TLS: {tls}")),
        }
    }

    /// The same, as long as nothing has been heard that only TLS says.
    pub fn greeting(error: &io::Error) -> LinkError {
        let trouble = LinkError::broken(error);
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        let closed = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
        let text = match tls {
            Some(Error::InvalidMessage(_)) => "it does not speak TLS: set `[peer_tls] mode` there",
            None if closed.contains(&error.kind()) => {
                "it ended the connection when TLS began: is `[peer_tls] mode` set there?"
            }
            _ => return trouble,
        };
        LinkError { refused: tls.is_some(), tls: Some(Tls::Absent), text: text.to_owned() }
    }
}

/// What is wrong with a certificate, if that is what the error is about.
fn certificate(error: &Error) -> Option<String> {
    Some(match error {
        Error::InvalidCertificate(why) => theirs(why),
        Error::NoCertificatesPresented => {
            "it showed no certificate, and one of an authority in `[peer_tls] ca` is needed: set \
             `certificate` and `key` there"
                .to_owned()
        }
        Error::AlertReceived(alert) => ours(*alert)?,
        _ => return None,
    })
}

/// The other side's certificate was not taken.
fn theirs(why: &CertificateError) -> String {
    const RENEW: &str = "create a new one with `underpin cert create` and replace its file there; \
                 the node reloads it automatically";
    match why {
        CertificateError::Expired => format!("its certificate has expired: {RENEW}"),
        CertificateError::ExpiredContext { time, not_after } => {
            let hours = time.as_secs().saturating_sub(not_after.as_secs()) / 3600;
            let ago = if hours < 48 { format!("{hours} hours") } else { format!("{} days", hours / 24) };
            format!("its certificate expired {ago} ago: {RENEW}")
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "its certificate is not valid yet: check the clocks of both machines"
                .to_owned()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is from another authority than those in `[peer_tls] ca` here: make one \
             with this cluster's `ca.key` by `underpin cert create`, or add its authority to the file"
                .to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "its certificate is not valid for both servers and clients: create one with `underpin \
             cert create`"
                .to_owned()
        }
        other => format!("its certificate can't be used: {other}"),
    }
}

/// The other side did not take ours.
fn ours(alert: AlertDescription) -> Option<String> {
    let why = match alert {
        AlertDescription::CertificateExpired => {
            "it has expired or is not valid yet: create a new one with `underpin cert create`, \
             and check the clocks"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it is from an authority that is not in `[peer_tls] ca` there: make one with the \
             cluster's `ca.key` by `underpin cert create`"
        }
        AlertDescription::CertificateRequired => {
            "a certificate is required, and none was presented"
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateRevoked
        | AlertDescription::CertificateUnknown => "see its log for the reason",
        _ => return None,
    };
    Some(format!("the other side refused this node's certificate: {why}"))
}
