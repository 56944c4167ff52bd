//! A chart of latency against throughput, in text.

use crate::load::{Step, percentile_ms};
use std::fmt::Write;

const COLUMNS: usize = 56;
const ROWS: usize = 7;
const MEDIAN: char = '·';
const TAIL: char = '●';

/// Draws the median and the 99th percentile of each step. Both axes begin at zero.
pub fn draw(steps: &[Step]) -> String {
    let highest = |of: &dyn Fn(&Step) -> f64| steps.iter().map(of).fold(1e-9, f64::max);
    let (rate_max, ms_max) =
        (highest(&|step| step.achieved), highest(&|step| percentile_ms(&step.latencies, 0.99)));
    let mut cells = [[' '; COLUMNS]; ROWS];
    for (share, mark) in [(0.5, MEDIAN), (0.99, TAIL)] {
        for step in steps {
            let row = percentile_ms(&step.latencies, share) / ms_max * (ROWS - 1) as f64;
            let column = step.achieved / rate_max * (COLUMNS - 1) as f64;
            cells[row.round() as usize][column.round() as usize] = mark;
        }
    }
    let mut text = String::new();
    for (row, cells) in cells.iter().enumerate().rev() {
        let label = match row.is_multiple_of(3) {
            true => format!("{:8.2} ms ┤", ms_max * row as f64 / (ROWS - 1) as f64),
            false => format!("{:11} │", ""),
        };
        let _ = writeln!(text, "{}", format!("{label}{}", String::from_iter(cells)).trim_end());
    }
    let (legend, end) = (format!("{MEDIAN} p50   {TAIL} p99"), format!("{rate_max:.0}/s"));
    let _ = writeln!(text, "{:12}└{}", "", "─".repeat(COLUMNS));
    let _ = writeln!(text, "{:13}0{legend:^43}{end:>12}", "");
    text
}
