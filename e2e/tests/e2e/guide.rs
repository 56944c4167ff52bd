//! Runs the examples in the README and the guide against `underpin dev`.
//!
//! # How to write an example
//!
//! Write what a reader would paste into a terminal next to a fresh `underpin dev`:
//!
//! ````text
//! ```sh
//! redis-cli -p 6380 incr visits
//! # → (integer) 1
//! curl -s 127.0.0.1:7480/v1/uuid
//! # → …-7…
//! ```
//! ````
//!
//! - **Blocks.** All `sh` blocks of a page run in order in one shell, with an empty cluster and an
//!   empty directory. Variables carry over. Every command must exit with 0. Use a `console` block
//!   with prompts for what cannot run here.
//! - **Output.** Lines that start with `# →` are the whole stdout of the one command above them.
//!   Without such lines, the output is not checked. `…` matches any text within a line, and a line
//!   that has only `…` matches any number of lines. Indentation is ignored. `redis-cli` prints as
//!   it does on a terminal, unless its output is piped or captured.
//! - **Ports.** Write the default ports of `underpin dev` (see [`LISTENERS`]). The test replaces
//!   them, in commands and in output, with the ports on its own cluster's `--json` card. `underpin`
//!   and `redis-cli` find the cluster without an address.
//! - **Servers.** An example that listens itself uses ports from 18000 to 18999, which are replaced
//!   with free ones. The command after one that ends in `&` is repeated until it succeeds, because
//!   the test is faster than a reader. Background jobs are stopped when the page ends.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use underpin_e2e::cluster::Dev;
use underpin_e2e::place::{self, Folder};

/// Each listener's name on the card, and the first node's default port. The other nodes have the
/// following ports. Add a line when `underpin dev` gets a new listener.
const LISTENERS: &[(&str, u16)] = &[
    ("resp", 6379),
    ("zookeeper", 2181),
    ("http", 7480),
    ("grpc", 8081),
    ("thrift", 9190),
    ("s3", 9000),
    ("mysql", 3306),
    ("kafka", 9092),
];

/// The ports that an example may listen on.
const EXAMPLE_PORTS: Range<u16> = 18_000..19_000;

/// Defined before a page's commands. `$step` is the file that receives the current one's output.
const PRELUDE: &str = r#"
set -euo pipefail
trap 'kill $(jobs -p) 2> /dev/null || true' EXIT
redis-cli() {
    local style=--raw
    if [[ /dev/stdout -ef $step ]]; then style=--no-raw; fi
    command redis-cli -p "$first_port" $style "$@"
}
"#;

/// One shell command of a page, and the output that the page shows for it.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    command: String,
    expected: Vec<String>,
    line: usize,
}

/// Defines one test for each name. They share the pages, so that these run side by side.
macro_rules! tests_of_pages {
    ($($name:ident)*) => {
        const TESTS: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                check_pages(stringify!($name));
            }
        )*
    };
}

tests_of_pages! {
    examples_01 examples_02 examples_03 examples_04 examples_05
    examples_06 examples_07 examples_08 examples_09 examples_10
    examples_11 examples_12 examples_13 examples_14 examples_15
}

/// Runs every n-th of the pages that have examples, from the test's place among the n tests.
fn check_pages(test: &str) {
    // `GUIDE_PAGE=locks` runs only the pages with that in their name.
    let only = std::env::var("GUIDE_PAGE").unwrap_or_default();
    let first = TESTS.iter().position(|it| *it == test).unwrap();
    let pages = pages().into_iter().map(|page| (fs::read_to_string(&page).unwrap(), page));
    let pages = pages.filter(|(text, _)| !steps(text).is_empty());
    let mut complaints = Vec::new();
    for (text, page) in pages.skip(first).step_by(TESTS.len()) {
        let name = page.file_name().unwrap().to_string_lossy();
        if name.contains(&only) {
            complaints.extend(run(&text).iter().map(|complaint| format!("{name} {complaint}")));
        }
    }
    assert!(complaints.is_empty(), "\n{}", complaints.join("\n"));
}

/// The README and the pages of the guide.
fn pages() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let guide = fs::read_dir(root.join("docs/guide")).unwrap();
    let mut pages: Vec<PathBuf> = guide.map(|entry| entry.unwrap().path()).collect();
    pages.retain(|page| page.extension().is_some_and(|kind| kind == "md"));
    pages.push(root.join("README.md"));
    pages.sort();
    pages
}

