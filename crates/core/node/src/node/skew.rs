//! Shard time that is ahead of the nodes' clocks, as it is after a start with wrong clocks.
//!
//! Stamps never go back, so shard time takes long to return. Meanwhile a key that is to expire at a
//! time of day would go early. The node therefore corrects such times when a request arrives.
//! It leaves scripts alone, since they may compute their times from `TIME`, which is shard time.

use crate::core::Core;
use crate::core::shard_ids::FOUNDING;
use crate::replica::Store;
use api::Call;
use base::time::MILLISECOND;
use base::{Bytes, Wall};
use state::kv::{Expiry, Op};

/// Less than this is neither reported nor corrected.
const AHEAD_MS_MIN: u64 = 5_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Skew {
    pub ahead_ms: u64,
    /// The quorum's clocks less this node's.
    offset_ms: i64,
}

impl Skew {
    pub fn measure(core: &Core, store: &Store) -> Option<Skew> {
        let replicas = FOUNDING.iter().filter_map(|(id, _)| store.replicas.get(id));
        let skews = replicas.filter_map(|replica| {
            let raft = &replica.member.raft;
            let clocks = raft.quorum_clock(core.context())?;
            let ahead_ms = raft.shard_time(core).0.saturating_sub(clocks.0) / MILLISECOND;
            Some(Skew { ahead_ms, offset_ms: millis(clocks) - millis(core.now.wall) })
        });
        skews.filter(|skew| skew.ahead_ms >= AHEAD_MS_MIN).max_by_key(|skew| skew.ahead_ms)
    }

    /// Turns the call's times of expiry that have not passed by the clocks into TTLs.
    pub fn correct(self, wall: Wall, call: &mut Call) {
        let (Call::Kv(batch) | Call::Once { batch, .. }) = call else { return };
        let now_ms = millis(wall) + self.offset_ms;
        for (_, op) in &mut batch.ops {
            if let Op::Set { expiry, .. } | Op::GetExpire(_, expiry) | Op::Expire(_, expiry, _) = op
                && let Expiry::AtMs(at) = *expiry
                && at > now_ms
            {
                *expiry = Expiry::InMs(at - now_ms);
            } else if let Op::Command(args) = op {
                self.shift_field_expiry(args, now_ms);
            }
        }
    }

    /// Turns the time of day at which hash fields are to expire into shard time.
    fn shift_field_expiry(self, args: &mut [Bytes], now_ms: i64) -> Option<()> {
        let (place, unit_ms) = absolute_field_expiry(args)?;
        let time = args.get_mut(place)?;
        let at = str::from_utf8(time).ok()?.parse::<i64>().ok()?;
        if at.checked_mul(unit_ms)? > now_ms {
            *time = at.checked_add(self.ahead_ms as i64 / unit_ms)?.to_string().into();
        }
        Some(())
    }
}

/// Which argument of a command on hash fields is a time of day, and its unit in milliseconds.
fn absolute_field_expiry(args: &[Bytes]) -> Option<(usize, i64)> {
    let is = |at: usize, word: &str| args[at].eq_ignore_ascii_case(word.as_bytes());
    let unit =
        |at, seconds, millis| is(at, seconds).then_some(1_000).or(is(at, millis).then_some(1));
    if args.len() < 3 {
        None
    } else if is(0, "hsetex") || is(0, "hgetex") {
        let mut options = (2..args.len()).take_while(|at| !is(*at, "fields"));
        options.find_map(|at| Some((at + 1, unit(at, "exat", "pxat")?)))
    } else {
        Some((2, unit(0, "hexpireat", "hpexpireat")?))
    }
}

fn millis(wall: Wall) -> i64 {
    (wall.0 / MILLISECOND) as i64
}
