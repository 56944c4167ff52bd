//! What a rule reads, and what it reports.

/// A rule that the repository breaks: where, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// A file, with its line where there is one.
    pub place: String,
    /// What is wrong and what to do about it.
    pub message: String,
}

impl Problem {
    /// A problem in a file as a whole.
    pub fn in_file(path: &str, message: impl Into<String>) -> Problem {
        Problem { place: path.to_string(), message: message.into() }
    }

    /// A problem in one line, counted from 1.
    pub fn in_line(path: &str, line: usize, message: impl Into<String>) -> Problem {
        Problem { place: format!("{path}:{line}"), message: message.into() }
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

/// A text file of the repository, with its path from the root.
#[derive(Clone, Debug)]
pub struct Source {
    /// From the root, with `/`.
    pub path: String,
    /// Its text.
    pub text: String,
}

impl Source {
    /// A file that a test makes up.
    pub fn new(path: &str, text: &str) -> Source {
        Source { path: path.to_string(), text: text.to_string() }
    }

    /// Whether it is Rust.
    pub fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }
}

/// Whether `paths` hold the file or folder `path`.
pub fn has(paths: &[String], path: &str) -> bool {
    let path = path.trim_end_matches('/');
    paths.iter().any(|known| {
        known.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    })
}
