//! Runs this program under callgrind and reads what that found.
//!
//! The format is the one of <https://valgrind.org/docs/manual/cl-format.html>, without compression:
//! `fn=` names the function that the following lines of costs are of, `cfn=` one that it calls, and
//! the line behind `calls=` says what was done inside that call.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

/// Where instructions went.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// All of them.
    pub total: u64,
    own: BTreeMap<String, u64>,
    /// With what they called, by callee.
    inside: BTreeMap<String, u64>,
}

/// Counts one case.
pub fn run(case: &str) -> Result<Profile, String> {
    let me = std::env::current_exe().map_err(|error| format!("this program's path: {error}"))?;
    let out = me.with_file_name(format!("counts-{case}.callgrind"));
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--toggle-collect=*counted*"]);
    valgrind.args(["--compress-strings=no", "--compress-pos=no"]);
    valgrind.arg(format!("--callgrind-out-file={}", out.display()));
    valgrind.arg(&me).args(["--run", case]).stdout(Stdio::null());
    let done = valgrind.output().map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => {
            "valgrind is not installed: apt-get install valgrind".into()
        }
        _ => format!("{valgrind:?}: {error}"),
    })?;
    if !done.status.success() {
        return Err(format!("{valgrind:?}: {}", String::from_utf8_lossy(&done.stderr)));
    }
    read(&out)
}

fn read(path: &Path) -> Result<Profile, String> {
    let text = std::fs::read_to_string(path);
    let profile = Profile::parse(&text.map_err(|error| format!("{}: {error}", path.display()))?);
    match profile.total {
        0 => Err(format!("{}: nothing was counted", path.display())),
        _ => Ok(profile),
    }
}

impl Profile {
    fn parse(text: &str) -> Profile {
        let mut profile = Profile::default();
        let (mut function, mut callee) = (String::new(), None::<String>);
        let mut in_call = false;
        for line in text.lines() {
            if let Some(name) = line.strip_prefix("fn=") {
                function = name.into();
            } else if let Some(name) = line.strip_prefix("cfn=") {
                callee = Some(name.into());
            } else if line.starts_with("calls=") {
                in_call = true;
            } else if line.starts_with(|first: char| first.is_ascii_digit()) {
                let cost = line.split_whitespace().nth(1).and_then(|cost| cost.parse().ok());
                let cost: u64 = cost.unwrap_or(0);
                if std::mem::take(&mut in_call) {
                    *profile.inside.entry(callee.take().unwrap_or_default()).or_default() += cost;
                } else {
                    *profile.own.entry(function.clone()).or_default() += cost;
                    profile.total += cost;
                }
            }
        }
        profile
    }

    /// Instructions in the functions whose names contain this, and in what they called.
    pub fn inside(&self, name: &str) -> u64 {
        self.inside.iter().filter(|(known, _)| known.contains(name)).map(|(_, cost)| cost).sum()
    }

    /// The functions that took most by themselves.
    pub fn most(&self, functions: usize) -> Vec<(&str, u64)> {
        let mut all: Vec<(&str, u64)> = self.own.iter().map(|(n, cost)| (&n[..], *cost)).collect();
        all.sort_by_key(|(_, cost)| std::cmp::Reverse(*cost));
        all.truncate(functions);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_function_does_is_told_from_what_it_calls() {
        let text = "events: Ir\n\nfn=a\n3 10\n4 5\ncfn=b\ncalls=2 7\n5 60\n6 1\n\nfn=b\n7 60\n";
        let profile = Profile::parse(text);
        assert_eq!((profile.total, profile.inside("b"), profile.inside("a")), (76, 60, 0));
        assert_eq!(profile.most(1), [("b", 60)]);
    }
}
