//! The licenses of all that is linked into the binary, as one text that every package carries.

use super::output;
use crate::cargo;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The name of that file.
pub(super) const NAME: &str = "THIRD-PARTY-LICENSES";
/// The binary is linked statically, so it contains parts of the C library.
const C_LIBRARY: &str = "/usr/share/doc/libc6/copyright";
/// How the names of the files with a license or a notice begin.
const PREFIXES: [&str; 6] = ["licen", "copying", "copyright", "notice", "unlicense", "authors"];

/// A list of the crates with their licenses, and then each distinct text with those who have it.
pub(super) fn text() -> Result<String, String> {
    let mut list = String::from(
        "The program underpin contains Rust's standard library (MIT OR Apache-2.0), the GNU C \
         Library,\nand code of these crates. Their licenses and notices follow the list.\n\n",
    );
    let (folders, mut texts) = (folders()?, BTreeMap::<String, BTreeSet<String>>::new());
    for (name, license) in crates()? {
        let folder = folders.iter().find(|it| it.ends_with(&name));
        let folder = folder.ok_or_else(|| format!("cargo names no folder for {name}"))?;
        list.push_str(&format!("{name}: {license}\n"));
        for file in files_in(folder)? {
            texts.entry(read(&file)?).or_default().insert(name.clone());
        }
    }
    texts.entry(read(C_LIBRARY.as_ref())?).or_default().insert("the GNU C Library".into());
    for (text, owners) in texts {
        list.push_str(&format!("\n======== {}\n\n{text}\n", Vec::from_iter(owners).join(", ")));
    }
    Ok(list)
}

/// `NAME-VERSION` of each crate from a registry that the binary uses, with its license's name.
fn crates() -> Result<BTreeMap<String, String>, String> {
    // Lua's sources come from a dependency of a build script.
    let mut tree = cargo(&["tree", "--locked", "--package", "underpin", "--prefix", "none"]);
    let tree = output(tree.args(["--edges", "normal,build,no-proc-macro", "--format", "{p}|{l}"]))?;
    let entry = |line: &str| {
        let (package, license) = line.trim_end_matches(" (*)").split_once('|')?;
        // A path follows the version of our own crates.
        let (name, version) = package.split_once(" v").filter(|it| !it.1.contains(' '))?;
        Some((format!("{name}-{version}"), license.to_owned()))
    };
    Ok(String::from_utf8_lossy(&tree).lines().filter_map(entry).collect())
}

/// The folders with the sources of all crates.
fn folders() -> Result<Vec<PathBuf>, String> {
    let mut metadata = cargo(&["metadata", "--locked", "--format-version", "1"]);
    let json = output(metadata.args(["--filter-platform", "host-tuple"]))?;
    let json = String::from_utf8_lossy(&json);
    let folder = |rest: &str| Some(Path::new(rest.split_once('"')?.0).parent()?.to_owned());
    Ok(json.split(r#""manifest_path":""#).skip(1).filter_map(folder).collect())
}

/// It looks into all folders, since some crates bring C code with a license of its own.
fn files_in(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut files = Vec::new();
    for entry in entries.flatten() {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_lowercase());
        let is_of_lua = name == "lua.h" && folder.to_string_lossy().contains("/lua-5.1");
        if path.is_dir() {
            files.extend(files_in(&path)?);
        } else if PREFIXES.iter().any(|it| name.starts_with(it))
            || folder.ends_with("LICENSES")
            || is_of_lua
        {
            files.push(path);
        }
    }
    Ok(files)
}

fn read(file: &Path) -> Result<String, String> {
    let bytes = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let text = String::from_utf8_lossy(&bytes);
    // Lua's license is the last comment of its header.
    let start = text.rfind("/*****").filter(|_| file.ends_with("lua.h")).unwrap_or(0);
    Ok(text[start..].trim().to_owned())
}

#[cfg(test)]
#[test]
fn the_text_covers_the_crates_and_their_c_code() {
    let text = text().unwrap();
    for wanted in ["\ntokio-1.", "\nring-0.", "Tokio Contributors", "Daan Leijen", "Lua.org"] {
        assert!(text.contains(wanted), "{wanted}");
    }
    assert!(!text.contains("\nunderpin-"));
}
