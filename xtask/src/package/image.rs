//! The container image, which has no base image. `packaging/Containerfile` has its settings.
//!
//! Besides the binary it has Debian's static BusyBox, because the scripts of `dev --init`, the Compose
//! file and the Helm chart need a shell. Podman only copies files here, so it need not be able to run
//! a container.

use super::{install, install_licenses, output, version, write};
use crate::debian::need_all;
use crate::{root, target};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const NAME: &str = "localhost/underpin";
/// Mozilla's certificate authorities. The machine's own bundle may have private ones too.
const AUTHORITIES: &str = "/usr/share/ca-certificates/mozilla";
const BUSYBOX_LICENSE: &str = "/usr/share/doc/busybox-static/copyright";

const ACCOUNTS: [(&str, &str); 2] = [
    ("etc/passwd", "root:x:0:0::/:/bin/sh\nunderpin:x:7400:7400::/data:/bin/sh\n"),
    ("etc/group", "root:x:0:\nunderpin:x:7400:\n"),
];

/// Makes `underpin-VERSION-image-ARCHITECTURE.tar`, for `docker load` or `podman load`, in the
/// folder `into`.
pub(super) fn build(binary: &Path, into: &Path) -> Result<PathBuf, String> {
    need_all(&[
        ("podman", &["--version"], "podman"),
        ("test", &["-e", BUSYBOX_LICENSE], "busybox-static"),
        ("test", &["-e", AUTHORITIES], "ca-certificates"),
    ])?;
    let (folder, version) = (target().join("package-image"), version(binary)?);
    let _ = fs::remove_dir_all(&folder);
    fill(binary, &folder.join("context"))?;
    // A store of its own leaves the user's images alone. The path of its sockets must be short.
    let sockets = std::env::temp_dir().join(format!("underpin-image-{}", std::process::id()));
    let podman = |words: &[&str]| {
        let mut podman = Command::new("podman");
        podman.arg("--root").arg(folder.join("store")).arg("--runroot").arg(&sockets);
        output(podman.arg("--storage-driver=vfs").args(words).current_dir(&folder))
    };
    let (tag, latest) = (format!("{NAME}:{version}"), format!("{NAME}:latest"));
    let label = format!("--label=org.opencontainers.image.version={version}");
    // Only Docker's format has health checks.
    let build = ["build", "--format=docker", "--layers=false", &label, "-t", &tag, "-t", &latest];
    let saved = podman(&[&build[..], &["context"]].concat())
        .and_then(|_| podman(&["save", "--output=image.tar", &tag, &latest]));
    // Without root, only podman may delete the files of the image's user.
    let _ = podman(&["rmi", "--all", "--force"]);
    let _ = fs::remove_dir_all(&sockets);
    saved?;
    // It is not compressed, because podman 4.3 fails to load that.
    let image = into.join(format!("underpin-{version}-image-{}.tar", std::env::consts::ARCH));
    fs::rename(folder.join("image.tar"), &image)
        .map_err(|error| format!("{}: {error}", image.display()))?;
    let _ = fs::remove_dir_all(&folder);
    Ok(image)
}

/// Writes the build's context. `system` will belong to root, and `own` to the image's user.
fn fill(binary: &Path, context: &Path) -> Result<(), String> {
    let system = context.join("system");
    install(&root().join("packaging/Containerfile"), &context.join("Containerfile"), 0o644)?;
    install(binary, &system.join("usr/bin/underpin"), 0o755)?;
    install(&root().join("LICENSE"), &system.join("usr/share/doc/underpin/copyright"), 0o644)?;
    install_licenses(&system.join("usr/share/doc/underpin"))?;
    install("/bin/busybox".as_ref(), &system.join("bin/busybox"), 0o755)?;
    install(BUSYBOX_LICENSE.as_ref(), &system.join("usr/share/doc/busybox/copyright"), 0o644)?;
    for (path, text) in ACCOUNTS {
        write(&system.join(path), text.as_bytes(), 0o644)?;
    }
    let script = r#"for name in $(/bin/busybox --list); do
            [ "$name" = busybox ] || ln -s busybox "system/bin/$name"
        done
        mkdir -p system/etc/ssl/certs system/tmp own/data
        cat "$1"/*.crt > system/etc/ssl/certs/ca-certificates.crt
        chmod -R a+rX system
        chmod 1777 system/tmp
        chmod 0750 own/data"#;
    output(Command::new("sh").args(["-ec", script, "sh", AUTHORITIES]).current_dir(context))
        .map(drop)
}
