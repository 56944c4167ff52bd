//! The disks of this node, from its settings.

use chunks::{Directory, DiskOptions};
use kit::Context;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The data directory's folder for files, and then the added disks.
pub fn configured(context: &Context) -> Result<Vec<DiskOptions>, String> {
    let paths = |key| context.settings().list(key).into_iter().map(PathBuf::from);
    let all = Vec::from_iter(std::iter::once(context.directory_path()).chain(paths("disks")));
    let places = Vec::from_iter(all.iter().map(|path| resolve(path)));
    if let Some(twice) = (1..all.len()).find(|at| places[..*at].contains(&places[*at])) {
        return Err(format!(
            "files.disks names {}, which is a disk already; name each directory once, and leave \
             out that of the data directory",
            all[twice].display()
        ));
    }
    if let Some(unknown) = paths("draining_disks").find(|path| !places.contains(&resolve(path))) {
        return Err(format!(
            "files.draining_disks names {}, expected one of files.disks or {}",
            unknown.display(),
            places[0].display()
        ));
    }
    let draining = Vec::from_iter(paths("draining_disks").map(|path| resolve(&path)));
    let describe = |(number, path): (usize, PathBuf)| DiskOptions {
        name: if number == 0 { &places[0] } else { &path }.display().to_string(),
        is_labelled: number > 0,
        is_draining: draining.contains(&places[number]),
        disk: Arc::new(Directory(path)),
    };
    Ok(all.into_iter().enumerate().map(describe).collect())
}

/// Checks one path of a setting.
pub fn check_path(path: &str) -> Result<(), String> {
    let why = "expected the absolute path of a directory, such as /mnt/disk1/underpin";
    Path::new(path).is_absolute().then_some(()).ok_or(why.into())
}

/// A path without symbolic links, as far as it exists.
fn resolve(path: &Path) -> PathBuf {
    let through =
        |start: &Path| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?));
    path.ancestors().find_map(through).unwrap_or_else(|| path.to_owned()).components().collect()
}
