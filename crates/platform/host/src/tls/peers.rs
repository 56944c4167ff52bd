//! TLS between nodes: each shows its certificate, and takes those of the same authority.
//!
//! Names in certificates are not looked at: that it is the right node is proved by the cluster's secret.

use super::files::{self, Files};
use super::renew;
use runtime::{PeerKeys, PeerTls};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::sleep;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{NoServerSessionStorage, ParsedCertificate};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    version,
};

/// How often this node's own certificate is looked at.
const DAY: Duration = Duration::from_secs(86_400);
/// How long before its end it is complained about.
const SOON: Duration = Duration::from_secs(14 * 86_400);

/// TLS between this node and others, whose authorities are in `ca`. The files are read again when they
/// change, for as long as the process lives.
pub fn start(files: &Files, required: bool) -> Result<PeerTls, String> {
    let keys = Arc::new(Mutex::new(read(files)?));
    let runtime = Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(|error| format!("no timer: {error}"))?;
    let (renewed, looked_at, used) = (files.clone(), files.clone(), Arc::clone(&keys));
    let look_after = move || {
        runtime.block_on(async { tokio::join!(renew(renewed, used, read), look(looked_at)) })
    };
    let thread = std::thread::Builder::new().name("peer-tls".into()).spawn(look_after);
    thread.map_err(|error| format!("starting a thread: {error}"))?;
    Ok(PeerTls { required, keys })
}

fn read(files: &Files) -> Result<PeerKeys, String> {
    let mut accepts = files.server(&[&version::TLS13])?;
    // Whoever comes again shows its certificate again: it may not hold any more.
    accepts.send_tls13_tickets = 0;
    accepts.session_storage = Arc::new(NoServerSessionStorage {});
    let (chain, key) = files.own()?;
    let mut dials = ClientConfig::builder_with_provider(Arc::new(files::provider()))
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(OfAuthority::of(files)?))
        .with_client_auth_cert(chain, key)
        .map_err(|error| files::wrong(&files.certificate, &error))?;
    dials.resumption = Resumption::disabled();
    dials.enable_sni = false;
    Ok(PeerKeys { dials: Arc::new(dials), accepts: Arc::new(accepts) })
}

/// Says each day what the others won't take, or soon no more.
async fn look(files: Files) {
    loop {
        let now = UnixTime::now();
        let soon = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()) + SOON);
        let certificate = files.certificate.display();
        if let Some(why) = problem(&files, now) {
            tracing::error!(%certificate, "other nodes refuse this node's certificate: {why}");
        } else if let Some(why) = problem(&files, soon) {
            tracing::warn!(%certificate, "other nodes will soon refuse this node's certificate: {why}");
        }
        sleep(DAY).await;
    }
}

/// What others that trust the same authorities would say of this node's certificate at this time.
fn problem(files: &Files, at: UnixTime) -> Option<String> {
    let (chain, _) = files.own().ok()?;
    let why = OfAuthority::of(files).ok()?.check(&chain[0], &chain[1..], at).err()?;
    Some(match &why {
        Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            let end = i64::try_from(not_after.as_secs()).ok()?;
            let end = time::OffsetDateTime::from_unix_timestamp(end).ok()?.date();
            format!("it expires at {end}: create a new one with `underpin cert create`")
        }
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "it is from another authority than those in `[peer_tls] ca`".to_owned(),
        other => other.to_string(),
    })
}

/// Takes every certificate of some authorities.
#[derive(Debug)]
struct OfAuthority {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl OfAuthority {
    fn of(files: &Files) -> Result<OfAuthority, String> {
        let roots = files.client_ca.as_deref().map(files::roots).transpose()?;
        let algorithms = files::provider().signature_verification_algorithms;
        Ok(OfAuthority { roots: roots.unwrap_or_else(RootCertStore::empty), algorithms })
    }

    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, between, now, algorithms)
    }
}

