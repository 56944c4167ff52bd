//! The TLS options in a database's URL, with the names and meanings that libpq and the `mysql`
//! client give them. Either spelling works for either database.

use percent_encoding::percent_decode_str;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What a URL asks for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tls {
    pub mode: Mode,
    /// The authorities to trust. There are some exactly if the mode verifies.
    ca: Option<PathBuf>,
    /// A client certificate and its key.
    identity: Option<(PathBuf, PathBuf)>,
}

/// How much protection a connection must have, from least to most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    Disable,
    /// Encrypt if the server can.
    #[default]
    Prefer,
    /// Encrypt, whoever the server is.
    Require,
    /// The server's certificate must come from a trusted authority.
    VerifyCa,
    /// It must also have the host's name.
    VerifyFull,
}

impl Tls {
    /// Takes the TLS options out of a URL, and returns the rest of it for the driver.
    pub fn split(url: &str) -> Result<(String, Tls), String> {
        // PostgreSQL's driver allows a question mark in the password. It is followed by an @, with
        // no = before that.
        let is_in_password =
            |after: &str| after.split('=').next().is_some_and(|is| is.contains('@'));
        let mut marks = url.match_indices('?').map(|(at, _)| (&url[..at], &url[at + 1..]));
        let Some((place, query)) = marks.find(|(_, after)| !is_in_password(after)) else {
            return Ok((url.to_owned(), Tls::default()));
        };
        let (mut mode, mut least, mut others) = (Mode::default(), Mode::Disable, Vec::new());
        let (mut ca, mut certificate, mut key) = (None, None, None);
        for parameter in query.split('&') {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            match normalized(name).as_str() {
                "sslmode" => mode = Mode::parse(name, &value)?,
                "sslrootcert" | "sslca" => ca = Some(value),
                "sslcert" => certificate = Some(PathBuf::from(value)),
                "sslkey" => key = Some(PathBuf::from(value)),
                // This is MariaDB's option.
                "sslverifyservercert" => match normalized(&value).as_str() {
                    "" | "1" | "true" | "on" => least = Mode::VerifyFull,
                    "0" | "false" | "off" => {}
                    _ => return Err(format!("{name} is {value:?}, expected true or false")),
                },
                _ => others.push(parameter),
            }
        }
        if certificate.is_some() != key.is_some() {
            return Err("a client certificate needs both sslcert and sslkey".into());
        }
        let mut mode = mode.max(least);
        let ca = match ca {
            _ if mode == Mode::Disable => None,
            Some(file) if file != "system" => {
                mode = mode.max(Mode::VerifyCa);
                Some(file.into())
            }
            None if mode < Mode::VerifyCa => None,
            // Anybody can get a certificate from a public authority, so only the name proves much.
            Some(_) | None => {
                mode = Mode::VerifyFull;
                let file = openssl_probe::probe().cert_file;
                Some(file.ok_or("this system has no CA file; set sslrootcert or ssl-ca")?)
            }
        };
        let mark = if others.is_empty() { "" } else { "?" };
        let rest = format!("{place}{mark}{}", others.join("&"));
        Ok((rest, Tls { mode, ca, identity: certificate.zip(key) }))
    }

    /// The options for MySQL's driver.
    pub fn mysql_options(&self) -> Result<mysql::SslOpts, String> {
        // A file that cannot be used is reported as such, not as a server that cannot be reached.
        self.client_config()?;
        let identity = self.identity.clone();
        // The driver trusts the public authorities besides ours, so the name is checked even for
        // `VerifyCa`. Otherwise the certificate of any web site would pass.
        Ok(mysql::SslOpts::default()
            .with_danger_accept_invalid_certs(self.mode < Mode::VerifyCa)
            .with_root_cert_path(self.ca.clone())
            .with_client_identity(
                identity.map(|(chain, key)| mysql::ClientIdentity::new(chain, key)),
            ))
    }

    /// The configuration for PostgreSQL's driver.
    pub fn postgres_config(&self) -> Result<ClientConfig, String> {
        let mut config = self.client_config()?;
        // `sslnegotiation=direct` needs it.
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(config)
    }

    fn client_config(&self) -> Result<ClientConfig, String> {
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, which rustls warns of"
        )]
        let provider = crypto::ring::default_provider();
        let mut roots = RootCertStore::empty();
        if let Some(ca) = &self.ca {
            // A system's bundle may hold certificates that rustls cannot use.
            roots.add_parsable_certificates(certificates(ca)?);
            if roots.is_empty() {
                return Err(about(ca, "holds no usable certificate"));
            }
        }
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier {
                mode: self.mode,
                roots,
                algorithms,
            }));
        let Some((chain, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        let private = PrivateKeyDer::from_pem_file(key).map_err(|error| about(key, error))?;
        builder
            .with_client_auth_cert(certificates(chain)?, private)
            .map_err(|error| about(chain, error))
    }
}

impl Mode {
    fn parse(name: &str, value: &str) -> Result<Mode, String> {
        match normalized(value).as_str() {
            "disable" | "disabled" => Ok(Mode::Disable),
            "allow" | "prefer" | "preferred" => Ok(Mode::Prefer),
            "require" | "required" => Ok(Mode::Require),
            "verifyca" => Ok(Mode::VerifyCa),
            "verifyfull" | "verifyidentity" => Ok(Mode::VerifyFull),
            _ => Err(format!(
                "{name} is {value:?}, expected disable, prefer, require, verify-ca or verify-full, \
                 or MySQL's name for one of them"
            )),
        }
    }
}

/// Checks as much of a server's certificate as the mode asks for.
#[derive(Debug)]
struct Verifier {
    mode: Mode,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Verifier { mode, roots, algorithms } = self;
        let parsed = ParsedCertificate::try_from(certificate)?;
        if *mode >= Mode::VerifyCa {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                algorithms.all,
            )?;
        }
        if *mode == Mode::VerifyFull {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Clients spell one option as `ssl-mode`, `ssl_mode`, `sslmode` or `sslMode`.
fn normalized(word: &str) -> String {
    word.to_ascii_lowercase().replace(['-', '_'], "")
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    read.map_err(|error| about(file, error))
}

fn about(file: &Path, problem: impl Display) -> String {
    format!("{}: {problem}", file.display())
}
