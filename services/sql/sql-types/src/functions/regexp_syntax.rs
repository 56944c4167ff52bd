//! Rewrites a pattern of MySQL's ICU for the `regex` crate, where the two read it differently.
//!
//! Of the flags, only `i` is passed on. The others decide what `.`, `^` and `$` are rewritten to.

use super::regexp_folding::{fold, push_literal, spellings};
use crate::work::spend;
use crate::{Error, Result};

/// How the names of the groups begin that stand in for `$`.
///
/// ICU's `$` also matches before a line break that ends the text. That would take a look-ahead, so
/// such a group consumes the line break, and the caller takes it off the match again.
pub(super) const FINAL_BREAK: &str = "final_line_break_";

/// How the names of the empty groups begin that follow a `^` for lines. In ICU, no line begins at
/// the end of the text, so the caller must not accept a match that has such a group there.
pub(super) const LINE_START: &str = "line_start_";

/// What ends a line in ICU, besides CR and LF.
pub(super) const RARE_BREAKS: [char; 5] = ['\x0B', '\x0C', '\u{85}', '\u{2028}', '\u{2029}'];

/// Compiling cannot be interrupted, so these limit its time and memory.
const PATTERN_BYTES_MAX: usize = 128 << 10;
const SOURCE_BYTES_MAX: usize = 1 << 20;
const LARGE_CLASSES_MAX: usize = 256;

/// ICU's classes cover all of Unicode. Any other name is that of a property.
const CLASSES: &[(&str, &str)] = &[
    ("alnum", r"\p{Alphabetic}\d"),
    ("blank", r"\p{Zs}\t"),
    ("graph", r"[^\s\p{Cc}\p{Cn}]"),
    ("print", r"\p{Zs}[^\s\p{Cc}\p{Cn}]"),
    ("word", r"\w"),
    ("xdigit", r"\d\p{Hex_Digit}"),
];

const ESCAPES: &[(&str, &str)] = &[
    (r"\h", r"[\p{Zs}\t]"),
    (r"\v", r"[\n-\r\x{85}\x{2028}\x{2029}]"),
    (r"\<", "<"),
    (r"\>", ">"),
    ("~", r"\~"),
];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flags {
    pub ignores_case: bool,
    pub multi_line: bool,
    pub dot_matches_all: bool,
    /// Only LF ends a line.
    pub unix_lines: bool,
    /// Spaces and comments in the pattern mean nothing.
    pub has_comments: bool,
}

/// A pattern for the `regex` crate, and what tells for which texts it is not exact.
#[derive(Debug, Default)]
pub(super) struct Translation {
    pub source: String,
    /// It has a `^` or `$` for lines, which does not know the [`RARE_BREAKS`].
    pub has_line_anchors: bool,
    /// After a `$`, it may need the line break that the `$` has consumed.
    pub reads_past_end: bool,
    /// It has a `|`, or a `^` in a group. So a match may do without a `^`.
    pub has_choices: bool,
    /// How many classes it has that may take milliseconds and kilobytes to compile, such as `\pL`.
    pub large_classes: usize,
}

/// An open parenthesis.
#[derive(Default)]
struct Group {
    outer_flags: Flags,
    /// Whether a `$` may have matched before the group, and at the end of an alternative so far.
    begins_after_end: bool,
    ends_after_end: bool,
}

#[derive(Default)]
struct Translator<'a> {
    rest: &'a str,
    flags: Flags,
    is_thorough: bool,
    out: Translation,
    /// The literal characters that are not written yet. ICU folds them as one string.
    literals: Vec<char>,
    /// The innermost group, and those around it. The whole pattern counts as one.
    group: Group,
    outer: Vec<Group>,
    /// Whether a `$` may have matched before this place.
    is_after_end: bool,
    repeats_end: bool,
    may_read_breaks: bool,
}

/// Unless it `is_thorough`, the result is only for texts without CR, [`RARE_BREAKS`] and characters
/// that fold to several. It is smaller and faster then.
pub(super) fn translate(pattern: &str, flags: Flags, is_thorough: bool) -> Result<Translation> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(too_large());
    }
    let mut translator = Translator { rest: pattern, flags, is_thorough, ..Translator::default() };
    translator.write(if flags.ignores_case { "(?i)" } else { "" });
    let mut previous = "";
    while let Some(token) = translator.token() {
        translator.count(token, false)?;
        translator.translate(token, previous)?;
        previous = token;
    }
    translator.write_literals()?;
    translator.count("", false)?;
    translator.out.reads_past_end |= translator.repeats_end && translator.may_read_breaks;
    Ok(translator.out)
}

