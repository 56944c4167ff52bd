//! How the ids of a namespace are made, as it is kept with the namespace.

use super::{Layout, Policy};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};

const FORMAT: u8 = 1;

/// A layout, and what to do when the clock is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Recipe {
    /// What ids look like.
    pub layout: Layout,
    /// When the next id lies ahead of the clock.
    pub policy: Policy,
}

impl Default for Recipe {
    /// Twitter's layout, and up to five seconds of borrowed time: a clock that goes back by less is
    /// noticed by nobody.
    fn default() -> Recipe {
        Recipe { layout: Layout::SNOWFLAKE, policy: Policy::Borrow { max_ms: 5_000 } }
    }
}

impl Recipe {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let Layout { tick_ms, time_bits, worker_bits, sequence_bits, worker_last, start_ms } =
            self.layout;
        let mut out = Writer::with_capacity(40);
        out.u8(FORMAT);
        out.u64(tick_ms);
        [time_bits, worker_bits, sequence_bits].into_iter().for_each(|bits| out.u8(bits as u8));
        out.bool(worker_last);
        out.u64(start_ms);
        let (policy, max_ms) = match self.policy {
            Policy::Wait { max_ms } => (0, max_ms),
            Policy::Borrow { max_ms } => (1, max_ms),
            Policy::Fail => (2, 0),
        };
        out.u8(policy);
        out.u64(max_ms);
        out.finish()
    }

    /// The inverse of [`Recipe::encode`]; only of a layout that ids can be made of.
    pub fn decode(bytes: Bytes) -> Result<Recipe, DecodeError> {
        let mut r = Reader::new(bytes);
        match r.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of a recipe for ids", seen)),
        }
        let layout = Layout {
            tick_ms: r.u64()?,
            time_bits: r.u8()?.into(),
            worker_bits: r.u8()?.into(),
            sequence_bits: r.u8()?.into(),
            worker_last: r.bool()?,
            start_ms: r.u64()?,
        };
        let (policy, max_ms) = (r.u8()?, r.u64()?);
        let policy = match policy {
            0 => Policy::Wait { max_ms },
            1 => Policy::Borrow { max_ms },
            2 => Policy::Fail,
            seen => return Err(DecodeError::unknown("policy of ids", seen)),
        };
        r.end()?;
        layout.check().map_err(DecodeError::Invalid)?;
        Ok(Recipe { layout, policy })
    }
}
