//! A backtracking matcher, for the two things in which the `regex` crate differs from ICU.
//!
//! - In ICU, a round of a loop may match nothing. That round sets its groups and ends the loop, so
//!   `(a*)*` captures the empty text after `aa`. The `regex` crate discards such a round.
//! - ICU's `\b` looks through combining marks and format characters, such as the soft hyphen.
//!
//! Backtracking can take exponential time, so a search fails after too many steps, as in MySQL.

use crate::work::{Meter, spend};
use crate::{Error, Result};
use regex::Regex;
use regex_syntax::hir::{Class, ClassUnicode, Hir, HirKind, Look, Repetition};
use std::sync::LazyLock;

/// The steps that the searches in one text may take, and how many more for each of its bytes.
const STEPS_MAX: usize = 4 << 20;
const STEPS_PER_BYTE: usize = 64;
const STACK_MAX: usize = 1 << 20;

static TRANSPARENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"[\p{Grapheme_Extend}\p{Cf}]").expect("the pattern is valid"));

/// The offsets at which each group begins and ends, followed by those of the loops' current rounds.
pub(super) type Slots = Vec<Option<usize>>;

#[derive(Debug, Default)]
pub(super) struct Program {
    code: Vec<Instruction>,
    slot_count: usize,
}

#[derive(Debug)]
enum Instruction {
    Literal(Box<[u8]>),
    Class(ClassUnicode),
    Look(Look),
    /// Stores the offset in a slot.
    Save(usize),
    /// Goes on at the first address, and at the second if that fails.
    Fork(usize, usize),
    Jump(usize),
    /// Goes to `exit` if the offset is still the one in `slot`.
    LeaveIfEmpty {
        slot: usize,
        exit: usize,
    },
}

/// What a failure goes back to.
enum Undo {
    Resume { address: usize, offset: usize },
    Restore { slot: usize, value: Option<usize> },
}

/// The searches in one text.
pub(super) struct Search<'a> {
    program: &'a Program,
    text: &'a str,
    steps_left: usize,
}

/// Whether the pattern repeats without limit something that can be empty.
pub(super) fn has_empty_loop(pattern: &Hir) -> bool {
    let is_empty_loop = |it: &Repetition| it.max.is_none() && may_be_empty(&it.sub);
    matches!(pattern.kind(), HirKind::Repetition(it) if is_empty_loop(it))
        || pattern.kind().subs().iter().any(has_empty_loop)
}

/// Whether the text has a character that `\b` looks through.
pub(super) fn has_transparent(text: &str) -> bool {
    !text.is_ascii() && TRANSPARENT.is_match(text)
}

impl Program {
    /// `group_count` includes the whole match.
    pub fn new(pattern: &Hir, group_count: usize) -> Program {
        let mut program = Program { code: vec![Instruction::Save(0)], slot_count: 2 * group_count };
        program.compile(pattern);
        program.code.push(Instruction::Save(1));
        program
    }

    pub fn search<'a>(&'a self, text: &'a str) -> Search<'a> {
        Search { program: self, text, steps_left: STEPS_MAX + STEPS_PER_BYTE * text.len() }
    }

    fn compile(&mut self, pattern: &Hir) {
        match pattern.kind() {
            HirKind::Empty => {}
            HirKind::Literal(literal) => self.code.push(Instruction::Literal(literal.0.clone())),
            HirKind::Class(Class::Unicode(set)) => self.code.push(Instruction::Class(set.clone())),
            HirKind::Class(Class::Bytes(set)) => {
                let set = set.to_unicode_class().unwrap_or_else(ClassUnicode::empty);
                self.code.push(Instruction::Class(set));
            }
            HirKind::Look(look) => self.code.push(Instruction::Look(*look)),
            HirKind::Capture(group) => {
                self.code.push(Instruction::Save(2 * group.index as usize));
                self.compile(&group.sub);
                self.code.push(Instruction::Save(2 * group.index as usize + 1));
            }
            HirKind::Concat(parts) => parts.iter().for_each(|part| self.compile(part)),
            HirKind::Alternation(choices) => self.alternation(choices),
            HirKind::Repetition(repetition) => self.repetition(repetition),
        }
    }

    fn alternation(&mut self, choices: &[Hir]) {
        let Some((last, others)) = choices.split_last() else { return };
        let mut jumps = Vec::new();
        for choice in others {
            let fork = self.reserve();
            self.compile(choice);
            jumps.push(self.reserve());
            self.code[fork] = Instruction::Fork(fork + 1, self.code.len());
        }
        self.compile(last);
        for jump in jumps {
            self.code[jump] = Instruction::Jump(self.code.len());
        }
    }

    fn repetition(&mut self, Repetition { min, max, greedy, sub }: &Repetition) {
        let fork = |round, exit| match greedy {
            true => Instruction::Fork(round, exit),
            false => Instruction::Fork(exit, round),
        };
        let mut optional = Vec::new();
        // The last round of an endless repetition is the body of its loop.
        let rounds = max.unwrap_or((*min).max(1));
        for round in 0..rounds {
            optional.extend((round >= *min).then(|| self.reserve()));
            if max.is_some() || round + 1 < rounds {
                self.compile(sub);
                continue;
            }
            let (start, slot) = (self.code.len(), self.slot_count);
            self.slot_count += 1;
            self.code.push(Instruction::Save(slot));
            self.compile(sub);
            let exit = self.code.len() + 2;
            self.code.extend([Instruction::LeaveIfEmpty { slot, exit }, fork(start, exit)]);
        }
        for address in optional {
            self.code[address] = fork(address + 1, self.code.len());
        }
    }

