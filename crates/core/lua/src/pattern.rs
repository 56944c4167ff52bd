//! What it costs to match one of Lua's patterns.
//!
//! Lua matches by trying: `.-.-.-x` on a long text without an `x` tries a number of ways that is
//! the third power of its length, inside a single instruction, where no limit reaches it. So
//! whenever a pattern *could* take long, the same tries are made here first, and counted.

/// A pattern may hold so many captures, as in Lua.
const CAPTURES: usize = 32;

/// The steps of matching `pattern` in `text` from a place on, up to `matches` times, one behind the
/// other, as `gsub` does. `None` if there are more than `most`.
pub fn cost(text: &[u8], pattern: &[u8], from: usize, matches: usize, most: u64) -> Option<u64> {
    let from = from.min(text.len());
    if !may_take_long(&text[from..], pattern) {
        return Some(0);
    }
    let (anchored, pattern) = match pattern {
        [b'^', rest @ ..] => (true, rest),
        _ => (false, pattern),
    };
    let mut matcher = Matcher { text, pattern, left: most, captures: Vec::new() };
    let (mut at, mut found) = (from, 0);
    while at <= text.len() && found < matches {
        matcher.captures.clear();
        match matcher.run(at, 0) {
            Ok(Some(end)) => {
                found += 1;
                at = if end > at { end } else { at + 1 };
            }
            Ok(None) => at += 1,
            Err(Stop::Steps) => return None,
            // Lua will say so itself.
            Err(Stop::Malformed) => break,
        }
        if anchored {
            break;
        }
    }
    Some(most - matcher.left)
}

/// Whether a rough bound on the tries is large: each repetition may end anywhere, and each match
/// may start anywhere.
fn may_take_long(text: &[u8], pattern: &[u8]) -> bool {
    let length = text.len() as f64 + 1.0;
    let tries = pattern.iter().fold(length, |tries, byte| match byte {
        b'*' | b'+' | b'-' => tries * length,
        b'?' => tries * 2.0,
        _ => tries,
    });
    tries > 100_000.0
}

enum Stop {
    Steps,
    Malformed,
}

/// The length of a capture that is a place, `()`, and that no text repeats.
const PLACE: usize = usize::MAX;

/// Where a capture starts, and its length once it has ended.
type Capture = (usize, Option<usize>);

struct Matcher<'m> {
    text: &'m [u8],
    pattern: &'m [u8],
    left: u64,
    captures: Vec<Capture>,
}

