//! Keeps pruning from overtaking a standby. A *pin* is an empty file whose name has the checkpoint that
//! the standby still needs, a time and the standby's cluster. It holds for a day after that time, so a
//! standby that is gone does not fill the location.

use super::store::Archive;
use crate::backup::clock::own_ms;
use cmdline::Done;
use kit::cli::report::Failed;

pub const FOLDER: &str = "standbys";
const LASTS_MS: u64 = 86_400_000;

struct Pin {
    file: String,
    checkpoint: u64,
    time_ms: u64,
    cluster: String,
}

impl Archive {
    /// Replaces a standby's pin, or with `None` removes it.
    pub fn pin(&self, cluster: &str, checkpoint: Option<u64>) -> Done {
        self.location.prepare(&[FOLDER])?;
        let name = checkpoint.map(|it| format!("{FOLDER}/{it:012}-{}-{cluster}", own_ms()));
        name.iter().try_for_each(|name| self.location.put(name, b""))?;
        let is_obsolete = |pin: &Pin| pin.cluster == cluster || !pin.holds();
        let others = self.pins()?.into_iter().filter(|pin| Some(&pin.file) != name.as_ref());
        others.filter(is_obsolete).try_for_each(|pin| self.location.delete(&pin.file))
    }

    /// The oldest checkpoint that a standby needs, if there is a standby.
    pub fn pinned(&self) -> Result<Option<u64>, Failed> {
        Ok(self.pins()?.iter().filter(|pin| pin.holds()).map(|pin| pin.checkpoint).min())
    }

    fn pins(&self) -> Result<Vec<Pin>, Failed> {
        let parse = |name: &String| {
            let (checkpoint, rest) = name.split_once('-')?;
            let (time_ms, cluster) = rest.split_once('-')?;
            let (checkpoint, time_ms) = (checkpoint.parse().ok()?, time_ms.parse().ok()?);
            Some(Pin {
                file: format!("{FOLDER}/{name}"),
                checkpoint,
                time_ms,
                cluster: cluster.into(),
            })
        };
        Ok(self.location.list(FOLDER)?.iter().filter_map(parse).collect())
    }
}

impl Pin {
    fn holds(&self) -> bool {
        own_ms() < self.time_ms.saturating_add(LASTS_MS)
    }
}
