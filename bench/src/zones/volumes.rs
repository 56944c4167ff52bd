//! Modelled network volumes, one for each server. `volume.h` describes the model.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::place::Folder;
use underpin_e2e::wait;

const SOURCES: [(&str, &str); 3] = [
    ("volume.h", include_str!("volume.h")),
    ("preload.c", include_str!("preload.c")),
    ("supervisor.c", include_str!("supervisor.c")),
];
/// Volumes are quiet if together they take less than so many bytes in so much time.
const QUIET_BYTES: u64 = 512 << 10;
const QUIET_TIME: Duration = Duration::from_millis(300);

/// The compiled model.
#[derive(Clone)]
pub struct Model(Arc<Folder>);

/// How fast a volume is.
#[derive(Clone, Copy, Debug)]
pub struct Speed {
    /// The mean time of a small sync.
    pub sync: Duration,
    /// The MiB that it takes in a second.
    pub mib_per_s: u64,
}

/// What the volumes of one system have done together.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// The syncs that have begun.
    pub syncs: u64,
    /// The bytes that syncs have paid for.
    pub bytes: u64,
}

/// The volumes of one system's servers. Until they are [limited](Volumes::limit), a sync takes no
/// time, so that servers start and data is loaded quickly.
pub struct Volumes {
    model: Model,
    /// The `struct ledger` of `volume.h`.
    ledger: File,
    folder: Folder,
}

impl Model {
    /// Compiles it with `cc`.
    pub fn compile() -> io::Result<Model> {
        let folder = Folder::new("volume-model");
        SOURCES.iter().try_for_each(|(name, text)| fs::write(folder.join(name), text))?;
        for words in ["-shared -fPIC -o preload.so preload.c -ldl", "-o supervisor supervisor.c"] {
            let mut cc = Command::new("cc");
            cc.args(["-O2", "-pthread"]).args(words.split(' ')).current_dir(folder.path());
            let failed = |why: String| {
                io::Error::other(format!("the model of a volume needs `cc {words}`: {why}"))
            };
            let output = cc.output().map_err(|error| failed(error.to_string()))?;
            if !output.status.success() {
                return Err(failed(String::from_utf8_lossy(&output.stderr).into_owned()));
            }
        }
        Ok(Model(Arc::new(folder)))
    }
}

impl Volumes {
    /// Makes volumes that no server uses yet.
    pub fn new(model: &Model) -> io::Result<Volumes> {
        let folder = Folder::new("volumes");
        let ledger = File::create_new(folder.join("ledger"))?;
        ledger.write_all_at(&[0; 32], 0)?;
        Ok(Volumes { model: model.clone(), ledger, folder })
    }

    /// The variables that give a volume to a program which uses the C library.
    pub fn environment(&self) -> BTreeMap<String, OsString> {
        let library = ("LD_PRELOAD".into(), self.model.0.join("preload.so").into());
        BTreeMap::from([library, ("VOLUME_LEDGER".into(), self.ledger_path().into())])
    }

    /// The command that runs any other program with a volume. The program keeps its process id.
    pub fn supervised(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(self.model.0.join("supervisor"));
        command.env("VOLUME_LEDGER", self.ledger_path()).arg(program);
        command
    }

    /// Gives each volume this speed from now on.
    pub fn limit(&self, Speed { sync, mib_per_s }: Speed) -> io::Result<()> {
        let fields = [sync.as_nanos() as u64, mib_per_s << 20].map(u64::to_ne_bytes);
        self.ledger.write_all_at(fields.as_flattened(), 0)
    }

    /// Lifts the limits, and waits until the servers have done the writes that they had put off.
    pub fn release(&self) -> io::Result<()> {
        self.limit(Speed { sync: Duration::ZERO, mib_per_s: 0 })?;
        self.until_quiet()
    }

    /// Waits until the volumes take next to nothing.
    pub fn until_quiet(&self) -> io::Result<()> {
        let (started, patience) = (Instant::now(), 2 * wait::READY);
        while started.elapsed() < patience {
            let before = self.usage()?.bytes;
            thread::sleep(QUIET_TIME);
            if self.usage()?.bytes - before < QUIET_BYTES {
                return Ok(());
            }
        }
        Err(io::Error::other(format!("the servers still write after {patience:?}")))
    }

    /// What they have done so far.
    pub fn usage(&self) -> io::Result<Usage> {
        let mut fields = [[0; 8]; 2];
        self.ledger.read_exact_at(fields.as_flattened_mut(), 16)?;
        let [syncs, bytes] = fields.map(u64::from_ne_bytes);
        Ok(Usage { syncs, bytes })
    }

    fn ledger_path(&self) -> PathBuf {
        self.folder.join("ledger")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each way of running `dd` writes 256 KiB, which take a quarter of a second at 1 MiB a second.
    #[test]
    fn a_program_pays_for_its_syncs_and_its_bytes() {
        let volumes = Volumes::new(&Model::compile().unwrap()).unwrap();
        volumes.limit(Speed { sync: Duration::from_millis(1), mib_per_s: 1 }).unwrap();
        let mut preloaded = Command::new("dd");
        preloaded.envs(volumes.environment());
        let ways = [
            (preloaded, "conv=fdatasync", 1),
            (volumes.supervised("dd"), "conv=fsync", 1),
            (volumes.supervised("dd"), "oflag=direct conv=fdatasync", 1),
        ];
        for (number, (mut dd, flags, syncs)) in ways.into_iter().enumerate() {
            let (before, started) = (volumes.usage().unwrap(), Instant::now());
            let words = format!("if=/dev/urandom of={number} bs=64K count=4 status=none {flags}");
            dd.args(words.split(' ')).current_dir(volumes.folder.path());
            assert!(dd.status().unwrap().success(), "{flags}");
            let after = volumes.usage().unwrap();
            assert_eq!(after.syncs - before.syncs, syncs, "{flags}");
            assert!(after.bytes - before.bytes >= 256 << 10, "{flags}: {after:?}");
            assert!(started.elapsed() >= Duration::from_millis(249), "{flags}");
        }
    }
}
