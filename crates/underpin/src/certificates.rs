//! `underpin cert create`: a cluster's own authority, and certificates of it.
//!
//! ```text
//! ca.pem, ca.key            the authority: the key signs, and is needed for the next certificate
//! db1.pem, db1.key          for the server db1
//! ```

use crate::cli::Done;
use crate::report::{Exit, Failed, say};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// How long a certificate is valid by default. Some clients refuse a longer time.
pub const DAYS: u32 = 825;

/// Create TLS certificates
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Create a certificate, and on first use the cluster's certificate authority (CA)
    ///
    /// Give `ca.pem` to clients. Do not store `ca.key` on a server. With `tls.client_user =
    /// "common-name"`, a certificate for a user's name logs that user in.
    Create(Create),
}

/// `underpin cert create`
#[derive(Debug, clap::Args)]
pub struct Create {
    /// The names and IP addresses by which clients reach the server; the first one names the files
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// The directory of the CA and the certificates
    #[arg(long, value_name = "DIRECTORY", default_value = "certs")]
    directory: PathBuf,
    /// How many days the certificate is valid
    #[arg(long, default_value_t = DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

/// Carries it out.
pub fn run(Verb::Create(args): &Verb) -> Done {
    let Create { names, directory, days } = args;
    let certificate = issue(directory, names, *days)?;
    say(&format!("{} and its key are for {}", certificate.display(), names.join(", ")));
    say(&format!("clients trust it by {}", directory.join("ca.pem").display()));
    Ok(())
}

/// Writes a certificate for these names and its key, and returns the certificate's path. The first
/// name is that of the files.
pub fn issue(directory: &Path, names: &[String], days: u32) -> Result<PathBuf, Failed> {
    let name = &names[0];
    if name == "ca" || name.contains('/') {
        return Err(Failed::new(Exit::Usage, format!("`{name}` is not a valid server name")));
    }
    std::fs::create_dir_all(directory).map_err(|error| Failed::file("make", directory, &error))?;
    let issuer = authority(directory)?;
    let mut params = CertificateParams::new(names.to_vec()).map_err(wrong)?;
    params.distinguished_name.push(DnType::CommonName, name.as_str());
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    // Strict clients, Python's from 3.13 on, refuse a certificate without it.
    params.use_authority_key_identifier_extension = true;
    last(&mut params, days);
    let key = KeyPair::generate().map_err(wrong)?;
    let certificate = params.signed_by(&key, &issuer).map_err(wrong)?;
    let path = |end: &str| directory.join(format!("{name}.{end}"));
    // Certificates may be renewed: the files are replaced, and a server takes up the new ones.
    write(&path("key"), &key.serialize_pem(), 0o600)?;
    write(&path("pem"), &certificate.pem(), 0o644)?;
    Ok(path("pem"))
}

/// The authority in this directory, made if there is none. Its key is all that there is to it: the name is
/// always the same.
fn authority(directory: &Path) -> Result<Issuer<'static, KeyPair>, Failed> {
    let (pem, key) = (directory.join("ca.pem"), directory.join("ca.key"));
    let mut params = CertificateParams::new(Vec::new()).map_err(wrong)?;
    params.distinguished_name.push(DnType::CommonName, "Underpin cluster authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    last(&mut params, 3650);
    if pem.exists() || key.exists() {
        let text = std::fs::read_to_string(&key);
        let text = text.map_err(|error| Failed::file("read", &key, &error))?;
        return Ok(Issuer::new(params, KeyPair::from_pem(&text).map_err(wrong)?));
    }
    let pair = KeyPair::generate().map_err(wrong)?;
    let certificate = params.self_signed(&pair).map_err(wrong)?;
    write(&key, &pair.serialize_pem(), 0o600)?;
    write(&pem, &certificate.pem(), 0o644)?;
    Ok(Issuer::new(params, pair))
}

/// From a day ago, for clocks that are behind, for so many days.
fn last(params: &mut CertificateParams, days: u32) {
    let now = std::time::SystemTime::now();
    let day = std::time::Duration::from_secs(86_400);
    params.not_before = (now - day).into();
    params.not_after = (now + day * days).into();
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), Failed> {
    let failed = |error: std::io::Error| Failed::file("write", path, &error);
    // Beside it first: a server that looks now must not find half of it.
    let beside = path.with_extension("new");
    let _ = std::fs::remove_file(&beside);
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(mode).open(&beside).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
    std::fs::rename(&beside, path).map_err(failed)
}

fn wrong(error: rcgen::Error) -> Failed {
    Failed::new(Exit::No, format!("the certificate can't be made: {error}"))
}
