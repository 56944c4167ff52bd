//! TLS on the way to servers: they must prove who they are, and we do when they ask.

use crate::support::{Server, free, get, start};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// An authority `ca.pem`, and a certificate of it for `web.internal`, `leaf.pem`, in a folder that
/// vanishes.
struct Certificates(PathBuf);

impl Certificates {
    fn new(name: &str) -> Certificates {
        let folder = format!("underpin-balance-{name}-{}", std::process::id());
        let certificates = Certificates(std::env::temp_dir().join(folder));
        std::fs::create_dir_all(&certificates.0).expect("a folder");
        let config = "[req]\ndistinguished_name=dn\nprompt=no\n[dn]\nCN=test\n\
                      [ca]\nbasicConstraints=critical,CA:TRUE\n\
                      [leaf]\nbasicConstraints=critical,CA:FALSE\nsubjectAltName=DNS:web.internal\n";
        std::fs::write(certificates.0.join("conf"), config).expect("a file");
        certificates.make("ca", &[]);
        certificates.make("leaf", &["-CA", "ca.pem", "-CAkey", "ca.key"]);
        certificates
    }

    fn make(&self, name: &str, by: &[&str]) {
        let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30";
        let made = Command::new("openssl")
            .args(words.split(' '))
            .args(["-config", "conf", "-extensions", name])
            .args(["-keyout", &format!("{name}.key"), "-out", &format!("{name}.pem")])
            .args(by)
            .current_dir(&self.0)
            .stderr(Stdio::null())
            .status();
        assert!(made.expect("openssl is installed").success());
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

impl Drop for Certificates {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// TLS before the server at `behind`; `asks` for the client's certificate if told.
async fn secure(certificates: &Path, behind: SocketAddr, asks: bool) -> (SocketAddr, JoinSet<()>) {
    let read =
        |name: &str| CertificateDer::from_pem_file(certificates.join(name)).expect("it was made");
    let mut roots = RootCertStore::empty();
    roots.add(read("ca.pem")).expect("an authority");
    let provider = Arc::new(provider());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions");
    let config = match asks {
        true => config.with_client_cert_verifier(verifier.build().expect("a verifier")),
        false => config.with_no_client_auth(),
    };
    let key = PrivateKeyDer::from_pem_file(certificates.join("leaf.key")).expect("it was made");
    let mut config = config.with_single_cert(vec![read("leaf.pem")], key).expect("they fit");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let Ok(mut client) = acceptor.accept(stream).await else { return };
                let mut server = TcpStream::connect(behind).await.expect("it runs");
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            });
        }
    });
    (address, serving)
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
fn provider() -> tokio_rustls::rustls::crypto::CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_are_reached_and_checked_by_tls() {
    let certificates = Certificates::new("secure");
    let (one, two) = (Server::start("one").await, Server::start_http2("two").await);
    let (first, _first) = secure(&certificates.0, one.address, false).await;
    let (second, _second) = secure(&certificates.0, two.address, false).await;
    let [http1, http2, tcp, wrong] = [free(), free(), free(), free()];
    let ca = certificates.path("ca.pem");
    let tls = format!("tls = {{ ca = \"{ca}\", name = \"web.internal\" }}");
    let balance = start(&format!(
        "[service.one]\nservers = [\"{first}\"]\n{tls}\n\
         check = {{ http = \"/\", every = \"100ms\" }}\n\
         [service.two]\nservers = [\"{second}\"]\n{tls}\nprotocol = \"http2\"\n\
         [service.wrong]\nservers = [\"{first}\"]\ntls = {{ ca = \"{ca}\" }}\n\
         check = {{ every = \"100ms\" }}\n\
         [[http]]\nlisten = \"{http1}\"\nservice = \"one\"\n\
         [[http]]\nlisten = \"{http2}\"\nservice = \"two\"\n\
         [[http]]\nlisten = \"{wrong}\"\nservice = \"wrong\"\n\
         [[tcp]]\nlisten = \"{tcp}\"\nservice = \"one\""
    ))
    .await;
    assert_eq!(get(http1, "/").await, "one");
    assert_eq!(get(http2, "/").await, "two");
    assert_eq!(get(tcp, "/").await, "one", "TLS is added to whatever a client speaks");
    assert_ne!(get(wrong, "/").await, "one", "its certificate is not for its address");
    tokio::time::sleep(Duration::from_millis(500)).await;
    let view = |name: &str| balance.registry().service(name).expect("configured").view().remove(0);
    assert!(view("one").well && view("one").remark.contains("200"), "{:?}", view("one"));
    assert!(!view("wrong").well && view("wrong").remark.contains("certificate"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn we_show_our_certificate_to_servers_that_ask() {
    let certificates = Certificates::new("asked");
    let one = Server::start("one").await;
    let (server, _serving) = secure(&certificates.0, one.address, true).await;
    let [known, unknown] = [free(), free()];
    let (ca, leaf, key) =
        (certificates.path("ca.pem"), certificates.path("leaf.pem"), certificates.path("leaf.key"));
    let _balance = start(&format!(
        "[service.known]\nservers = [\"{server}\"]\n\
         tls = {{ ca = \"{ca}\", name = \"web.internal\", certificate = \"{leaf}\", key = \"{key}\" }}\n\
         [service.unknown]\nservers = [\"{server}\"]\n\
         tls = {{ ca = \"{ca}\", name = \"web.internal\" }}\n\
         [[http]]\nlisten = \"{known}\"\nservice = \"known\"\n\
         [[http]]\nlisten = \"{unknown}\"\nservice = \"unknown\""
    ))
    .await;
    assert_eq!(get(known, "/").await, "one");
    assert_ne!(get(unknown, "/").await, "one");
}
