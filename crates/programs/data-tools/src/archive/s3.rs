//! A prefix in a bucket of any S3 server, addressed by path and signed with version 4.

use super::credentials::{Signer, sha256};
use super::location::Location;
use base::Bytes;
use kit::cli::report::{Exit, Failed};
use md5::{Digest, Md5};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use ureq::Agent;
use ureq::http::{Request, request::Parts};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

const CONNECTING: Duration = Duration::from_secs(10);
/// A request carries some megabytes.
const ANSWERING: Duration = Duration::from_secs(120);
/// The pauses before a failed request is repeated.
const PAUSES_MS: [u64; 3] = [200, 1_000, 3_000];
/// The codes of status 400 after which a request may succeed.
const PASSING: [&str; 5] =
    ["RequestTimeout", "BadDigest", "IncompleteBody", "ExpiredToken", "TokenRefreshRequired"];

pub struct S3 {
    agent: Agent,
    scheme: String,
    host: String,
    bucket: String,
    /// Empty, or with a slash at its end.
    prefix: String,
    signer: Signer,
}

#[derive(Default)]
struct Call<'a> {
    method: &'a str,
    /// None for a request to the bucket.
    name: Option<&'a str>,
    /// In canonical form.
    query: String,
    header: Option<(&'a str, String)>,
    body: &'a [u8],
}

struct Answer {
    status: u16,
    body: Vec<u8>,
}

