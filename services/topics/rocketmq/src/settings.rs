//! The `[rocketmq]` section of the configuration.

use kit::{Setting, Settings};
use topics::held::{CheckPolicy, DELAY_MS_MAX};

pub const HOUR_MS: u64 = 3_600_000;

pub const SETTINGS: &[Setting] = &[
    number("check_after_ms", "6000", HOUR_MS, &["The age of a half message at its first check."]),
    number(
        "check_interval_ms",
        "30000",
        HOUR_MS,
        &["The time between two checks of a half message."],
    ),
    number(
        "checks",
        "15",
        1_000_000,
        &["How many checks reach a producer before a message is parked."],
    ),
    number(
        "attempts",
        "17",
        1_000_000,
        &["How often a message is delivered before it is a dead letter."],
    ),
    number("delay_max_ms", "86400000", DELAY_MS_MAX, &["The longest delay of a message."]),
];

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub check_after_ms: u64,
    pub checks: CheckPolicy,
    pub attempts: u32,
    pub delay_ms_max: u64,
}

impl Options {
    pub fn of(settings: &Settings) -> Options {
        Options {
            check_after_ms: settings.number("check_after_ms"),
            checks: CheckPolicy {
                interval_ms: settings.number("check_interval_ms"),
                checks_max: settings.number("checks") as u32,
            },
            attempts: settings.number("attempts") as u32,
            delay_ms_max: settings.number("delay_max_ms"),
        }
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