pub(super) fn too_large() -> Error {
    Error::new(3700, "The regular expression pattern exceeds limits on size or complexity.")
}

impl<'a> Translator<'a> {
    /// Fails if the pattern is too large with this token.
    fn count(&mut self, token: &str, ends_range: bool) -> Result<()> {
        // Some tokens search the rest of the pattern for their end.
        spend(100 + self.rest.len() / 16)?;
        let is_large = match token.as_bytes() {
            [b'\\', b'w' | b'W' | b'p' | b'P', ..] | [b'[', b':', ..] => true,
            _ => ends_range && literal(token).is_some_and(|last| last > '\u{FFF}'),
        };
        self.out.large_classes += usize::from(is_large);
        let fits = self.out.large_classes <= LARGE_CLASSES_MAX
            && self.out.source.len() <= SOURCE_BYTES_MAX;
        if fits { Ok(()) } else { Err(too_large()) }
    }

    fn token(&mut self) -> Option<&'a str> {
        while self.flags.has_comments {
            self.rest = self.rest.trim_start();
            let Some(comment) = self.rest.strip_prefix('#') else { break };
            self.rest = comment.trim_start_matches(|character| !is_break(character));
        }
        let token;
        (token, self.rest) = self.rest.split_at(length(self.rest));
        Some(token).filter(|token| !token.is_empty())
    }

    fn write(&mut self, text: &str) {
        self.out.source += text;
    }

    fn translate(&mut self, token: &'a str, previous: &str) -> Result<()> {
        if let Some(character) = literal(token) {
            self.note_atom(is_break(character));
            self.literals.push(character);
            return Ok(());
        } else if is_quantifier(token) {
            return self.quantifier(token, previous);
        }
        self.write_literals()?;
        match token {
            "(" => self.open()?,
            ")" => self.close(),
            "|" => {
                self.group.ends_after_end |= self.is_after_end;
                (self.is_after_end, self.out.has_choices) = (self.group.begins_after_end, true);
                self.write("|");
            }
            "^" | "$" if self.flags.multi_line => self.line_anchor(token),
            "$" | r"\Z" => self.end(token == "$" && self.flags.unix_lines),
            _ => {
                self.note_atom(!matches!(token, "^" | r"\A" | r"\d" | r"\w"));
                match token {
                    "." => self.write(self.dot()),
                    _ if token.starts_with('[') => self.set(token)?,
                    _ => self.write(escape(token)),
                }
            }
        }
        Ok(())
    }

    fn note_atom(&mut self, may_read_break: bool) {
        self.may_read_breaks |= may_read_break;
        self.out.reads_past_end |= may_read_break && self.is_after_end;
    }

    fn write_literals(&mut self) -> Result<()> {
        let (mut literals, out) = (std::mem::take(&mut self.literals), &mut self.out.source);
        if self.flags.ignores_case {
            literals = literals.into_iter().flat_map(fold).collect();
            if self.is_thorough {
                return spellings(&literals, out);
            }
        }
        literals.into_iter().for_each(|character| push_literal(character, out));
        Ok(())
    }

    fn quantifier(&mut self, token: &str, previous: &str) -> Result<()> {
        if token == "+" && is_quantifier(previous) {
            // A possessive quantifier matters only if something can fail after it.
            return match self.rest {
                "" => Ok(()),
                _ => Err(Error::unsupported("possessive quantifiers such as ++ and *+")),
            };
        }
        if token.starts_with('{') && !token.bytes().skip(1).all(|it| b"0123456789,}".contains(&it))
        {
            return Err(Error::new(3692, "Incorrect description of a {min,max} interval."));
        }
        if let Some(last) = self.literals.pop() {
            self.write_literals()?;
            self.write("(?:");
            self.literals.push(last);
            self.write_literals()?;
            self.write(")");
        }
        self.repeats_end |= self.is_after_end && token != "?";
        self.write(token);
        Ok(())
    }

    /// Reads what follows a `(`.
    fn open(&mut self) -> Result<()> {
        let (outer_flags, begins_after_end) = (self.flags, self.is_after_end);
        let is_flag = |character: char| character.is_ascii_alphabetic() || character == '-';
        let (rest, mut opens) = (self.rest, true);
        self.write("(");
        if let Some(after) = rest.strip_prefix('?') {
            let (letters, tail) = after.split_at(after.find(|it| !is_flag(it)).unwrap_or(0));
            if tail.starts_with([':', ')']) {
                self.set_flags(letters)?;
                self.write(if self.flags.ignores_case { "?i" } else { "?-i" });
                self.write(&tail[..1]);
                (self.rest, opens) = (&tail[1..], tail.starts_with(':'));
            } else {
                // This is a group's name, or something that the `regex` crate refuses.
                let length = rest.find(['>', '=', '!']).map_or(1, |at| at + 1);
                self.write(&rest[..length]);
                self.rest = &rest[length..];
            }
        }
        if opens {
            let group = Group { outer_flags, begins_after_end, ends_after_end: false };
            self.outer.push(std::mem::replace(&mut self.group, group));
        }
        Ok(())
    }

    fn set_flags(&mut self, letters: &str) -> Result<()> {
        let mut is_on = true;
        for letter in letters.chars() {
            match letter {
                '-' => is_on = false,
                'i' => self.flags.ignores_case = is_on,
                'm' => self.flags.multi_line = is_on,
                's' => self.flags.dot_matches_all = is_on,
                'd' => self.flags.unix_lines = is_on,
                'x' => self.flags.has_comments = is_on,
                'u' => {}
                'w' => return Err(Error::unsupported("the flag w in regular expressions")),
                _ => return Err(Error::new(3688, "Syntax error in regular expression: bad flag")),
            }
        }
        Ok(())
    }

    fn close(&mut self) {
        let group = std::mem::replace(&mut self.group, self.outer.pop().unwrap_or_default());
        self.flags = group.outer_flags;
        self.is_after_end |= group.ends_after_end;
        self.write(")");
    }

    fn dot(&self) -> &'static str {
        match (self.flags.dot_matches_all, self.is_thorough && !self.flags.unix_lines) {
            // CR and LF together count as one character.
            (true, _) if self.is_thorough => r"(?-i:[^\r]|\r\n|\r(?mR:^))",
            (true, _) => "(?s:.)",
            (false, true) => r"(?-i:[^\n-\r\x{85}\x{2028}\x{2029}])",
            (false, false) => ".",
        }
    }

    fn line_anchor(&mut self, anchor: &str) {
        self.note_atom(true);
        self.out.has_line_anchors |= !self.flags.unix_lines;
        self.out.has_choices |= anchor == "^" && !self.outer.is_empty();
        let place = self.out.source.len();
        self.write(&match (self.flags.unix_lines, anchor) {
            (true, _) => format!("(?m:{anchor})"),
            (false, "^") => format!("(?:(?mR:^)(?<{LINE_START}{place}>))"),
            (false, _) => "(?mR:$)".to_owned(),
        });
    }

    fn end(&mut self, knows_only_lf: bool) {
        let breaks = match knows_only_lf {
            true => r"\n",
            false => r"\r\n|(?mR:$)\n|[\x0B-\r\x{85}\x{2028}\x{2029}]",
        };
        self.write(&format!(r"(?:\z|(?<{FINAL_BREAK}{}>{breaks})\z)", self.out.source.len()));
        self.is_after_end = true;
    }

    /// Reads a set in brackets that begins with `first`.
    fn set(&mut self, first: &'a str) -> Result<()> {
        // For each open bracket, where its current operand begins in the output, and whether that
        // has a single sign whose second set is being read.
        let mut open: Vec<(usize, bool)> = Vec::new();
        let (mut next, mut previous, mut follows_set) = (Some(first), "", false);
        while let Some(token) = next {
            let (class, length) = (class(token), self.out.source.len());
            match (token, open.last_mut()) {
                _ if let Some(class) = &class => self.write(class),
                ("&" | "-", Some((start, _))) if token == previous => {
                    self.write(token);
                    *start = length + 1;
                }
                // Between two sets, a single sign is an operator too. Unlike a double one, it takes
                // only the next set, so it gets brackets of its own.
                ("&" | "-", Some((start, is_pending)))
                    if follows_set && self.rest.starts_with('[') =>
                {
                    self.out.source.insert(*start, '[');
                    self.write(&token.repeat(2));
                    *is_pending = true;
                }
                ("^", Some((start, _))) if previous == "[" => {
                    self.write(token);
                    *start += 1;
                }
                _ => {
                    if token.starts_with('[') {
                        open.push((length + 1 + usize::from(token.contains('^')), false));
                    } else if token == "]" {
                        open.pop();
                    }
                    self.write(escape(token));
                }
            }
            follows_set = token == "]" || class.is_some();
            if follows_set && open.last_mut().is_some_and(|(_, it)| std::mem::take(it)) {
                self.write("]");
            }
            follows_set |= token.starts_with(r"\p") || token.starts_with(r"\P");
            previous = token;
            next = if open.is_empty() { None } else { self.token_in_set() };
            self.count(next.unwrap_or_default(), previous == "-")?;
            // To ignore case in a set, the compiler visits each of its characters.
            self.out.large_classes += usize::from(matches!(next, Some(r"\D" | r"\S")));
        }
        Ok(())
    }

    /// In a set, a brace is a plain character.
    fn token_in_set(&mut self) -> Option<&'a str> {
        let Some(rest) = self.rest.strip_prefix('{') else { return self.token() };
        self.rest = rest;
        Some("{")
    }
}

