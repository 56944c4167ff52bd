//! The spans of time in which the cluster was seen to work. Times are milliseconds since the Unix
//! epoch.

use std::ops::Range;

/// The longest window that is reported.
pub const MONTH_MS: u64 = 30 * 86_400_000;
/// Beyond this many spans the oldest are forgotten.
const SPANS_MAX: usize = 4_096;
const FORMAT: u8 = 1;

/// Spans that are sorted and do not touch each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uptime(Vec<Range<u64>>);

/// The availability during a window that ends now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Availability {
    /// The part of the window that follows the first successful probe.
    pub observed_ms: u64,
    pub unavailable_ms: u64,
}

impl Availability {
    /// The share of the observed time in which the cluster worked.
    pub fn share(self) -> Option<f64> {
        (self.observed_ms > 0).then(|| 1.0 - self.unavailable_ms as f64 / self.observed_ms as f64)
    }

    /// 99.9 % are three nines. Without an outage there is no finite number.
    pub fn nines(self) -> Option<f64> {
        let ratio = self.observed_ms as f64 / self.unavailable_ms as f64;
        (self.unavailable_ms > 0).then(|| ratio.log10())
    }
}

impl Uptime {
    /// Adds spans. The result does not depend on their order, or on how often they are added.
    pub fn extend(&mut self, spans: impl IntoIterator<Item = Range<u64>>) {
        self.0.extend(spans.into_iter().filter(|span| span.start <= span.end));
        self.0.sort_by_key(|span| span.start);
        self.0.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            kept.end = if touches { kept.end.max(next.end) } else { kept.end };
            touches
        });
        self.0.drain(..self.0.len().saturating_sub(SPANS_MAX));
    }

    /// Whether no probe has ever succeeded.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn merge(&mut self, other: Uptime) {
        self.extend(other.0);
    }

    /// Forgets the spans that no report needs. An outage that reaches into the month keeps the one
    /// before it.
    pub fn forget_old(&mut self, now: u64) {
        let old = self.0.partition_point(|span| span.end + MONTH_MS < now);
        self.0.drain(..old.saturating_sub(1));
    }

    /// The gaps, oldest first. The time since the last span is one if it exceeds `patience_ms`.
    pub fn outages(&self, now: u64, patience_ms: u64) -> Vec<Range<u64>> {
        let past = &self.0[..self.0.partition_point(|span| span.start <= now)];
        let current = past.last().filter(|last| last.end + patience_ms < now).map(|it| it.end..now);
        // A node's first success after a gap is a mere point, until its next probe extends it.
        let is_fresh = |span: &Range<u64>| span.is_empty() && now <= span.end + patience_ms;
        let gaps = past.windows(2).filter(|pair| !is_fresh(&pair[0]));
        gaps.map(|pair| pair[0].end..pair[1].start).chain(current).collect()
    }

    pub fn availability(&self, now: u64, patience_ms: u64, window_ms: u64) -> Availability {
        let first = self.0.first().map_or(now, |span| span.start.min(now));
        let start = first.max(now.saturating_sub(window_ms));
        let inside = |outage: Range<u64>| outage.end.saturating_sub(outage.start.max(start));
        let unavailable_ms = self.outages(now, patience_ms).into_iter().map(inside).sum();
        Availability { observed_ms: now - start, unavailable_ms }
    }

    /// A format byte, and the start and end of each span.
    pub fn encode(&self) -> Vec<u8> {
        let times = self.0.iter().flat_map(|span| [span.start, span.end]);
        [FORMAT].into_iter().chain(times.flat_map(u64::to_le_bytes)).collect()
    }

    pub fn decode(bytes: &[u8]) -> Option<Uptime> {
        let (times, []) = bytes.strip_prefix(&[FORMAT])?.as_chunks::<8>() else { return None };
        let times: Vec<u64> = times.iter().map(|time| u64::from_le_bytes(*time)).collect();
        let (pairs, []) = times.as_chunks::<2>() else { return None };
        let is_valid = times.is_sorted() && times.iter().all(|time| (1..1 << 62).contains(time));
        is_valid.then(|| Uptime(pairs.iter().map(|[start, end]| *start..*end).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of<const N: usize>(spans: [Range<u64>; N]) -> Uptime {
        let mut uptime = Uptime::default();
        uptime.extend(spans);
        uptime
    }

    #[test]
    fn only_a_gap_that_every_node_has_is_an_outage() {
        let mut first = of([10..20, 50..60, 90..100]);
        first.merge(of([15..40, 45..100]));
        assert_eq!(first, of([10..40, 45..100]));
        assert_eq!(first.outages(102, 3), [Range { start: 40, end: 45 }]);
        assert_eq!(first.outages(104, 3), [40..45, 100..104]);
    }

    #[test]
    fn the_time_between_the_first_probes_of_two_nodes_is_no_outage() {
        let restarted = of([10..20, 40..40, 41..41]);
        assert_eq!(restarted.outages(42, 3), [Range { start: 20, end: 40 }]);
    }

    #[test]
    fn three_nines_allow_an_outage_of_a_thousandth() {
        let uptime = of([1..5_000_000, 5_003_600..8_000_000]);
        let hour = uptime.availability(8_000_000, 0, 3_600_000);
        assert_eq!((hour.share(), hour.nines()), (Some(0.999), Some(3.0)));
        let later = uptime.availability(8_000_000, 0, 2_998_200);
        assert_eq!(later.unavailable_ms, 1_800);
        assert_eq!(uptime.availability(8_000_000, 0, MONTH_MS).observed_ms, 7_999_999);
        assert_eq!(Uptime::default().availability(5, 0, 5).share(), None);
    }

    #[test]
    fn an_outage_that_began_before_the_month_still_counts() {
        let now = 3 * MONTH_MS;
        let mut uptime = of([1..2, 5..9, now - 10..now]);
        uptime.forget_old(now);
        assert_eq!(uptime, of([5..9, now - 10..now]));
        assert_eq!(uptime.availability(now, 0, MONTH_MS).unavailable_ms, MONTH_MS - 10);
    }

    #[test]
    fn a_torn_or_zeroed_file_is_not_believed() {
        let bytes = of([1..2, 5..9]).encode();
        assert_eq!(Uptime::decode(&bytes), Some(of([1..2, 5..9])));
        assert_eq!(Uptime::decode(&bytes[..25]), None);
        assert_eq!(Uptime::decode(&[&[FORMAT][..], &[0; 32]].concat()), None);
    }
}
