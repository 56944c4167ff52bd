//! One workload of each service beside the system that it replaces, in one table and one chart.

use crate::case::{Case, Workload};
use crate::chart::{Anchor, Svg, WIDTH};
use crate::options::{Options, Timed};
use crate::plan::Part;
use crate::spread::Spread;
use crate::subject::Subject;
use crate::{balance, files, jobs, run, sagas, sql, topics};
use std::fmt::Write as _;
use std::{fs, io};
use underpin_e2e::place::Folder;

/// The rates of Underpin and of its peer in each round.
pub type Rounds = Vec<[f64; 2]>;

/// A row of the table, before it is measured.
struct Comparison {
    service: &'static str,
    workload: &'static str,
    peer: &'static str,
    measure: fn(&Timed) -> io::Result<Rounds>,
}

const COMPARISONS: [Comparison; 10] = [
    Comparison {
        service: "Redis writes",
        workload: "`SET`, 64 connections",
        peer: "one Redis",
        measure: |timed| keys([Subject::Underpin, Subject::Redis], Workload::Set, timed),
    },
    Comparison {
        service: "Redis reads",
        workload: "`GET`, 64 connections",
        peer: "one Redis",
        measure: |timed| keys([Subject::Underpin, Subject::Redis], Workload::Get, timed),
    },
    Comparison {
        service: "gRPC",
        workload: "`Put`, 64 connections",
        peer: "three etcd",
        measure: |timed| keys([Subject::UnderpinGrpc, Subject::Etcd], Workload::Set, timed),
    },
    Comparison {
        service: "coordination",
        workload: "`setData`, 64 connections",
        peer: "three ZooKeeper",
        measure: |timed| keys([Subject::UnderpinTree, Subject::ZooKeeper], Workload::Set, timed),
    },
    Comparison {
        service: "topics",
        workload: "messages of 100 bytes, in batches of 64",
        peer: "three NATS JetStream",
        measure: topics::headline,
    },
    Comparison {
        service: "SQL",
        workload: "sysbench's read-write transactions, 32 clients",
        peer: "one MySQL",
        measure: sql::sysbench::headline,
    },
    Comparison {
        service: "files",
        workload: "`PUT` of 4 KiB, on one node",
        peer: "one MinIO",
        measure: files::headline,
    },
    Comparison {
        service: "sagas",
        workload: "sagas of two steps, 64 clients",
        peer: "one PostgreSQL",
        measure: sagas::headline,
    },
    Comparison {
        service: "jobs",
        workload: "kB of 200 MB in a word count, on one node",
        peer: "PySpark",
        measure: jobs::headline,
    },
    Comparison {
        service: "load balancer",
        workload: "HTTP requests, on one thread",
        peer: "nginx",
        measure: balance::headline,
    },
];

/// Measures all services, and writes the table and the chart.
pub fn run(timed: &Timed) -> io::Result<()> {
    let folder = run::folder(&timed.out, &timed.name)?;
    let mut page = format!(
        "# All services\n\nUnderpin has three nodes unless a row says otherwise. The figures are \
         the medians of {} rounds of {} s, and the chart shows the range of each ratio.\n\n\
         | service | workload | Underpin, per second | peer | peer, per second | ratio |\n|{}\n",
        timed.rounds,
        timed.seconds,
        " --- |".repeat(6)
    );
    let mut ratios = Vec::new();
    for Comparison { service, workload, peer, measure } in COMPARISONS {
        let rounds = measure(timed).map_err(|it| io::Error::other(format!("{service}: {it}")))?;
        let spread =
            |of: fn(&[f64; 2]) -> f64| Spread::of(rounds.iter().map(of)).unwrap_or_default();
        let [ours, theirs] = [spread(|it| it[0]), spread(|it| it[1])].map(|it| rounded(it.median));
        let ratio = spread(|[ours, theirs]| ours / theirs);
        let median = ratio.median;
        let row = format!("| {service} | {workload} | {ours} | {peer} | {theirs} | {median:.2} |");
        eprintln!("{row}");
        let _ = writeln!(page, "{row}");
        ratios.push((format!("{service}, beside {peer}"), ratio));
    }
    fs::write(folder.join("chart.svg"), chart(&ratios))?;
    run::publish(&folder, page + "\n![Underpin's rate divided by its peer's](chart.svg)\n\n")
}

/// A workload of the `kv` benchmark, on 10,000 keys.
fn keys(subjects: [Subject; 2], workload: Workload, timed: &Timed) -> io::Result<Rounds> {
    let case = Case { workload, keys: 10_000, ..Case::default() };
    let options = Options {
        parts: vec![Part::new("services", &subjects, vec![case], timed.rounds)],
        seconds: timed.seconds as u64,
        // ZooKeeper compiles its code while it runs.
        warmup: if subjects.contains(&Subject::ZooKeeper) { 10 } else { 1 },
        floors: false,
        ..Options::parse(&[]).map_err(io::Error::other)?
    };
    let turns = run::measure(&options, Folder::new("services").path())?.turns;
    let [ours, theirs] = subjects.map(|subject| {
        turns.iter().filter(move |turn| turn.subject == subject).map(|turn| turn.throughput())
    });
    Ok(ours.zip(theirs).map(Into::into).collect())
}

/// A rate with three significant digits and a comma between thousands.
fn rounded(rate: f64) -> String {
    let unit = 10f64.powf((rate.log10().floor() - 2.0).max(0.0));
    let mut text = format!("{:.0}", (rate / unit).round() * unit);
    for place in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(place, ',');
    }
    text
}

/// A bar for each ratio, beside a line at 1.
fn chart(ratios: &[(String, Spread)]) -> String {
    const LEFT: f64 = 270.0;
    const ROW: f64 = 24.0;
    let about = "Beyond the vertical line, Underpin is faster. A thin line spans the rounds.";
    let mut svg = Svg::new("Underpin's rate divided by its peer's", about);
    let most = ratios.iter().map(|(_, ratio)| ratio.high).fold(1.0, f64::max);
    let (top, x) = (svg.below(), |ratio: f64| LEFT + ratio / most * (WIDTH - LEFT - 60.0));
    svg.line((x(1.0), top), (x(1.0), top + ROW * ratios.len() as f64 + 4.0), "axis");
    for (name, Spread { median, low, high }) in ratios {
        let y = svg.below() + 4.0;
        svg.text((LEFT - 8.0, y + 13.0), Anchor::End, "ink", name);
        svg.bar((LEFT, y), (x(*median) - LEFT, ROW - 6.0), "underpin");
        svg.line((x(*low), y + 9.0), (x(*high), y + 9.0), "whisker");
        let end = x(high.max(1.0)) + 6.0;
        svg.text((end, y + 13.0), Anchor::Start, "ink", &format!("{median:.2}"));
        svg.grow(ROW);
    }
    svg.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_three_significant_digits() {
        let texts = [0.0, 87.6, 999.7, 27_649.0, 1_234_567.0].map(rounded);
        assert_eq!(texts, ["0", "88", "1,000", "27,600", "1,230,000"]);
    }
}
