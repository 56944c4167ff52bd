//! The lines in which two texts differ.

/// Beyond this many pairs of changed lines, the changed part is shown as removed and added whole.
const CELLS_MAX: usize = 4 << 20;

/// All lines of both texts, each after `-`, `+` or a space.
pub fn lines(old: &str, new: &str) -> Vec<String> {
    let (old, new): (Vec<_>, Vec<_>) = (old.lines().collect(), new.lines().collect());
    let head = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let from_end = old[head..].iter().rev().zip(new[head..].iter().rev());
    let tail = from_end.take_while(|(old, new)| old == new).count();
    let (removed, added) = (&old[head..old.len() - tail], &new[head..new.len() - tail]);

    let mut out: Vec<String> = marked(' ', &old[..head]).collect();
    let (mut i, mut j, width) = (0, 0, added.len() + 1);
    if removed.len() * added.len() <= CELLS_MAX {
        let common = common_lengths(removed, added);
        while i < removed.len() && j < added.len() {
            let (line, steps) = if removed[i] == added[j] {
                (format!(" {}", added[j]), (1, 1))
            } else if common[(i + 1) * width + j] >= common[i * width + j + 1] {
                (format!("-{}", removed[i]), (1, 0))
            } else {
                (format!("+{}", added[j]), (0, 1))
            };
            out.push(line);
            (i, j) = (i + steps.0, j + steps.1);
        }
    }
    out.extend(marked('-', &removed[i..]).chain(marked('+', &added[j..])));
    out.extend(marked(' ', &old[old.len() - tail..]));
    out
}

fn marked(mark: char, lines: &[&str]) -> impl Iterator<Item = String> {
    lines.iter().map(move |line| format!("{mark}{line}"))
}

/// The length of the longest common subsequence of each pair of suffixes, row by row.
fn common_lengths(old: &[&str], new: &[&str]) -> Vec<u16> {
    let width = new.len() + 1;
    let mut table = vec![0; (old.len() + 1) * width];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            let at = i * width + j;
            table[at] = match old[i] == new[j] {
                true => table[at + width + 1] + 1,
                false => table[at + width].max(table[at + 1]),
            };
        }
    }
    table
}

#[cfg(test)]
mod tests {
    #[test]
    fn unchanged_lines_between_changes_are_kept() {
        let diff = super::lines("a\nb\nc\nd\ne", "a\nx\nc\ne\nf");
        assert_eq!(diff, [" a", "-b", "+x", " c", "-d", " e", "+f"]);
    }
}
