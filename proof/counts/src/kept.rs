//! The counts that are held to be right, and how others differ from them.

use std::path::PathBuf;

/// More than this is a failure, and less is no change. Another processor lets the C library choose
/// another way to copy bytes, which is a small part of all instructions.
const SLACK_PERCENT: u64 = 5;

fn path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("kept.tsv")
}

/// What is kept: cases with instructions a request.
pub fn read() -> Result<Vec<(String, u64)>, String> {
    let path = path();
    let text = std::fs::read_to_string(&path);
    let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
    let line = |line: &str| {
        let (case, count) = line.split_once('\t')?;
        Some((case.to_owned(), count.parse().ok()?))
    };
    let bad = |seen: &str| format!("{}: {seen}: not a case and a number", path.display());
    text.lines().map(|seen| line(seen).ok_or_else(|| bad(seen))).collect()
}

/// Keeps these, and whatever was kept of other cases.
pub fn write(counts: &[(String, u64)]) -> Result<(), String> {
    let mut all = read().unwrap_or_default();
    for (case, count) in counts {
        match all.iter_mut().find(|(known, _)| known == case) {
            Some((_, kept)) => *kept = *count,
            None => all.push((case.clone(), *count)),
        }
    }
    let text: String = all.iter().map(|(case, count)| format!("{case}\t{count}\n")).collect();
    std::fs::write(path(), text).map_err(|error| format!("{}: {error}", path().display()))
}

/// What to say of each count, and whether none went up.
pub fn compare(kept: &[(String, u64)], counts: &[(String, u64)]) -> (Vec<String>, bool) {
    let mut holds = true;
    let say = |(case, count): &(String, u64)| {
        let Some((_, kept)) = kept.iter().find(|(known, _)| known == case) else {
            holds = false;
            return format!("{case}: no count is kept; cargo xtask counts --keep");
        };
        let change = (*count as f64 / *kept as f64 - 1.0) * 100.0;
        let is_more = count * 100 > kept * (100 + SLACK_PERCENT);
        holds &= !is_more;
        let verdict = if is_more {
            "MORE than before: look at it with --functions 30; if it must be, --keep it"
        } else if count * (100 + SLACK_PERCENT) < kept * 100 {
            "less than before: --keep it, so that it stays so"
        } else {
            "as before"
        };
        format!("{case}: {count} instructions a request, {kept} kept, {change:+.1} %: {verdict}")
    };
    let said = counts.iter().map(say).collect();
    (said, holds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_five_percent_up_is_a_failure() {
        let of = |count| vec![("set".to_owned(), count)];
        for (count, holds, word) in
            [(1_060, false, "MORE"), (1_050, true, "as"), (900, true, "less")]
        {
            let (said, held) = compare(&of(1_000), &of(count));
            assert_eq!(held, holds, "{count}");
            assert!(said[0].contains(word), "{}", said[0]);
        }
        assert!(!compare(&[], &of(1)).1, "a case of which nothing is kept");
    }
}