/// Runs a page against a new cluster, and returns what did not happen as the page says.
fn run(page: &str) -> Vec<String> {
    let dev = Dev::start();
    let steps = steps(&replace_ports(page, &mut cluster_ports(dev.card())));
    let outputs = Folder::new("guide");
    let binaries = place::underpin().parent().unwrap().display();
    let endpoints: Vec<String> = dev.addresses().iter().map(ToString::to_string).collect();
    let status = Command::new("bash")
        .args(["-c", &script(&steps)])
        .current_dir(dev.folder().path())
        .env("PATH", format!("{binaries}:{}", std::env::var("PATH").unwrap_or_default()))
        .env("UNDERPIN_ENDPOINT", endpoints.join(","))
        .env("UNDERPIN_ZOOKEEPER", dev.zookeeper().join(","))
        .env("first_port", dev.addresses()[0].port().to_string())
        .env("outputs", outputs.path())
        .stdin(Stdio::null())
        .status()
        .expect("bash runs");

    let read = |index: usize, stream: &str| {
        let bytes = fs::read(outputs.join(&format!("{index}.{stream}"))).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let mut complaints = Vec::new();
    for (index, Step { command, expected, line }) in steps.iter().enumerate() {
        let Some(stdout) = read(index, "out") else { break };
        let printed: Vec<&str> =
            stdout.lines().map(str::trim).filter(|it| !is_timing(it)).collect();
        let failed = !status.success() && read(index + 1, "out").is_none();
        if failed || !(expected.is_empty() || lines_match(expected, &printed)) {
            let status = if failed { status.to_string() } else { "other output".to_owned() };
            let stderr = read(index, "err").unwrap_or_default();
            complaints.push(format!(
                "line {line}: {command}\n  {status}: printed {printed:?}, expected {expected:?}\n  \
                 {stderr}"
            ));
        }
    }
    assert!(status.success() || !complaints.is_empty(), "bash could not run the page: {status}");
    complaints
}

/// redis-cli adds a line such as `(0.52s)` to a slow answer.
fn is_timing(line: &str) -> bool {
    let seconds = line.strip_prefix('(').and_then(|line| line.strip_suffix("s)"));
    seconds.is_some_and(|seconds| seconds.parse::<f64>().is_ok())
}

/// Splits a page's `sh` blocks into commands.
fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut language = None;
    let mut heredoc_end: Option<String> = None;
    for (index, line) in page.lines().enumerate() {
        if let Some(mark) = line.strip_prefix("```") {
            language = language.xor(Some(mark.trim()));
        } else if language != Some("sh") {
            continue;
        } else if let Some(output) = line.strip_prefix("# →") {
            steps.last_mut().expect("output follows a command").expected.push(output.trim().into());
        } else {
            match steps.last_mut() {
                Some(step) if heredoc_end.is_some() || continues(&step.command, line) => {
                    step.command = format!("{}\n{line}", step.command);
                }
                _ if line.is_empty() || line.starts_with('#') => continue,
                _ => steps.push(Step { command: line.into(), expected: vec![], line: index + 1 }),
            }
            heredoc_end = match heredoc_end {
                Some(end) => (line != end).then_some(end),
                None => heredoc_delimiter(line),
            };
        }
    }
    steps
}

/// Whether `line` belongs to the command before it.
fn continues(command: &str, line: &str) -> bool {
    let closes = matches!(line.split([' ', ';']).next(), Some("done" | "else" | "fi" | "esac"));
    closes || command.ends_with(['\\', '|']) || line.starts_with([' ', '}', ']', ')'])
}

/// The word that ends the here-document which `line` opens.
fn heredoc_delimiter(line: &str) -> Option<String> {
    let word = line.split_once("<<")?.1.split_whitespace().next()?;
    (!word.starts_with('<')).then(|| word.trim_matches(['\'', '"']).to_owned())
}

