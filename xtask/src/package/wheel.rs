//! The Python package as a wheel that carries the binary. `sdk/python/hatch_build.py` puts it in.

use super::{install, install_licenses, output, version};
use crate::debian::need;
use crate::{root, target};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Makes `underpin-VERSION-py3-none-PLATFORMS.whl` in the folder `into`.
pub(super) fn build(binary: &Path, into: &Path) -> Result<PathBuf, String> {
    need("python3", &["-m", "pip", "--version"], "python3-pip")?;
    let (folder, version) = (target().join("package-wheel"), version(binary)?);
    let _ = fs::remove_dir_all(&folder);
    // The wheel takes over the file's mode.
    install(binary, &folder.join("underpin"), 0o755)?;
    let mut pip = Command::new("python3");
    pip.env("UNDERPIN_WHEEL_LICENSES", install_licenses(&folder)?);
    pip.args(["-m", "pip", "wheel", "--no-deps", "--wheel-dir"]).arg(folder.join("built"));
    output(
        pip.arg(root().join("sdk/python")).env("UNDERPIN_WHEEL_BINARY", folder.join("underpin")),
    )?;
    let built = fs::read_dir(folder.join("built")).into_iter().flatten().flatten().next();
    let built = built.ok_or("pip has built no wheel")?;
    let name = built.file_name().to_string_lossy().into_owned();
    if !name.starts_with(&format!("underpin-{version}-")) {
        return Err(format!(
            "the wheel is {name}, but the binary has version {version}; give \
             sdk/python/pyproject.toml that version"
        ));
    }
    fs::rename(built.path(), into.join(&name)).map_err(|error| format!("{name}: {error}"))?;
    let _ = fs::remove_dir_all(&folder);
    Ok(into.join(name))
}
