//! Where time, worker and sequence stand in an id.

/// Values of the cluster's epoch, which takes the two highest bits of the worker's number. An operator
/// raises it when a cluster is restored from an old backup: what was handed out since is not known
/// then, and under another epoch it does not matter.
pub const EPOCHS: u32 = 4;
const EPOCH_BITS: u32 = EPOCHS.ilog2();

/// How an id is laid out. The highest bit of its 64 is always 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Layout {
    /// Milliseconds of a tick, the unit of its time.
    pub tick_ms: u64,
    /// Bits of the time.
    pub time_bits: u32,
    /// Bits of the worker's number, the cluster's epoch among them.
    pub worker_bits: u32,
    /// Bits of the sequence number.
    pub sequence_bits: u32,
    /// The worker's number stands last, behind the sequence number.
    pub worker_last: bool,
    /// When tick 0 began, in milliseconds since the Unix epoch.
    pub start_ms: u64,
}

/// An id taken apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parts {
    /// When its tick began, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// The cluster's epoch.
    pub epoch: u32,
    /// The worker's number, without the epoch.
    pub worker: u32,
    /// Its number within worker and tick.
    pub sequence: u64,
}

/// 2020-01-01T00:00:00Z in milliseconds.
const START_MS: u64 = 1_577_836_800_000;

/// Layouts that others have too begin when theirs do: whoever moves here from them has ids already, and
/// a later beginning would give them out again.
impl Layout {
    /// Twitter's and Leaf's: 41 bits of milliseconds (69 years, from 2010-11-04T01:42:54.657Z on), 10 of
    /// the worker, 12 of the sequence: 4,096 ids a millisecond and worker.
    pub const SNOWFLAKE: Layout = Layout {
        tick_ms: 1,
        time_bits: 41,
        worker_bits: 10,
        sequence_bits: 12,
        worker_last: false,
        start_ms: 1_288_834_974_657,
    };

    /// 53 bits, which a JavaScript number holds exactly: 38 bits of 10 ms (87 years), 7 of the
    /// worker, 8 of the sequence: 25,600 ids a second and worker.
    pub const JAVASCRIPT: Layout = Layout {
        tick_ms: 10,
        time_bits: 38,
        worker_bits: 7,
        sequence_bits: 8,
        worker_last: false,
        start_ms: START_MS,
    };

    /// UidGenerator's, as its manual sets it up: 29 bits of seconds (17 years), 21 of the worker, 13 of
    /// the sequence. What it has without being set up ended in 2024.
    pub const SECONDS: Layout = Layout {
        tick_ms: 1_000,
        time_bits: 29,
        worker_bits: 21,
        sequence_bits: 13,
        worker_last: false,
        // 2016-09-20 where it comes from (UTC+8).
        start_ms: 1_474_300_800_000,
    };

    /// Sonyflake's: 39 bits of 10 ms (174 years), 8 of the sequence, 16 of the worker. Its second version
    /// begins in 2025 instead of 2014, so its ids are smaller than these.
    pub const SONYFLAKE: Layout = Layout {
        tick_ms: 10,
        time_bits: 39,
        worker_bits: 16,
        sequence_bits: 8,
        worker_last: true,
        // 2014-09-01T00:00:00Z
        start_ms: 1_409_529_600_000,
    };

    /// The layouts that have names, some of them two.
    pub const NAMED: [(&str, Layout); 6] = [
        ("snowflake", Layout::SNOWFLAKE),
        ("javascript", Layout::JAVASCRIPT),
        ("seconds", Layout::SECONDS),
        ("sonyflake", Layout::SONYFLAKE),
        ("leaf", Layout::SNOWFLAKE),
        ("uidgenerator", Layout::SECONDS),
    ];

    /// What a layout was under the same name in the first version, whose namespaces go on with it.
    pub fn former(self) -> Layout {
        match self {
            Layout::SNOWFLAKE | Layout::SONYFLAKE => Layout { start_ms: START_MS, ..self },
            Layout::SECONDS => Layout {
                time_bits: 28,
                worker_bits: 22,
                // 2026-01-01T00:00:00Z
                start_ms: 1_767_225_600_000,
                ..self
            },
            other => other,
        }
    }

    /// Whether ids can be made of it; the error says what is wrong.
    pub fn check(&self) -> Result<(), &'static str> {
        let bits = [self.time_bits, self.worker_bits, self.sequence_bits];
        match () {
            () if bits.iter().any(|bits| *bits > 63) || self.bits() > 63 => {
                Err("an id has 63 bits at most")
            }
            () if self.worker_bits <= EPOCH_BITS || self.worker_bits > 32 => {
                Err("a worker's number has 3 to 32 bits, two of them for the cluster's epoch")
            }
            () if self.time_bits == 0 || self.sequence_bits == 0 || self.tick_ms == 0 => {
                Err("time, its tick and the sequence number can't be nothing")
            }
            () => Ok(()),
        }
    }

    /// Bits of an id.
    pub fn bits(&self) -> u32 {
        self.time_bits + self.worker_bits + self.sequence_bits
    }

    /// Workers at a time.
    pub fn workers(&self) -> u32 {
        1 << (self.worker_bits - EPOCH_BITS)
    }

    /// The tick of a time in milliseconds since the Unix epoch; 0 for any time before the first.
    pub fn tick(&self, unix_ms: u64) -> u64 {
        unix_ms.saturating_sub(self.start_ms) / self.tick_ms
    }

    /// Ticks that there are; ids can't be made from then on.
    pub fn ticks(&self) -> u64 {
        1 << self.time_bits
    }

    /// A worker's number as it stands in ids.
    pub fn worker(&self, epoch: u32, worker: u32) -> u32 {
        assert!(epoch < EPOCHS && worker < self.workers(), "worker {worker} of epoch {epoch}");
        (epoch << (self.worker_bits - EPOCH_BITS)) | worker
    }

    /// The id at a worker's place (see the [module](super)).
    pub fn id(&self, worker: u32, place: u64) -> u64 {
        let (tick, sequence) = (place >> self.sequence_bits, self.sequence(place));
        let worker = u64::from(worker);
        match self.worker_last {
            true => (place << self.worker_bits) | worker,
            false => {
                (tick << (self.worker_bits + self.sequence_bits))
                    | (worker << self.sequence_bits)
                    | sequence
            }
        }
    }

    fn sequence(&self, place: u64) -> u64 {
        place & ((1 << self.sequence_bits) - 1)
    }

    /// How far apart the ids of neighbouring places of a tick are.
    pub fn step(&self) -> u64 {
        if self.worker_last { 1 << self.worker_bits } else { 1 }
    }

    /// Takes an id apart. Any number has parts; whether it was ever handed out nobody knows.
    pub fn parts(&self, id: u64) -> Parts {
        let low = |bits: u32, value: u64| value & ((1 << bits) - 1);
        let tick = id >> (self.worker_bits + self.sequence_bits);
        let (worker, sequence) = match self.worker_last {
            true => (low(self.worker_bits, id), self.sequence(id >> self.worker_bits)),
            false => (low(self.worker_bits, id >> self.sequence_bits), self.sequence(id)),
        };
        let of_epoch = self.worker_bits - EPOCH_BITS;
        Parts {
            // Of a number that never was an id this may be any time.
            unix_ms: tick.saturating_mul(self.tick_ms).saturating_add(self.start_ms),
            epoch: (worker >> of_epoch) as u32,
            worker: low(of_epoch, worker) as u32,
            sequence,
        }
    }
}