/// One script for all commands of a page, which keeps each command's output in files of its own.
fn script(steps: &[Step]) -> String {
    let mut script = PRELUDE.to_owned();
    let mut server_is_starting = false;
    for (index, Step { command, .. }) in steps.iter().enumerate() {
        let redirect = format!(r#"exec > "$step" 2> "$outputs/{index}.err""#);
        writeln!(script, "step=$outputs/{index}.out; {redirect}").unwrap();
        if server_is_starting {
            let retry = format!("((SECONDS < deadline)); sleep 0.1; {redirect}");
            writeln!(script, "deadline=$((SECONDS + 120))\nuntil {command}\ndo {retry}; done")
                .unwrap();
        } else {
            writeln!(script, "{command}").unwrap();
        }
        server_is_starting = command.ends_with(" &");
    }
    script
}

/// Maps the default port of each listener on the card to the port that it really has.
fn cluster_ports(card: &Value) -> BTreeMap<u16, u16> {
    let mut ports = BTreeMap::new();
    for (node, offset) in card["nodes"].as_array().expect("the card's nodes").iter().zip(0..) {
        for (name, default) in LISTENERS {
            if let Some(address) = node[name].as_str() {
                let address: SocketAddr = address.parse().expect("an address on the card");
                ports.insert(default + offset, address.port());
            }
        }
    }
    ports
}

/// Replaces each word that is one of `ports`, and gives each of the example's own ports a free one.
fn replace_ports(page: &str, ports: &mut BTreeMap<u16, u16>) -> String {
    let mut replaced = String::new();
    for piece in page.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        let port = word.parse().ok().and_then(|port| match EXAMPLE_PORTS.contains(&port) {
            true => Some(*ports.entry(port).or_insert_with(|| place::ports(1))),
            false => ports.get(&port).copied(),
        });
        match port {
            Some(port) => write!(replaced, "{port}{}", &piece[word.len()..]).unwrap(),
            None => replaced.push_str(piece),
        }
    }
    replaced
}

/// Whether the printed lines are the expected ones, where a line of `…` stands for any lines.
fn lines_match(expected: &[String], printed: &[&str]) -> bool {
    match expected.split_first() {
        None => printed.is_empty(),
        Some((first, rest)) if first == "…" => {
            (0..=printed.len()).any(|skipped| lines_match(rest, &printed[skipped..]))
        }
        Some((first, rest)) => {
            printed.first().is_some_and(|line| line_matches(first, line))
                && lines_match(rest, &printed[1..])
        }
    }
}

/// Whether a line is the expected one, where `…` stands for any text.
fn line_matches(expected: &str, line: &str) -> bool {
    let Some((head, rest)) = expected.split_once('…') else { return expected == line };
    line.strip_prefix(head).is_some_and(|line| {
        let mut starts = (0..=line.len()).filter(|start| line.is_char_boundary(*start));
        starts.any(|start| line_matches(rest, &line[start..]))
    })
}

#[test]
fn output_belongs_to_the_command_above_it() {
    let page = "```sh\na\nb <<'END'\nc\nEND\n# → x\n# → y\nd \\\n  e\n```\n```json\nf\n```\n";
    let step = |command: &str, expected: &[&str], line| Step {
        command: command.into(),
        expected: expected.iter().map(ToString::to_string).collect(),
        line,
    };
    assert_eq!(
        steps(page),
        [step("a", &[], 2), step("b <<'END'\nc\nEND", &["x", "y"], 3), step("d \\\n  e", &[], 8)]
    );
}

#[test]
fn only_whole_port_numbers_are_replaced() {
    let card = serde_json::json!({"nodes": [{"resp": "127.0.0.1:11"}, {"grpc": "127.0.0.1:22"}]});
    let replaced = replace_ports("-p 6379 a:8082, 16379 n6379 6380", &mut cluster_ports(&card));
    assert_eq!(replaced, "-p 11 a:22, 16379 n6379 6380");
}

#[test]
fn a_page_that_is_wrong_is_noticed() {
    let page = "```sh\necho a; echo b c\n# → …\n# → b…\necho a\n# → a…b\nfalse\necho never\n```\n";
    let complaints = run(page);
    assert_eq!(complaints.len(), 2, "{complaints:?}");
    assert!(complaints[0].starts_with("line 5: echo a\n  other output"), "{complaints:?}");
    assert!(complaints[1].starts_with("line 7: false\n  exit status: 1"), "{complaints:?}");
}
