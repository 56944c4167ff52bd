//! The `[coordinator]` section of the configuration.

use crate::driver::Options;
use crate::participants::allow::AllowedHosts;
use crate::transaction::progress::Policy;
use kit::{Setting, Settings};
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

/// The declarations.
pub const SETTINGS: &[Setting] = &[
    Setting::list("allowed_hosts", |entry| AllowedHosts::parse(&[entry]).map(drop), "").dev("localhost,127.0.0.0/8,::1").about(&[
            "The hosts that the transaction coordinator may call: names (bank, bank:8080, *.svc.local),",
            "IP addresses and networks (10.0.0.0/8).",
        ]),
    number(
        "timeout_ms",
        "35000",
        YEAR_MS,
        &["How long a transaction may stay prepared, unless it sets timeout_to_fail."],
    ),
    number(
        "request_timeout_ms",
        "3000",
        HOUR_MS,
        &[
            "How long a call to a participant may take, unless the transaction sets request_timeout.",
        ],
    ),
    number(
        "retry_interval_ms",
        "10000",
        HOUR_MS,
        &["The wait before the first retry, unless the transaction sets retry_interval."],
    ),
    number(
        "retry_interval_max_ms",
        "120000",
        24 * HOUR_MS,
        &["The wait doubles after each error, up to this cap."],
    ),
    number(
        "retries_per_second",
        "50",
        1_000_000,
        &["How many retries a second a node sends to a host and port whose last call failed."],
    ),
    number(
        "calls_per_destination",
        "128",
        100_000,
        &["How many calls a node has in flight to one host and port. Further calls wait."],
    ),
    number(
        "stuck_after_ms",
        "600000",
        YEAR_MS,
        &["A transaction is stuck when one of its calls has gone without success for this long."],
    ),
    number("retention_ms", "604800000", YEAR_MS, &["How long a finished transaction is kept."]),
    number(
        "scan_interval_ms",
        "1000",
        60_000,
        &["How often a node looks for retries and timeouts that are due."],
    ),
];

/// The hosts that may be called.
pub fn allowed_hosts(settings: &Settings) -> AllowedHosts {
    AllowedHosts::parse(&settings.list("allowed_hosts")).expect("each entry has been checked")
}

/// The driver's options, from the values of the settings.
pub fn options(settings: &Settings) -> Options {
    Options {
        policy: Policy {
            timeout_ms: settings.number("timeout_ms"),
            request_timeout_ms: settings.number("request_timeout_ms"),
            retry_interval_ms: settings.number("retry_interval_ms"),
            retry_interval_max_ms: settings.number("retry_interval_max_ms"),
            stuck_after_ms: settings.number("stuck_after_ms"),
        },
        retention: Duration::from_millis(settings.number("retention_ms")),
        retries_per_second: u32::try_from(settings.number("retries_per_second"))
            .unwrap_or(u32::MAX),
        scan_interval: Duration::from_millis(settings.number("scan_interval_ms")),
    }
}

const fn number(
    key: &'static str,
    default: &'static str,
    max: u64,
    about: &'static [&'static str],
) -> Setting {
    Setting::number(key, 1, max, default).about(about)
}
