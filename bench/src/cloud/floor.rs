//! Measures the two parts of a write's floor: one sync and one round trip.

use crate::histogram::Histogram;
use crate::sql::sysbench::output;
use crate::zones::{Model, Speed, Volumes, Zones};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, thread};
use underpin_e2e::place::Folder;

/// The round trip between two zones, as measured through a relay.
pub const ROUND_TRIP: Duration = Duration::from_micros(700);
/// On a busy machine, the calibration would otherwise take noise for distance.
const HOLD_MIN: Duration = Duration::from_micros(250);
const SAMPLES: usize = 400;

/// The measured medians, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Floor {
    /// A sync of 4 KiB in a program that uses the C library.
    pub sync_ms: f64,
    /// The same in a program under the supervisor.
    pub supervised_sync_ms: f64,
    /// A write of 4 KiB with `O_DSYNC` under the supervisor.
    pub supervised_write_ms: f64,
    /// A round trip through a relay.
    pub round_trip_ms: f64,
}

impl Floor {
    /// Measures it on volumes of this speed, and with relays that hold bytes for so long.
    pub fn measure(model: &Model, speed: Speed, hold: Duration) -> io::Result<Floor> {
        let (volumes, program) = (Volumes::new(model)?, env::current_exe()?);
        volumes.limit(speed)?;
        let probe = |command: &mut Command, way: &str| {
            output(command.args(["sync-probe", way]))?.trim().parse().map_err(io::Error::other)
        };
        Ok(Floor {
            sync_ms: probe(Command::new(&program).envs(volumes.environment()), "fdatasync")?,
            supervised_sync_ms: probe(&mut volumes.supervised(&program), "fdatasync")?,
            supervised_write_ms: probe(&mut volumes.supervised(&program), "dsync")?,
            round_trip_ms: round_trip(model, hold)?.as_secs_f64() * 1e3,
        })
    }

    /// One sync and one round trip.
    pub fn total_ms(self) -> f64 {
        self.sync_ms + self.round_trip_ms
    }
}

/// Finds for how long a relay must hold bytes, so that a round trip takes [`ROUND_TRIP`] with the
/// time of the relay and of the sockets.
pub fn calibrate(model: &Model) -> io::Result<Duration> {
    let mut hold = ROUND_TRIP / 2;
    for _ in 0..2 {
        hold = (hold + ROUND_TRIP / 2).saturating_sub(round_trip(model, hold)? / 2).max(HOLD_MIN);
    }
    Ok(hold)
}

/// Prints the median milliseconds in which this process makes 4 KiB durable. With the word `dsync`
/// it opens the file with `O_DSYNC`, and otherwise it calls `fdatasync`.
pub fn probe_syncs(words: &[String]) -> io::Result<()> {
    let (folder, is_dsync) = (Folder::new("sync-probe"), words == ["dsync"]);
    let flags = if is_dsync { rustix::fs::OFlags::DSYNC.bits().cast_signed() } else { 0 };
    let mut options = File::options();
    let file =
        options.create_new(true).write(true).custom_flags(flags).open(folder.join("file"))?;
    let time = median(|| {
        file.write_all_at(&[1; 4096], 0)?;
        if is_dsync { Ok(()) } else { file.sync_data() }
    })?;
    println!("{}", time.as_secs_f64() * 1e3);
    Ok(())
}

fn round_trip(model: &Model, hold: Duration) -> io::Result<Duration> {
    let (zones, listener) = (Zones::new(model, hold)?, TcpListener::bind("127.0.0.1:0")?);
    let mut client = TcpStream::connect(zones.afar(listener.local_addr()?))?;
    let (server, _) = listener.accept()?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    thread::spawn(move || io::copy(&mut &server, &mut &server));
    median(|| client.write_all(&[0]).and_then(|()| client.read_exact(&mut [0])))
}

fn median(mut step: impl FnMut() -> io::Result<()>) -> io::Result<Duration> {
    let mut times = Histogram::default();
    for _ in 0..SAMPLES {
        let started = Instant::now();
        step()?;
        times.add(started.elapsed());
    }
    Ok(Duration::from_micros(times.percentile(50.0)))
}
