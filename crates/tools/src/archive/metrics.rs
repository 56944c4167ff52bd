//! What `archive run --metrics` tells Prometheus.

use kit::cli::report::{Exit, Failed};
use kit::handle::locked;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: u64 = 16 << 10;

#[derive(Default)]
pub struct Metrics {
    pub is_active: bool,
    /// The archive has all that was acknowledged before this time.
    pub current_ms: u64,
    /// The same for what is not read for every point.
    pub oldest_ms: u64,
    pub pause_ms_max: u64,
    pub points: u64,
    pub bases: u64,
    pub written_bytes: u64,
    pub failures: u64,
}

/// Answers every request to this address with the metrics, until the process ends.
pub fn serve(
    address: SocketAddr,
    location: &str,
    metrics: Arc<Mutex<Metrics>>,
) -> Result<(), Failed> {
    let listener = TcpListener::bind(address)
        .map_err(|error| Failed::new(Exit::No, format!("cannot listen on {address}: {error}")))?;
    let label = location.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let text = locked(&metrics).text(&label);
            // An error here is the client's.
            drop(answer(stream, &text));
        }
    });
    Ok(())
}

fn answer(mut stream: TcpStream, text: &str) -> io::Result<()> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    for line in BufReader::new((&stream).take(HEAD_BYTES_MAX)).lines() {
        if line?.is_empty() {
            break;
        }
    }
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nConnection: close";
    stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{text}", text.len()).as_bytes())
}

impl Metrics {
    fn text(&self, location: &str) -> String {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let all = [
            ("active", "1 unless this archiver stands by.", f64::from(u8::from(self.is_active))),
            (
                "point_timestamp_seconds",
                "The archive has all that was acknowledged before this time.",
                seconds(self.current_ms),
            ),
            (
                "oldest_timestamp_seconds",
                "The same for the slow parts that are not read for every point.",
                seconds(self.oldest_ms),
            ),
            ("pause_max_seconds", "The longest opening of a snapshot.", seconds(self.pause_ms_max)),
            ("points_total", "Points that were published.", self.points as f64),
            ("bases_total", "Shards that were copied whole.", self.bases as f64),
            ("written_bytes_total", "Bytes of the published points.", self.written_bytes as f64),
            ("failures_total", "Attempts that have failed.", self.failures as f64),
        ];
        let lines = all.map(|(name, help, value)| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("underpin_archive_{name}");
            let sample = format!("{name}{{location=\"{location}\"}} {value}");
            format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{sample}\n")
        });
        lines.concat()
    }
}
