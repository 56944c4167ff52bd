//! A tarball for any Linux distribution. Its binary is linked statically, so it needs no C library.

use super::{install, install_licenses, output, version};
use crate::root;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What lies beside the binary, from the repository's root.
const FILES: [&str; 2] = ["LICENSE", "README.md"];

/// Makes `underpin-VERSION-linux-ARCHITECTURE.tar.gz` in the folder `into`.
pub(super) fn build(binary: &Path, into: &Path) -> Result<PathBuf, String> {
    let version = version(binary)?;
    let name = format!("underpin-{version}-linux-{}", std::env::consts::ARCH);
    let folder = into.join(&name);
    let _ = fs::remove_dir_all(&folder);
    install(binary, &folder.join("underpin"), 0o755)?;
    for file in FILES {
        install(&root().join(file), &folder.join(file), 0o644)?;
    }
    install_licenses(&folder)?;
    let tarball = format!("{name}.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--sort=name", "-czf", &tarball, &name]);
    output(tar.current_dir(into))?;
    let _ = fs::remove_dir_all(&folder);
    Ok(into.join(tarball))
}
