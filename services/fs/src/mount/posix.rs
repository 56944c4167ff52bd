//! A file's mode, owner and time of modification, as metadata of its object.
//!
//! Only what differs from the mount's defaults is stored. The time has the name and the form that
//! rclone and s3fs use, and the server drops it when the bytes are replaced. Those tools disagree on
//! the form of a mode, so mode and owner have names of their own.

use crate::client::Metadata;
use std::time::{Duration, SystemTime};

const MODE: &str = "underpin-mode";
const USER: &str = "underpin-uid";
const GROUP: &str = "underpin-gid";
pub const MODIFIED: &str = "mtime";
const MODE_BITS: u32 = 0o7777;

/// Who may use a file.
#[derive(Clone, Copy)]
pub struct Access {
    pub mode: u32,
    pub user: u32,
    pub group: u32,
}

/// What a program sets.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Change {
    pub mode: Option<u32>,
    pub user: Option<u32>,
    pub group: Option<u32>,
    pub modified: Option<SystemTime>,
}

impl Access {
    /// The default of a file as that of a directory, which whoever may read it may also search.
    pub fn of_directory(self) -> Access {
        Access { mode: self.mode | (self.mode & 0o444) >> 2, ..self }
    }

    /// These defaults with what an object has stored.
    pub fn with(self, stored: &Metadata) -> Access {
        let number = |name, radix| u32::from_str_radix(stored.get(name)?, radix).ok();
        Access {
            mode: number(MODE, 8).map_or(self.mode, |mode| mode & MODE_BITS),
            user: number(USER, 10).unwrap_or(self.user),
            group: number(GROUP, 10).unwrap_or(self.group),
        }
    }
}

impl Change {
    /// Whether it sets a mode or an owner that a file with this access has already.
    pub fn repeats(self, now: Access) -> bool {
        self.mode.map(|mode| mode & MODE_BITS) == Some(now.mode)
            || self.user == Some(now.user)
            || self.group == Some(now.group)
    }

    /// The metadata that makes this change to a file with the access `now`.
    pub fn metadata(self, now: Access) -> Metadata {
        let other = |wanted: Option<u32>, now| wanted.filter(|wanted| *wanted != now);
        let mode = other(self.mode.map(|mode| mode & MODE_BITS), now.mode);
        let entries = [
            (MODE, mode.map(|mode| format!("{mode:o}"))),
            (USER, other(self.user, now.user).map(|id| id.to_string())),
            (GROUP, other(self.group, now.group).map(|id| id.to_string())),
            (MODIFIED, self.modified.map(seconds)),
        ];
        entries.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
}

impl From<Access> for Change {
    fn from(Access { mode, user, group }: Access) -> Change {
        Change { mode: Some(mode), user: Some(user), group: Some(group), modified: None }
    }
}

/// The time that an object has stored.
pub fn modified(stored: &Metadata) -> Option<SystemTime> {
    let text = stored.get(MODIFIED)?;
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let distance = Duration::new(whole.parse().ok()?, format!("{fraction:0<9.9}").parse().ok()?);
    match text.starts_with('-') {
        true => SystemTime::UNIX_EPOCH.checked_sub(distance),
        false => SystemTime::UNIX_EPOCH.checked_add(distance),
    }
}

/// A time as seconds since the Unix epoch.
pub fn seconds(time: SystemTime) -> String {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    let (sign, distance) = since.map_or_else(|before| ("-", before.duration()), |it| ("", it));
    format!("{sign}{}.{:09}", distance.as_secs(), distance.subsec_nanos())
}
