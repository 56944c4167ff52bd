//! One attempt to forward a write that needs a receipt, or a read that has been forwarded before.
//!
//! A leader echoes the request number of a forwarded request in all that it sends back. An attempt
//! travels in that number, so a late answer to an earlier attempt is recognized and dropped.
//!
//! ```text
//! bits 63..62  retention, or 0 for a request without a receipt
//! bits 61..48  the number of the attempt
//! bits 47..0   the client's request number
//! ```

const SEQ_BITS: u32 = 48;
const NUMBER_BITS: u32 = 14;

/// Where the receipt of a write is to be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// The forwarding node has a replica, and reads the receipt from its own log.
    LogOnly = 1,
    /// Every replica keeps the receipt in memory for a while.
    Recent = 2,
    /// The same for a blocking command, which may be much older than other writes when it is lost.
    Blocking = 3,
}

impl Retention {
    pub fn from_bits(bits: u8) -> Option<Retention> {
        let all = [Retention::LogOnly, Retention::Recent, Retention::Blocking];
        all.into_iter().find(|retention| *retention as u8 == bits)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    /// The client's request number.
    pub seq: u64,
    number: u16,
    pub retention: Retention,
}

impl Attempt {
    /// The attempt that follows `previous`, or `None` if the request number is too large.
    pub fn after(previous: Option<Attempt>, seq: u64, retention: Retention) -> Option<Attempt> {
        let number = previous.map_or(0, |previous| (previous.number + 1) % (1 << NUMBER_BITS));
        (seq >> SEQ_BITS == 0).then_some(Attempt { seq, number, retention })
    }

    pub fn to_wire(self) -> u64 {
        ((self.retention as u64) << NUMBER_BITS | u64::from(self.number)) << SEQ_BITS | self.seq
    }

    /// Returns `None` for the number of a request without a receipt.
    pub fn from_wire(wire: u64) -> Option<Attempt> {
        let retention = Retention::from_bits((wire >> (SEQ_BITS + NUMBER_BITS)) as u8)?;
        let number = (wire >> SEQ_BITS) as u16 % (1 << NUMBER_BITS);
        Some(Attempt { seq: wire % (1 << SEQ_BITS), number, retention })
    }

    /// The client's request number within a forwarded one.
    pub fn seq_of(wire: u64) -> u64 {
        Attempt::from_wire(wire).map_or(wire, |attempt| attempt.seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_differ_on_the_wire_and_keep_their_request_number() {
        let seq = (1 << SEQ_BITS) - 1;
        let mut previous = None;
        for _ in 0..20_000 {
            let attempt = Attempt::after(previous, seq, Retention::Blocking).unwrap();
            assert_eq!(Attempt::from_wire(attempt.to_wire()), Some(attempt));
            assert_ne!(Some(attempt), previous);
            previous = Some(attempt);
        }
        assert_eq!(Attempt::from_wire(seq), None);
        assert_eq!(Attempt::after(None, seq + 1, Retention::Recent), None);
    }
}