pub(super) fn is_break(character: char) -> bool {
    matches!(character, '\n' | '\r') || RARE_BREAKS.contains(&character)
}

fn is_quantifier(token: &str) -> bool {
    token.starts_with(['*', '+', '?', '{'])
}

/// The character that a token outside of a set stands for, if it is a literal.
fn literal(token: &str) -> Option<char> {
    let mut characters = token.chars();
    match (characters.next()?, characters.next()) {
        ('\\', Some('x' | 'u' | 'U')) => {
            let digits = characters.as_str().trim_matches(['{', '}']);
            char::from_u32(u32::from_str_radix(digits, 16).ok()?)
        }
        ('\\', escaped) => escaped.filter(|character| !character.is_ascii_alphanumeric()),
        (character, None) if !"()[{|^$.*+?".contains(character) => Some(character),
        _ => None,
    }
}

fn escape(token: &str) -> &str {
    ESCAPES.iter().find(|(icu, _)| *icu == token).map_or(token, |(_, replacement)| replacement)
}

/// The set that a token such as `[:alpha:]` or `[:^alpha:]` stands for.
fn class(token: &str) -> Option<String> {
    let name = token.strip_prefix("[:")?.strip_suffix(":]")?;
    let (negation, name) = name.strip_prefix('^').map_or(("", name), |name| ("^", name));
    Some(match CLASSES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        Some((_, members)) => format!("[{negation}{members}]"),
        None => format!(r"[{negation}\p{{{name}}}]"),
    })
}

/// The bytes of the first token: a character, an escape, a count in braces, a class, or a bracket
/// that a plain `]` follows.
fn length(pattern: &str) -> usize {
    let with_digits =
        |most| 2 + pattern.bytes().skip(2).take(most).take_while(u8::is_ascii_hexdigit).count();
    match pattern.as_bytes() {
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => pattern.find('}').map_or(3, |end| end + 1),
        [b'{', ..] => pattern.find('}').map_or(1, |end| end + 1),
        [b'\\', b'x', ..] => with_digits(2),
        [b'\\', b'u', ..] => with_digits(4),
        [b'\\', b'U', ..] => with_digits(8),
        [b'\\', b'p' | b'P', _, ..] => pattern.ceil_char_boundary(3),
        [b'\\', _, ..] => pattern.ceil_char_boundary(2),
        [b'[', b':', name @ ..] => match name.iter().position(|&byte| byte == b':') {
            Some(end @ 1..) if name[end..].starts_with(b":]") && !name[..end].contains(&b']') => {
                end + 4
            }
            _ => 1,
        },
        [b'[', b']', ..] => 2,
        [b'[', b'^', b']', ..] => 3,
        [] => 0,
        _ => pattern.ceil_char_boundary(1),
    }
}
