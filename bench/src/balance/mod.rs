//! The load balancer beside nginx and HAProxy, one thread each; its DNS beside nsd; and its algorithms
//! before four servers of which one is ten times slower.
//!
//! Whoever is compared takes turns before the same servers, since machines drift. Processor time for a
//! request is the steady figure: what a second brings depends on whatever else the machine does.

mod dns;
mod page;
mod proxies;
mod skew;

use crate::machine;
use crate::options::Timed as Options;
use crate::progress::Progress;
use crate::run;
use crate::services::Rounds;
use crate::spread::Spread;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::{fs, io};
use underpin_e2e::place;
use underpin_e2e::process::Process;

/// What a turn showed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Turn {
    /// Answers a second.
    pub rate: f64,
    /// Microseconds of its processor time for each.
    pub cpu_us: f64,
    /// Ninety-nine of a hundred were answered in so many milliseconds.
    pub p99_ms: f64,
}

/// Turns by what was measured and on whom.
pub type Turns = BTreeMap<(&'static str, &'static str), Vec<Turn>>;

/// Measures everything in turn, and writes the tables and the picture.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let work = place::Folder::new("balance");
    let steps = proxies::CASES.len() + 1;
    let progress = Progress::new((options.rounds * steps + 1) as u64);
    progress.say("proxies");
    let mut turns = proxies::measure(&work, options, &progress)?;
    progress.say("DNS");
    turns.extend(dns::measure(&work, options, &progress)?);
    progress.say("a slow server");
    let skewed = skew::measure(&work, options)?;
    progress.step("a slow server: done");
    progress.end();
    fs::write(folder.join("turns.jsonl"), page::raw(&turns, &skewed))?;
    fs::write(folder.join("skew.svg"), page::draw(&skewed))?;
    let page = page::write(&options.name, &machine::facts(&folder), &turns, &skewed);
    fs::write(folder.join("summary.md"), &page)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}

/// HTTP requests a second, beside nginx.
pub fn headline(options: &Options) -> io::Result<Rounds> {
    let progress = Progress::new((options.rounds * proxies::CASES.len()) as u64);
    let turns = proxies::measure(&place::Folder::new("balance"), options, &progress)?;
    progress.end();
    let [ours, theirs] = ["underpin", "nginx"].map(|name| &turns[&("HTTP", name)]);
    Ok(ours.iter().zip(theirs).map(|(ours, theirs)| [ours.rate, theirs.rate]).collect())
}

/// A figure of some turns.
fn spread(turns: &[Turn], of: fn(&Turn) -> f64) -> Spread {
    Spread::of(turns.iter().map(of)).unwrap_or_default()
}

/// Writes a file into the folder, and says where it is.
fn write(folder: &place::Folder, name: &str, text: &str) -> io::Result<String> {
    let path = folder.join(name);
    fs::write(&path, text)?;
    Ok(path.display().to_string())
}

/// Starts a program and waits until somebody listens at `port`.
fn start(folder: &place::Folder, name: &str, command: &mut Command, port: u16) -> Process {
    let process = Process::start(command, &folder.join(&format!("{name}.log")));
    underpin_e2e::wait::until(name, underpin_e2e::wait::READY, || {
        std::net::TcpStream::connect(("127.0.0.1", port)).ok()
    });
    process
}

/// Our side: one thread that runs `config`.
fn start_ours(folder: &place::Folder, config: &str, port: u16) -> io::Result<Process> {
    let config = write(folder, "underpin.toml", config)?;
    let mut command = Command::new(place::underpin());
    command.args(["balance", "--threads", "1", "--config", &config]);
    Ok(start(folder, "underpin", &mut command, port))
}

/// A process and all below it: nginx and nsd let others work for them.
fn family(process: u32) -> Vec<u32> {
    let path = format!("/proc/{process}/task/{process}/children");
    let children = fs::read_to_string(Path::new(&path)).unwrap_or_default();
    let children = children.split_whitespace().filter_map(|id| id.parse().ok());
    std::iter::once(process).chain(children.flat_map(family)).collect()
}

/// What a program says, if it ends well.
fn output_of(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    match output.status.success() {
        true => Ok(text),
        false => Err(io::Error::other(format!(
            "{command:?}: {text}{}",
            String::from_utf8_lossy(&output.stderr)
        ))),
    }
}

/// The word at `place` in the line of `text` that holds `mark`.
fn word<'a>(text: &'a str, mark: &str, place: usize) -> io::Result<&'a str> {
    let line = text.lines().find(|line| line.contains(mark));
    let word = line.and_then(|line| line.split_whitespace().nth(place));
    word.ok_or_else(|| io::Error::other(format!("no \"{mark}\" in\n{text}")))
}

/// The load of `wrk` on one of them; every answer has to be a good one.
fn wrk(url: &str, seconds: usize, connections: usize, more: &[&str]) -> io::Result<(f64, f64)> {
    let mut command = Command::new("wrk");
    command.args(["-t1", "--latency", "--timeout", "10s"]);
    command.args([format!("-c{connections}"), format!("-d{seconds}")]).args(more).arg(url);
    let text = output_of(&mut command)?;
    if text.contains("Non-2xx") || text.contains("Socket errors") {
        return Err(io::Error::other(format!("{url}: requests failed:\n{text}")));
    }
    let requests: f64 = word(&text, "requests in", 0)?.parse().map_err(io::Error::other)?;
    let p99 = word(&text, "99%", 1)?;
    let unit_at = p99.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(p99.len());
    let (number, unit) = p99.split_at(unit_at);
    let ms = match unit {
        "us" => 0.001,
        "ms" => 1.0,
        "s" => 1_000.0,
        _ => return Err(io::Error::other(format!("wrk says {p99}"))),
    };
    Ok((requests, number.parse::<f64>().map_err(io::Error::other)? * ms))
}
