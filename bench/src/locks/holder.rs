//! A holder in a process of its own, so that it can be stopped as a whole: `underpin-bench lock-holder`.
//!
//! It takes the lock and looks whether it has it still, as a careful program does before it writes. Between
//! that look and its write it is stopped.

use super::lock_servers::Kind;
use lock::Settings;
use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

/// A running holder; it ends with this.
pub struct Holder {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Holder {
    /// Starts one, and waits until it is about to write: with its fence, if there is one.
    pub fn start(
        kind: Kind,
        at: &[SocketAddr],
        name: &str,
        lease: Duration,
    ) -> io::Result<(Holder, Option<u64>)> {
        let at: Vec<String> = at.iter().map(ToString::to_string).collect();
        let lease = lease.as_millis().to_string();
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["lock-holder", kind.name(), &at.join(","), name, &lease]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let missing = || io::Error::other("a pipe of the holder");
        let input = child.stdin.take().ok_or_else(missing)?;
        let output = BufReader::new(child.stdout.take().ok_or_else(missing)?);
        let mut holder = Holder { child, input, output };
        let said = holder.line()?;
        let fence = said.strip_prefix("has it ");
        let fence = fence.ok_or_else(|| io::Error::other(format!("the holder said {said:?}")))?;
        Ok((holder, fence.parse().ok()))
    }

    /// SIGSTOP or SIGCONT.
    pub fn signal(&self, name: &str) -> io::Result<()> {
        let kill = format!("kill -{name} {}", self.child.id());
        let status = Command::new("sh").args(["-c", &kill]).status()?;
        if status.success() { Ok(()) } else { Err(io::Error::other(format!("{kill} failed"))) }
    }

    /// Lets it write, and says whether it would know better if it looked once more.
    pub fn go_on(&mut self) -> io::Result<bool> {
        self.input.write_all(b"\n")?;
        match self.line()?.as_str() {
            "writes; it has lost the lock" => Ok(true),
            "writes; it has the lock" => Ok(false),
            said => Err(io::Error::other(format!("the holder said {said:?}"))),
        }
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// What the process does.
pub fn hold(words: &[String]) -> io::Result<()> {
    let wrong = || io::Error::other("lock-holder KIND ADDRESS,… NAME LEASE_MS: only for `locks`");
    let [kind, at, name, lease] = words else { return Err(wrong()) };
    let kind = Kind::named(kind).ok_or_else(wrong)?;
    let at: Result<Vec<SocketAddr>, _> = at.split(',').map(str::parse).collect();
    let lease = Duration::from_millis(lease.parse().map_err(|_| wrong())?);
    let settings = Settings { lease, ..Settings::default() };
    let mut lock = kind.lock(&at.map_err(|_| wrong())?, name, settings);
    if !lock.acquire(lease * 5).map_err(io::Error::other)? || lock.remaining().is_zero() {
        return Err(io::Error::other("the lock is not to be had"));
    }
    println!("has it {}", lock.fence().map_or("without a fence".into(), |fence| fence.to_string()));
    // Here it is stopped.
    io::stdin().read_line(&mut String::new())?;
    let knows = lock.remaining().is_zero();
    println!("writes; it has {}", if knows { "lost the lock" } else { "the lock" });
    Ok(())
}
