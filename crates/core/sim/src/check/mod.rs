//! Whether what clients saw can be true.

pub mod bank;
pub mod collections;
pub mod counter;
pub mod expiry;
pub mod ids;
pub mod invented;
pub mod levels;
pub mod linear;
pub mod sequential;
pub mod serial;
pub mod session;
pub mod tree;

/// Whether numbers grow with time: one that was asked for (`false`) after another had been told (`true`)
/// is larger. Of the first that is not: when it was asked for, the number, and what had been told.
fn out_of_order(mut points: Vec<(u64, bool, u64)>) -> Option<(u64, u64, u64)> {
    points.sort_unstable();
    let mut reached = 0;
    for (at, told, number) in points {
        if told {
            reached = reached.max(number);
        } else if number <= reached {
            return Some((at, number, reached));
        }
    }
    None
}

/// Every guarantee of sessions, by name: how many pairs of events it had something to say about, or
/// what broke it.
pub fn of_sessions(sessions: &[session::Session]) -> [(&'static str, session::Verdict); 5] {
    [
        ("read your writes", session::read_your_writes(sessions)),
        ("monotonic reads", session::monotonic_reads(sessions)),
        ("monotonic writes", session::monotonic_writes(sessions)),
        ("writes follow reads", session::writes_follow_reads(sessions)),
        ("sequential", sequential::check(sessions)),
    ]
}
