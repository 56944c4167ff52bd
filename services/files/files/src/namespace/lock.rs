//! Object Lock: when a version may be removed, and how its retention may change.
//!
//! [`Versions`](super::Versions) asks these questions whenever it removes or replaces a version, so
//! they hold for every caller.

use crate::error::{Code, Error, Result};
use serde::{Deserialize, Serialize};

pub const DAY_MS: u64 = 86_400_000;

/// What protects one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    pub retention: Option<Retention>,
    /// `None` if it was never set.
    pub legal_hold: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retention {
    pub mode: Mode,
    pub until_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    Governance,
    Compliance,
}

/// Whether a request may override retention in governance mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bypass {
    #[default]
    Nothing,
    Governance,
}

/// The setting of a bucket that has Object Lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketLock {
    /// For new versions that have no retention of their own.
    pub default: Option<(Mode, Period)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Period {
    Days(u16),
    Years(u16),
}

impl Lock {
    pub fn check_removal(&self, now_ms: u64, bypass: Bypass) -> Result<()> {
        if self.legal_hold == Some(true) {
            let why = "Object Lock protects the version with a legal hold. Remove that first.";
            return Err(Error::new(Code::AccessDenied, why));
        }
        self.check_change(None, now_ms, bypass)
    }

    /// Checks that the retention may become `new`. It can always be extended.
    pub fn check_change(&self, new: Option<Retention>, now_ms: u64, bypass: Bypass) -> Result<()> {
        let Some(old) = self.retention.filter(|old| old.until_ms > now_ms) else { return Ok(()) };
        let extends = new.is_some_and(|new| new.mode == old.mode && new.until_ms >= old.until_ms);
        let advice = match (old.mode, bypass) {
            _ if extends => return Ok(()),
            (Mode::Governance, Bypass::Governance) => return Ok(()),
            (Mode::Governance, Bypass::Nothing) => {
                "A user with files:bypass can send x-amz-bypass-governance-retention: true"
            }
            (Mode::Compliance, _) => "Nobody can shorten that",
        };
        let (mode, until) = (old.mode.name(), crate::s3::time::iso_date(old.until_ms));
        let why =
            format!("Object Lock protects the version in {mode} mode until {until}. {advice}.");
        Err(Error::new(Code::AccessDenied, why))
    }

    pub fn protects(&self, now_ms: u64) -> bool {
        self.check_removal(now_ms, Bypass::Nothing).is_err()
    }
}

impl Mode {
    pub fn parse(name: &str) -> Option<Mode> {
        [Mode::Governance, Mode::Compliance].into_iter().find(|mode| mode.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Mode::Governance => "GOVERNANCE",
            Mode::Compliance => "COMPLIANCE",
        }
    }
}

impl BucketLock {
    /// The retention of a version that is created now.
    pub fn default_retention(&self, now_ms: u64) -> Option<Retention> {
        let (mode, period) = self.default?;
        let days = match period {
            Period::Days(days) => u64::from(days),
            // With as many leap days as those years can have, so that it never ends early.
            Period::Years(years) => u64::from(years) * 365 + u64::from(years).div_ceil(4),
        };
        Some(Retention { mode, until_ms: now_ms + days * DAY_MS })
    }
}

/// How S3 writes the state of a legal hold.
pub fn hold_name(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}
