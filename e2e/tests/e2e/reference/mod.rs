//! Generates `docs/reference` from the code, and fails if the files there are out of date.
//!
//! `UPDATE=1 cargo xtask e2e reference` rewrites them. The sources are what the code itself declares:
//!
//! | page | source |
//! | --- | --- |
//! | command line, node settings | clap's grammar and the table of settings, by `underpin manual` |
//! | load balancer | the doc comments of its configuration types |
//! | metrics | `/metrics` of a running node and a running balancer |
//! | Redis commands | `COMMAND DOCS` and `COMMAND INFO`, and the gateway's `commands.md` |
//! | HTTP API | `/openapi.json` of a running node, which is also compared with its routes |

mod balancer;
mod http;
mod metrics;
mod redis;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use underpin_e2e::cluster::Dev;
use underpin_e2e::files::succeed;
use underpin_e2e::place;

const REGENERATE: &str = "UPDATE=1 cargo xtask e2e reference";

#[test]
fn the_reference_is_up_to_date() {
    let dev = Dev::start();
    let openapi = http::document(http_address(&dev));
    let files = [
        ("cli.md", page("Command line", &from_binary("commands"))),
        ("configuration.md", page("Node configuration", &from_binary("settings"))),
        ("balancer.md", page("Load balancer configuration", &balancer::markdown())),
        ("metrics.md", page("Metrics", &metrics::markdown(&dev))),
        ("redis-commands.md", page("Underpin's own Redis commands", &redis::markdown(&dev))),
        ("http.md", page("HTTP API", &http::markdown(&openapi))),
    ];
    let mut stale = Vec::new();
    for (name, text) in files {
        let path = root().join("docs/reference").join(name);
        if std::env::var_os("UPDATE").is_some() {
            fs::write(path, text).unwrap();
        } else if fs::read_to_string(path).ok() != Some(text) {
            stale.push(name);
        }
    }
    assert!(stale.is_empty(), "out of date in docs/reference: {stale:?}; run `{REGENERATE}`");
}

fn page(title: &str, body: &str) -> String {
    let notice = format!("<!-- Generated from the code by `{REGENERATE}`. Do not edit. -->");
    format!("{notice}\n\n# {title}\n\n{}\n", body.trim())
}

fn from_binary(page: &str) -> String {
    succeed(Command::new(place::underpin()).args(["manual", "--markdown", page]))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// All Rust files below a directory of the repository, as one text.
fn sources(directory: &Path) -> String {
    let entries = fs::read_dir(root().join(directory)).into_iter().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let read = |path: &PathBuf| match path.extension() {
        _ if path.is_dir() => sources(path),
        Some(kind) if kind == "rs" => fs::read_to_string(path).unwrap(),
        _ => String::new(),
    };
    paths.iter().map(read).collect()
}

fn http_address(dev: &Dev) -> SocketAddr {
    dev.card()["nodes"][0]["http"].as_str().unwrap().parse().unwrap()
}

/// The body of a successful GET.
fn fetch(address: SocketAddr, path: &str) -> Option<String> {
    let response = underpin_e2e::http::get(address, path).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    head.starts_with("HTTP/1.1 200").then(|| body.to_owned())
}

/// A Markdown table after an empty line, or nothing if there are no rows.
fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('\n', " ").replace('|', "\\|"));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = rows.into_iter().map(line).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("\n{}{}{rows}", line(head.map(String::from)), line(head.map(|_| "---".into())))
}

/// Names as a list of code spans.
fn code_list(names: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}
