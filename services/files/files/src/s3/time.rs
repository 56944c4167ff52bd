//! Times, between milliseconds since the Unix epoch and the S3 library's type.

use s3s::dto::{Timestamp, TimestampFormat};
use std::time::{Duration, UNIX_EPOCH};

/// A time to the second, so that listings agree with HTTP's headers, which carry no more.
pub fn timestamp(unix_ms: u64) -> Timestamp {
    (UNIX_EPOCH + Duration::from_secs(unix_ms / 1_000)).into()
}

/// A time to the millisecond, by which clients can order the versions of a key.
pub fn exact_timestamp(unix_ms: u64) -> Timestamp {
    (UNIX_EPOCH + Duration::from_millis(unix_ms)).into()
}

pub fn unix_ms(time: &Timestamp) -> u64 {
    let seconds = time::OffsetDateTime::from(time.clone()).unix_timestamp();
    u64::try_from(seconds).unwrap_or(0) * 1_000
}

pub fn exact_unix_ms(time: &Timestamp) -> u64 {
    let nanoseconds = time::OffsetDateTime::from(time.clone()).unix_timestamp_nanos();
    u64::try_from(nanoseconds / 1_000_000).unwrap_or(0)
}

pub fn http_date(time: &Timestamp) -> String {
    format(time, TimestampFormat::HttpDate)
}

/// A time such as `2030-01-31T23:59:59.000Z`.
pub fn iso_date(unix_ms: u64) -> String {
    format(&exact_timestamp(unix_ms), TimestampFormat::DateTime)
}

pub fn parse_iso_date(text: &str) -> Option<u64> {
    Some(exact_unix_ms(&Timestamp::parse(TimestampFormat::DateTime, text).ok()?))
}

pub fn parse_http_date(text: &str) -> Option<Timestamp> {
    Timestamp::parse(TimestampFormat::HttpDate, text).ok()
}

fn format(time: &Timestamp, format: TimestampFormat) -> String {
    let mut text = Vec::new();
    // Only a year outside of 0 to 9999 fails, and the library parses none of those.
    drop(time.format(format, &mut text));
    String::from_utf8_lossy(&text).into_owned()
}
