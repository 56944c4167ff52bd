//! `underpin rebalance`: which copies of which shards move so that all machines hold their share.

use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Failed, put};
use crate::table::Table;
use node::planning::simulate::{self, Outcome, Round, simulate};
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

/// Show how replicas move when machines fill up, join or fail
///
/// The simulation runs the real planner until every machine holds its fair share.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("cluster").required(true))]
pub struct Args {
    /// Simulate the machines; no cluster is contacted
    #[arg(long, group = "cluster")]
    simulate: bool,
    /// Show what the running cluster will move next, and why. It rebalances automatically
    #[arg(long, group = "cluster")]
    dry_run: bool,
    /// How many machines there are
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(3..=10_000))]
    nodes: u64,
    /// How many shards, with three replicas each
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    shards: u64,
    /// Simulate only this case
    #[arg(long, value_enum)]
    case: Option<Case>,
    /// Also write an SVG chart of the fullest and the emptiest machine over time
    #[arg(long, value_name = "FILE.svg")]
    picture: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
}

/// What happens to the machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Case {
    /// Some machines hold far too much
    Skew,
    /// One machine in a hundred joins
    Grow,
    /// One zone of ten is lost
    Zone,
}

impl Case {
    fn name(self) -> &'static str {
        match self {
            Case::Skew => "some hold too much",
            Case::Grow => "machines join",
            Case::Zone => "a zone is lost",
        }
    }

    fn play(self, nodes: u64, shards: u64) -> Outcome {
        let case = match self {
            Case::Skew => simulate::Case::Skew,
            Case::Grow => simulate::Case::Grow,
            Case::Zone => simulate::Case::Zone,
        };
        simulate(case, nodes, shards, 1)
    }
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    if args.simulate {
        return simulated(args);
    }
    let plan = crate::shard::plan(&mut args.connect.client(0)?)?;
    match plan.is_empty() {
        true => put("nothing moves: all nodes have their share"),
        false => put(&plan.join("\n")),
    }
}

fn simulated(args: &Args) -> Done {
    let cases = args.case.map_or(vec![Case::Skew, Case::Grow, Case::Zone], |case| vec![case]);
    let outcomes: Vec<(Case, Outcome)> =
        cases.into_iter().map(|case| (case, case.play(args.nodes, args.shards))).collect();
    put(table(&outcomes).text().trim_end())?;
    put(&format!(
        "\n{} machines, {} shards with three replicas each. Shown are the emptiest and the \
         fullest machine against\ntheir fair share, the time until nothing is left to move, and \
         the bytes moved against the\nminimum. A replica moves at 16 MB/s, and a machine \
         receives four at a time.",
        args.nodes, args.shards
    ))?;
    if let Some(path) = &args.picture {
        std::fs::write(path, picture(&outcomes))
            .map_err(|error| Failed::file("write", path, &error))?;
        put(&format!("wrote {}", path.display()))?;
    }
    Ok(())
}

fn table(outcomes: &[(Case, Outcome)]) -> Table {
    let mut table = Table::new([
        "",
        "before",
        "after",
        "time",
        "copied",
        "least",
        "moved back",
        "zones shared",
    ]);
    for (case, outcome) in outcomes {
        let (first, last) = ends(&outcome.rounds);
        table.row([
            case.name().to_owned(),
            share(first),
            share(last),
            minutes(last.at),
            gigabytes(outcome.copied),
            gigabytes(outcome.least),
            outcome.back.to_string(),
            outcome.crowded.to_string(),
        ]);
    }
    table
}

/// There is a first round before anything moves.
fn ends(rounds: &[Round]) -> (&Round, &Round) {
    (&rounds[0], &rounds[rounds.len() - 1])
}

fn share(round: &Round) -> String {
    format!("{} / {} %", (round.emptiest + 5) / 10, (round.fullest + 5) / 10)
}

fn minutes(time: Duration) -> String {
    format!("{} min", time.as_secs().div_ceil(60))
}

fn gigabytes(bytes: u64) -> String {
    format!("{} GB", (bytes + 500_000_000) / 1_000_000_000)
}

/// For each case the fullest and the emptiest machine over time.
fn picture(outcomes: &[(Case, Outcome)]) -> String {
    const WIDTH: f64 = 220.0;
    const HEIGHT: f64 = 240.0;
    const TOP: f64 = 40.0;
    const MOST: f64 = 300.0;
    let all = 60.0 + (WIDTH + 30.0) * outcomes.len() as f64;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {all} 320\" font-family=\"sans-serif\" \
         font-size=\"13\">\n<rect width=\"{all}\" height=\"320\" fill=\"white\"/>\n"
    );
    let mut add = |line: String| writeln!(svg, "{line}").expect("a String takes everything");
    let y = |percent: f64| TOP + HEIGHT * (1.0 - percent.min(MOST) / MOST);
    for percent in [0, 100, 200, 300] {
        let at = y(f64::from(percent));
        add(format!("<text x=\"44\" y=\"{:.1}\" text-anchor=\"end\">{percent} %</text>", at + 4.0));
    }
    for (place, (case, outcome)) in outcomes.iter().enumerate() {
        let left = 50.0 + (WIDTH + 30.0) * place as f64;
        let end = ends(&outcome.rounds).1.at.as_secs_f64().max(1.0);
        let x = |round: &Round| left + WIDTH * round.at.as_secs_f64() / end;
        add(format!("<text x=\"{left}\" y=\"24\" font-size=\"15\">{}</text>", case.name()));
        for percent in [0.0, 100.0, 200.0, 300.0] {
            add(format!("<path d=\"M{left} {:.1}h{WIDTH}\" stroke=\"#ddd\"/>", y(percent)));
        }
        for (colour, held) in [
            ("#c0392b", (|round| round.fullest) as fn(&Round) -> u64),
            ("#2471a3", |round| round.emptiest),
        ] {
            let step = outcome.rounds.len().div_ceil(80);
            let last = outcome.rounds.last();
            let rounds = outcome.rounds.iter().step_by(step).chain(last);
            let point = |round| format!("{:.1},{:.1}", x(round), y(held(round) as f64 / 10.0));
            let points: Vec<String> = rounds.map(point).collect();
            add(format!(
                "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>",
                points.join(" ")
            ));
        }
        add(format!(
            "<text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            left + WIDTH,
            TOP + HEIGHT + 18.0,
            minutes(ends(&outcome.rounds).1.at)
        ));
    }
    add("<text x=\"50\" y=\"312\"><tspan fill=\"#c0392b\">fullest</tspan> and <tspan fill=\"#2471a3\">\
         emptiest</tspan> machine, of its fair share</text>"
        .to_owned());
    add("</svg>".to_owned());
    svg
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_row_and_the_picture_two_lines_for_each_case() {
        let outcomes = [Case::Skew, Case::Grow].map(|case| (case, case.play(10, 100)));
        let text = table(&outcomes).text();
        assert_eq!(text.lines().count(), 3, "{text}");
        assert!(text.lines().nth(2).is_some_and(|row| row.starts_with("machines join")), "{text}");
        let svg = picture(&outcomes);
        assert_eq!(svg.matches("<polyline").count(), 4);
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
    }
}
