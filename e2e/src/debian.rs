//! Applications from Debian. They are only unpacked, because installing them would start servers.

use crate::files::succeed;
use crate::place::{self, Folder};
use std::path::PathBuf;
use std::process::Command;

/// The mirrors drop a version when a newer one appears, so an outdated list of packages is renewed.
const UNPACK: &str = r#"set -e
    apt-get download "$@" || { rm -f ./*.deb; apt-get update -q; apt-get download "$@"; }
    for package in *.deb; do dpkg -x "$package" files; done"#;

/// The folder with the files of these packages, which the first call with this name downloads.
pub fn unpacked(name: &str, packages: &[&str]) -> PathBuf {
    let folder = place::target().join(format!("debian-{name}"));
    if !folder.exists() {
        let work = Folder::new(name);
        let mut unpack = Command::new("sh");
        succeed(unpack.args(["-c", UNPACK, "sh"]).args(packages).current_dir(work.path()));
        // Another test may have been faster.
        let renamed = std::fs::rename(work.join("files"), &folder);
        assert!(folder.exists(), "cannot create {}: {renamed:?}", folder.display());
    }
    folder
}
