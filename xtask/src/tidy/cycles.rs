//! The modules of a folder form no cycle, unless `cycles.txt` lists it with its size.
//!
//! In each folder, a subfolder counts as one module, and so does the folder's own `mod.rs` or
//! `lib.rs`. The same check then applies within the subfolder.

use super::modules::{self, Path};
use super::{Problem, Source};
use std::collections::{BTreeMap, BTreeSet};

/// Each line has a folder, the sizes of its cycles, and their reason if they are natural.
pub const LIST: &str = "xtask/src/tidy/cycles.txt";

/// For each module of a folder, those that it uses.
type Graph<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Checks all crates against the list.
pub fn check(sources: &[Source], list: &str) -> Vec<Problem> {
    let (mut problems, mut listed) = (Vec::new(), BTreeMap::new());
    for (number, line) in (1..).zip(list.lines()) {
        match Vec::from_iter(line.split(" | "))[..] {
            _ if line.is_empty() || line.starts_with('#') => {}
            [folder, sizes] | [folder, sizes, _] => drop(listed.insert(folder, (number, sizes))),
            _ => problems.push(Problem::in_line(LIST, number, "expected FOLDER | SIZES | REASON")),
        }
    }
    for (folder, graph) in graphs(sources) {
        let cycles = cycles(&graph);
        let sizes = Vec::from_iter(cycles.iter().map(|it| it.len().to_string())).join(" ");
        let known = listed.remove(&*folder).map_or("", |(_, sizes)| sizes);
        if sizes != known {
            let members = Vec::from_iter(cycles.iter().map(|it| it.join(", "))).join("; ");
            let message = format!(
                "its cycles have the sizes [{sizes}], but {LIST} has [{known}]. Open a cycle that \
                 is new or has grown, and correct the list for one that has shrunk: {members}"
            );
            problems.push(Problem::in_file(&folder, message));
        }
    }
    let stale = listed.into_values().map(|(number, _)| number);
    problems.extend(stale.map(|it| Problem::in_line(LIST, it, "it has no cycle; remove the line")));
    problems
}

/// The graph of each folder below a `src`.
fn graphs(sources: &[Source]) -> BTreeMap<String, Graph<'_>> {
    let mut crates: BTreeMap<&str, BTreeMap<Path, &Source>> = BTreeMap::new();
    for source in sources {
        let path = source.path.strip_suffix(".rs").and_then(|it| it.split_once("/src/"));
        let Some((root, path)) = path else { continue };
        let mut module = Vec::from_iter(path.split('/'));
        module.pop_if(|it| matches!(*it, "mod" | "lib") || path == "main");
        if !module.iter().any(|it| it.ends_with("tests")) {
            // Beside a `lib.rs`, `main.rs` is a crate of its own.
            let files = crates.entry(root).or_default();
            if path != "main" || !files.contains_key(&module) {
                files.insert(module, source);
            }
        }
    }
    let mut graphs: BTreeMap<String, Graph> = BTreeMap::new();
    for (root, files) in crates {
        for (user, used) in modules::uses(&files).into_iter().filter(|(a, b)| a != b) {
            let depth = user.iter().zip(&used).take_while(|(a, b)| a == b).count();
            let folder = [&[root, "src"], &user[..depth]].concat().join("/");
            let [user, used] = [user, used].map(|it| it.get(depth).copied().unwrap_or("self"));
            graphs.entry(folder).or_default().entry(user).or_default().insert(used);
        }
    }
    graphs
}

/// The groups of modules that all reach each other, largest first.
fn cycles<'a>(graph: &Graph<'a>) -> Vec<Vec<&'a str>> {
    let mut reached = graph.clone();
    for via in graph.keys() {
        let beyond = reached[via].clone();
        reached.values_mut().filter(|it| it.contains(via)).for_each(|it| it.extend(&beyond));
    }
    let cycle_of = |(module, others): (&&str, &BTreeSet<&'a str>)| {
        let leads_back = |other: &&str| reached.get(other).is_some_and(|it| it.contains(module));
        Vec::from_iter(others.iter().copied().filter(leads_back))
    };
    let mut cycles = Vec::from_iter(reached.iter().map(cycle_of).filter(|it| !it.is_empty()));
    cycles.sort_by(|a, b| b.len().cmp(&a.len()).then(a.cmp(b)));
    cycles.dedup();
    cycles
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problems of the folder `c/src/f`, whose `a.rs` uses `b.rs`.
    fn problems(own: &str, b: &str, list: &str) -> Vec<String> {
        let files = [("mod", own), ("a", "use super::b::B;\npub struct A;"), ("b/mod", b)];
        let sources = files.map(|(name, text)| Source::new(&format!("c/src/f/{name}.rs"), text));
        let sources = [&sources[..], &[Source::new("c/src/lib.rs", "")]].concat();
        check(&sources, list).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn a_cycle_is_found_however_it_is_written() {
        for b in [
            "use super::a::A;",
            "use crate::f::{\n    a::{self, A as Other},\n};",
            "use super::a;\nfn f() { a::g('\"', \"\\\\\") }",
            "fn f(_: &'a crate::f::a::A) {}",
            "use super::A;",
        ] {
            assert!(problems("pub use a::A;", b, "")[0].ends_with(": a, b"), "{b}");
        }
        assert!(problems("fn f() { a::g() }", "use super::f;", "")[0].ends_with(": a, b, self"));
    }

    #[test]
    fn methods_in_another_module_are_part_of_their_type() {
        let own = "pub struct Whole;";
        assert_eq!(problems(own, "use super::Whole;\nimpl<T: Eq> Whole<T> {}", "").len(), 1);
        assert!(problems(own, "use super::Whole;\nimpl Drop for Whole {}", "").is_empty());
    }

    #[test]
    fn comments_strings_and_tests_use_nothing() {
        let b =
            "// super::a::A\nconst S: &str = r#\"\" super::a::A\"#;\nmod tests {\nuse super::a::A;";
        assert!(problems("", b, "").is_empty());
    }

    #[test]
    fn a_listed_cycle_keeps_its_size() {
        let (list, b) = ("c/src/f | 2 | recursion", "use super::a::A;");
        assert!(problems("", b, list).is_empty());
        assert!(problems("use a::A;", "use super::X;", list)[0].contains("sizes [3]"));
        assert!(problems("", "", list)[0].contains("sizes []"));
        assert!(problems("", b, "c/src/gone | 2 | recursion")[1].contains("remove the line"));
    }
}
