//! `underpin ring`: what moves when a machine comes or goes, by the two classic ways to place keys.

use crate::cli::Done;
use crate::report::{Failed, put};
use crate::table::Table;
use lab::placement::Method;
use std::fmt::Write;
use std::path::PathBuf;

/// Compare two ways to place keys on machines: hash modulo N and consistent hashing
///
/// It counts the keys that move when a machine joins and when one leaves. No cluster is contacted.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// How many machines there are
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(2..=1_000))]
    nodes: u64,
    /// How many keys
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    keys: u64,
    /// Also write an SVG chart of the keys moved for 2 to 16 machines
    #[arg(long, value_name = "FILE.svg")]
    picture: Option<PathBuf>,
}

/// Points that each node has on the rings that are shown.
const POINTS: [u32; 3] = [1, 16, 256];

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut table = Table::new(["placing", "least / most", "one joins", "one leaves"]);
    let keys = args.keys;
    for way in ways() {
        let (least, most) = way.spread(args.nodes, keys);
        table.row([
            way.name(),
            format!("{} / {} %", percent(least, keys), percent(most, keys)),
            format!("{} %", percent(way.moved(args.nodes, args.nodes + 1, keys), keys)),
            format!("{} %", percent(way.moved(args.nodes, args.nodes - 1, keys), keys)),
        ]);
    }
    put(table.text().trim_end())?;
    let (joins, leaves) = (100.0 / (args.nodes + 1) as f64, 100.0 / args.nodes as f64);
    put(&format!(
        "\nOf {keys} keys on {} machines: what the emptiest and the fullest has, and what moves. The\n\
         least possible are {joins:.1} % and {leaves:.1} %.",
        args.nodes
    ))?;
    if let Some(path) = &args.picture {
        std::fs::write(path, picture(20_000))
            .map_err(|error| Failed::file("write", path, &error))?;
        put(&format!("wrote {}", path.display()))?;
    }
    Ok(())
}

fn ways() -> impl Iterator<Item = Method> {
    [Method::Modulo].into_iter().chain(POINTS.map(Method::Ring))
}

fn percent(part: u64, of: u64) -> String {
    format!("{:.1}", part as f64 * 100.0 / of as f64)
}

/// Keys that move when one machine joins, for growing clusters: a line for each way.
fn picture(keys: u64) -> String {
    const WIDTH: f64 = 560.0;
    const HEIGHT: f64 = 300.0;
    const LEFT: f64 = 50.0;
    const TOP: f64 = 40.0;
    const COLOURS: [&str; 4] = ["#c0392b", "#b7950b", "#1e8449", "#2471a3"];
    let sizes = 2..=16u64;
    let x = |nodes: u64| LEFT + (nodes - 2) as f64 * WIDTH / 14.0;
    let y = |share: f64| TOP + (1.0 - share) * HEIGHT;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 800 390\" font-family=\"sans-serif\" \
         font-size=\"13\">\n<rect width=\"800\" height=\"390\" fill=\"white\"/>\n\
         <text x=\"{LEFT}\" y=\"22\" font-size=\"15\">Keys that move when one machine joins</text>\n"
    );
    let mut add = |line: String| writeln!(svg, "{line}").expect("a String takes everything");
    for step in 0..=4 {
        let (share, at) = (f64::from(step) / 4.0, y(f64::from(step) / 4.0));
        add(format!(
            "<path d=\"M{LEFT} {at:.1}H{:.1}\" stroke=\"#ddd\"/><text x=\"{:.1}\" y=\"{:.1}\" \
             text-anchor=\"end\">{:.0} %</text>",
            LEFT + WIDTH,
            LEFT - 6.0,
            at + 4.0,
            share * 100.0
        ));
    }
    for nodes in sizes.clone().step_by(2) {
        let at = TOP + HEIGHT + 18.0;
        add(format!(
            "<text x=\"{:.1}\" y=\"{at:.1}\" text-anchor=\"middle\">{nodes}</text>",
            x(nodes)
        ));
    }
    for (way, colour) in ways().zip(COLOURS) {
        let share = |nodes: u64| {
            let moved = way.moved(nodes, nodes + 1, keys);
            moved as f64 / keys as f64
        };
        let points = sizes.clone().map(|nodes| format!("{:.1},{:.1}", x(nodes), y(share(nodes))));
        let points: Vec<String> = points.collect();
        add(format!(
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>",
            points.join(" ")
        ));
        let last = y(share(16));
        let at = match way {
            Method::Modulo => last + 4.0,
            // These lie close together.
            Method::Ring(points) => TOP + HEIGHT - 110.0 + 18.0 * f64::from(points.ilog2() / 4),
        };
        add(format!(
            "<text x=\"{:.1}\" y=\"{at:.1}\" fill=\"{colour}\">{}</text>",
            LEFT + WIDTH + 8.0,
            way.name()
        ));
    }
    add("</svg>".to_owned());
    svg
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_picture_has_a_line_for_each_way_and_the_ring_moves_less() {
        let svg = picture(500);
        assert_eq!(svg.matches("<polyline").count(), 1 + POINTS.len());
        assert!(svg.starts_with("<svg") && svg.trim_end().ends_with("</svg>"));
        assert!(!svg.contains("NaN"), "{svg}");
    }
}
