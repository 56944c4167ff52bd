//! On which file systems a data directory may lie.
//!
//! Everything is made for ext4 and XFS, and tried there: a sync makes durable what it says, and blocks that
//! were written once can be written again when the disk is full. Others do the first as far as we know,
//! but not the second: one that writes each change to a new place (btrfs, ZFS) needs room even to
//! overwrite, so neither the log's spare segment nor the tables' reserve holds any for a full disk.

use std::path::Path;

/// What is said of the file system below a path; nothing if all is well there.
pub(crate) fn warning(path: &Path) -> Option<String> {
    #[cfg(target_os = "linux")]
    return warning_for(rustix::fs::statfs(path).ok()?.f_type as u32);
    #[cfg(not(target_os = "linux"))]
    return path.to_str().and(None);
}

/// Checks a file system by its number (`statfs(2)`).
#[cfg(any(target_os = "linux", test))]
fn warning_for(number: u32) -> Option<String> {
    const SUPPORTED: &str = "ext4 and XFS are supported";
    let copies = "needs room even to overwrite, so a full disk may stop the node for good";
    let (name, why) = match number {
        // ext4 and XFS; what containers lay over them; memory, where nothing is meant to last.
        0xef53 | 0x5846_5342 | 0x794c_7630 | 0x0102_1994 => return None,
        0x9123_683e => ("btrfs", copies),
        0x2fc1_2fc1 => ("ZFS", copies),
        0xca45_1a4e => ("bcachefs", copies),
        0xf2f5_2010 => ("F2FS", copies),
        0x6969 => ("NFS", "may report data as durable when it is not"),
        0xff53_4d42 | 0xfe53_4d42 => ("SMB", "may report data as durable when it is not"),
        _ => {
            return Some(format!("this file system ({number:#x}) was never tried; {SUPPORTED}"));
        }
    };
    Some(format!("{name} {why}; {SUPPORTED}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_file_systems_that_were_not_tried_are_talked_about() {
        assert_eq!(warning_for(0xef53), None);
        assert!(warning_for(0x2fc1_2fc1).unwrap().starts_with("ZFS needs room"));
        assert!(warning_for(0x1234).unwrap().contains("0x1234"));
        assert_eq!(warning(Path::new("/nowhere/at/all")), None);
    }
}