fn variable(names: &[&str]) -> Option<String> {
    names.iter().find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

impl S3 {
    /// `place` is `BUCKET[/PREFIX]`.
    pub fn new(place: &str, endpoint: Option<String>) -> Result<S3, Failed> {
        let usage = |what: &str| Failed::new(Exit::Usage, what);
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        if bucket.is_empty() {
            return Err(usage("got s3:// without a bucket, expected s3://BUCKET[/PREFIX]"));
        }
        let endpoint = endpoint.or_else(|| variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        let parts = endpoint.as_deref().and_then(|url| url.trim_end_matches('/').split_once("://"));
        let Some((scheme @ ("http" | "https"), host)) =
            parts.filter(|it| !it.1.contains(['/', '@']))
        else {
            return Err(usage("an archive in S3 needs the address of its server")
                .help("give it as --s3-endpoint https://HOST[:PORT], or in AWS_ENDPOINT_URL"));
        };
        let region = variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or("us-east-1".into());
        let agent = agent()?;
        let prefix = prefix.trim_matches('/');
        Ok(S3 {
            signer: Signer::new(agent.clone(), &region)?,
            agent,
            scheme: scheme.into(),
            host: host.into(),
            bucket: bucket.into(),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
        })
    }

    /// Returns the answer if it is a success or has one of the expected statuses.
    fn call(&self, call: &Call, expected: &[u16]) -> Result<Answer, Failed> {
        let mut pauses = PAUSES_MS.into_iter();
        loop {
            let (exit, why) = match self.send(call, self.signed(call)?) {
                Ok(answer) => {
                    let [code, message] = ["Code", "Message"].map(|it| answer.texts(it).concat());
                    let is_expected = expected.contains(&answer.status) && code != "NoSuchBucket";
                    let exit = match answer.status {
                        _ if is_expected => return Ok(answer),
                        200..300 => return Ok(answer),
                        401 | 403 => Exit::Denied,
                        400 if PASSING.contains(&&*code) => Exit::Unavailable,
                        408 | 409 | 429 | 500.. => Exit::Unavailable,
                        _ => Exit::Usage,
                    };
                    (exit, format!("{} {code} {message}", answer.status))
                }
                Err(error) => (Exit::Unavailable, error.to_string()),
            };
            let Some(pause_ms) = pauses.next().filter(|_| exit == Exit::Unavailable) else {
                let (S3 { host, bucket, prefix, .. }, name) = (self, call.name.unwrap_or_default());
                let what = format!("{} of {bucket}/{prefix}{name} at {host}: {why}", call.method);
                return Err(Failed::new(exit, what));
            };
            std::thread::sleep(Duration::from_millis(pause_ms));
        }
    }

    fn signed(&self, call: &Call) -> Result<Parts, Failed> {
        let key = call.name.map(|name| format!("/{}{name}", self.prefix)).unwrap_or_default();
        let path = format!("/{}{key}", self.bucket);
        let path = Vec::from_iter(path.split('/').map(escape)).join("/");
        let separator = if call.query.is_empty() { "" } else { "?" };
        let url = format!("{}://{}{path}{separator}{}", self.scheme, self.host, call.query);
        let request = Request::builder().method(call.method).uri(&url);
        let request = request.header("x-amz-content-sha256", sha256(call.body));
        // A bucket with Object Lock takes no upload without a checksum.
        let checksum = || ("content-md5", base::base64::encode(&Md5::digest(call.body)));
        let checksum = (call.method == "PUT").then(checksum);
        let request =
            call.header.iter().chain(&checksum).fold(request, |all, it| all.header(it.0, &it.1));
        let invalid = |why| Failed::new(Exit::Usage, format!("{url} is no valid address: {why}"));
        let (mut head, ()) = request.body(()).map_err(invalid)?.into_parts();
        self.signer.sign(&mut head).map(|()| head)
    }

    fn send(&self, call: &Call, head: Parts) -> Result<Answer, ureq::Error> {
        let mut response = match call.method {
            "PUT" => self.agent.run(Request::from_parts(head, call.body))?,
            _ => self.agent.run(Request::from_parts(head, ()))?,
        };
        let body = response.body_mut().with_config().limit(u32::MAX.into()).read_to_vec()?;
        Ok(Answer { status: response.status().as_u16(), body })
    }
}

impl Location for S3 {
    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Failed> {
        let header =
            range.map(|range| ("range", format!("bytes={}-{}", range.start, range.end - 1)));
        let call = Call { method: "GET", name: Some(name), header, ..Call::default() };
        let Answer { status, body } = self.call(&call, &[404, 416])?;
        Ok((status != 404).then(|| if status == 416 { Bytes::new() } else { body.into() }))
    }

    fn put(&self, name: &str, body: &[u8]) -> Result<(), Failed> {
        self.call(&Call { method: "PUT", name: Some(name), body, ..Call::default() }, &[]).map(drop)
    }

    /// Some servers ignore or refuse the condition. There, only the lease keeps two writers apart.
    fn create(&self, name: &str, body: &[u8]) -> Result<bool, Failed> {
        if self.get(name, Some(0..1))?.is_some() {
            return Ok(false);
        }
        let header = Some(("if-none-match", "*".into()));
        let call = Call { method: "PUT", name: Some(name), header, body, ..Call::default() };
        match self.call(&call, &[412, 501])?.status {
            // It may be our own, from a try whose answer was lost.
            412 => Ok(self.get(name, None)?.is_some_and(|found| found == body)),
            501 => self.put(name, body).map(|()| true),
            _ => Ok(true),
        }
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Failed> {
        let (prefix, mut names) = (format!("{}{folder}/", self.prefix), Vec::new());
        let mut position = String::new();
        loop {
            let query = format!("{position}list-type=2&prefix={}", escape(&prefix));
            let answer = self.call(&Call { method: "GET", query, ..Call::default() }, &[])?;
            let keys = answer.texts("Key");
            names.extend(keys.iter().filter_map(|key| Some(key.strip_prefix(&prefix)?.to_owned())));
            match answer.texts("NextContinuationToken").pop().filter(|token| !token.is_empty()) {
                Some(token) => position = format!("continuation-token={}&", escape(&token)),
                None => return Ok(names),
            }
        }
    }

    fn delete(&self, name: &str) -> Result<(), Failed> {
        self.call(&Call { method: "DELETE", name: Some(name), ..Call::default() }, &[404]).map(drop)
    }
}

impl Answer {
    /// The texts of the XML elements with this name. A file has none.
    fn texts(&self, name: &str) -> Vec<String> {
        let xml = str::from_utf8(&self.body).unwrap_or_default();
        let text = |rest: &str| {
            let raw = rest.split('<').next().unwrap_or_default();
            quick_xml::escape::unescape(raw).unwrap_or(raw.into()).into_owned()
        };
        xml.split(&format!("<{name}>")).skip(1).map(text).collect()
    }
}

/// It trusts the authorities in `AWS_CA_BUNDLE`, or else those of the system.
fn agent() -> Result<Agent, Failed> {
    let file = variable(&["AWS_CA_BUNDLE"]).map(PathBuf::from);
    let file = file.or_else(|| openssl_probe::probe().cert_file);
    let read =
        |file: PathBuf| std::fs::read(&file).map_err(|why| Failed::file("read", &file, &why));
    let pem = file.map(read).transpose()?.unwrap_or_default();
    let authorities = parse_pem(&pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, which rustls warns of")]
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&Vec::from_iter(authorities)))
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = Agent::config_builder().tls_config(tls.build()).timeout_connect(Some(CONNECTING));
    let config = config.timeout_global(Some(ANSWERING)).max_redirects(0);
    Ok(config.http_status_as_error(false).build().into())
}

/// A signature needs the dots as they are.
fn escape(text: &str) -> String {
    kit::cli::escape(text).replace("%2E", ".")
}