impl Matcher<'_> {
    fn step(&mut self) -> Result<(), Stop> {
        self.left = self.left.checked_sub(1).ok_or(Stop::Steps)?;
        Ok(())
    }

    /// Where a match of the pattern from `part` on ends that starts at `at`.
    fn run(&mut self, mut at: usize, mut part: usize) -> Result<Option<usize>, Stop> {
        loop {
            self.step()?;
            let next = self.pattern.get(part + 1).copied();
            match self.pattern.get(part) {
                None => return Ok(Some(at)),
                Some(b'(') => {
                    let (skip, length) = match next {
                        Some(b')') => (2, Some(PLACE)),
                        _ => (1, None),
                    };
                    return self.open(at, part + skip, length);
                }
                Some(b')') => return self.close(at, part + 1),
                Some(b'$') if next.is_none() => return Ok((at == self.text.len()).then_some(at)),
                Some(b'%') if next == Some(b'b') => match self.balanced(at, part + 2)? {
                    Some(end) => (at, part) = (end, part + 4),
                    None => return Ok(None),
                },
                Some(b'%') if next == Some(b'f') => {
                    let end = self.class_end(part + 2)?;
                    let byte = |at: Option<usize>| {
                        at.and_then(|at| self.text.get(at)).copied().unwrap_or(0)
                    };
                    let (before, here) = (byte(at.checked_sub(1)), byte(Some(at)));
                    if self.is_in(before, part + 2, end) || !self.is_in(here, part + 2, end) {
                        return Ok(None);
                    }
                    part = end;
                }
                Some(b'%') if next.is_some_and(|byte| byte.is_ascii_digit()) => {
                    let place = usize::from(next.unwrap_or(b'0')).wrapping_sub(usize::from(b'1'));
                    let Some((start, Some(length))) = self.captures.get(place).copied() else {
                        return Err(Stop::Malformed);
                    };
                    let captured =
                        start.checked_add(length).and_then(|end| self.text.get(start..end));
                    if !captured.is_some_and(|captured| self.text[at..].starts_with(captured)) {
                        return Ok(None);
                    }
                    (at, part) = (at + length, part + 2);
                }
                Some(_) => {
                    let end = self.class_end(part)?;
                    let fits = self.fits(at, part, end);
                    match self.pattern.get(end) {
                        Some(b'?') => {
                            if fits && let Some(found) = self.run(at + 1, end + 1)? {
                                return Ok(Some(found));
                            }
                            part = end + 1;
                        }
                        Some(b'*') => return self.longest(at, part, end),
                        Some(b'+') if fits => return self.longest(at + 1, part, end),
                        Some(b'-') => return self.shortest(at, part, end),
                        _ if !fits => return Ok(None),
                        _ => (at, part) = (at + 1, end),
                    }
                }
            }
        }
    }

    fn open(
        &mut self,
        at: usize,
        part: usize,
        length: Option<usize>,
    ) -> Result<Option<usize>, Stop> {
        if self.captures.len() >= CAPTURES {
            return Err(Stop::Malformed);
        }
        self.captures.push((at, length));
        let depth = self.captures.len();
        let found = self.run(at, part)?;
        if found.is_none() {
            self.captures.truncate(depth - 1);
        }
        Ok(found)
    }

    fn close(&mut self, at: usize, part: usize) -> Result<Option<usize>, Stop> {
        let open = self.captures.iter().rposition(|(_, length)| length.is_none());
        let place = open.ok_or(Stop::Malformed)?;
        self.captures[place].1 = Some(at - self.captures[place].0);
        let found = self.run(at, part)?;
        if found.is_none() {
            self.captures[place].1 = None;
        }
        Ok(found)
    }

    fn longest(&mut self, at: usize, part: usize, end: usize) -> Result<Option<usize>, Stop> {
        let mut count = 0;
        while self.fits(at + count, part, end) {
            self.step()?;
            count += 1;
        }
        loop {
            if let Some(found) = self.run(at + count, end + 1)? {
                return Ok(Some(found));
            }
            if count == 0 {
                return Ok(None);
            }
            count -= 1;
        }
    }

    fn shortest(&mut self, mut at: usize, part: usize, end: usize) -> Result<Option<usize>, Stop> {
        loop {
            if let Some(found) = self.run(at, end + 1)? {
                return Ok(Some(found));
            }
            if !self.fits(at, part, end) {
                return Ok(None);
            }
            at += 1;
        }
    }

    /// Where the text between a pair of letters, `%b()`, ends.
    fn balanced(&mut self, at: usize, part: usize) -> Result<Option<usize>, Stop> {
        let Some([open, close]) = self.pattern.get(part..part + 2) else {
            return Err(Stop::Malformed);
        };
        let (open, close) = (*open, *close);
        if self.text.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut depth = 1;
        for place in at + 1..self.text.len() {
            self.step()?;
            let byte = self.text[place];
            if byte == close {
                depth -= 1;
                if depth == 0 {
                    return Ok(Some(place + 1));
                }
            } else if byte == open {
                depth += 1;
            }
        }
        Ok(None)
    }

    /// Where the class that starts at `part` ends: a letter, `%a` or `[...]`.
    fn class_end(&self, part: usize) -> Result<usize, Stop> {
        match self.pattern.get(part) {
            None => Err(Stop::Malformed),
            Some(b'%') if part + 1 >= self.pattern.len() => Err(Stop::Malformed),
            Some(b'%') => Ok(part + 2),
            Some(b'[') => {
                let mut at = part + 1 + usize::from(self.pattern.get(part + 1) == Some(&b'^'));
                // A bracket that comes first is one of the set.
                loop {
                    at += match self.pattern.get(at) {
                        None => return Err(Stop::Malformed),
                        Some(b'%') => 2,
                        Some(_) => 1,
                    };
                    if self.pattern.get(at) == Some(&b']') {
                        return Ok(at + 1);
                    }
                }
            }
            Some(_) => Ok(part + 1),
        }
    }

    fn fits(&self, at: usize, part: usize, end: usize) -> bool {
        self.text.get(at).is_some_and(|byte| self.is_in(*byte, part, end))
    }

    fn is_in(&self, byte: u8, part: usize, end: usize) -> bool {
        match self.pattern[part] {
            b'.' => true,
            b'%' => is_class(byte, self.pattern[part + 1]),
            b'[' => is_member(byte, &self.pattern[part + 1..end - 1]),
            letter => letter == byte,
        }
    }
}

