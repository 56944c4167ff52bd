//! The copy of the workspace in which every mutant is present.
//!
//! It lies in `target/zoo/src` and is brought up to date file by file, so that an unchanged source
//! is not built again. Dependencies are found built in the ordinary target folder. In it our crates have another version, see `rename`.

use super::mutant::Mutant;
use crate::{root, target};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Crates whose own assertions can be switched off.
const CORES: &[&str] = &["algorithms", "storage", "state", "node"];

/// What is copied.
const PARTS: &[&str] = &[
    "Cargo.toml",
    "Cargo.lock",
    "crates",
    "services",
    "examples/seats",
    "xtask",
    "e2e",
    "bench",
    "proof/campaign",
    "proof/chaos",
    "proof/counts",
    "proof/fuzz/bodies",
    "proof/layer",
    "proof/models",
    "proof/tree",
    "proof/zoo",
];

/// Where the copy lies.
pub fn folder() -> PathBuf {
    target().join("zoo/src")
}

/// A mutant that is not in the copy: its number, and why.
pub type Gone = (u32, String);

/// Makes the copy, or brings it up to date; tells which mutants have no place in it any more.
pub fn make(mutants: &[Mutant]) -> Result<Vec<Gone>, String> {
    let mut files = BTreeMap::new();
    for part in PARTS {
        gather(&root(), Path::new(part), &mut files)?;
    }
    let gone = mutate(mutants, &mut files);
    add_switch(&mut files)?;
    rename(&mut files);
    for (path, text) in &mut files {
        if is_core(path) {
            *text = quiet(text);
        }
    }
    write(&folder(), &files)?;
    Ok(gone)
}

/// Which mutants have no place in the sources as they are.
pub fn gone(mutants: &[Mutant]) -> Result<Vec<Gone>, String> {
    let mut files = BTreeMap::new();
    for part in ["crates", "services"] {
        gather(&root(), Path::new(part), &mut files)?;
    }
    Ok(mutate(mutants, &mut files))
}

type Files = BTreeMap<String, String>;

fn gather(root: &Path, path: &Path, files: &mut Files) -> Result<(), String> {
    let full = root.join(path);
    if full.is_file() {
        // Corpora and images are no sources.
        if let Ok(text) = fs::read_to_string(&full) {
            files.insert(path.to_string_lossy().into_owned(), text);
        }
        return Ok(());
    }
    let list = fs::read_dir(&full).map_err(|e| format!("{}: {e}", full.display()))?;
    for entry in list.map_while(Result::ok) {
        if entry.file_name() != "target" {
            gather(root, &path.join(entry.file_name()), files)?;
        }
    }
    Ok(())
}

/// Puts mutants in, each whole or not at all. The sources go their way: a mutant whose text is not
/// there any more is told of, and stands in nobody's way.
fn mutate(mutants: &[Mutant], files: &mut Files) -> Vec<Gone> {
    let originals = files.clone();
    let mut gone = Vec::new();
    for mutant in mutants {
        match changed(mutant, &originals, files) {
            Ok(changed) => files.extend(changed),
            Err(why) => gone.push((mutant.number, why)),
        }
    }
    gone
}

/// The files that a mutant changes, as it leaves them.
fn changed(mutant: &Mutant, originals: &Files, files: &Files) -> Result<Files, String> {
    let mut changed = Files::new();
    for edit in &mutant.edits {
        let missing = || format!("there is no {}", edit.file);
        let original = originals.get(&edit.file).ok_or_else(missing)?;
        let text = changed.get(&edit.file).or_else(|| files.get(&edit.file)).ok_or_else(missing)?;
        let text = edit.apply(mutant.number, original, text)?;
        changed.insert(edit.file.clone(), text);
    }
    Ok(changed)
}

/// The mutants that a compiler's short messages, `file:line:column: error…`, complain of: those whose
/// text is at such a line of the copy, or else all that change such a file.
pub fn broken(mutants: &[Mutant], said: &str) -> Vec<u32> {
    let places = said.lines().filter(|line| line.contains(": error")).filter_map(|line| {
        let mut parts = line.split(':');
        Some((parts.next()?, parts.next()?.parse::<usize>().ok()?))
    });
    let mut broken = BTreeSet::new();
    for (file, line) in places {
        let text = fs::read_to_string(folder().join(file)).unwrap_or_default();
        let here = |mutant: &&Mutant| mutant.edits.iter().any(|edit| edit.file == file);
        let there = |mutant: &&Mutant| {
            mutant.edits.iter().any(|edit| edit.is_at(mutant.number, &text, line))
        };
        let mut found: Vec<&Mutant> = mutants.iter().filter(here).filter(there).collect();
        if found.is_empty() {
            found = mutants.iter().filter(here).collect();
        }
        broken.extend(found.iter().map(|mutant| mutant.number));
    }
    broken.into_iter().collect()
}

/// The switch becomes a module of `base`, which all crates see.
fn add_switch(files: &mut Files) -> Result<(), String> {
    let switch =
        files.get("proof/zoo/src/switch.rs").ok_or("proof/zoo/src/switch.rs is missing")?.clone();
    files.insert("crates/core/base/src/zoo.rs".into(), switch);
    let base = files.get_mut("crates/core/base/src/lib.rs").ok_or("base is missing")?;
    *base = base.replacen("pub mod time;", "pub mod time;\npub mod zoo;", 1);
    let runner =
        files.get_mut("proof/zoo/src/main.rs").ok_or("proof/zoo/src/main.rs is missing")?;
    *runner = runner.replacen("mod switch;", "use base::zoo as switch;", 1);
    Ok(())
}

