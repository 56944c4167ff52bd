//! Reads as much of the POSIX shell's grammar as it takes to find the pipes whose exit codes count.
//!
//! A pipe's code counts if it can become that of the command: the pipe is the last one, or `&&` leads
//! from it to the last one. The same holds inside a group, a branch or the body of a loop whose own
//! code counts. After `set -e`, it counts for every pipe that is not tested.

use std::ops::Range;

/// How deeply quotes, substitutions and compound commands may be nested.
const DEPTH_MAX: usize = 100;

/// Programs whose exit code 1 is an answer and no failure.
const TESTS: [&str; 9] = ["[", "cmp", "diff", "egrep", "fgrep", "grep", "rg", "test", "zgrep"];

/// One of the commands that `|` connects.
pub struct Stage<'a> {
    /// Where it stands in the whole command.
    pub text: Range<usize>,
    /// Its number in its pipe, from 1.
    pub position: usize,
    /// The name of the last program in it, as it is written. If it is a loop that ends with
    /// `test && echo`, this is the test.
    pub program: &'a str,
}

/// Whether the program answers "no" with exit code 1.
pub fn is_test(program: &str) -> bool {
    program.rsplit('/').next().is_some_and(|name| TESTS.contains(&name))
}

/// All stages but the last of the pipes whose exit codes count. A here-document and syntax that
/// shells disagree on give `None`.
pub fn early_stages(command: &str) -> Option<Vec<Stage<'_>>> {
    Some(Scanner { text: command, at: 0, depth: 0, exits_on_error: false }.list("")?.early)
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// Whether `set -e` is in effect.
    exits_on_error: bool,
}

/// Commands up to the end of the text or of a compound command.
#[derive(Default)]
struct List<'a> {
    /// See [`Stage::program`].
    program: &'a str,
    /// The early stages that count if the list's own exit code does.
    early: Vec<Stage<'a>>,
}

/// The last pipe of a list, as far as it has been read.
#[derive(Default)]
struct Pipe<'a> {
    stages: Vec<Stage<'a>>,
    /// The early stages inside its compound commands, and of the pipes that `&&` puts before it.
    related: Vec<Stage<'a>>,
    /// Whether a separator has followed it.
    is_complete: bool,
    /// Whether it follows `!`, precedes `&` or `||`, or defines a function.
    is_ignored: bool,
    /// A test before it in the same chain of `&&`.
    guard: Option<&'a str>,
}

impl<'a> Pipe<'a> {
    /// The test that a pipe after `&&` depends on.
    fn next_guard(&self) -> Option<&'a str> {
        self.stages.last().map(|stage| stage.program).filter(|it| is_test(it)).or(self.guard)
    }

    /// Stands for the pipe before the first one.
    fn none() -> Pipe<'a> {
        Pipe { is_complete: true, ..Pipe::default() }
    }

    /// Ends it. `end` is the token that ends its list, if this is the last pipe there.
    fn finish(mut self, end: &str) -> List<'a> {
        if self.is_ignored {
            return List::default();
        }
        // A loop that filters lines has not failed if it rejects the last one. Any action but
        // printing could exit with 1 too.
        if let ("done", Some(guard), Some(last)) = (end, self.guard, self.stages.last_mut())
            && matches!(last.program, "echo" | "printf")
        {
            last.program = guard;
        }
        let program = self.stages.pop().map_or("", |last| last.program);
        self.related.append(&mut self.stages);
        List { program, early: self.related }
    }
}

