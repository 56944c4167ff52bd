//! Reads as much of the POSIX shell's grammar as it takes to find the pipes whose exit codes count.
//!
//! A pipe's code counts if it can become that of the command: the pipe is the last one, or `&&` leads
//! from it to the last one, or `|| exit` follows it. The same holds inside every part of a command
//! whose own code counts: a group, a branch, the body of a loop, a substitution and a function that
//! it calls. After `set -e`, it counts for every pipe that is not tested.

use std::mem::{replace, take};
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

/// All stages but the last of the pipes whose exit codes count. A syntax error and syntax that
/// shells disagree on give `None`.
pub fn early_stages(command: &str) -> Option<Vec<Stage<'_>>> {
    let mut scanner = Scanner { text: command, ..Scanner::default() };
    let (mut left, mut stages) = (scanner.list("")?.counted, Vec::new());
    while let Some(counted) = left.pop() {
        match counted {
            Counted::Early(stage) => stages.push(stage),
            Counted::Unreadable => return None,
            Counted::Call(name) => {
                let may_be_any = name == "eval" || name.contains(['$', '"', '\'', '\\']);
                let called = |(known, _): &mut (&str, _)| may_be_any || *known == name;
                left.extend(scanner.functions.extract_if(.., called).flat_map(|it| it.1.counted));
            }
        }
    }
    Some(stages)
}

#[derive(Default)]
struct Scanner<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// Whether `set -e` is in effect.
    exits_on_error: bool,
    /// The names and bodies of the functions so far.
    functions: Vec<(&'a str, List<'a>)>,
    /// What counts in the substitutions of the last tokens, if their command does.
    substituted: Vec<Counted<'a>>,
    /// The here-documents that begin after this line, each with its operator and its delimiter.
    documents: Vec<(&'a str, &'a str)>,
}

/// Something whose exit code counts.
enum Counted<'a> {
    /// A stage before the last one of its pipe.
    Early(Stage<'a>),
    /// A program, which may be a function.
    Call(&'a str),
    /// Commands that may have a pipe.
    Unreadable,
}

/// Commands up to the end of the text or of a compound command.
#[derive(Default)]
struct List<'a> {
    /// See [`Stage::program`].
    program: &'a str,
    /// What counts if the list's own exit code does.
    counted: Vec<Counted<'a>>,
}

/// The last pipe of a list, as far as it has been read.
#[derive(Default)]
struct Pipe<'a> {
    stages: Vec<Stage<'a>>,
    /// What counts inside its stages, and in the pipes that `&&` puts before it.
    related: Vec<Counted<'a>>,
    /// What would count in the pipe that `||` puts before it.
    tested: Vec<Counted<'a>>,
    /// Whether a separator has followed it.
    is_complete: bool,
    /// Whether it follows `!` or precedes `&`.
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

    fn beginning_at(text: Range<usize>) -> Pipe<'a> {
        Pipe { stages: vec![Stage { text, position: 1, program: "" }], ..Pipe::default() }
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
        self.related.extend(self.stages.into_iter().map(Counted::Early));
        List { program, counted: self.related }
    }
}

