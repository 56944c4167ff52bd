//! Finds the crates that a change can affect.

use crate::tidy::{Source, manifest};
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The files and folders that decide how every crate is built or tested.
const SHARED: [&str; 4] = ["Cargo.toml", "Cargo.lock", ".cargo/", ".config/"];

/// The files that are new, changed or deleted since the upstream branch, or since the last commit if
/// there is no such branch.
pub fn files() -> Result<Vec<String>, String> {
    let base = git(&["merge-base", "HEAD", "@{upstream}"]).unwrap_or_else(|_| "HEAD".into());
    let changed = git(&["diff", "--name-only", "--no-renames", "-z", base.trim()])?;
    let new = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    Ok(changed.split_terminator('\0').chain(new.split_terminator('\0')).map(Into::into).collect())
}

/// Each package of the workspace, and whether these files can affect it. A file affects the crate
/// that holds it and the crates whose code names it, and through them all that depend on them.
pub fn packages(files: &[String], sources: &[Source]) -> BTreeMap<String, bool> {
    let crates = Vec::from_iter(sources.iter().filter_map(Crate::of));
    let holder = |path: &str| {
        let holders = crates.iter().filter(|it| path.starts_with(it.folder));
        holders.max_by_key(|it| it.folder.len()).map(|it| it.package.as_str())
    };
    let mut affected = BTreeSet::new();
    for file in files {
        if SHARED.iter().any(|shared| file.starts_with(shared)) {
            affected.extend(crates.iter().map(|it| it.package.as_str()));
        }
        let readers = sources.iter().filter(|it| it.is_rust() && reads(&it.text, file));
        affected.extend(readers.filter_map(|it| holder(&it.path)).chain(holder(file)));
    }
    while let Some(next) =
        crates.iter().find(|it| !affected.contains(&*it.package) && it.uses_any(&affected))
    {
        affected.insert(&next.package);
    }
    crates.iter().map(|it| (it.package.clone(), affected.contains(&*it.package))).collect()
}

/// A member of the workspace.
struct Crate<'a> {
    package: String,
    /// From the root, with a slash at its end.
    folder: &'a str,
    /// As its manifest calls them: our own crates lack the prefix `underpin-`.
    dependencies: Vec<String>,
}

impl Crate<'_> {
    fn of(source: &Source) -> Option<Crate<'_>> {
        let folder = source.path.strip_suffix("Cargo.toml")?;
        let manifest = Some(manifest::parse(&source.text)).filter(|it| !it.workspace_root)?;
        let dependencies = manifest.dependencies.into_iter().map(|(name, _)| name).collect();
        Some(Crate { package: manifest.package?, folder, dependencies })
    }

    fn uses_any(&self, packages: &BTreeSet<&str>) -> bool {
        let is_among = |name: &String| {
            packages.contains(&**name) || packages.contains(&*format!("underpin-{name}"))
        };
        self.dependencies.iter().any(is_among)
    }
}

/// Whether the code has a relative path to a file outside its crate, or to that file's folder.
fn reads(code: &str, file: &str) -> bool {
    let folder = file.rsplit_once('/').map(|(folder, _)| folder);
    folder.into_iter().chain([file]).any(|path| code.contains(&format!("../{path}\"")))
}

fn git(words: &[&str]) -> Result<String, String> {
    let output = Command::new("git").args(words).current_dir(crate::root()).output();
    let output = output.map_err(|error| format!("git does not start: {error}"))?;
    if !output.status.success() {
        return Err(format!("git {}: {}", words[0], String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn affected(file: &str) -> Vec<String> {
        let manifest = |name: &str, dependencies: &str| {
            let text = format!("[package]\nname = \"underpin-{name}\"\n{dependencies}");
            Source::new(&format!("crates/{name}/Cargo.toml"), &text)
        };
        let sources = [
            Source::new("Cargo.toml", "[workspace]\n"),
            manifest("top", "[dev-dependencies]\nsql.workspace = true\n"),
            manifest("sql", "[dependencies]\nsql-types.workspace = true\n"),
            manifest("sql-types", ""),
            manifest("apart", ""),
            Source::new("crates/apart/src/lib.rs", "include_str!(\"../../../docs/apart.md\");"),
        ];
        let packages = packages(&[file.to_owned()], &sources).into_iter();
        packages.filter(|it| it.1).map(|it| it.0.replace("underpin-", "")).collect()
    }

    #[test]
    fn a_file_affects_its_crate_and_all_that_depend_on_it() {
        assert_eq!(affected("crates/sql-types/src/lib.rs"), ["sql", "sql-types", "top"]);
        assert_eq!(affected("crates/sql/src/lib.rs"), ["sql", "top"]);
        assert_eq!(affected("crates/apart/Cargo.toml"), ["apart"]);
    }

    #[test]
    fn a_file_outside_the_crates_affects_those_that_read_it() {
        assert_eq!(affected("docs/apart.md"), ["apart"]);
        assert_eq!(affected("docs/other.md"), [""; 0]);
        assert_eq!(affected("Cargo.lock"), ["apart", "sql", "sql-types", "top"]);
    }
}
