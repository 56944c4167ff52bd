//! Ends an archive. A *seal* is a point without changes that names the cluster which has written it.
//!
//! Only one writer can create a point's file. So either the archiver's next point exists, and the
//! primary is alive, or the seal does, and the archiver finds it. A primary seals its own archive at a
//! switchover. A standby seals it when it is promoted, also behind such a seal. Until
//! then, the primary can withdraw its own seal by a further point.

use super::frames::is_damage;
use super::point::Point;
use super::store::Archive;
use kit::cli::report::Failed;

impl Archive {
    /// Repeats `last` with a cluster's seal, or without any. Returns `false` if another point was first.
    pub fn seal(&self, last: &Point, cluster: Option<&str>) -> Result<bool, Failed> {
        let seal = Point {
            number: last.number + 1,
            id: uuid::Uuid::new_v4().as_u128(),
            parent: last.id,
            ended_ms: last.ended_ms + 1,
            written_bytes: 0,
            changes: Vec::new(),
            sealed_by: cluster.map(str::to_owned),
            ..last.clone()
        };
        Ok(self.publish(&seal)?.is_some())
    }

    /// The cluster that has written the point with this number, if that is a seal.
    pub fn sealed_by(&self, number: u64) -> Result<Option<String>, Failed> {
        match self.point(number) {
            Ok((point, _)) => Ok(point.sealed_by),
            Err(failed) if is_damage(&failed) => Ok(None),
            Err(failed) => Err(failed),
        }
    }
}