impl<'a> Scanner<'a> {
    /// Reads commands up to and including the token `end`, which is empty at the end of the text.
    fn list(&mut self, end: &str) -> Option<List<'a>> {
        let exits_on_error = self.exits_on_error;
        let list = self.nested(|scanner| scanner.commands(end));
        if end == ")" {
            // A subshell's options end with it.
            self.exits_on_error = exits_on_error;
        }
        list
    }

    fn commands(&mut self, end: &str) -> Option<List<'a>> {
        let (mut pipe, mut early) = (Pipe::none(), Vec::new());
        let (mut expects_program, mut follows_bar, mut guard) = (true, false, None);
        // In `case` and `[[`, and in `for x do`, what looks like a stage may be none.
        let (mut follows_and, mut is_understood) = (false, !matches!(end, "esac" | "]]" | "done"));
        loop {
            let token = self.token()?;
            if token == end && (expects_program || matches!(end, "" | ")" | "]]")) {
                let mut list = pipe.finish(end);
                list.early.append(&mut early);
                list.early.retain(|_| is_understood);
                return Some(list);
            }
            match token {
                "" | "<<" | "&>" | "|&" => return None,
                "\n" if follows_bar => continue,
                "&&" => (pipe.is_complete, follows_and, guard) = (true, true, pipe.next_guard()),
                "\n" | ";" => pipe.is_complete = true,
                "&" | "||" => (pipe.is_complete, pipe.is_ignored) = (true, true),
                // They end a condition.
                "do" | "then" if expects_program => {
                    (pipe, is_understood) = (Pipe::none(), is_understood || end == "done");
                }
                "elif" | "else" if expects_program => {
                    early.extend(std::mem::replace(&mut pipe, Pipe::none()).finish("").early);
                }
                // It ends a pattern.
                ")" if end == "esac" => {}
                ")" => return None,
                // A backslash and a newline have split `||`.
                "|" if follows_bar => return None,
                "|" => {
                    pipe.stages.last_mut()?.text.end = self.at - 1;
                    let position = pipe.stages.len() + 1;
                    pipe.stages.push(Stage { text: self.at..self.at, position, program: "" });
                }
                _ => {
                    if pipe.is_complete {
                        let mut related = pipe.finish("").early;
                        if !std::mem::take(&mut follows_and) {
                            early.extend(related.drain(..).filter(|_| self.exits_on_error));
                        }
                        let text = self.at - token.len()..self.at;
                        let stages = vec![Stage { text, position: 1, program: "" }];
                        let (is_ignored, guard) = (token == "!", guard.take());
                        pipe = Pipe { stages, related, is_complete: false, is_ignored, guard };
                    }
                    expects_program = self.element(token, expects_program, &mut pipe)?;
                    follows_bar = false;
                    continue;
                }
            }
            (expects_program, follows_bar) = (true, token == "|");
        }
    }

    /// Reads the word, redirection or compound command that begins with `token`. Returns whether
    /// the name of a program or a reserved word may follow.
    fn element(&mut self, token: &'a str, is_first: bool, pipe: &mut Pipe<'a>) -> Option<bool> {
        let program = &mut pipe.stages.last_mut()?.program;
        let end = match token {
            "(" => {
                pipe.is_ignored |= !is_first;
                ")"
            }
            "<" | ">" | ">>" | ">|" | "<>" | "<&" | ">&" => {
                return self.token().filter(|target| *target != "(").map(|_| is_first);
            }
            _ if !is_first => {
                if *program == "set"
                    && let Some(options) = token.strip_prefix(['-', '+'])
                    && options.contains('e')
                {
                    self.exits_on_error = token.starts_with('-');
                }
                return Some(false);
            }
            "{" => "}",
            "[[" => "]]",
            "if" => "fi",
            "case" => "esac",
            "for" | "until" | "while" => "done",
            "!" => return Some(true),
            "}" | "coproc" | "done" | "esac" | "fi" | "function" | "select" => return None,
            "command" | "env" | "exec" => return Some(true),
            // An assignment, or the descriptor of a redirection.
            _ if token.contains('=') || token.parse::<u8>().is_ok() => return Some(true),
            _ => {
                *program = token;
                return Some(false);
            }
        };
        let mut inner = self.list(end)?;
        *program = inner.program;
        pipe.related.append(&mut inner.early);
        Some(true)
    }

    /// The next operator or word, which is empty at the end of the text.
    fn token(&mut self) -> Option<&'a str> {
        loop {
            match self.rest() {
                [b' ' | b'\t', ..] => self.at += 1,
                [b'\\', b'\n', ..] => self.at += 2,
                rest @ [b'#', ..] => self.at += rest.iter().take_while(|it| **it != b'\n').count(),
                _ => break,
            }
        }
        let (start, is_operator) = (self.at, |byte: &u8| b"\n;&|()<>".contains(byte));
        match self.rest() {
            [b'&', b'&' | b'>', ..]
            | [b'|', b'|' | b'&', ..]
            | [b'<', b'<' | b'>' | b'&', ..]
            | [b'>', b'>' | b'|' | b'&', ..] => self.at += 2,
            [byte, ..] if is_operator(byte) => self.at += 1,
            _ => {
                while self.rest().first().is_some_and(|it| !is_operator(it) && !b" \t".contains(it))
                {
                    self.skip_part(false)?;
                }
            }
        }
        self.text.get(start..self.at)
    }

    /// Skips one byte of a word, or a whole quotation or substitution.
    fn skip_part(&mut self, is_quoted: bool) -> Option<()> {
        match self.rest() {
            [] | [b'\\'] => return None,
            [b'\\', _, ..] => self.at += 2,
            [b'$', b'\'', rest @ ..] if !is_quoted => {
                // Only some shells let a backslash escape the end of this quotation.
                let length = rest.iter().position(|byte| *byte == b'\'')?;
                self.at += (!rest[..length].ends_with(b"\\")).then_some(length + 3)?;
            }
            [b'\'', rest @ ..] if !is_quoted => {
                self.at += rest.iter().position(|byte| *byte == b'\'')? + 2;
            }
            [b'"', ..] => self.skip_until(1, b'"', true)?,
            [b'$', b'{', ..] => self.skip_until(2, b'}', is_quoted)?,
            [b'$', b'(', b'(', ..] => self.skip_arithmetic()?,
            [b'$', b'(', ..] => {
                self.at += 2;
                self.list(")")?;
            }
            [b'`', ..] => {
                self.at += 1;
                while *self.rest().first()? != b'`' {
                    self.at += if self.rest()[0] == b'\\' { 2 } else { 1 };
                }
                self.at += 1;
            }
            _ => self.at += 1,
        }
        Some(())
    }

    fn skip_until(&mut self, opening_bytes: usize, end: u8, is_quoted: bool) -> Option<()> {
        self.at += opening_bytes;
        while *self.rest().first()? != end {
            self.nested(|scanner| scanner.skip_part(is_quoted))?;
        }
        self.at += 1;
        Some(())
    }

    fn skip_arithmetic(&mut self) -> Option<()> {
        let mut open = 2;
        self.at += 3;
        while open > 0 {
            match self.rest().first()? {
                b'(' => open += 1,
                b')' => open -= 1,
                _ => {}
            }
            self.nested(|scanner| scanner.skip_part(false))?;
        }
        Some(())
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        self.depth += 1;
        let found = if self.depth <= DEPTH_MAX { read(self) } else { None };
        self.depth -= 1;
        found
    }

    fn rest(&self) -> &'a [u8] {
        self.text.as_bytes().get(self.at..).unwrap_or_default()
    }
}
