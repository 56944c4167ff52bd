//! `s3://BUCKET/KEY`.

use kit::cli::escape;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// An object, or a prefix of keys. As with Amazon's tools, the text is not percent-encoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Url {
    /// The bucket's name.
    pub bucket: String,
    /// The key, which may be empty.
    pub key: String,
}

impl Url {
    /// Another key in the same bucket.
    #[must_use]
    pub fn with_key(&self, key: impl Into<String>) -> Url {
        Url { bucket: self.bucket.clone(), key: key.into() }
    }

    /// Whether it names a bucket or ends in `/`.
    pub fn is_folder(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }

    /// `name` inside this folder. An empty name gives the folder's prefix.
    #[must_use]
    pub fn join(&self, name: &str) -> Url {
        let separator = if self.is_folder() { "" } else { "/" };
        self.with_key(format!("{}{separator}{name}", self.key))
    }

    /// What follows the key's last `/`.
    pub fn name(&self) -> &str {
        self.key.rsplit('/').next().unwrap_or_default()
    }

    pub(super) fn path(&self) -> String {
        let segment = |text: &str| match text {
            "." | ".." => escape(text),
            _ => escape(text).replace("%2E", "."),
        };
        let key = self.key.split('/').filter(|_| !self.key.is_empty());
        std::iter::once(&*self.bucket).chain(key).flat_map(|it| ["/".into(), segment(it)]).collect()
    }
}

impl FromStr for Url {
    type Err = String;

    fn from_str(text: &str) -> Result<Url, String> {
        let rest = text.strip_prefix("s3://").unwrap_or_default();
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() {
            return Err(format!("got `{text}`, expected s3://BUCKET or s3://BUCKET/KEY"));
        }
        Ok(Url { bucket: bucket.to_owned(), key: key.to_owned() })
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket, self.key)
    }
}

/// Decodes a key of a listing with `encoding-type=url`.
pub(super) fn unescape(text: &str) -> String {
    percent_encoding::percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_reaches_the_server_unchanged() {
        let path = |text: &str| text.parse::<Url>().map(|url| url.path());
        assert_eq!(path("s3://a.b").unwrap(), "/a.b");
        assert_eq!(path("s3://b/../a b+%2E?.txt//").unwrap(), "/b/%2E%2E/a%20b%2B%252E%3F.txt//");
        assert!(path("s3:///key").is_err() && path("bucket/key").is_err());
    }
}
