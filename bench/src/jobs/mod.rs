//! Word count and sort beside PySpark, Dask and coreutils, on the same text and all cores.

mod text;
mod usage;

use crate::options::{Jobs as Options, Timed};
use crate::services::Rounds;
use crate::{closed_loop, run};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;
use underpin_e2e::cluster::Servers;
use underpin_e2e::place::{self, Folder};
use usage::Usage;

const JOBS: [&str; 2] = ["wordcount", "sort"];
/// The systems that Underpin can be compared with.
pub const PEERS: [&str; 3] = ["spark", "dask", "coreutils"];
const SMALL_ROUNDS: usize = 9;

/// Measures everything, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let mut page = String::from(
        "# Jobs\n\nThe text has lines of 4 to 19 words, drawn from a million by Zipf's law. \
         Underpin is `underpin job run` with its defaults and one node; it reads, shuffles and \
         writes through that node, which syncs. The peers read and write local files and do not \
         sync. Each figure is one run, from the start of the command to its end. Memory is the \
         highest sum of the resident sizes of a system's processes, sampled every 50 ms.\n",
    );
    page += &beside_peers(options)?;
    page += "\n## Memory by size\n\n| job | input, MB | seconds | processor seconds | \
             memory, MB | of which the node |\n| --- | --- | --- | --- | --- | --- |\n";
    for &megabytes in &options.memory_megabytes {
        let node = Node::with_text(megabytes)?;
        for job in JOBS {
            let used = node.measure(job, job)?;
            let _ =
                writeln!(page, "| {job} | {megabytes} | {used} | {} |", used.server_megabytes());
        }
    }
    page += &small_jobs()?;
    run::publish(&folder, page)
}

/// The kilobytes a second of a word count, beside PySpark. Both times include the command's start.
pub fn headline(timed: &Timed) -> io::Result<Rounds> {
    const MEGABYTES: usize = 200;
    let (files, job) = (Folder::new("jobs"), JOBS[0]);
    let input = files.join("text");
    text::write(MEGABYTES, &mut File::create(&input)?)?;
    closed_loop::in_turns(timed.rounds, |ours| {
        let scratch = Folder::new("scratch");
        let paths = [&input, &scratch.join("output"), scratch.path()];
        let used = match ours {
            true => Node::with_text(MEGABYTES)?.measure(job, job)?,
            false => usage::measure(&mut peer("spark", job, paths), &[])?,
        };
        Ok(MEGABYTES as f64 * 1e3 / used.seconds)
    })
}

fn beside_peers(options: &Options) -> io::Result<String> {
    let (files, node) = (Folder::new("jobs"), Node::with_text(options.megabytes)?);
    let (input, output) = (files.join("text"), files.join("output"));
    text::write(options.megabytes, &mut File::create(&input)?)?;
    let mut table = format!(
        "\n## {} MB beside the peers\n\nAll outputs of a job have the same checksum.\n\n\
         | job | system | seconds | processor seconds | memory, MB | time over Underpin's |\n|{}\n",
        options.megabytes,
        " --- |".repeat(6)
    );
    for job in JOBS {
        let mut row = |system: &str, used: &Usage, ours: &Usage| {
            let row = format!("| {job} | {system} | {used} | {:.1} |", used.seconds / ours.seconds);
            eprintln!("{row}");
            let _ = writeln!(table, "{row}");
        };
        let ours = node.measure(job, job)?;
        row("underpin", &ours, &ours);
        succeed(node.command(&["fs", "mv", "-r", &format!("s3://data/{job}")]).arg(&output))?;
        let expected = take_checksum(job, &output)?;
        for name in &options.peers {
            let scratch = Folder::new("scratch");
            let used =
                usage::measure(&mut peer(name, job, [&input, &output, scratch.path()]), &[])?;
            if take_checksum(job, &output)? != expected {
                return Err(io::Error::other(format!("{job}: {name} and Underpin differ")));
            }
            row(name, &used, &ours);
        }
    }
    Ok(table)
}

