//! `underpin fs quota`.

use super::Done;
use crate::Url;
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Remote, escape, units};
use serde_json::json;
use std::time::Duration;

/// Shows a bucket's quota. With a size, it first sets it, and waits until the objects are counted.
pub fn run(remote: &dyn Remote, bucket: &Url, size: Option<&str>, json: bool) -> Done {
    let (session, path) =
        (remote.session()?, format!("/v1/files/quotas/{}", escape(&bucket.bucket)));
    let send = |method, body| session.json(method, &path, body, Duration::ZERO)?.json();
    let body = size.map(parse).transpose()?.map(|bytes| json!({"bytes": bytes}));
    let mut quota = send(if body.is_some() { "PUT" } else { "GET" }, body.as_ref())?;
    while body.is_some() && quota["counting"] == true {
        std::thread::sleep(Duration::from_millis(200));
        quota = send("GET", None)?;
    }
    let note = if quota["counting"] == true { " (a recount is running)" } else { "" };
    let name = format!("s3://{}", bucket.bucket);
    report::put(&match ["used_bytes", "bytes"].map(|key| quota[key].as_u64().map(units::size)) {
        _ if json => quota.to_string(),
        [Some(used), Some(limit)] => format!("{name} uses {used} of {limit}{note}"),
        _ => format!("{name} has no quota"),
    })
}

fn parse(size: &str) -> Result<Option<u64>, Failed> {
    let wrong = format!("got {size:?}, expected a size such as 10GiB, or none");
    (size != "none")
        .then(|| units::parse_size(size).ok_or(Failed::new(Exit::Usage, wrong)))
        .transpose()
}
