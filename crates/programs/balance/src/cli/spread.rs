//! `underpin balance spread`: the algorithms side by side.

use algorithms::balance::Algorithm;
use algorithms::balance::spread::{Simulated, spread};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, put};
use kit::cli::table::Table;

/// How many times slower a slow server is.
const SLOW: u32 = 10;

#[derive(Debug, clap::Args)]
pub struct Spread {
    /// Servers, each with its weight if that is not 1: `a b=2 c` [default: a b c d]
    #[arg(value_name = "NAME[=WEIGHT]")]
    servers: Vec<String>,
    /// A server that takes ten times as long as the others
    #[arg(long, value_name = "NAME")]
    slow: Option<String>,
    /// Only this algorithm
    #[arg(long, value_name = "NAME")]
    algorithm: Option<String>,
    /// How many requests
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    requests: u64,
    /// How many clients they come from
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    clients: u64,
    /// The seed for random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Runs it.
pub fn run(args: &Spread) -> Done {
    let servers = servers(args)?;
    let algorithms = match &args.algorithm {
        None => Algorithm::ALL.to_vec(),
        Some(name) => vec![Algorithm::named(name).ok_or_else(|| {
            let known = Algorithm::ALL.map(Algorithm::name).join(", ");
            Failed::new(Exit::Usage, format!("there is no algorithm `{name}`"))
                .help(format!("choose one of {known}"))
        })?],
    };
    let names: Vec<&str> = servers.iter().map(|server| server.name.as_str()).collect();
    let last = names.last().copied().unwrap_or_default();
    let mut table = Table::new(["algorithm", &names.join(" / "), "clients moved", "p50", "p99"]);
    for algorithm in algorithms {
        let seen = spread(algorithm, &servers, args.requests, args.clients, args.seed);
        let share = |count: &u64| format!("{:.1}", *count as f64 * 100.0 / args.requests as f64);
        table.row([
            algorithm.name().to_owned(),
            seen.requests.iter().map(share).collect::<Vec<_>>().join(" / "),
            seen.moved.map_or("-".to_owned(), |moved| format!("{:.1} %", moved as f64 / 10.0)),
            time(seen.p50),
            time(seen.p99),
        ]);
    }
    put(table.text().trim_end())?;
    put(&format!(
        "\nShares are in percent. Moved is the share of the other servers' clients that move when \
         {last} leaves,\nor - if each request is balanced alone. Times are simulated: 10 ms of \
         work on average, at half load."
    ))
}

fn time(micros: u64) -> String {
    match micros {
        0..1_000_000 => format!("{:.0} ms", micros as f64 / 1e3),
        _ => format!("{:.0} s", micros as f64 / 1e6),
    }
}

fn servers(args: &Spread) -> Result<Vec<Simulated>, Failed> {
    let default = ["a", "b", "c", "d"].map(str::to_owned);
    let texts = if args.servers.is_empty() { &default[..] } else { &args.servers };
    let mut servers: Vec<Simulated> = Vec::new();
    for text in texts {
        let (name, weight) = text.split_once('=').unwrap_or((text, "1"));
        let weight = weight.parse().ok().filter(|weight| (1..=1_000).contains(weight));
        let Some(weight) = weight else {
            return Err(Failed::new(Exit::Usage, format!("`{text}` has no weight from 1 to 1000")));
        };
        if servers.iter().any(|known| known.name == name) {
            return Err(Failed::new(Exit::Usage, format!("there are two servers `{name}`")));
        }
        let slow = if args.slow.as_deref() == Some(name) { SLOW } else { 1 };
        servers.push(Simulated { name: name.to_owned(), weight, slow });
    }
    match &args.slow {
        Some(slow) if !servers.iter().any(|server| server.name == *slow) => {
            Err(Failed::new(Exit::Usage, format!("no server is called `{slow}`")))
        }
        _ => Ok(servers),
    }
}
