//! What TLS costs a client that has its password: one node beside a Redis that syncs, each with its own TLS
//! and without, asked by redis-benchmark. They take turns, there and back from round to round.

use crate::options::Timed as Options;
use crate::progress::Progress;
use crate::redis::cases::rate;
use crate::spread::Spread;
use crate::{machine, run};
use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::{fs, io};
use underpin_e2e::cluster::Servers;
use underpin_e2e::redis::Redis;
use underpin_e2e::resp::Conn;
use underpin_e2e::{place, wait};

/// What is asked: its name, redis-benchmark's words, and requests of the first try, which tells how many
/// fill the time.
const CASES: [(&str, &str, usize); 3] = [
    ("SET", "-t set", 2_000),
    ("GET", "-t get", 10_000),
    ("GET, 16 in a pipeline", "-t get -P 16", 50_000),
];
const LISTENERS: [&str; 4] = ["underpin", "underpin, TLS", "redis", "redis, TLS"];
const USER: [&str; 7] = ["ACL", "SETUSER", "app", "on", ">secret", "~key:*", "+@all"];

/// Requests a second, by case and listener.
type Round = [[f64; LISTENERS.len()]; CASES.len()];

/// Measures everything in turn, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let (folder, secure) = (run::folder(&options.out, &options.name)?, place::ports(2));
    let (servers, redis) = started(secure)?;
    let ports = [servers.address(0).port(), secure, redis.address.port(), secure + 1];
    let authority = servers.home(0).join("certs/ca.pem");
    let seconds = options.seconds as f64 / CASES.len() as f64;
    let progress = Progress::new((options.rounds * LISTENERS.len()) as u64);
    let mut rounds = vec![Round::default(); options.rounds];
    for (number, round) in rounds.iter_mut().enumerate() {
        for listener in if number % 2 == 0 { [0, 1, 2, 3] } else { [3, 2, 1, 0] } {
            let trusted = (listener % 2 == 1).then_some(authority.as_path());
            for (rates, (_, words, first)) in round.iter_mut().zip(CASES) {
                let count = (ask(ports[listener], trusted, words, first)? * seconds) as usize;
                rates[listener] = ask(ports[listener], trusted, words, count.max(first))?;
            }
            progress.step(&format!("round {} {}", number + 1, LISTENERS[listener]));
        }
    }
    progress.end();
    let page = page(&machine::facts(&folder), &rounds);
    fs::write(folder.join("summary.md"), &page)?;
    println!("{page}\nwritten to {}", folder.display());
    Ok(())
}

/// Both with the same certificate and user; they speak TLS at this port and the next.
fn started(secure: u16) -> io::Result<(Servers, Redis)> {
    let servers = Servers::formatted(1);
    servers.tell(0, &["cert", "create", "localhost", "127.0.0.1"]);
    let [certificate, key] =
        ["pem", "key"].map(|end| format!("{}/certs/localhost.{end}", servers.home(0).display()));
    let servers = servers
        .set(&format!("tls.certificate={certificate}"))
        .set(&format!("tls.key={key}"))
        .set(&format!("tls.resp=127.0.0.1:{secure}"))
        .started();
    let port = (secure + 1).to_string();
    let words = [
        ["--appendonly", "yes"],
        ["--appendfsync", "always"],
        ["--tls-port", &port],
        ["--tls-cert-file", &certificate],
        ["--tls-key-file", &key],
        ["--tls-auth-clients", "no"],
    ];
    let redis = Redis::start(words.as_flattened());
    for address in [servers.address(0), redis.address] {
        Conn::open(address, wait::READY)?.call(&USER)?;
    }
    Ok((servers, redis))
}

/// Sends so many requests, by TLS if there is an authority to trust; how many were answered a second.
fn ask(port: u16, trusted: Option<&Path>, words: &str, count: usize) -> io::Result<f64> {
    let usual = "-h 127.0.0.1 --user app -a secret --csv -c 64 -d 100 -r 1000";
    let mut command = Command::new("redis-benchmark");
    command.args(format!("{usual} -p {port} -n {count} {words}").split(' '));
    if let Some(authority) = trusted {
        command.args(["--tls", "--cacert"]).arg(authority);
    }
    let output = command.output()?;
    let [said, wrong] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    let rate = rate(&said).filter(|_| output.status.success());
    rate.ok_or_else(|| io::Error::other(format!("redis-benchmark {words}: {said}{wrong}")))
}

fn page(facts: &[(&str, String)], rounds: &[Round]) -> String {
    let mut page = format!(
        "# TLS\n\nRequests a second of 64 connections with a user's password, values of 100 bytes: median \
         [lowest–highest] of {} rounds. Ratios are taken within a round.\n\n\
         | | {} | underpin keeps | redis keeps | ours over theirs, TLS |\n|{}\n",
        rounds.len(),
        LISTENERS.join(" | "),
        " --- |".repeat(8),
    );
    for (case, (name, ..)) in CASES.iter().enumerate() {
        let spread = |of: &dyn Fn([f64; 4]) -> f64| {
            Spread::of(rounds.iter().map(|round| of(round[case]))).unwrap_or_default()
        };
        let rates = [0, 1, 2, 3].map(|listener| format!("{:.0}", spread(&|rates| rates[listener])));
        let ratios = [(1, 0), (3, 2), (1, 3)].map(|(a, b)| spread(&|it| it[a] / it[b]).to_string());
        let _ = writeln!(page, "| {name} | {} | {} |", rates.join(" | "), ratios.join(" | "));
    }
    for (name, fact) in facts {
        let _ = write!(page, "\n- {name}: {fact}");
    }
    page + "\n"
}
