//! The files of `--init`, in their order.

use crate::report::{Exit, Failed, say};
use std::path::{Path, PathBuf};

/// What runs a file.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// `underpin sql`.
    Sql,
    /// A shell.
    Shell,
    /// `underpin apply`.
    Apply,
}

/// The scripts in a folder, or a single file for `underpin apply`. A folder's other files and
/// folders may be the scripts' data.
pub fn list(folder: &Path) -> Result<Vec<(PathBuf, Kind)>, Failed> {
    if folder.is_file() && folder.extension().is_some_and(|it| it.eq_ignore_ascii_case("toml")) {
        return Ok(vec![(folder.to_owned(), Kind::Apply)]);
    }
    let wrong = |what: String| {
        Failed::new(Exit::Usage, what)
            .help("--init takes a *.toml file, or a folder with *.apply.toml, *.sql and *.sh files")
    };
    let unreadable = |error| wrong(format!("cannot read {}: {error}", folder.display()));
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.starts_with('.') || path.is_dir() {
            continue;
        }
        let kind = match name.to_lowercase().rsplit_once('.') {
            Some((_, "sql")) => Kind::Sql,
            Some((_, "sh")) => Kind::Shell,
            Some((stem, "toml")) if stem.ends_with(".apply") => Kind::Apply,
            Some((stem, "gz" | "xz" | "zst" | "bz2")) if stem.ends_with(".sql") => {
                say(&format!(
                    "note: {} is compressed, so only a script can load it",
                    path.display()
                ));
                continue;
            }
            _ => continue,
        };
        files.push((sort_key(&name), path, kind));
    }
    if files.is_empty() {
        return Err(wrong(format!("{} has no file to run", folder.display())));
    }
    files.sort_by(|a, b| (&a.0, &a.1).cmp(&(&b.0, &b.1)));
    Ok(files.into_iter().map(|(_, path, kind)| (path, kind)).collect())
}

/// Pads the numbers in a name, so that `2.sql` comes before `10.sql`.
fn sort_key(name: &str) -> Vec<u8> {
    let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let padded = |run: &[u8]| {
        let zeros = if run[0].is_ascii_digit() { 20usize.saturating_sub(run.len()) } else { 0 };
        [&vec![b'0'; zeros][..], run].concat()
    };
    runs.flat_map(padded).collect()
}
