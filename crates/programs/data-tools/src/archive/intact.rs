//! Chooses the point to restore. An older one never stands in for a damaged one, since only the user
//! can decide to lose the time between them. The failure names the time that works.

use super::frames::is_damage;
use super::show_time;
use super::store::{Archive, State};
use kit::cli::report::Failed;

impl Archive {
    /// The last point at or before a time. It fails if that may be a damaged one.
    pub fn find_intact(&self, time_ms: u64) -> Result<State, Failed> {
        let numbers = self.some_numbers()?;
        let last = numbers[numbers.len() - 1];
        let Some(point) = self.search(numbers, time_ms)? else { return self.find(time_ms) };
        let read = || {
            // Only the next point's own file can say that it is too late.
            if point.number < last && point.ended_ms < time_ms {
                self.point(point.number + 1)?;
            }
            self.state(point.number)
        };
        read().map_err(|failed| self.with_advice(failed, point.number))
    }

    /// Adds to a failure of damage the time of the last readable point up to this number.
    pub fn with_advice(&self, failed: Failed, number: u64) -> Failed {
        if !is_damage(&failed) {
            return failed;
        }
        let failed = match self.last_readable(number) {
            Some(State { point, .. }) => failed.help(format!(
                "point {} is the last one before the damage; restore it with --time {}",
                point.number,
                show_time(point.ended_ms)
            )),
            None => failed,
        };
        failed.help("`underpin archive verify` shows which points are whole")
    }

    fn last_readable(&self, number: u64) -> Option<State> {
        let mut numbers = self.numbers().ok()?;
        numbers.retain(|it| *it <= number);
        while let Some(last) = numbers.pop() {
            let Ok((point, _)) = self.point(last) else { continue };
            let (mut state, mut readable) = (State::default(), None);
            for number in point.checkpoint..=last {
                if self.point(number).and_then(|(it, bytes)| state.advance(it, bytes)).is_err() {
                    break;
                }
                readable = Some(number);
            }
            match readable {
                Some(number) => return self.state(number).ok(),
                None => numbers.retain(|it| *it < point.checkpoint),
            }
        }
        None
    }
}
