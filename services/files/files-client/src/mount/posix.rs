//! A file's kind, mode, owner and time of modification, as metadata of its object.
//!
//! The names are those of s3fs and rclone, and only what differs from the mount's defaults is
//! stored. The server drops the time when the bytes are replaced. s3fs writes a mode in decimal and
//! rclone in octal, and both read octal with a leading zero, which is therefore what we write.
//!
//! Applications use these names for other things too. Such values are neither read nor replaced.

use crate::client::{Metadata, Object};
use std::time::{Duration, SystemTime};

const MODE: &str = "mode";
const USER: &str = "uid";
const GROUP: &str = "gid";
pub const MODIFIED: &str = "mtime";
/// Earlier versions put this before the names of the mode and the owner, and so does this one
/// where an application has taken a name.
const FORMER_PREFIX: &str = "underpin-";
const MODE_BITS: u32 = 0o7777;
/// The longest target of a symbolic link, as on Linux.
pub const LINK_BYTES_MAX: u64 = 4_095;

/// What an object stands for, with its bits in a mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    File = 0o100_000,
    Directory = 0o040_000,
    Link = 0o120_000,
}

/// Who may use a file.
#[derive(Clone, Copy)]
pub struct Access {
    pub kind: Kind,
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

impl Kind {
    /// The kind of an object that is no directory's marker, by its stored mode and its size.
    pub fn of_file(mode: Option<&String>, size: u64) -> Kind {
        let bits = mode.and_then(|text| parse_mode(text, Kind::File)).map(|mode| mode & !MODE_BITS);
        let is_link = bits == Some(Kind::Link as u32) && (1..=LINK_BYTES_MAX).contains(&size);
        if is_link { Kind::Link } else { Kind::File }
    }

    pub fn of(object: &Object) -> Kind {
        Kind::of_file(object.metadata.get(MODE), object.size)
    }
}

impl Access {
    /// The default of a file as that of a directory, which whoever may read it may also search.
    pub fn of_directory(self) -> Access {
        Access { kind: Kind::Directory, mode: self.mode | (self.mode & 0o444) >> 2, ..self }
    }

    /// These defaults with what an object has stored.
    pub fn with(self, stored: &Metadata) -> Access {
        let former = |name| stored.get(&format!("{FORMER_PREFIX}{name}"));
        let mode = stored.get(MODE).and_then(|text| parse_mode(text, self.kind));
        let mode = mode.or_else(|| u32::from_str_radix(former(MODE)?, 8).ok());
        let own = |name| stored.get(name).filter(|_| !is_foreign(name, stored, self.kind));
        let id = |name| own(name).or_else(|| former(name))?.parse().ok();
        Access {
            mode: mode.map_or(self.mode, |mode| mode & MODE_BITS),
            user: id(USER).unwrap_or(self.user),
            group: id(GROUP).unwrap_or(self.group),
            ..self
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
            (MODE, mode.map(|mode| format!("0{:o}", now.kind as u32 | mode))),
            (USER, other(self.user, now.user).map(|id| id.to_string())),
            (GROUP, other(self.group, now.group).map(|id| id.to_string())),
            (MODIFIED, self.modified.map(seconds)),
        ];
        entries.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
}

impl From<Access> for Change {
    fn from(Access { mode, user, group, .. }: Access) -> Change {
        Change { mode: Some(mode), user: Some(user), group: Some(group), modified: None }
    }
}

/// Gives other names to those entries of `added` whose names an application uses in `stored`.
pub fn spare_foreign(added: &mut Metadata, stored: &Metadata, kind: Kind) {
    for name in [MODE, USER, GROUP].into_iter().filter(|name| is_foreign(name, stored, kind)) {
        let Some(value) = added.remove(name) else { continue };
        let mode = parse_mode(&value, kind).filter(|_| name == MODE);
        let value = mode.map_or(value, |mode| format!("{:o}", mode & MODE_BITS));
        added.insert(format!("{FORMER_PREFIX}{name}"), value);
    }
}

/// Whether a name means something else for this object. Beside a `mode` that is none, all do.
fn is_foreign(name: &str, stored: &Metadata, kind: Kind) -> bool {
    stored.get(MODE).is_some_and(|text| parse_mode(text, kind).is_none())
        || stored.get(name).is_some_and(|text| text.parse::<u32>().is_err())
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

/// Reads a mode in either base. The bits of the kind tell them apart, and only the mode of a
/// directory may lack them.
fn parse_mode(text: &str, kind: Kind) -> Option<u32> {
    let octal = u32::from_str_radix(text, 8).ok();
    let is_octal = |mode: &u32| match (mode & !MODE_BITS, kind) {
        _ if text.starts_with('0') => true,
        (bits, Kind::Directory) => bits == Kind::Directory as u32,
        (bits, _) => [Kind::File as u32, Kind::Link as u32].contains(&bits),
    };
    let mode = octal.filter(is_octal).or_else(|| text.parse().ok())?;
    let bits = mode & !MODE_BITS;
    (kind == Kind::Directory || bits == Kind::File as u32 || bits == Kind::Link as u32)
        .then_some(mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metadata_of_applications_is_neither_read_nor_replaced() {
        let defaults = Access { kind: Kind::File, mode: 0o644, user: 0, group: 0 };
        for (mode, user) in [("2", "1001"), ("draft", "u-77")] {
            let mut stored =
                Metadata::from([(MODE.into(), mode.into()), (USER.into(), user.into())]);
            assert_eq!((defaults.with(&stored).mode, defaults.with(&stored).user), (0o644, 0));
            let change = Change { mode: Some(0o600), user: Some(7), ..Change::default() };
            let mut added = change.metadata(defaults);
            spare_foreign(&mut added, &stored, Kind::File);
            stored.append(&mut added);
            assert_eq!((defaults.with(&stored).mode, defaults.with(&stored).user), (0o600, 7));
            assert_eq!((&*stored[MODE], &*stored[USER]), (mode, user));
        }
    }

    #[test]
    fn the_modes_of_s3fs_and_of_rclone_are_understood() {
        for (text, kind, mode) in [
            ("33261", Kind::File, 0o100_755),
            ("41471", Kind::File, 0o120_777),
            ("16877", Kind::Directory, 0o040_755),
            ("493", Kind::Directory, 0o755),
            ("100600", Kind::File, 0o100_600),
            ("40700", Kind::Directory, 0o040_700),
            ("0120777", Kind::File, 0o120_777),
        ] {
            assert_eq!(parse_mode(text, kind), Some(mode), "{text}");
        }
    }
}