fn is_member(byte: u8, set: &[u8]) -> bool {
    let (wanted, mut set) = match set {
        [b'^', rest @ ..] => (false, rest),
        _ => (true, set),
    };
    while let [first, rest @ ..] = set {
        let (found, rest) = match (first, rest) {
            (b'%', [class, rest @ ..]) => (is_class(byte, *class), rest),
            (_, [b'-', last, rest @ ..]) => ((*first..=*last).contains(&byte), rest),
            _ => (*first == byte, rest),
        };
        if found {
            return wanted;
        }
        set = rest;
    }
    !wanted
}

fn is_class(byte: u8, class: u8) -> bool {
    let found = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | 9..=13),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    found != class.is_ascii_uppercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    /// Where our first match is, from 1 on, as `string.find` has it.
    fn find(text: &[u8], pattern: &[u8]) -> Option<Option<(usize, usize)>> {
        let (anchored, pattern) = match pattern {
            [b'^', rest @ ..] => (true, rest),
            _ => (false, pattern),
        };
        let mut matcher = Matcher { text, pattern, left: 1 << 20, captures: Vec::new() };
        for at in 0..=text.len() {
            matcher.captures.clear();
            match matcher.run(at, 0) {
                Ok(Some(end)) => return Some(Some((at + 1, end))),
                Ok(None) if anchored => return Some(None),
                Ok(None) => {}
                Err(_) => return None,
            }
        }
        Some(None)
    }

    #[test]
    fn our_tries_find_what_lua_finds() {
        let lua = mlua::Lua::new();
        let theirs: mlua::Function = lua.load("return string.find").eval().unwrap();
        let mut random = Random::new(1);
        let pieces = [
            "a", "b", ".", "%a", "%d", "[ab]", "[^a]", "[a-c1]", "*", "+", "-", "?", "(", ")",
            "%1", "%b()", "%f[%a]", "$", "^", "()", "%.", "]",
        ];
        let mut found = 0;
        for _ in 0..20_000 {
            let pattern: String =
                (0..random.below(8)).map(|_| *random.pick(&pieces).unwrap()).collect();
            let text: String = (0..random.below(9))
                .map(|_| *random.pick(&["a", "b", "c", "1", "(", ")"]).unwrap())
                .collect();
            let Ok(theirs) = theirs.call::<(Option<usize>, Option<usize>)>((&*text, &*pattern))
            else {
                continue;
            };
            let Some(ours) = find(text.as_bytes(), pattern.as_bytes()) else { continue };
            assert_eq!(ours.unzip(), theirs, "{pattern} in {text}");
            found += usize::from(ours.is_some());
        }
        assert!(found > 4_000, "{found}");
    }

    #[test]
    fn costs_are_counted_where_they_may_be_high() {
        let text = vec![b'a'; 10_000];
        assert_eq!(cost(&text, b"b", 0, 1, 1000), Some(0));
        assert_eq!(cost(&text[..20], b"(%d+):(%d+)", 0, 1, 1000), Some(0));
        assert!(cost(&text, b"a*$", 0, 1, 100_000).is_some_and(|steps| steps > 10_000));
        assert_eq!(cost(&text, b".-.-.-b", 0, 1, 1_000_000), None);
        assert_eq!(cost(&text, b"a-b", 0, usize::MAX, 1_000_000), None);
    }
}