    /// Makes room for an instruction whose target is not known yet.
    fn reserve(&mut self) -> usize {
        self.code.push(Instruction::Jump(0));
        self.code.len() - 1
    }
}

impl Search<'_> {
    /// The first match that begins at the offset `start` or later.
    pub fn find(&mut self, start: usize) -> Result<Option<Slots>> {
        let (text, mut slots) = (self.text, vec![None; self.program.slot_count]);
        let (mut stack, meter) = (Vec::new(), Meter::default());
        spend(slots.len())?;
        for offset in (start..=text.len()).filter(|&offset| text.is_char_boundary(offset)) {
            stack.push(Undo::Resume { address: 0, offset });
            while let Some(undo) = stack.pop() {
                match undo {
                    Undo::Restore { slot, value } => slots[slot] = value,
                    Undo::Resume { address, offset } => {
                        if self.run(address, offset, &mut slots, &mut stack, &meter)? {
                            return Ok(Some(slots));
                        }
                    }
                }
            }
        }
        Ok(None)
    }

    /// Follows one path through the program, and returns whether it has reached the end.
    fn run(
        &mut self,
        mut address: usize,
        mut offset: usize,
        slots: &mut Slots,
        stack: &mut Vec<Undo>,
        meter: &Meter,
    ) -> Result<bool> {
        while let Some(instruction) = self.program.code.get(address) {
            self.spend(if let Instruction::Literal(it) = instruction {
                1 + it.len() / 64
            } else {
                1
            })?;
            meter.hold(size_of_val(&stack[..]))?;
            if stack.len() > STACK_MAX {
                return Err(Error::new(
                    3698,
                    "Overflow in the regular expression backtrack stack.",
                ));
            }
            address += 1;
            let rest = &self.text[offset..];
            match instruction {
                Instruction::Literal(bytes) if rest.as_bytes().starts_with(bytes) => {
                    offset += bytes.len();
                }
                Instruction::Class(set)
                    if let Some(next) = rest.chars().next().filter(|&it| contains(set, it)) =>
                {
                    offset += next.len_utf8();
                }
                Instruction::Look(look) if self.holds(*look, offset)? => {}
                Instruction::Literal(_) | Instruction::Class(_) | Instruction::Look(_) => {
                    return Ok(false);
                }
                &Instruction::Save(slot) => {
                    stack.push(Undo::Restore { slot, value: slots[slot].replace(offset) });
                }
                &Instruction::Fork(first, second) => {
                    stack.push(Undo::Resume { address: second, offset });
                    address = first;
                }
                &Instruction::Jump(target) => address = target,
                &Instruction::LeaveIfEmpty { slot, exit } => {
                    address = if slots[slot] == Some(offset) { exit } else { address };
                }
            }
        }
        Ok(true)
    }

    fn spend(&mut self, steps: usize) -> Result<()> {
        let timeout = || Error::new(3699, "Timeout exceeded in regular expression match.");
        self.steps_left = self.steps_left.checked_sub(steps).ok_or_else(timeout)?;
        spend(10 * steps)
    }

    fn holds(&mut self, look: Look, offset: usize) -> Result<bool> {
        let (before, after) = self.text.split_at(offset);
        let splits_break = before.ends_with('\r') && after.starts_with('\n');
        Ok(match look {
            Look::Start => before.is_empty(),
            Look::End => after.is_empty(),
            Look::StartLF => before.is_empty() || before.ends_with('\n'),
            Look::EndLF => after.is_empty() || after.starts_with('\n'),
            Look::StartCRLF => before.is_empty() || before.ends_with(['\r', '\n']) && !splits_break,
            Look::EndCRLF => after.is_empty() || after.starts_with(['\r', '\n']) && !splits_break,
            Look::WordUnicode => self.is_word_boundary(before, after)?,
            Look::WordUnicodeNegate => !self.is_word_boundary(before, after)?,
            _ => return Err(Error::unsupported("this assertion in a regular expression")),
        })
    }

    fn is_word_boundary(&mut self, before: &str, after: &str) -> Result<bool> {
        let is_transparent = |it: char| has_transparent(it.encode_utf8(&mut [0; 4]));
        if after.starts_with(is_transparent) {
            return Ok(false);
        }
        let visible = before.trim_end_matches(is_transparent);
        self.spend(before.len() - visible.len())?;
        let is_word = regex_syntax::is_word_character;
        Ok(visible.ends_with(is_word) != after.starts_with(is_word))
    }
}

fn may_be_empty(pattern: &Hir) -> bool {
    // The length is unknown if a part of the pattern can never match.
    pattern.properties().minimum_len().is_none_or(|length| length == 0)
}

fn contains(set: &ClassUnicode, character: char) -> bool {
    let at = set.ranges().partition_point(|range| range.end() < character);
    set.ranges().get(at).is_some_and(|range| range.start() <= character)
}