impl<'a> Scanner<'a> {
    /// Reads commands up to and including the token `end`, which is empty at the end of the text.
    fn list(&mut self, end: &str) -> Option<List<'a>> {
        let (exits_on_error, substituted) = (self.exits_on_error, take(&mut self.substituted));
        let list = self.nested(|scanner| scanner.commands(end));
        self.substituted = substituted;
        if end == ")" {
            // A subshell's options end with it.
            self.exits_on_error = exits_on_error;
        }
        list
    }

    fn commands(&mut self, end: &str) -> Option<List<'a>> {
        let (mut pipe, mut counted, mut tested) = (Pipe::none(), Vec::new(), Vec::new());
        let (mut expects_program, mut follows_bar, mut guard) = (true, false, None);
        let mut follows_and = false;
        loop {
            let token = self.token()?;
            let is_last = token == end && (expects_program || matches!(end, "" | ")"))
                || token == ";;" && end == "esac";
            if is_last || matches!(token, "\n" | ";" | "&&" | "||") && !follows_bar {
                pipe.related.append(&mut self.substituted);
                if pipe.stages.last().is_some_and(|last| self.gives_up(last.program)) {
                    counted.append(&mut pipe.tested);
                }
            }
            if is_last {
                let mut list = pipe.finish(end);
                list.counted.append(&mut counted);
                // `case` reads its own end.
                self.at -= if token == "esac" { token.len() } else { 0 };
                return Some(list);
            }
            match token {
                "" | ")" | ";;" | "&>" | "|&" => return None,
                "\n" if follows_bar => continue,
                "&&" => (pipe.is_complete, follows_and, guard) = (true, true, pipe.next_guard()),
                "\n" | ";" => pipe.is_complete = true,
                "&" => (pipe.is_complete, pipe.is_ignored) = (true, true),
                "||" => tested = replace(&mut pipe, Pipe::none()).finish("").counted,
                // They end a condition.
                "do" | "then" if expects_program => pipe = Pipe::none(),
                "elif" | "else" if expects_program => {
                    counted.extend(replace(&mut pipe, Pipe::none()).finish("").counted);
                }
                // A backslash and a newline have split `||`.
                "|" if follows_bar => return None,
                "|" => {
                    pipe.stages.last_mut()?.text.end = self.at - 1;
                    let position = pipe.stages.len() + 1;
                    pipe.stages.push(Stage { text: self.at..self.at, position, program: "" });
                }
                _ => {
                    if pipe.is_complete {
                        let mut related = pipe.finish("").counted;
                        if !take(&mut follows_and) {
                            counted.extend(related.drain(..).filter(|_| self.exits_on_error));
                        }
                        pipe = Pipe::beginning_at(self.at - token.len()..self.at);
                        (pipe.related, pipe.tested) = (related, take(&mut tested));
                        (pipe.is_ignored, pipe.guard) = (token == "!", guard.take());
                    }
                    expects_program = self.element(token, expects_program, &mut pipe)?;
                    pipe.related.append(&mut self.substituted);
                    follows_bar = false;
                    continue;
                }
            }
            (expects_program, follows_bar) = (true, token == "|");
        }
    }

    /// Whether a program after `||` passes the failure on.
    fn gives_up(&self, program: &str) -> bool {
        let function = self.functions.iter().rfind(|(name, _)| *name == program);
        matches!(function.map_or(program, |(_, body)| body.program), "exit" | "false" | "return")
    }

    /// Reads the word, redirection or compound command that begins with `token`. Returns whether
    /// the name of a program or a reserved word may follow.
    fn element(&mut self, token: &'a str, is_first: bool, pipe: &mut Pipe<'a>) -> Option<bool> {
        let program = &mut pipe.stages.last_mut()?.program;
        let mut inner = match token {
            "(" if !is_first => {
                // The name was taken for a call.
                pipe.related.pop();
                return self.function(take(program));
            }
            "(" => self.list(")")?,
            "<" | ">" | ">>" | ">|" | "<>" | "<&" | ">&" | "<<" | "<<-" => {
                let target = self.token().filter(|target| !matches!(*target, "(" | "<"))?;
                self.documents.extend(token.starts_with("<<").then_some((token, target)));
                return Some(is_first);
            }
            _ if !is_first => {
                match (*program, token.strip_prefix(['-', '+'])) {
                    ("set", Some(options)) if options.contains('e') || self.next_is("errexit") => {
                        self.exits_on_error = token.starts_with('-');
                    }
                    ("exit" | "return", _) if token == "0" => *program = "true",
                    _ => {}
                }
                return Some(false);
            }
            "{" => self.list("}")?,
            "if" => self.list("fi")?,
            "case" => self.branches()?,
            "for" => self.words_of_for().and_then(|()| self.list("done"))?,
            "until" | "while" => self.list("done")?,
            "!" => return Some(true),
            "[[" => {
                while self.token().filter(|token| !token.is_empty())? != "]]" {}
                *program = "[";
                return Some(true);
            }
            "}" | "coproc" | "done" | "esac" | "fi" | "function" | "select" => return None,
            "command" | "env" | "exec" => return Some(true),
            // An assignment, or the descriptor of a redirection.
            _ if token.contains('=') || token.parse::<u8>().is_ok() => return Some(true),
            _ => {
                *program = token;
                pipe.related.push(Counted::Call(token));
                return Some(false);
            }
        };
        *program = inner.program;
        pipe.related.append(&mut inner.counted);
        Some(true)
    }

    /// Reads what follows `NAME(`.
    fn function(&mut self, name: &'a str) -> Option<bool> {
        self.token().filter(|token| *token == ")")?;
        let first = self.token_after_newlines()?;
        // It may be called after `set -e`.
        let before = self.exits_on_error;
        self.exits_on_error |= self.text.contains("set -e");
        let mut body = Pipe::beginning_at(self.at..self.at);
        let expects_program = self.nested(|scanner| scanner.element(first, true, &mut body))?;
        self.exits_on_error = before;
        self.functions.push((name, body.finish("")));
        Some(expects_program)
    }

    /// Reads what follows `case`.
    fn branches(&mut self) -> Option<List<'a>> {
        self.token()?;
        self.token_after_newlines().filter(|token| *token == "in")?;
        let mut all = List::default();
        while self.token_after_newlines()? != "esac" {
            while self.token().filter(|token| !token.is_empty())? != ")" {}
            let mut branch = self.list("esac")?;
            all.program = branch.program;
            all.counted.append(&mut branch.counted);
        }
        Some(all)
    }

    /// Reads what follows `for`, up to and including `do`.
    fn words_of_for(&mut self) -> Option<()> {
        self.token().filter(|name| *name != "(")?;
        let mut token = self.token_after_newlines()?;
        if token != "do" {
            while !matches!(token, "" | "\n" | ";") {
                token = self.token()?;
            }
            token = self.token_after_newlines()?;
        }
        (token == "do").then_some(())
    }

    fn next_is(&self, word: &str) -> bool {
        self.rest().trim_ascii_start().starts_with(word.as_bytes())
    }

    fn token_after_newlines(&mut self) -> Option<&'a str> {
        std::iter::from_fn(|| self.token()).find(|token| *token != "\n")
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
            [b'<', b'<', b'-', ..] => self.at += 3,
            [b'\n', ..] => {
                self.at += 1;
                return self.skip_documents().map(|()| "\n");
            }
            [b';', b';', ..]
            | [b'&', b'&' | b'>', ..]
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

    fn skip_documents(&mut self) -> Option<()> {
        for (operator, word) in take(&mut self.documents) {
            let delimiter = word.replace(['"', '\'', '\\'], "");
            while let Some(line) = self.text.get(self.at..)?.split_inclusive('\n').next() {
                let text = line.strip_suffix('\n').unwrap_or(line);
                let text = if operator == "<<-" { text.trim_start_matches('\t') } else { text };
                if text == delimiter {
                    self.at += line.len();
                    break;
                }
                while let [byte, ..] = *self.rest() {
                    match byte {
                        b'$' | b'`' | b'\\' if delimiter == word => self.skip_part(true)?,
                        _ => self.at += 1,
                    }
                    if byte == b'\n' {
                        break;
                    }
                }
            }
        }
        Some(())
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
                let mut inner = self.list(")")?;
                self.substituted.append(&mut inner.counted);
            }
            [b'`', ..] => self.skip_backquotes()?,
            _ => self.at += 1,
        }
        Some(())
    }

    fn skip_backquotes(&mut self) -> Option<()> {
        let start = self.at + 1;
        self.at = start;
        while *self.rest().first()? != b'`' {
            self.at += if self.rest()[0] == b'\\' { 2 } else { 1 };
        }
        let (whole, end) = (self.text, self.at);
        let inner = &whole[start..end];
        // The shell removes these backslashes before it reads the commands, and what follows them
        // could then begin or end a command.
        let escapes = [r"\`", "\\\"", r"\$(", r"\${", r"\\"];
        if inner.contains('|') && escapes.iter().any(|it| inner.contains(it)) {
            self.substituted.push(Counted::Unreadable);
        } else if inner.contains('|') {
            (self.text, self.at) = (&whole[..end], start);
            let mut list = self.list("")?;
            self.substituted.append(&mut list.counted);
        }
        (self.text, self.at) = (whole, end + 1);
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