impl ServerCertVerifier for OfAuthority {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(certificate, between, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{
        BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    };
    use std::path::PathBuf;
    use tokio_rustls::rustls::{ClientConnection, ServerConnection};

    /// An authority, and a folder for what it makes, gone at the end.
    struct Authority {
        issuer: Issuer<'static, KeyPair>,
        folder: PathBuf,
    }

    impl Authority {
        fn new(name: &str) -> Authority {
            let folder = format!("underpin-peers-{}-{name}", std::process::id());
            let folder = std::env::temp_dir().join(folder);
            std::fs::create_dir_all(&folder).unwrap();
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let key = KeyPair::generate().unwrap();
            let certificate = params.self_signed(&key).unwrap();
            std::fs::write(folder.join("ca.pem"), certificate.pem()).unwrap();
            Authority { issuer: Issuer::new(params, key), folder }
        }

        /// A certificate that ends in so many days.
        fn certify(&self, name: &str, days: i64, uses: &[ExtendedKeyUsagePurpose]) -> Files {
            let mut params = CertificateParams::new([name.to_owned()]).unwrap();
            params.extended_key_usages = uses.to_vec();
            params.not_before = time::OffsetDateTime::now_utc() - time::Duration::days(30);
            params.not_after = time::OffsetDateTime::now_utc() + time::Duration::days(days);
            let key = KeyPair::generate().unwrap();
            let path = |end: &str| self.folder.join(format!("{name}.{end}"));
            let certificate = params.signed_by(&key, &self.issuer).unwrap();
            std::fs::write(path("pem"), certificate.pem()).unwrap();
            std::fs::write(path("key"), key.serialize_pem()).unwrap();
            let client_ca = Some(self.folder.join("ca.pem"));
            Files { certificate: path("pem"), key: path("key"), client_ca }
        }
    }

    impl Drop for Authority {
        fn drop(&mut self) {
            drop(std::fs::remove_dir_all(&self.folder));
        }
    }

    const BOTH: [ExtendedKeyUsagePurpose; 2] =
        [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

    /// What the handshake fails on when one node dials another.
    fn meet(dials: &Files, accepts: &Files) -> Result<(), Error> {
        let (dials, accepts) = (read(dials).unwrap().dials, read(accepts).unwrap().accepts);
        let name = ServerName::try_from("anybody").unwrap();
        let mut dialer = ClientConnection::new(dials, name).unwrap();
        let mut listener = ServerConnection::new(accepts).unwrap();
        while dialer.is_handshaking() || listener.is_handshaking() {
            let mut bytes = Vec::new();
            while dialer.wants_write() {
                dialer.write_tls(&mut bytes).unwrap();
            }
            listener.read_tls(&mut &bytes[..]).unwrap();
            listener.process_new_packets()?;
            bytes.clear();
            while listener.wants_write() {
                listener.write_tls(&mut bytes).unwrap();
            }
            dialer.read_tls(&mut &bytes[..]).unwrap();
            dialer.process_new_packets()?;
        }
        Ok(())
    }

    #[test]
    fn only_certificates_of_the_authority_that_hold_today_are_taken_by_either_side() {
        let (ours, other) = (Authority::new("ours"), Authority::new("other"));
        let good = ours.certify("good", 30, &BOTH);
        meet(&good, &ours.certify("another", 30, &BOTH)).unwrap();
        let stranger =
            Files { client_ca: good.client_ca.clone(), ..other.certify("it", 30, &BOTH) };
        let old = ours.certify("old", -2, &BOTH);
        for (wrong, words) in [(&stranger, "BadSignature"), (&old, "expired")] {
            for met in [meet(&good, wrong), meet(wrong, &good)] {
                let said = met.unwrap_err().to_string();
                assert!(said.contains(words), "{}: {said}", wrong.certificate.display());
            }
        }
        let server = ours.certify("server", 30, &BOTH[..1]);
        assert!(meet(&server, &good).is_err(), "a node is a client, too");
    }

    #[test]
    fn a_node_knows_when_others_will_refuse_it() {
        let ours = Authority::new("problems");
        let files = ours.certify("node", 10, &BOTH);
        let now = UnixTime::now();
        assert_eq!(problem(&files, now), None);
        let later = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()) + SOON);
        let said = problem(&files, later).unwrap();
        let end = (time::OffsetDateTime::now_utc() + time::Duration::days(10)).date();
        assert!(said.contains(&format!("expires at {end}")), "{said}");
        let other = Authority::new("problems-other");
        let strange = Files { client_ca: files.client_ca, ..other.certify("node", 10, &BOTH) };
        let said = problem(&strange, now).unwrap();
        assert!(said.contains("another authority"), "{said}");
    }
}
