//! The counters of input that may have been read otherwise than its user expects.

use crate::job::Counters;
use kit::cli::report;

pub const SKIPPED_KEYS: &str = "job.skipped_keys";
pub const AMBIGUOUS_LINES: &str = "job.ambiguous_lines";
pub const NULL_FIELDS: &str = "job.null_fields";
pub const LINES_WITH_CR_OR_BOM: &str = "job.lines_with_cr_or_bom";

const EXPLANATIONS: [(&str, &str); 4] = [
    (SKIPPED_KEYS, "keys were left out, because they are not strings or were deleted meanwhile"),
    (
        AMBIGUOUS_LINES,
        "lines have \\n or \\t for a newline or a tab, and cannot be told from text with a \
         backslash; --escape doubles backslashes",
    ),
    (
        NULL_FIELDS,
        "keys or values of records are null, and were read as empty; topic://NAME?nulls=mark \
         writes \\N for them",
    ),
    (
        LINES_WITH_CR_OR_BOM,
        "input lines keep a carriage return or a byte-order mark, which can be part of a key; \
         --hadoop-lines removes them as Hadoop does",
    ),
];

/// Prints a warning for each of these counters that a job has.
pub fn print(counters: &Counters) {
    for (name, explanation) in EXPLANATIONS {
        if let Some(count) = counters.get(name) {
            report::say(&format!("warning: {name} is {count}: {explanation}"));
        }
    }
}
