//! The `[files]` section of the configuration.

use kit::settings::Scope;
use kit::{Live, Setting, Settings};
use std::time::Duration;

const YEAR_MS: u64 = 365 * 86_400_000;

/// The declarations.
pub const SETTINGS: &[Setting] = &[
    Setting::choice("redundancy", &["1", "2", "3", "5", "2+1", "3+2", "4+2", "6+3", "8+3", "8+4"], "3").about(&[
            "How files are stored in buckets without the tag underpin:redundancy: a number of",
            "copies, or an erasure code of data and parity fragments.",
        ]),
    Setting::list("domains", check_domain, "localhost").about(&["The domains below which S3 clients may address a bucket as BUCKET.DOMAIN."]),
    Setting::list("disks", crate::disks::check_path, "").of_machine().about(&[
            "Directories that store files besides the data directory, one for each further disk.",
            "A node uses one only if it contains the file underpin.disk, which you create empty.",
        ]),
    Setting::list("draining_disks", crate::disks::check_path, "").of_machine().about(&[
            "Those of the disks, or the data directory's services/files, whose files move to the",
            "node's other disks. They take no new ones.",
        ]),
    Setting::choice("disk_encryption", &["none", "aes256"], "none").scope(Scope::NeverRestored).about(&[
            "With `aes256`, you declare that all disks of all nodes are encrypted, for example with",
            "LUKS. S3 then accepts and reports the encryption AES256. The node does not check that.",
        ]),
    Setting::bytes("rebalance_bytes_per_second", 0, 1 << 40, "33554432").about(&[
            "How fast existing files move to emptier nodes, and between the disks of a node.",
            "With 0, they stay where they are. It does not limit repair.",
        ]),
    Setting::bytes("reserve_bytes", 0, u64::MAX >> 1, "1073741824").dev("268435456").of_machine().about(&["A disk takes no more files when it has less free space than this."]),
    Setting::bytes("scrub_bytes_per_second", 1 << 10, 1 << 40, "16777216").about(&["How fast a node reads its volume files to find damage."]),
    time("scrub_interval_ms", "604800000", &["The pause between two scrubs of a node's volumes."]),
    time(
        "rebuild_after_ms",
        "600000",
        &["How long a node may be down before its part of the files is rebuilt on other nodes."],
    ),
    time("lifecycle_interval_ms", "600000", &["The pause between two runs of lifecycle rules."]),
    time(
        "abandoned_upload_ms",
        "604800000",
        &["A multipart upload is aborted if it is still incomplete after this time."],
    ),
];

/// The chunk store's options, from the values of the settings.
pub fn store_options(settings: &Settings) -> chunks::Options {
    let number = |key| settings.live(move |settings| settings.number(key));
    chunks::Options {
        reserve_bytes: settings.number("reserve_bytes"),
        rebuild_after: duration(settings, "rebuild_after_ms"),
        scrub_interval: duration(settings, "scrub_interval_ms"),
        scrub_bytes_per_second: number("scrub_bytes_per_second"),
        rebalance_bytes_per_second: number("rebalance_bytes_per_second"),
        ..chunks::Options::default()
    }
}

/// A setting in milliseconds.
pub fn duration(settings: &Settings, key: &'static str) -> Live<Duration> {
    settings.live(move |settings| Duration::from_millis(settings.number(key)))
}

/// The redundancy of buckets without their own.
pub fn redundancy(settings: &Settings) -> chunks::Redundancy {
    settings.text("redundancy").parse().expect("each choice is a redundancy")
}

fn check_domain(domain: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    if domain.bytes().all(is_allowed) {
        return Ok(());
    }
    Err("expected a domain in lower case without a port, such as s3.example.com".into())
}

const fn time(key: &'static str, default: &'static str, about: &'static [&'static str]) -> Setting {
    Setting::number(key, 100, YEAR_MS, default).about(about)
}