fn small_jobs() -> io::Result<String> {
    let (node, mut text) = (Node::with_text(1)?, String::from("\n## A small job\n\n"));
    for job in JOBS {
        let seconds = |round| {
            let began = Instant::now();
            succeed(&mut node.job(job, &format!("{job}-{round}")))?;
            Ok(began.elapsed().as_secs_f64())
        };
        let all = (0..SMALL_ROUNDS).map(seconds).collect::<io::Result<Vec<_>>>()?;
        let all = crate::spread::Spread::of(all).unwrap_or_default();
        let _ = write!(text, "`{job}` of 1 MB takes {all:.3} s. ");
    }
    Ok(format!("{text}These are the median [lowest–highest] of {SMALL_ROUNDS} runs.\n\n"))
}

/// A fresh node that stores the text.
struct Node(Servers);

impl Node {
    fn with_text(megabytes: usize) -> io::Result<Node> {
        let node = Node(Servers::formatted(1).set("files.reserve_bytes=0").started());
        succeed(&mut node.command(&["fs", "mb", "s3://data"]))?;
        let mut upload = node.command(&["fs", "cp", "-", "s3://data/text"]);
        let mut upload = upload.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        text::write(megabytes, &mut upload.stdin.take().expect("it is a pipe"))?;
        match upload.wait()?.success() {
            true => Ok(node),
            false => Err(io::Error::other("the upload failed")),
        }
    }

    fn measure(&self, job: &str, output: &str) -> io::Result<Usage> {
        usage::measure(&mut self.job(job, output), &self.0.ids())
    }

    fn job(&self, job: &str, output: &str) -> Command {
        let output = format!("s3://data/{output}/");
        self.command(&["job", "run", job, "--input", "s3://data/text", "--output", &output])
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(place::underpin());
        command.args(words).env("UNDERPIN_ENDPOINT", self.0.address(0).to_string());
        command
    }
}

/// `paths` are the input file, the folder for the parts, and a folder for temporary files.
fn peer(name: &str, job: &str, paths: [&Path; 3]) -> Command {
    let cores = std::thread::available_parallelism().map_or(1, usize::from).to_string();
    let mut command;
    if name == "coreutils" {
        let script = match job {
            "sort" => r#"sort "$0""#,
            _ => r#"tr -s ' ' '\n' <"$0" | sort | uniq -c | awk '{print $2 "\t" $1}'"#,
        };
        command = Command::new("sh");
        command.args(["-c", &format!(r#"mkdir "$1" && {script} >"$1/part""#)]).env("LC_ALL", "C");
    } else {
        command = Command::new(place::python());
        command.args(["-B", "bench/src/jobs/engines.py", name, job, &cores]);
        command.env("SPARK_LOCAL_IP", "127.0.0.1").env("SPARK_LOCAL_DIRS", paths[2]);
    }
    command.args(&paths[..2]).env("TMPDIR", paths[2]);
    command
}

/// A checksum of the lines in a folder's parts, which are then deleted. The order of the lines
/// counts only for a sort.
fn take_checksum(job: &str, folder: &Path) -> io::Result<u64> {
    let parts = fs::read_dir(folder)?.map(|entry| entry.map(|it| it.file_name()));
    let mut parts = parts.collect::<io::Result<Vec<_>>>()?;
    parts.retain(|name| name.to_string_lossy().starts_with("part"));
    parts.sort();
    let (factor, mut sum, mut line) = (if job == "sort" { 31 } else { 1 }, 0_u64, Vec::new());
    for part in parts {
        let mut part = BufReader::with_capacity(1 << 20, File::open(folder.join(part))?);
        while part.read_until(b'\n', &mut line)? > 0 {
            sum = sum.wrapping_mul(factor).wrapping_add(crc32c::crc32c(&line).into());
            line.clear();
        }
    }
    fs::remove_dir_all(folder).map(|()| sum)
}

fn succeed(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    let failed = || format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    if output.status.success() { Ok(()) } else { Err(io::Error::other(failed())) }
}
