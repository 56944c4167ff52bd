//! Each thread's processor time for a request, without I/O threads and with them.
//!
//! A machine with few cores cannot show what more threads gain. It can show how the work is divided:
//! with a core for each thread, the busiest one would limit the rate.

use super::cases::{Case, Length};
use super::{CONNECTIONS, PIPELINES, Server, settled};
use crate::machine;
use crate::options::Redis as Options;
use crate::progress::Progress;
use crate::run;
use crate::spread::Spread;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use underpin_e2e::cluster::Servers;

const HEAD: &str = "# Processor time of each thread

One node. The times are microseconds for a request, and all cells are medians of the rounds. The \
*derived* rate is not measured: it is one second divided by the time of the busiest thread, which is \
the most that a machine with a core for each thread would allow. It ignores waiting for the disk, and \
that batches have other sizes when threads do not compete for cores.

| | I/O threads | measured, a second | node | busiest I/O thread | log | busiest other | all | derived, a \
second | ratio to none, derived |
| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |";

/// What one run has measured.
struct Sample {
    rate: f64,
    /// Microseconds for a request, with each thread's name.
    threads: Vec<(String, f64)>,
}

/// The samples of all rounds, by the case's place in the list, the pipeline and the I/O threads.
type Samples = BTreeMap<(usize, usize, usize), Vec<Sample>>;

/// Measures with no I/O thread and with `io_threads` in turn, and writes the table.
pub fn run(options: &Options, io_threads: usize) -> io::Result<()> {
    let folder = run::folder(&options.out, &format!("{}-threads", options.name))?;
    let progress = Progress::new((options.rounds * options.cases.len()) as u64);
    let (mut samples, mut counts) = (Samples::new(), [0, io_threads]);
    for round in 1..=options.rounds {
        for (place, case) in options.cases.iter().enumerate() {
            for count in counts {
                let servers = Servers::formatted(1).set(&format!("limits.io_threads={count}"));
                let server = Server::Underpin(settled(servers.started()));
                case.fill(server.address(), 0)?;
                for pipeline in PIPELINES {
                    let sample = measure(&server, case, options.length, pipeline)?;
                    samples.entry((place, pipeline, count)).or_default().push(sample);
                }
            }
            progress.step(&format!("round {round}: {}", case.name));
        }
        counts.reverse();
    }
    progress.end();
    run::publish(&folder, page(&options.cases, &samples))
}

fn measure(server: &Server, case: &Case, length: Length, pipeline: usize) -> io::Result<Sample> {
    let (address, process) = (server.address(), server.processes()[0]);
    case.repeat_for(length, address, pipeline, |count| {
        let before = machine::cpu_by_thread(process);
        let rate = case.run_in(address, 0, [CONNECTIONS, pipeline, count])?.rate;
        let threads = machine::cpu_by_thread(process).into_iter().map(|(id, (name, ns))| {
            let earlier = before.get(&id).map_or(0, |(_, ns)| *ns);
            (name, ns.saturating_sub(earlier) as f64 / 1e3 / count as f64)
        });
        Ok((rate, Sample { rate, threads: threads.collect() }))
    })
}

impl Sample {
    /// The time of the busiest thread whose kind, the first word of its name, is wanted.
    fn busiest(&self, is_wanted: impl Fn(&str) -> bool) -> f64 {
        let kind_is_wanted = |name: &str| name.split('-').next().is_some_and(&is_wanted);
        let wanted = self.threads.iter().filter(|(name, _)| kind_is_wanted(name));
        wanted.map(|(_, us)| *us).fold(0.0, f64::max)
    }

    fn derived_rate(&self) -> f64 {
        1e6 / self.busiest(|_| true)
    }
}

fn median(rounds: &[Sample], figure: impl Fn(&Sample) -> f64) -> f64 {
    Spread::of(rounds.iter().map(figure)).map_or(f64::NAN, |spread| spread.median)
}

fn page(cases: &[Case], samples: &Samples) -> String {
    const KINDS: [&str; 3] = ["node", "io", "log"];
    let mut text = HEAD.to_owned();
    for (&(place, pipeline, count), rounds) in samples {
        let [node, io, log] = KINDS.map(|kind| median(rounds, |it| it.busiest(|is| is == kind)));
        let other = median(rounds, |it| it.busiest(|kind| !KINDS.contains(&kind)));
        let all = median(rounds, |it| it.threads.iter().map(|(_, us)| us).sum());
        let (rate, derived) = (median(rounds, |it| it.rate), median(rounds, Sample::derived_rate));
        let ratio = derived / median(&samples[&(place, pipeline, 0)], Sample::derived_rate);
        let _ = write!(
            text,
            "\n| {}, {pipeline} in flight | {count} | {rate:.0} | {node:.2} | {io:.2} | {log:.2} \
             | {other:.2} | {all:.2} | {derived:.0} | {ratio:.2} |",
            cases[place].name
        );
    }
    text + "\n\n"
}

#[cfg(test)]
mod tests {
    use super::super::cases;
    use super::*;

    #[test]
    fn the_busiest_thread_limits_the_derived_rate() {
        let rounds = |threads: &[(&str, f64)]| {
            let threads = threads.iter().map(|(name, us)| ((*name).to_owned(), *us)).collect();
            vec![Sample { rate: 100.0, threads }]
        };
        let with = [("node-n1", 4.0), ("io-n1-1", 5.0), ("io-n1-2", 3.0), ("services", 1.0)];
        let samples = Samples::from([
            ((0, 1, 0), rounds(&[("node-n1", 10.0), ("log-n1", 2.0)])),
            ((0, 1, 2), rounds(&with)),
        ]);
        let page = page(&cases::named("SET").unwrap(), &samples);
        let line = "| 2 | 100 | 4.00 | 5.00 | 0.00 | 1.00 | 13.00 | 200000 | 2.00 |";
        assert!(page.contains(line), "{page}");
    }
}
