//! The `nft` process that owns our tables.
//!
//! It says nothing when it has taken rules. So behind them we ask it to read a file that does not exist:
//! its complaint about that one is the end of all that it had to say about the rules.

use std::io::{Error, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, ChildStdin, Command};

/// After so long without an answer the process is given up.
const PATIENCE: Duration = Duration::from_secs(60);

/// A running `nft -i`.
#[derive(Debug)]
pub struct Nft {
    /// Ends when this is dropped, and its tables with it.
    child: Child,
    input: ChildStdin,
    errors: Lines<BufReader<ChildStderr>>,
    /// A folder that nobody else can write to, for rules longer than the program's line.
    folder: PathBuf,
}

impl Nft {
    /// One without tables.
    pub fn start() -> Result<Nft, String> {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let name = format!("underpin-nft-{}-{}", std::process::id(), STARTED.fetch_add(1, Relaxed));
        let folder = std::env::temp_dir().join(name);
        let mut command = Command::new("nft");
        command.arg("-i").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        // It keeps a history of its lines at home, and ours don't belong into the user's.
        command.env("HOME", &folder).env("LC_ALL", "C");
        let mut child = command.kill_on_drop(true).spawn().map_err(|error| {
            format!("cannot start nft: {error}; packets need the program nft (Debian: nftables)")
        })?;
        let (input, errors) =
            child.stdin.take().zip(child.stderr.take()).ok_or("nft has no pipes")?;
        // One that was left behind is of no use; one that somebody else made can't be removed or used.
        let _ = std::fs::remove_dir_all(&folder);
        let made = std::fs::DirBuilder::new().mode(0o700).create(&folder);
        made.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        Ok(Nft { child, input, errors: BufReader::new(errors).lines(), folder })
    }

    /// Whether it is gone, and its tables with it.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Returns when the kernel has taken all of these rules, or none.
    pub async fn apply(&mut self, rules: &str) -> Result<(), String> {
        self.write(rules)?;
        let said = tokio::time::timeout(PATIENCE, self.include()).await;
        match said.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
            Ok(None) => Ok(()),
            Ok(Some(said)) => Err(refusal(&said)),
            Err(error) => {
                // A late answer would be taken for that to the next rules.
                let _ = self.child.kill().await;
                Err(format!("nft does not answer: {error}"))
            }
        }
    }

    /// Has the rules read; its first complaint about them.
    async fn include(&mut self) -> Result<Option<String>, Error> {
        let folder = self.folder.display();
        let end = format!("{folder}/end");
        let lines = format!("include \"{folder}/rules\"\ninclude \"{end}\"\n");
        self.input.write_all(lines.as_bytes()).await?;
        let (mut first, mut last) = (None, String::new());
        while let Some(line) = self.errors.next_line().await? {
            match line.split_once("Error: ") {
                Some((_, said)) if said.contains(&end) => return Ok(first),
                Some((_, said)) => first = first.or_else(|| Some(said.to_owned())),
                None => last = line,
            }
        }
        first
            .map(Some)
            .ok_or_else(|| Error::other(format!("it has exited with the message {last:?}")))
    }

    fn write(&self, rules: &str) -> Result<(), String> {
        let path = self.folder.join("rules");
        let mut options = std::fs::OpenOptions::new();
        options.create(true).write(true).truncate(true).mode(0o600);
        let written = options.open(&path).and_then(|mut file| file.write_all(rules.as_bytes()));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))
    }
}

impl Drop for Nft {
    fn drop(&mut self) {
        // What can't be removed is an empty folder's worth of nothing.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

fn refusal(said: &str) -> String {
    let help = match said.contains("not permitted") {
        true => {
            "\nrewriting packets needs root (CAP_NET_ADMIN), and no other balancer that does it here; \
             --dry-run shows the rules without"
        }
        false => "",
    };
    format!("the kernel refuses our rules for packets: {said}{help}")
}
