//! The table and the picture.

use super::Found;
use super::incidents::{Incident, Outcome};
use super::speed::{CROWD, Speed};
use crate::chart::bars::{self, Group};
use crate::chart::{Anchor, Svg, WIDTH, short};
use crate::spread::Spread;
use std::fmt::Write;

/// A figure of the turns.
fn spread(speeds: &[Speed], of: fn(&Speed) -> f64) -> Spread {
    Spread::of(speeds.iter().map(of)).unwrap_or_default()
}

/// Tables of costs and of outcomes.
pub fn write(name: &str, facts: &[(&'static str, String)], all: &[Found]) -> String {
    let mut page = format!("# bench {name}\n\n");
    let mut line = |text: String| writeln!(page, "{text}").expect("a String takes everything");
    facts.iter().for_each(|(name, value)| line(format!("- {name}: {value}")));
    line(format!(
        "\nMedian of the turns. A lock is acquired and released at once, by one owner and by {CROWD}.\n"
    ));
    line(format!(
        "| lock | servers | alone, a second | server CPU, µs | {CROWD} owners, a second | server CPU, µs | \
         hand-over, ms | longest wait, ms | fewest of an owner, by the mean |"
    ));
    line("| --- | --- | --- | --- | --- | --- | --- | --- | --- |".into());
    for found in all {
        let alone = |of| short(spread(&found.alone, of).median);
        let crowd = |of| short(spread(&found.crowd, of).median);
        line(format!(
            "| {} | {} | {} | {} | {} | {} | {} | {} | {} |",
            found.kind.name(),
            found.kind.servers(),
            alone(|speed| speed.rate),
            alone(|speed| speed.server_us),
            crowd(|speed| speed.rate),
            crowd(|speed| speed.server_us),
            crowd(|speed| speed.handover_ms.0),
            crowd(|speed| speed.longest_ms),
            crowd(|speed| speed.fewest),
        ));
    }
    line("\n## How many have it\n".into());
    let names = Incident::ALL.map(Incident::name);
    line(format!("| lock | {} |\n| --- |{}", names.join(" | "), " --- |".repeat(names.len())));
    for found in all {
        let cell = |(_, outcome): &(Incident, Outcome)| match outcome {
            Outcome::Two => "**two**",
            other => other.name(),
        };
        let cells: Vec<&str> = found.outcomes.iter().map(cell).collect();
        line(format!("| {} | {} |", found.kind.name(), cells.join(" | ")));
    }
    page
}

/// The same as a picture.
pub fn draw(all: &[Found]) -> String {
    let about = "each on its own servers, all on one machine; median, lowest and highest turn";
    let mut svg = Svg::new("Locks: what they cost, and which let two in", about);
    let mut group = |name: String, of: &dyn Fn(&Found) -> Spread| {
        let bars = all.iter().map(|found| (found.kind.name(), of(found))).collect();
        bars::add(&mut svg, &Group { name, bars });
    };
    group("one owner: acquisitions a second".into(), &|found| {
        spread(&found.alone, |speed| speed.rate)
    });
    group(format!("{CROWD} owners: acquisitions a second"), &|found| {
        spread(&found.crowd, |speed| speed.rate)
    });
    group(format!("{CROWD} owners: µs of the servers' processors for each"), &|found| {
        spread(&found.crowd, |speed| speed.server_us)
    });
    matrix(&mut svg, all);
    svg.finish()
}

const LEFT: f64 = 130.0;
const ROW: f64 = 22.0;

/// A box for each incident and kind, with how many had the lock.
fn matrix(svg: &mut Svg, all: &[Found]) {
    let top = svg.below() + 22.0;
    let width = (WIDTH - LEFT - 16.0) / Incident::ALL.len() as f64;
    svg.text((16.0, top), Anchor::Start, "head", "how many have the lock when …");
    for (column, incident) in Incident::ALL.into_iter().enumerate() {
        let x = LEFT + width * column as f64;
        svg.text((x, top + 20.0), Anchor::Start, "faint", incident.name());
    }
    for (row, found) in all.iter().enumerate() {
        let y = top + 28.0 + ROW * row as f64;
        svg.text((LEFT - 8.0, y + 12.0), Anchor::End, "ink", found.kind.name());
        for (column, (_, outcome)) in found.outcomes.iter().enumerate() {
            let (x, name) = (LEFT + width * column as f64, outcome.name());
            match outcome {
                Outcome::None => {}
                _ => svg.bar((x, y), (ROW - 6.0, ROW - 6.0), name),
            }
            svg.text((x + ROW, y + 12.0), Anchor::Start, "ink", name);
        }
    }
    svg.grow(top + 28.0 + ROW * all.len() as f64 - svg.below());
}

#[cfg(test)]
mod tests {
    use super::super::lock_servers::Kind;
    use super::*;
    use crate::chart::tests::assert_well_formed;

    #[test]
    fn every_kind_has_its_row_and_its_colour() {
        let outcomes = Incident::ALL.map(|incident| (incident, Outcome::Two)).to_vec();
        let found = |kind| Found {
            kind,
            alone: vec![Speed { rate: 3_000.0, ..Speed::default() }],
            crowd: vec![],
            outcomes: outcomes.clone(),
        };
        let all = Kind::ALL.map(found);
        let svg = draw(&all);
        assert_well_formed(&svg);
        let page = write("locks", &[], &all);
        for kind in Kind::ALL {
            assert!(
                svg.contains(&format!(".f-{}{{", kind.name())),
                "{} has no colour",
                kind.name()
            );
            assert_eq!(page.matches(&format!("\n| {} |", kind.name())).count(), 2);
        }
    }
}
