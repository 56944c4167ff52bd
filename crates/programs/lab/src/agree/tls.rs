//! Mutual TLS 1.3 with raw public keys (RFC 7250). There are no certificates and no authority:
//! a peer is trusted exactly if it proves that it holds a key from the list of parties.

use super::keys::{PrivateKey, PublicKey};
use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
};
use std::sync::Arc;
use tokio_rustls::{TlsAcceptor, TlsConnector, rustls};

/// This party's key, ready for handshakes.
pub struct Identity {
    provider: Arc<CryptoProvider>,
    key: Arc<CertifiedKey>,
}

impl Identity {
    pub fn new(key: &PrivateKey) -> Result<Identity, Error> {
        // The ring provider is deprecated for its lack of post-quantum key exchange.
        #[allow(deprecated)]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let signer = provider.key_provider.load_private_key(key.pkcs8.clone_key().into())?;
        let key = Arc::new(CertifiedKey::new(vec![key.public().spki().into()], signer));
        Ok(Identity { provider, key })
    }

    /// Accepts connections from the holders of these keys.
    pub fn acceptor(&self, keys: Vec<PublicKey>) -> Result<TlsAcceptor, Error> {
        let mut config = ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(Arc::new(Pinned { provider: self.provider.clone(), keys }))
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(self.key.clone())));
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config).into())
    }

    /// Connects only to the holder of this key.
    pub fn connector(&self, key: PublicKey) -> Result<TlsConnector, Error> {
        let pinned = Pinned { provider: self.provider.clone(), keys: vec![key] };
        let own = AlwaysResolvesClientRawPublicKeys::new(self.key.clone());
        let config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(pinned))
            .with_client_cert_resolver(Arc::new(own));
        Ok(Arc::new(config).into())
    }
}

#[derive(Debug)]
struct Pinned {
    provider: Arc<CryptoProvider>,
    keys: Vec<PublicKey>,
}

impl Pinned {
    fn verify_key(&self, spki: &[u8]) -> Result<(), Error> {
        match PublicKey::from_spki(spki) {
            Some(key) if self.keys.contains(&key) => Ok(()),
            _ => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

/// The methods that the two verifier traits have in common.
macro_rules! verify_handshake {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(&key[..]);
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Pinned {
    verify_handshake!();

    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_key(key).map(|()| ServerCertVerified::assertion())
    }
}

impl ClientCertVerifier for Pinned {
    verify_handshake!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify_key(key).map(|()| ClientCertVerified::assertion())
    }
}