/// Cargo tells crates of one name and version apart by their place within the workspace only, which
/// is the same here: without another version, this build and the ordinary one would each take the
/// other's crates for its own.
fn rename(files: &mut Files) {
    let own = concat!("\nversion = \"", env!("CARGO_PKG_VERSION"));
    let version = |text: &mut String| {
        *text = text.replacen(&format!("{own}\""), &format!("{own}-zoo\""), 1);
    };
    files.entry("Cargo.toml".into()).and_modify(version);
    if let Some(lock) = files.get_mut("Cargo.lock") {
        let ours = |block: &str| block.contains("name = \"underpin") || block.contains("\"xtask\"");
        let blocks = lock.split("\n\n").map(|block| {
            let mut block = block.to_owned();
            if ours(&block) && !block.contains("\nsource = ") {
                version(&mut block);
            }
            block
        });
        *lock = blocks.collect::<Vec<_>>().join("\n\n");
    }
    files.entry("proof/zoo/Cargo.toml".into()).and_modify(|text| {
        text.push_str("\n[[bin]]\nname = \"underpin-zoo-mutants\"\npath = \"src/main.rs\"\n");
    });
}

fn is_core(path: &str) -> bool {
    path.ends_with(".rs")
        && CORES.iter().any(|core| path.starts_with(&format!("crates/core/{core}/src/")))
}

/// Assertions that can be switched off.
fn quiet(text: &str) -> String {
    let mut made = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("assert") {
        let (before, from) = rest.split_at(at);
        let word =
            ["assert!(", "assert_eq!(", "assert_ne!("].iter().find(|w| from.starts_with(**w));
        let alone = !before.ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':');
        made.push_str(before);
        if let Some(word) = word.filter(|_| alone) {
            made.push_str("base::zoo_");
            made.push_str(word);
            rest = &from[word.len()..];
        } else {
            made.push_str("assert");
            rest = &from["assert".len()..];
        }
    }
    made.push_str(rest);
    made
}

/// Writes what changed, and removes what is no more.
fn write(folder: &Path, files: &Files) -> Result<(), String> {
    for (path, text) in files {
        let path = folder.join(path);
        if fs::read_to_string(&path).is_ok_and(|there| there == *text) {
            continue;
        }
        let parent = path.parent().expect("it lies in the copy");
        fs::create_dir_all(parent).map_err(|e| format!("{}: {e}", parent.display()))?;
        fs::write(&path, text).map_err(|e| format!("{}: {e}", path.display()))?;
    }
    let wanted: BTreeSet<PathBuf> = files.keys().map(|path| folder.join(path)).collect();
    remove_others(folder, &wanted)
}

fn remove_others(folder: &Path, wanted: &BTreeSet<PathBuf>) -> Result<(), String> {
    let list = fs::read_dir(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    for path in list.map_while(Result::ok).map(|entry| entry.path()) {
        if path.is_dir() {
            remove_others(&path, wanted)?;
        } else if !wanted.contains(&path) {
            fs::remove_file(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_assertions_are_made_quiet() {
        let text = "assert!(a); prop_assert!(b); debug_assert!(c); assert_eq!(d, e); fn asserts()";
        let made = "base::zoo_assert!(a); prop_assert!(b); debug_assert!(c); \
                    base::zoo_assert_eq!(d, e); fn asserts()";
        assert_eq!(quiet(text), made);
    }

    const TWO: &str = "# 7 forgets\norigin: a paper\nwrong: it forgets\n\nfile: a.rs\nfind:\nkeep(x);\n\
        put:\nif !ZOO { keep(x); }\nend\nfind:\nsync();\nput:\nif !ZOO { sync(); }\nend\n";

    #[test]
    fn a_mutant_goes_in_whole_or_not_at_all() {
        let mutants = [super::super::mutant::parse(TWO).unwrap()];
        let mut files = Files::from([("a.rs".into(), "keep(x); sync();".into())]);
        assert_eq!(mutate(&mutants, &mut files), []);
        assert_eq!(
            files["a.rs"],
            "if !base::zoo::is(7) { keep(x); } if !base::zoo::is(7) { sync(); }"
        );

        let moved = Files::from([("a.rs".into(), "keep(x); flush();".into())]);
        let mut files = moved.clone();
        let gone = mutate(&mutants, &mut files);
        assert!(gone[0].0 == 7 && gone[0].1.contains("lacks"), "{gone:?}");
        assert_eq!(files, moved);
    }

    #[test]
    fn what_does_not_compile_is_laid_to_its_mutants() {
        let mutants = [super::super::mutant::parse(TWO).unwrap()];
        let said = "a.rs:4:5: error[E0425]: cannot find function `keep`\nb.rs:1:1: error: x\n";
        assert_eq!(broken(&mutants, said), [7]);
        assert_eq!(broken(&mutants, "b.rs:1:1: error: x\na.rs:1:1: warning: y\n"), [0; 0]);
    }

    #[test]
    fn every_mutant_can_be_read() {
        let mutants = super::super::mutant::read_all(&root().join("proof/zoo/mutants")).unwrap();
        assert!(!mutants.is_empty());
    }
}
